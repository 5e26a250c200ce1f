// Keeps the boxes of the dead letters consistent: the header's box ticks the rows shown, and "all" ticks those too.
const letters = document.querySelector("#letters");

function showSelection() {
  const header = letters.querySelector("[name=rows]");
  if (!header) return; // the page allows no changes
  const ticked = letters.querySelectorAll("[name=letter]:checked").length;
  header.indeterminate = !header.checked && ticked > 0;

  const count = Number(letters.querySelector("[name=all]:checked")?.value ?? ticked);
  const chosen = `${count.toLocaleString("en")} ${count == 1 ? "letter" : "letters"}`;
  labelButton("send-back", count ? `Send back ${chosen}` : "Send back");
  labelButton("drop", `Delete ${count ? chosen : "the chosen letters"} for good`);
}

function labelButton(action, text) {
  const button = letters.querySelector(`button[value=${action}]`);
  if (button) button.textContent = text;
}

if (letters) showSelection(); // a failed action keeps its ticks

letters?.addEventListener("change", ({ target }) => {
  const rows = [...letters.querySelectorAll("[name=letter]")];
  const header = letters.querySelector("[name=rows]"), all = letters.querySelector("[name=all]");
  if (target == header || target == all) for (const row of rows) row.checked = target.checked;
  header.checked = rows.every((row) => row.checked);
  if (all && target != all) all.checked = false;
  showSelection();
});

// Enter on a box acts on nothing, but leads to the buttons, which may be many rows away.
letters?.addEventListener("keydown", (event) => {
  if (event.key == "Enter" && event.target.type == "checkbox") document.querySelector("#letter-actions").focus();
});

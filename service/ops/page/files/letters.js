// Keeps the boxes of the dead letters consistent: the header's box ticks the rows shown, and "all" ticks those too.
const letters = document.querySelector("#letters");

function markPartialSelection() {
  const header = letters.querySelector("[name=rows]");
  header.indeterminate = !header.checked && letters.querySelector("[name=letter]:checked") != null;
}

if (letters) markPartialSelection(); // a failed action keeps its ticks

letters?.addEventListener("change", ({ target }) => {
  const rows = [...letters.querySelectorAll("[name=letter]")];
  const header = letters.querySelector("[name=rows]"), all = letters.querySelector("[name=all]");
  if (target == header || target == all) for (const row of rows) row.checked = target.checked;
  header.checked = rows.every((row) => row.checked);
  markPartialSelection();
  if (all && target != all) all.checked = false;
});

// Enter on a box acts on nothing, but leads to the buttons, which may be many rows away.
letters?.addEventListener("keydown", (event) => {
  if (event.key == "Enter" && event.target.type == "checkbox") document.querySelector("#letter-actions").focus();
});

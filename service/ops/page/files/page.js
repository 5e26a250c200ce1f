// Reloads the <main> element of an auto-refreshing view every 2 s. Reloading is suspended while it is paused,
// the tab is hidden, text is selected, a <details> element is open or an input has the focus.
const live = () => document.querySelector("main[data-live]");
const pause = document.querySelector("#pause");
let paused = false;

pause.hidden = !live();
pause.addEventListener("click", () => {
  paused = !paused;
  pause.textContent = paused ? "Go on" : "Pause";
});

const busy = () => paused || document.hidden || !getSelection().isCollapsed || live().querySelector("details[open], input:focus");

async function update() {
  try {
    if (!busy()) {
      const response = await fetch(location.href, { signal: AbortSignal.timeout(10000) });
      const page = new DOMParser().parseFromString(await response.text(), "text/html");
      const next = page.querySelector("main");
      if (next && !busy()) {
        const focus = [...live().querySelectorAll("a, summary")].indexOf(document.activeElement);
        next.dataset.live = "";
        live().replaceWith(next);
        next.querySelectorAll("a, summary")[focus]?.focus({ preventScroll: true });
      }
      pause.classList.remove("bad");
    }
  } catch {
    pause.classList.add("bad");
  }
  setTimeout(update, 2000);
}
if (live()) setTimeout(update, 2000);

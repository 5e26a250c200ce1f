// Keeps a live view up to date, unless it is paused, the tab is hidden or text is selected. Uses address.js, and patch.js or tail.js for the live tail.
const pause = document.querySelector("#pause"), connection = document.querySelector("#connection");
const live = () => document.querySelector("main[data-live]");
const tail = document.querySelector("#tail");
let paused = false, latestRequest = 0;

async function refresh() {
  const request = ++latestRequest;
  let page, problem = "";
  try {
    const url = addressOf((tail ? document.querySelector("#newer") : location).search);
    const response = await fetch(url, { headers: { "Samsa-Refresh": "1" }, signal: AbortSignal.timeout(10000) });
    page = new DOMParser().parseFromString(await response.text(), "text/html");
    if (!page.querySelector("main[data-live]")) problem = page.querySelector("main [role=alert]")?.textContent ?? `The server responds with status ${response.status}.`;
  } catch {
    problem = "The server does not respond.";
  }
  if (request != latestRequest || !live()) return;
  if (problem) problem = `This view is out of date. ${problem}`;
  if (connection.textContent != problem) connection.textContent = problem;
  if (problem) return;
  const focused = document.activeElement;
  (tail ? extendTail : patch)(live(), page.querySelector("main"));
  if (document.activeElement != focused) focused.focus({ preventScroll: true }); // its row has moved
}

async function poll() {
  const selecting = !getSelection().isCollapsed;
  document.querySelector("#selecting").hidden = !(selecting && live() && !paused);
  if (live() && !paused && !document.hidden && !selecting) await refresh();
  setTimeout(poll, tail ? 1000 : 2000);
}

pause.hidden = !live();
pause.addEventListener("click", () => {
  paused = !paused;
  pause.textContent = paused ? "Resume" : "Freeze";
  pause.classList.toggle("paused", paused);
});
if (live()) setTimeout(poll, 1000);

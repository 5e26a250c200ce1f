// Returns the address of a view. It has no credentials, with which fetch would fail, even if the visitor has typed them.
const addressOf = (search) => location.origin + location.pathname + search;

// A success is no news to a visitor who comes back to its view. A failure stays, because its form has the input.
addEventListener("pageshow", (event) => {
  const cameBack = event.persisted || performance.getEntriesByType("navigation")[0]?.type == "back_forward";
  if (cameBack) document.querySelector("#outcome:not(:has([role=alert]))")?.remove();
});

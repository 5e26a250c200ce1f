// Posts a form, and blocks it until the response or a failure, because a second click might reach another instance, which does not know its token. Uses address.js.
//
// Over plain HTTP, a browser does not tell the server whether a form comes from the same site, and a reverse
// proxy may hide the host that the browser uses. So the request has a header that names the host,
// which a page of another site cannot do. See checkOrigin.
document.addEventListener("submit", async (event) => {
  const form = event.target;
  if (form.method != "post" || event.submitter?.formMethod == "dialog") return;
  event.preventDefault();
  if (form.inert) return;
  form.inert = true;
  const body = new URLSearchParams(new FormData(form, event.submitter));
  try {
    const response = await fetch(addressOf(location.search), { method: "POST", body, headers: { "Samsa-Host": location.host }, referrerPolicy: "same-origin" });
    if (response.redirected) return location.assign(response.url);
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    document.querySelector("main").replaceWith(document.adoptNode(page.querySelector("main")));
  } catch {
    form.inert = false;
    alert("The server did not respond. Check whether the change was made before you try again.");
  }
});

// Going back may restore a page with a blocked form and a used token.
addEventListener("pageshow", (event) => {
  if (event.persisted && document.querySelector("form[inert]")) location.reload();
});

// The buttons that copy the commands of a change. They can arrive after this script has run.

document.addEventListener("click", async (event) => {
  const button = event.target.closest?.(".commands button");
  if (!button) return;
  const commands = button.parentElement.querySelector("pre");
  try {
    await navigator.clipboard.writeText(commands.textContent);
    button.textContent = "Copied";
  } catch {
    // A page without HTTPS has no navigator.clipboard.
    getSelection().selectAllChildren(commands);
    button.textContent = document.execCommand("copy") ? "Copied" : "Selected";
  }
  button.addEventListener("blur", () => (button.textContent = "Copy"), { once: true });
});

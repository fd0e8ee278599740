// Changes the page to look like a newer copy of it. Elements which both have stay where they are, so the
// browser keeps focus, selection, scroll position and typed text.

/** Make the node `shown` look like `fresh`, which is from a DOMParser and loses nodes. */
export function morph(shown, fresh) {
  if (shown.nodeType !== Node.ELEMENT_NODE) {
    if (shown.nodeValue !== fresh.nodeValue) shown.nodeValue = fresh.nodeValue;
  } else if (!shown.hasAttribute("data-keep")) {
    morphAttributes(shown, fresh);
    morphChildren(shown, fresh, morphSlots(shown, fresh));
  }
}

/** The names of the slots of `host`, from a DOMParser, whose parts the server has not sent. */
export function emptySlots(host) {
  const slots = shadowTemplate(host)?.content.querySelectorAll("slot[name]") ?? [];
  const filled = [...host.children].map((child) => child.slot);
  return [...slots].map((slot) => slot.name).filter((name) => !filled.includes(name));
}

function shadowTemplate(host) {
  return [...host.children].find((child) => child.matches("template[shadowrootmode]"));
}

function morphAttributes(shown, fresh) {
  const names = new Set([...shown.getAttributeNames(), ...fresh.getAttributeNames()]);
  names.delete("open"); // the user decides which <details> are open
  for (const name of names) {
    const value = fresh.getAttribute(name);
    if (value === null) shown.removeAttribute(name);
    else if (value !== shown.getAttribute(name)) shown.setAttribute(name, value);
  }
}

/** Give `shown` the slots of `fresh`. Returns the empty ones, whose old parts stay until new ones come. */
function morphSlots(shown, fresh) {
  const template = shadowTemplate(fresh);
  if (!template) {
    shown.shadowRoot?.replaceChildren(document.createElement("slot")); // a shadow root cannot be removed
    return [];
  }
  const empty = emptySlots(fresh);
  template.remove();
  morphChildren(shown.shadowRoot ?? shown.attachShadow({ mode: "open" }), template.content, []);
  return empty;
}

function morphChildren(shown, fresh, keptSlots) {
  const old = [...shown.childNodes].filter((child) => !keptSlots.includes(child.slot));
  const unused = Map.groupBy(old, identity);
  const pairs = [...fresh.childNodes].map((child) => [unused.get(identity(child))?.shift(), child]);
  for (const child of [...unused.values()].flat()) child.remove();
  let next = shown.firstChild;
  for (const [same, child] of pairs) {
    // An element loses focus when it moves. So the others move around it.
    if (same === next || same?.contains(document.activeElement)) next = same.nextSibling;
    else shown.insertBefore(same ?? child, next);
    if (same) morph(same, child);
  }
}

/** What a node has in common with its newer copy. Siblings with the same identity are paired in order. */
function identity(node) {
  if (node.nodeType !== Node.ELEMENT_NODE) return node.nodeName;
  return [node.nodeName, node.id, node.slot, node.getAttribute("name"), label(node)].join(" ");
}

function label(element) {
  switch (element.localName) {
    case "tr":
    case "li":
      return element.querySelector("a")?.textContent;
    default:
      return element.classList[0];
  }
}

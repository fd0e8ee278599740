// Changes the page to look like a newer copy of it. Elements which both have stay where they are, so the
// browser keeps focus, selection, scroll position and typed text.
//
// The slow parts of a page are the siblings after the comment `later`. Their parent is the host of the slots
// that show them.

/** For each element with `data-keep`, the copy that it gets when it loses that attribute. */
const heldBack = new WeakMap();

new MutationObserver((changes) => {
  for (const { target } of changes) if (heldBack.has(target)) morph(target, heldBack.get(target));
}).observe(document, { subtree: true, attributeFilter: ["data-keep"] });

/** Make the node `shown` look like `fresh`, which is from a DOMParser and loses nodes. */
export function morph(shown, fresh, { keepsParts = false } = {}) {
  if (shown.nodeType !== Node.ELEMENT_NODE) {
    if (shown.nodeValue !== fresh.nodeValue) shown.nodeValue = fresh.nodeValue;
  } else if (shown.hasAttribute("data-keep")) {
    heldBack.set(shown, fresh);
  } else {
    heldBack.delete(shown);
    morphAttributes(shown, fresh);
    morphSlots(shown, fresh);
    const childrenOf = keepsParts && markerIn(fresh) ? withoutParts : (parent) => [...parent.childNodes];
    morphChildren(shown, childrenOf(shown), childrenOf(fresh), { keepsParts });
  }
}

/** Give the document `shown` the slow parts of the document `fresh`, if both have a place for them. */
export function morphParts(shown, fresh) {
  const [host, freshHost] = [shown, fresh].map(hostOfParts);
  if (host && freshHost) morphChildren(host, partsOf(host), partsOf(freshHost));
}

export function hostOfParts(page) {
  return [...page.querySelectorAll("main > *")].find(markerIn);
}

function markerIn(parent) {
  return [...parent.childNodes].find((child) => child.nodeName === "#comment" && child.data === " later ");
}

function withoutParts(host) {
  const children = [...host.childNodes];
  return markerIn(host) ? children.slice(0, children.indexOf(markerIn(host)) + 1) : children;
}

function partsOf(host) {
  return [...host.childNodes].slice(withoutParts(host).length);
}

function shadowTemplate(node) {
  return node.querySelector?.(":scope > template[shadowrootmode]");
}

function morphAttributes(shown, fresh) {
  const names = new Set([...shown.getAttributeNames(), ...fresh.getAttributeNames()]);
  // The user decides which <details> are open, until the page changes between folded and unfolded.
  if (shown.hasAttribute("data-unfolded") === fresh.hasAttribute("data-unfolded")) names.delete("open");
  for (const name of names) {
    const value = fresh.getAttribute(name);
    if (value === null) shown.removeAttribute(name);
    else if (value !== shown.getAttribute(name)) shown.setAttribute(name, value);
  }
}

function morphSlots(shown, fresh) {
  const template = shadowTemplate(fresh);
  if (!template) return;
  template.remove();
  const root = shown.shadowRoot ?? shown.attachShadow({ mode: "open" });
  morphChildren(root, [...root.childNodes], [...template.content.childNodes]);
}

/** Make `old`, which are neighbouring children of `parent`, look like the nodes `fresh`. */
function morphChildren(parent, old, fresh, options) {
  const end = old.at(-1)?.nextSibling ?? null;
  const unused = Map.groupBy(old, identity);
  const pairs = fresh.map((child) => [unused.get(identity(child))?.shift() ?? emptyHost(child), child]);
  for (const child of [...unused.values()].flat()) child.remove();
  let next = old.find((child) => child.parentNode) ?? end;
  for (const [same, child] of pairs) {
    // An element loses focus when it moves. So the others move around it.
    if (same === next || same?.contains(document.activeElement)) next = same.nextSibling;
    else parent.insertBefore(same ?? child, next);
    if (same) morph(same, child, options);
  }
}

/** A DOMParser makes no shadow root, so a new host cannot be inserted as it is. */
function emptyHost(fresh) {
  return shadowTemplate(fresh) ? fresh.cloneNode() : undefined;
}

/** What a node has in common with its newer copy. Siblings with the same identity are paired in order. */
function identity(node) {
  if (node.nodeType !== Node.ELEMENT_NODE) return node.nodeName;
  const isHost = Boolean(node.shadowRoot ?? shadowTemplate(node)); // a shadow root cannot be removed
  return [node.nodeName, node.id, node.slot, node.getAttribute("name"), label(node), isHost].join(" ");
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

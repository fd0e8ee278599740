// Keeps a page of the present up to date.
//
// The page names a stream of the events after its position. The first event shows that the page is out of
// date. So the script closes the stream, loads the page again, and follows the stream of the new page. No
// event is missed, and any number of events cost one update. The slow parts of the page are loaded by a
// second loop, so the answer never waits for them. The server can send a part that lacks the last events, and
// marks it with `data-behind`. That loop then goes on, since no further event may come.

import { emptySlots, morph } from "./morph.js";

// After a load, a loop pauses for at least `leastMs`, and `factor` times as long as the load took.
const ANSWER_PAUSE = { leastMs: 400, factor: 2 };
const PARTS_PAUSE = { leastMs: 2000, factor: 4 };
const RETRY_MS = 2000;

let staleSlots = [];
let loadsParts = false;

/** The server did not answer, or answered with an error. */
class Unavailable extends Error {}

async function follow(stream) {
  for (;;) {
    try {
      if (stream) await nextEvent(stream);
      await visible();
      stream = await paced(ANSWER_PAUSE, updateAnswer);
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error;
      showState("reconnecting");
      stream = null; // the server may come back with another log, so the page is loaded first
      await sleep(RETRY_MS);
    }
  }
}

/** Wait for an event, or until the tab is hidden: a browser has only six connections to a server. */
function nextEvent(stream) {
  if (document.hidden) return Promise.resolve();
  const source = new EventSource(stream);
  const listening = new AbortController();
  return new Promise((resolve, reject) => {
    source.onopen = () => showState(document.querySelector(".gap") ? "may be out of date" : "live");
    source.onmessage = resolve;
    source.onerror = () => reject(new Unavailable());
    document.addEventListener("visibilitychange", resolve, { signal: listening.signal });
  }).finally(() => {
    source.close();
    listening.abort();
  });
}

/** Show the page as it is now, without its slow parts. Returns the stream of the events after that. */
async function updateAnswer() {
  const fresh = await load({ Prefer: "return=minimal" });
  const { stream } = fresh.getElementById("live").dataset;
  staleSlots = [...fresh.querySelectorAll(":has(> template)")].flatMap(emptySlots);
  document.title = fresh.title;
  morph(document.querySelector("main"), fresh.querySelector("main"));
  if (!loadsParts) followWithParts();
  return stream;
}

async function followWithParts() {
  loadsParts = true;
  if (document.readyState === "loading") await once("DOMContentLoaded");
  while (staleSlots.length) {
    try {
      await visible();
      await paced(PARTS_PAUSE, updateParts);
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error;
      await sleep(RETRY_MS);
    }
  }
  loadsParts = false;
}

async function updateParts() {
  const asked = staleSlots;
  const fresh = await load();
  for (const name of staleSlots) {
    const [shown, part] = [document, fresh].map((page) => page.querySelector(`[slot="${name}"]`));
    if (shown && part) morph(shown, part);
    else if (part) hostOf(name).append(part);
    else shown?.remove();
  }
  if (staleSlots === asked && !isBehind(fresh)) staleSlots = []; // otherwise they are out of date again
}

function isBehind(page) {
  return page.querySelector("[data-behind]") !== null;
}

async function catchUpAfterFirstLoad() {
  if (document.readyState === "loading") await once("DOMContentLoaded");
  if (loadsParts || !isBehind(document)) return;
  staleSlots = [...document.querySelectorAll("[slot]")].map((part) => part.slot);
  followWithParts();
}

function hostOf(slot) {
  const elements = [...document.querySelectorAll("body *")];
  return elements.find((each) => each.shadowRoot?.querySelector(`slot[name="${slot}"]`));
}

async function load(headers = {}) {
  try {
    const reply = await fetch(location.href, { headers, cache: "no-store" });
    if (!reply.ok) throw new Error(reply.statusText);
    return new DOMParser().parseFromString(await reply.text(), "text/html");
  } catch (cause) {
    throw new Unavailable("the page was not loaded", { cause });
  }
}

async function paced({ leastMs, factor }, update) {
  const began = performance.now();
  const result = await update();
  await sleep(Math.max(leastMs, factor * (performance.now() - began)));
  return result;
}

function showState(state) {
  const status = document.getElementById("live");
  if (status.dataset.state !== state) status.dataset.state = status.textContent = state;
}

async function visible() {
  while (document.hidden) await once("visibilitychange");
}

function once(type) {
  return new Promise((resolve) => document.addEventListener(type, resolve, { once: true }));
}

function sleep(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Whether the browser has read the page up to its slow parts. This script does not wait for them. */
function hasAnswer() {
  const marker = document.evaluate("boolean(//comment()[. = ' later '])", document);
  return marker.booleanValue || document.readyState !== "loading";
}

while (!hasAnswer()) await new Promise(requestAnimationFrame);
const stream = document.getElementById("live")?.dataset.stream;
if (stream) {
  follow(stream);
  catchUpAfterFirstLoad();
}

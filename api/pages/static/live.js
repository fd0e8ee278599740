// Keeps a page of the present up to date.
//
// The page names a stream of the events after its position. The first event shows that the page is out of
// date. So the script closes the stream, loads the page again, and follows the stream of the new page. No
// event is missed, and any number of events cost one update. The slow parts of the page are loaded by a
// second loop, so the answer never waits for them. The server can send a part that lacks the last events, or
// that it was too busy for, and marks it with `data-behind`. That loop then goes on, since no further event
// may come. A busy server makes updates wait: see update_pacer.py.

import { hostOfParts, morph, morphParts } from "./morph.js";

const ANSWER_PAUSE = { leastMs: 400, mostMs: 2000 }; // it doubles while events keep coming
const PARTS_PAUSE_MS = 2000;
const RETRY_MS = 2000;
// A page also changes without an event: ages grow, a recorder can die, and the user can lose a right.
const QUIET = { leastMs: 3000, mostMs: 30_000 }; // it triples while the log stays quiet
const QUIET_REST_FACTOR = 10; // the server does not pace a quiet log, and a part may need a long search
const SLOW_MS = 3000; // a page that waits longer for an update does not call itself live
const PARTS_OF_VERDICT = "[slot=headline], [slot=help]";

let isConnected = true;
let slowLoads = 0;
let arePartsStale = false;
let loadsParts = false;
let verdictOfParts;
let partsRestUntil = 0;

/** The server did not answer, or answered with an error. */
class Unavailable extends Error {}

async function follow(stream) {
  let pauseMs = ANSWER_PAUSE.leastMs;
  let quietMs = QUIET.leastMs;
  for (;;) {
    try {
      const began = performance.now();
      const mayHaveEvents = stream ? await nextEvent(stream, quietMs) : true;
      quietMs = mayHaveEvents ? QUIET.leastMs : Math.min(3 * quietMs, QUIET.mostMs);
      const isBusy = stream && performance.now() - began < pauseMs;
      pauseMs = isBusy ? Math.min(2 * pauseMs, ANSWER_PAUSE.mostMs) : ANSWER_PAUSE.leastMs;
      await visible();
      stream = await updateAnswer();
      const haveRested = performance.now() >= partsRestUntil;
      if (mayHaveEvents || haveRested || verdictOfParts === null) followWithParts();
      await sleep(pauseMs);
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error;
      isConnected = false;
      showState();
      stream = null; // the server may come back with another log, so the page is loaded first
      await sleep(RETRY_MS);
    }
  }
}

/**
 * Wait for an event, or until the tab is hidden: a browser has only six connections to a server.
 * Returns false if the log has stayed quiet for `quietMs`.
 */
function nextEvent(stream, quietMs) {
  if (document.hidden) return Promise.resolve(true);
  const source = new EventSource(stream);
  const listening = new AbortController();
  return new Promise((resolve, reject) => {
    source.onopen = () => {
      isConnected = true;
      showState();
    };
    source.onmessage = () => resolve(true);
    source.onerror = () => reject(new Unavailable());
    document.addEventListener("visibilitychange", () => resolve(true), { signal: listening.signal });
    setTimeout(resolve, quietMs, false);
  }).finally(() => {
    source.close();
    listening.abort();
  });
}

/** Show the page as it is now, without its slow parts. Returns the stream of the events after that. */
async function updateAnswer() {
  const fresh = await load({ Prefer: "return=minimal" });
  const stream = fresh.getElementById("live")?.dataset.stream;
  document.title = fresh.title;
  for (const name of ["header", "main"]) {
    morph(document.querySelector(name), fresh.querySelector(name), { keepsParts: true });
  }
  removeOutdatedParts();
  if (!stream) throw new Unavailable(); // the page says why, such as an object that the log has lost
  return stream;
}

async function followWithParts() {
  arePartsStale = true;
  if (loadsParts) return;
  loadsParts = true;
  await firstLoad();
  removeOutdatedParts();
  while (arePartsStale && hostOfParts(document)) {
    await visible();
    arePartsStale = false;
    try {
      await updateParts();
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error;
      arePartsStale = true;
    }
    await sleep(PARTS_PAUSE_MS);
  }
  loadsParts = false;
}

async function updateParts() {
  const began = performance.now();
  const fresh = await load();
  partsRestUntil = performance.now() + QUIET_REST_FACTOR * (performance.now() - began);
  arePartsStale ||= isBehind(fresh);
  verdictOfParts = verdictOf(fresh);
  morphParts(document, fresh);
  removeOutdatedParts();
}

/** Old parts stay until new ones come, unless they have lost their place, or could contradict the verdict. */
function removeOutdatedParts() {
  const hasVerdictChanged = verdictOf(document) !== verdictOfParts;
  for (const part of document.querySelectorAll("[slot]")) {
    if (!part.assignedSlot || (hasVerdictChanged && part.matches(PARTS_OF_VERDICT))) part.remove();
  }
  if (hasVerdictChanged) verdictOfParts = null;
}

function verdictOf(page) {
  return page.querySelector("[data-verdict]")?.dataset.verdict;
}

function isBehind(page) {
  return page.querySelector("[data-behind]") !== null;
}

/** Returns the page, or the page of an error that a user would get as well. */
async function load(headers = {}) {
  const { status, text } = await whileUpdating(request(headers));
  if (status === 401 || status === 403) await new Promise(() => location.reload()); // to sign in
  const page = new DOMParser().parseFromString(text, "text/html");
  if (status === 429 || status >= 500 || !page.querySelector("header ~ main")) throw new Unavailable();
  return page;
}

async function request(headers) {
  try {
    const options = { headers: { ...headers, "Ganger-Live-Update": "true" }, cache: "no-store" };
    const reply = await fetch(location.href, options);
    return { status: reply.status, text: await reply.text() };
  } catch (cause) {
    throw new Unavailable("the page was not loaded", { cause });
  }
}

async function whileUpdating(loading) {
  if (await Promise.race([loading, sleep(SLOW_MS)])) return loading;
  slowLoads += 1;
  showState();
  return loading.finally(() => {
    slowLoads -= 1;
    showState();
  });
}

function showState() {
  const status = document.getElementById("live");
  const state = currentState();
  if (status && status.dataset.state !== state) status.dataset.state = status.textContent = state;
}

function currentState() {
  if (!isConnected) return "reconnecting";
  if (document.querySelector(".gap")) return "may be out of date";
  return slowLoads ? "updating" : "live";
}

async function visible() {
  while (document.hidden) await once("visibilitychange");
}

async function firstLoad() {
  if (document.readyState === "loading") await once("DOMContentLoaded");
}

function once(type) {
  return new Promise((resolve) => document.addEventListener(type, resolve, { once: true }));
}

function sleep(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

// This script does not wait for the slow parts of the first load.
while (!hostOfParts(document) && document.readyState === "loading") await new Promise(requestAnimationFrame);
const stream = document.getElementById("live")?.dataset.stream;
if (stream) {
  verdictOfParts = verdictOf(document);
  follow(stream);
  await firstLoad();
  if (isBehind(document)) followWithParts();
}

// Refreshes a page of changes until its search has finished.
//
// The server holds each request for a few seconds, so the loop needs no timer. A browser slows the timers of
// a hidden tab, and the server would end a search for which no request comes.

import { morph } from "./morph.js";

const RETRY_MS = 2000;
const TRY_AGAIN = [429, 502, 503, 504];

async function refresh(link) {
  const reply = await load(link);
  if (!reply || TRY_AGAIN.includes(reply.status)) {
    document.querySelector("#search b").textContent = "The server is busy or unreachable. When it last answered,";
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    return;
  }
  const main = new DOMParser().parseFromString(reply.text, "text/html").querySelector("main");
  if (main && reply.status !== 401) morph(document.querySelector("main"), main);
  else await new Promise(() => location.reload());
}

/** Returns null if the connection fails. */
async function load(link) {
  try {
    const reply = await fetch(link, { cache: "no-store" });
    return { status: reply.status, text: await reply.text() };
  } catch (error) {
    if (error instanceof TypeError) return null;
    throw error;
  }
}

for (let search; (search = document.getElementById("search")); ) await refresh(search.dataset.refresh);

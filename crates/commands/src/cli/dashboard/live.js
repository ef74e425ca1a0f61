// @ts-check
// Keeps the page current. A reload would do, but it loses the focus of people who use the keyboard.

const PAUSE_MS = 2000;
// Pauses this many times as long as the last update took, to spare a seed with a large fleet.
const RESTRAINT = 4;

/** @param {string} why Empty while the page is current. */
function markStale(why) {
  const banner = document.getElementById("stale");
  const text = why && `Not up to date: ${why}`;
  if (banner && banner.textContent !== text) banner.textContent = text;
}

/** @returns {Promise<void>} */
async function update() {
  const response = await fetch(location.pathname);
  const fresh = new DOMParser().parseFromString(await response.text(), "text/html");
  // What was last seen is worth more than an error alone.
  if (response.status >= 500 && !document.getElementById("notice")) {
    markStale(fresh.getElementById("notice")?.textContent ?? response.statusText);
    return;
  }
  const [shown, next] = [document.querySelector("main"), fresh.querySelector("main")];
  const isSelecting = getSelection()?.isCollapsed === false;
  markStale(isSelecting ? "updates pause while text is selected." : "");
  if (!shown || !next || isSelecting || shown.isEqualNode(next)) return;
  const focused = document.activeElement?.id;
  shown.replaceWith(next);
  document.title = fresh.title;
  if (focused) document.getElementById(focused)?.focus({ preventScroll: true });
}

/** @returns {Promise<void>} */
async function keepUpdating() {
  const began = performance.now();
  if (!document.hidden) await update().catch(() => markStale("seedbed dashboard does not answer."));
  setTimeout(keepUpdating, Math.max(PAUSE_MS, RESTRAINT * (performance.now() - began)));
}

setTimeout(keepUpdating, PAUSE_MS);

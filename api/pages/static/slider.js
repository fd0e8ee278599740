// Lets mouse, touch and keyboard move and zoom the chart of the cluster over time.
//
// A gesture shows a preview, and loads another URL when it ends. The element reads all it needs from its
// children each time, since a live page changes them. During a gesture, `data-keep` holds such changes off.

const PAUSE_MS = 400; // keys and the wheel have no end of their own: a pause ends their gesture
const STEPS = {
  ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1,
  PageDown: -10, PageUp: 10, Home: -Infinity, End: Infinity,
};
const CONTROLS = { "+": "zoom-in", "=": "zoom-in", "-": "zoom-out", 0: "reset", "[": "earlier", "]": "later" };
const WHEEL_TO_DOUBLE = 200; // pixels
const PLACE = "ganger.slider.place";

/** Places in the chart are fractions of its width: 0 is the left end, 1 the right one. */
class TimeSlider extends HTMLElement {
  #pointers = new Map(); // for each pointer that is down, where it began and where it is
  #selects = false; // whether the drag chooses a window
  #window = null; // the places of the window in the preview
  #original = new Map(); // the attributes that the preview changed, by element
  #timer;

  constructor() {
    super();
    const handlers = {
      keydown: this.#onKey,
      pointerdown: this.#onDown,
      pointermove: this.#onMove,
      pointerup: this.#onUp,
      pointercancel: this.#cancel,
      pointerout: this.#endReadout,
      wheel: this.#onWheel,
    };
    for (const [type, handler] of Object.entries(handlers)) {
      this.addEventListener(type, (event) => event.target === this.#slider && handler.call(this, event));
    }
    this.addEventListener("click", (event) => {
      const link = event.target.closest("a[href]");
      if (link) this.#rememberPlace(link.getAttribute("href"), link.id || this.#slider.id);
    });
  }

  async connectedCallback() {
    addEventListener("pagehide", this.#cancel); // Back may show this page again as it was left
    while (!this.querySelector(".keys")) await new Promise(requestAnimationFrame); // the last child
    this.#restorePlace();
  }

  disconnectedCallback() {
    removeEventListener("pagehide", this.#cancel);
  }

  get #slider() {
    return this.querySelector("[role=slider]");
  }

  get #columns() {
    return this.querySelectorAll(".plot a");
  }

  get #value() {
    return Number(this.#slider.ariaValueNow);
  }

  // Gestures

  #onKey(event) {
    if (event.metaKey || event.ctrlKey !== event.altKey) return; // both are AltGr, which types [ and ]
    if (event.key in STEPS) {
      this.#previewMoment(this.#value + STEPS[event.key]);
      this.#finishAfterPause();
    } else if (event.key in CONTROLS) {
      const { href } = this.querySelector(`#chart-${CONTROLS[event.key]}`);
      if (href) this.#load(href);
    } else if (event.key === "Escape") this.#cancel();
    else return;
    event.preventDefault();
  }

  #onDown(event) {
    if (event.button !== 0) return;
    if (!this.#pointers.size) this.#cancel();
    this.#slider.setPointerCapture(event.pointerId);
    this.#pointers.set(event.pointerId, { began: this.#placeOf(event) });
    this.#selects = event.shiftKey;
    this.#onMove(event);
  }

  #onMove(event) {
    const place = this.#placeOf(event);
    const column = Math.min(Math.floor(place * this.#columns.length), this.#columns.length - 1);
    const pointer = this.#pointers.get(event.pointerId);
    if (!pointer) return this.#readOut(this.#columns[column].textContent);
    pointer.now = place;
    if (this.#pointers.size > 1) this.#pinch(...this.#pointers.values());
    else if (!this.#selects) this.#previewMoment(column);
    else if (place !== pointer.began) {
      this.#previewWindow(Math.min(pointer.began, place), Math.max(pointer.began, place));
    }
  }

  #onUp(event) {
    if (this.#pointers.has(event.pointerId)) this.#finish();
  }

  /** Preview the window in which each finger is over the time that it touched first. */
  #pinch(one, other) {
    const length = (one.began - other.began) / (one.now - other.now);
    if (length > 0 && length < Infinity) this.#zoom(length, one.began, one.now);
  }

  #onWheel(event) {
    if (!event.ctrlKey) return; // a pinch on a touchpad has this key, too
    event.preventDefault();
    const [left, right] = this.#window ?? [0, 1];
    const place = this.#placeOf(event);
    this.#zoom((right - left) * 2 ** (event.deltaY / WHEEL_TO_DOUBLE), place, place);
    this.#finishAfterPause();
  }

  /** Preview a window of `length` in which the place `from` is at the place `to`. */
  #zoom(length, from, to) {
    this.#previewWindow(from - to * length, from + (1 - to) * length);
  }

  #placeOf(event) {
    const { left, width } = this.#slider.getBoundingClientRect();
    return clamp((event.clientX - left) / width, 0, 1);
  }

  // Previews

  #previewMoment(wanted) {
    const column = clamp(wanted, Number(this.#slider.ariaValueMin), Number(this.#slider.ariaValueMax));
    const text = this.#columns[column].textContent;
    this.#preview(this.#slider, { "aria-valuenow": column, "aria-valuetext": text });
    this.#preview(this.querySelector(".thumb"), { x: `${(100 * (column + 0.5)) / this.#columns.length}%` });
    this.#readOut(text);
  }

  #previewWindow(left, right) {
    this.#window = [left, right];
    const [from, to] = this.#window.map((place) => 100 * clamp(place, 0, 1));
    this.#preview(this.querySelector(".selection"), { x: `${from}%`, width: `${to - from}%` });
    const times = this.#window.map((place) => this.#timeAt(place).toUTCString().slice(5, -4));
    this.#readOut(`Zoom: ${times.join(" to ")}`);
  }

  #preview(element, attributes) {
    this.toggleAttribute("data-keep", true);
    if (!this.#original.has(element)) {
      this.#original.set(element, Object.keys(attributes).map((name) => [name, element.getAttribute(name)]));
    }
    setAttributes(element, Object.entries(attributes));
  }

  #readOut(text) {
    this.querySelector(".pointed").textContent = text;
  }

  #endReadout() {
    if (!this.#original.size) this.#readOut("");
  }

  #cancel = () => {
    clearTimeout(this.#timer);
    for (const [element, attributes] of this.#original) setAttributes(element, attributes);
    this.#original.clear();
    this.#pointers.clear();
    this.#window = null;
    this.removeAttribute("data-keep");
    this.#endReadout();
  };

  // Loading the next page

  #finishAfterPause() {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#finish(), PAUSE_MS);
  }

  #finish() {
    this.#pointers.clear();
    if (this.#window) {
      const url = new URL(location.pathname + location.search, location.href);
      for (const name of ["since", "until"]) url.searchParams.delete(name);
      url.searchParams.set("from", this.#timeAt(this.#window[0]).toISOString());
      url.searchParams.set("to", this.#timeAt(this.#window[1]).toISOString());
      this.#load(url);
    } else if (this.#original.size) this.#load(this.#columns[this.#value].getAttribute("href"));
  }

  /** The time at a place, in the years that the server reads. The server cuts a window to the log. */
  #timeAt(place) {
    const [begin, end] = [this.dataset.beginUs / 1000, this.dataset.endUs / 1000];
    return new Date(clamp(begin + place * (end - begin), 0, Date.UTC(9999, 0)));
  }

  #load(url) {
    clearTimeout(this.#timer);
    location.assign(url);
    this.#rememberPlace(url, this.#slider.id);
  }

  /** Tell the page at `url` which control gets the focus, and where on the screen the chart is. */
  #rememberPlace(url, id) {
    const { top } = this.getBoundingClientRect();
    const focusVisible = this.matches(":has(:focus-visible)");
    sessionStorage.setItem(PLACE, JSON.stringify({ url: new URL(url, location.href), id, top, focusVisible }));
  }

  #restorePlace() {
    const { url, id, top, focusVisible } = JSON.parse(sessionStorage.getItem(PLACE)) ?? {};
    sessionStorage.removeItem(PLACE);
    if (url !== location.href || document.activeElement !== document.body) return;
    document.getElementById(id)?.focus({ preventScroll: true, focusVisible });
    scrollBy({ top: this.getBoundingClientRect().top - top, behavior: "instant" });
  }
}

function clamp(value, least, most) {
  return Math.min(Math.max(value, least), most);
}

function setAttributes(element, attributes) {
  for (const [name, value] of attributes) {
    if (value === null) element.removeAttribute(name);
    else element.setAttribute(name, value);
  }
}

customElements.define("time-slider", TimeSlider);

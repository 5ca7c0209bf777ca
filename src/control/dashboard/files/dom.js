// Elements and texts. What users named becomes text here and never markup.

/** @typedef {Record<string, string | number | boolean | undefined>} Attributes */

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} [attributes] true: without a value; false and undefined: not there
 * @param {...(Node | string)} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
export function el(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  set(element, attributes);
  element.append(...children);
  return element;
}

/**
 * @template {keyof SVGElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} [attributes]
 * @param {...(Node | string)} children
 * @returns {SVGElementTagNameMap[Tag]}
 */
export function svg(tag, attributes = {}, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
  set(element, attributes);
  element.append(...children);
  return element;
}

/**
 * The address of `path` beside the page, which may be under a proxy's path. It is absolute, because fetch() refuses a relative
 * address if the page's own contains a login.
 * @param {string} path
 * @returns {URL}
 */
export function endpoint(path) {
  return new URL(path, location.origin + location.pathname);
}

/** @param {Element} element @param {Attributes} attributes */
export function set(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) {
    const text = value === true ? '' : String(value);
    if (value === undefined || value === false) element.removeAttribute(name);
    else if (element.getAttribute(name) !== text) element.setAttribute(name, text);
  }
}

/** @param {Element} element @param {string} text */
export function say(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/**
 * @template {Element} [Kind=HTMLElement]
 * @param {string} id
 * @returns {Kind}
 */
export function byId(id) {
  const found = document.getElementById(id);
  if (!found) throw new Error(`no element '${id}'`);
  return /** @type {Kind} */ (/** @type {unknown} */ (found));
}

/**
 * Makes the children of `parent` those of `items`, in that order. Who is there already stays, with focus and all.
 * @template Item
 * @param {Element} parent
 * @param {Iterable<[string, Item]>} items with a key each
 * @param {(item: Item, key: string) => Element} make
 * @param {(element: Element, item: Item, key: string) => void} [update]
 */
export function keep(parent, items, make, update) {
  /** @type {Map<string, Element>} */
  const known = new Map();
  for (const child of parent.children) known.set(child.getAttribute('data-key') ?? '', child);
  let at = parent.firstElementChild;
  for (const [key, item] of items) {
    let element = known.get(key);
    if (!element) {
      element = make(item, key);
      element.setAttribute('data-key', key);
    }
    known.delete(key);
    if (element === at) at = at.nextElementSibling;
    else parent.insertBefore(element, at);
    update?.(element, item, key);
  }
  for (const gone of known.values()) gone.remove();
}

/** For the outcome of the button beside it. @returns {HTMLElement} */
export function outcome() {
  return el('p', { class: 'outcome', role: 'status' });
}

/** @param {number} value three digits of it @returns {string} */
export function digits(value) {
  if (!value) return '0';
  if (Math.abs(value) >= 100) return String(Math.round(value));
  return String(Number(value.toPrecision(value < 0.1 ? 1 : value < 10 ? 2 : 3)));
}

/** @param {number} ms @returns {string} */
export function duration(ms) {
  return ms >= 1000 ? `${digits(ms / 1000)} s` : `${ms >= 10 ? Math.round(ms) : digits(ms)} ms`;
}

/** @param {number} hz @returns {string} */
export function rate(hz) {
  return hz >= 0.1 ? `${digits(hz)}/s` : hz >= 1 / 600 ? `${digits(60 * hz)}/min` : `${digits(3600 * hz)}/h`;
}

/** @param {number} ms since 1970 @param {boolean} [seconds] @returns {string} */
export function clock(ms, seconds = false) {
  return new Date(ms).toLocaleTimeString([], { hour: '2-digit', minute: '2-digit', second: seconds ? '2-digit' : undefined });
}

/** With its date, unless that is today. @param {number} ms since 1970 @returns {string} */
export function moment(ms) {
  const date = new Date(ms);
  return (date.toDateString() === new Date().toDateString() ? '' : `${date.toLocaleDateString()} `) + clock(ms, true);
}

/** @param {number} ms @returns {string} "8 s", "3 min", "2 h 5 min" */
export function stay(ms) {
  const seconds = Math.max(1, Math.round(ms / 1000));
  const minutes = Math.round(seconds / 60);
  if (seconds < 90) return `${seconds} s`;
  return minutes < 60 ? `${minutes} min` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

/** A message with its times in local time. @param {string} message @returns {string} */
export function plain(message) {
  return message.replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, (time) => moment(Date.parse(time)));
}

/** "a", "a and b", "a, b, c and 4 more". @param {string[]} names @returns {string} */
export function some(names) {
  if (names.length <= 1) return names[0] ?? '';
  if (names.length <= 4) return `${names.slice(0, -1).join(', ')} and ${names[names.length - 1]}`;
  return `${names.slice(0, 3).join(', ')} and ${names.length - 3} more`;
}

/** @param {number} count @param {string} one @returns {string} "1 task", "3 tasks" */
export function many(count, one) {
  return `${count} ${one}${count === 1 ? '' : 's'}`;
}

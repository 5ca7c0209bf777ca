// Past visits with their snapshots, the newest first.
import { byId, el, endpoint, keep, many, moment, plain, say, stay } from './dom.js';

/**
 * @typedef {import('./state.js').Site} Site
 * @typedef {{number: number, task: string, source: string, zone: string, label: string, start_ms: number, end_ms?: number,
 *   reason?: string, snapshot_ms?: number, box?: number[]}} Visit
 */

const kPageSize = 12;

/** The `before` of each page that was opened with "Older". @type {number[]} */
let cursors = [];
/** @type {Visit[]} */
let shown = [];
/** @type {number | undefined} */
let revision;
let requests = 0;

/** Zooms in on the object, with some of its surroundings. @param {HTMLImageElement} image @param {number[]} box */
function crop(image, [x1, y1, x2, y2]) {
  const { naturalWidth: width, naturalHeight: height } = image;
  const side = Math.min(Math.max(1.1 * (x2 - x1) * width, 1.1 * (y2 - y1) * height, width / 16), Math.max(width, height));
  const percent = (/** @type {number} */ pixels) => `${(100 * pixels) / side}%`;
  const offset = (/** @type {number} */ middle, /** @type {number} */ size) =>
    percent(side > size ? (side - size) / 2 : -Math.min(Math.max(middle * size - side / 2, 0), size - side));
  Object.assign(image.style, {
    width: percent(width),
    height: percent(height),
    left: offset((x1 + x2) / 2, width),
    // From the box's upper edge: the label that is drawn above it would be cut in half.
    top: offset(y1 + side / 2 / height, height),
  });
}

/** @param {Visit} visit @returns {string} */
function outcome(visit) {
  if (visit.reason === undefined) return 'in progress';
  if (visit.end_ms === undefined) return 'end unknown';
  const isInterrupted = visit.reason !== 'left' && visit.reason !== 'lost';
  return `${isInterrupted ? 'at least ' : ''}${stay(visit.end_ms - visit.start_ms)}`;
}

/** @param {Element} item @param {Visit} visit */
function update(item, visit) {
  const version = JSON.stringify(visit);
  if (item.getAttribute('data-version') === version) return;
  item.setAttribute('data-version', version);
  const title = visit.zone === 'frame' ? visit.label : `${visit.label} in ${visit.zone}`;
  const start = new Date(visit.start_ms);
  const address = `visits/${visit.number}/snapshot?at=${visit.snapshot_ms}`;
  const snapshot =
    visit.snapshot_ms === undefined
      ? el('div', { class: 'snapshot muted' }, 'No snapshot')
      : el('a', { class: 'snapshot', href: address, target: '_blank' }, el('img', { src: address, alt: `Snapshot: ${title}` }));
  const image = snapshot.querySelector('img');
  image?.addEventListener('load', () => visit.box && crop(image, visit.box));
  const when = moment(visit.start_ms);
  item.classList.toggle('open', visit.reason === undefined);
  item.replaceChildren(
    snapshot,
    el('strong', {}, title),
    el('span', {}, `${visit.task}, ${outcome(visit)}`),
    el('time', { datetime: Number.isNaN(start.getTime()) ? undefined : start.toISOString() }, when),
  );
}

/** @returns {URLSearchParams} */
function query() {
  const parameters = new URLSearchParams({ count: String(kPageSize) });
  const text = /** @type {HTMLInputElement} */ (byId('visit-filter')).value.trim();
  const day = /** @type {HTMLInputElement} */ (byId('visit-day')).value;
  // Without an offset, the browser reads it as local time.
  const until = day ? new Date(`${day}T23:59:59.999`).getTime() : NaN;
  if (text) parameters.set('find', text);
  if (!Number.isNaN(until)) parameters.set('until_ms', String(Math.max(until, 1)));
  if (cursors.length > 0) parameters.set('before', String(cursors[cursors.length - 1]));
  return parameters;
}

async function load() {
  const request = ++requests;
  const parameters = query();
  /** @type {{visits?: Visit[], more?: boolean, error?: string}} */
  const reply = await fetch(endpoint(`visits?${parameters}`))
    .then((response) => response.json())
    .catch(() => ({ error: 'no connection' }));
  if (request !== requests) return;
  if (!reply.visits) {
    // The next update of the site retries.
    revision = undefined;
    return say(byId('no-visits'), `Cannot load the visits: ${plain(reply.error ?? '')}`);
  }
  shown = reply.visits;
  say(byId('no-visits'), shown.length > 0 ? '' : [...parameters].length > 1 ? 'No visits match.' : 'No visits yet.');
  byId('newer').hidden = cursors.length === 0;
  byId('older').hidden = !reply.more;
  keep(
    byId('visits'),
    shown.map((visit) => /** @type {[string, Visit]} */ ([`${visit.number} ${visit.start_ms}`, visit])),
    () => el('li'),
    update,
  );
}

/** @param {Site} site */
export function showVisits(site) {
  const history = site.visits;
  const hasZones = Object.values(site.tasks).some((task) => task.zones);
  byId('visits-section').hidden = !history || (history.revision === 0 && !history.error && !hasZones);
  if (!history) return;
  const lost = history.lost ? `${many(history.lost, 'update')} could not be stored. ` : '';
  say(byId('visit-error'), lost + plain(history.error ?? ''));
  if (history.revision === revision) return;
  revision = history.revision;
  void load();
}

/** @param {number[]} next */
function turnTo(next) {
  cursors = next;
  void load();
}

byId('visit-filter').addEventListener('input', () => turnTo([]));
byId('visit-day').addEventListener('input', () => turnTo([]));
byId('newer').addEventListener('click', () => turnTo(cursors.slice(0, -1)));
byId('older').addEventListener('click', () => turnTo([...cursors, shown[shown.length - 1].number]));

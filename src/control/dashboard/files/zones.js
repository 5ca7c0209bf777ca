// The zone editor: one polygon at a time on a still frame, by mouse, touch or keyboard.
import { runCommand } from './commands.js';
import { byId, el, keep, say, set, svg } from './dom.js';

/** @typedef {[number, number]} Point from 0 to 1 */

/** @type {Record<string, Point>} */
const kArrows = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };
/** Where "Add corner" puts the first ones. @type {Point[]} */
const kFirstCorners = [[0.3, 0.3], [0.7, 0.3], [0.7, 0.7], [0.3, 0.7]];

const dialog = /** @type {HTMLDialogElement} */ (byId('zone-editor'));
const choice = /** @type {HTMLSelectElement} */ (byId('zone-choice'));
const nameField = /** @type {HTMLInputElement} */ (byId('zone-name'));
const stage = byId('zone-stage');
const corners = byId('zone-corners');

let task = '';
/** As they were when the editor opened, so that the server notices another edit. @type {Map<string, Point[]>} */
let zones = new Map();
/** @type {Point[]} */
let points = [];
let selected = -1;
let isSaving = false;

/** @param {number} x @param {number} y @returns {Point} */
function inside(x, y) {
  return /** @type {Point} */ ([x, y].map((each) => Math.round(1000 * Math.min(1, Math.max(0, each))) / 1000));
}

/** @param {PointerEvent} event @returns {Point} */
function pointOf(event) {
  const { left, top, width, height } = stage.getBoundingClientRect();
  return inside((event.clientX - left) / width, (event.clientY - top) / height);
}

function draw() {
  const others = [...zones].filter(([name]) => name !== choice.value);
  byId('zone-shapes').replaceChildren(
    ...others.map(([, each]) => svg('polygon', { class: 'zone', points: each.join(' ') })),
    svg('polygon', { class: 'drawn', points: points.join(' ') }),
  );
  keep(corners, Object.entries(points), makeCorner, (corner, [x, y], key) => {
    const label = `Corner ${Number(key) + 1}: ${Math.round(100 * x)} % across, ${Math.round(100 * y)} % down`;
    set(corner, { 'aria-label': label, class: Number(key) === selected && 'selected' });
    Object.assign(/** @type {HTMLElement} */ (corner).style, { left: `${100 * x}%`, top: `${100 * y}%` });
  });
}

/** @param {number} index */
function select(index) {
  selected = index;
  draw();
  /** @type {HTMLElement} */ (corners.children[index] ?? byId('add-corner')).focus({ preventScroll: true });
}

/** @param {number} index @param {Point} point */
function insert(index, point) {
  points.splice(index, 0, point);
  select(index);
}

function removeCorner() {
  points.splice(selected, 1);
  select(Math.min(selected, points.length - 1));
}

/** @param {Point} _ @param {string} key @returns {Element} */
function makeCorner(_, key) {
  const index = Number(key);
  const corner = el('button', { type: 'button' });
  corner.addEventListener('focus', () => selected !== index && select(index));
  corner.addEventListener('keydown', (event) => {
    if (event.key === 'Delete' || event.key === 'Backspace') return removeCorner();
    const direction = kArrows[event.key];
    if (!direction) return;
    event.preventDefault();
    const step = event.shiftKey ? 0.1 : 0.01;
    points[index] = inside(points[index][0] + step * direction[0], points[index][1] + step * direction[1]);
    draw();
  });
  return corner;
}

/** A new zone takes its corners in order; a saved one, in the nearest edge. @param {Point} point @returns {number} */
function placeFor(point) {
  if (!choice.value || points.length < 3) return points.length;
  const distance = (/** @type {Point} */ a, /** @type {Point} */ b) => Math.hypot(a[0] - b[0], a[1] - b[1]);
  const detours = points.map((from, i) => {
    const to = points[(i + 1) % points.length];
    return distance(from, point) + distance(point, to) - distance(from, to);
  });
  return detours.indexOf(Math.min(...detours)) + 1;
}

function choose() {
  points = [...(zones.get(choice.value) ?? [])];
  selected = points.length - 1;
  let number = 1;
  while (zones.has(`zone-${number}`)) ++number;
  nameField.value = `zone-${number}`;
  byId('zone-naming').hidden = choice.value !== '';
  byId('delete-zone').hidden = choice.value === '';
  tell('');
  draw();
}

/** @param {string} text */
function tell(text) {
  say(byId('zone-status'), text);
}

/** @param {Point[]} polygon empty: deletes the zone */
async function save(polygon) {
  if (isSaving) return;
  const zone = choice.value || nameField.value.trim();
  if (!choice.value && zones.has(zone)) return tell(`There is already a zone named ${zone}.`);
  isSaving = true;
  if (await runCommand('zones', { task, zone, before: zones.get(zone) ?? [], points: polygon }, byId('zone-status'))) dialog.close();
  isSaving = false;
}

/**
 * @param {string} name of the task
 * @param {Record<string, Point[]>} saved its zones
 * @param {HTMLImageElement} image its latest frame; empty if that stays on a node
 * @param {{width: number, height: number}} size
 */
export function editZones(name, saved, image, { width, height }) {
  task = name;
  zones = new Map(Object.entries(saved));
  say(byId('zone-title'), `Zones of ${name}`);
  choice.replaceChildren(el('option', { value: '' }, 'New zone'), ...[...zones.keys()].map((zone) => el('option', { value: zone }, zone)));
  stage.style.maxWidth = `${(58 * width) / height}vh`;
  choose();
  dialog.showModal();
  const canvas = /** @type {HTMLCanvasElement} */ (stage.firstElementChild);
  Object.assign(canvas, { width, height, className: image.className });
  if (image.naturalWidth > 0) canvas.getContext('2d')?.drawImage(image, 0, 0, width, height);
}

stage.addEventListener('pointerdown', (event) => {
  if (event.button !== 0 || !event.isPrimary) return;
  event.preventDefault();
  const index = [...corners.children].indexOf(/** @type {Element} */ (event.target));
  if (index >= 0) select(index);
  else insert(placeFor(pointOf(event)), pointOf(event));
  stage.setPointerCapture(event.pointerId);
});
stage.addEventListener('pointermove', (event) => {
  if (!stage.hasPointerCapture(event.pointerId) || selected < 0) return;
  points[selected] = pointOf(event);
  draw();
});
byId('add-corner').addEventListener('click', () => {
  if (points.length < (choice.value ? 3 : 4)) return insert(points.length, kFirstCorners[points.length]);
  const [from, to] = [points[selected], points[(selected + 1) % points.length]];
  insert(selected + 1, inside((from[0] + to[0]) / 2, (from[1] + to[1]) / 2));
});
choice.addEventListener('change', choose);
byId('remove-corner').addEventListener('click', removeCorner);
byId('save-zone').addEventListener('click', () => (points.length < 3 ? tell('A zone needs three corners.') : save(points)));
byId('delete-zone').addEventListener('click', () => confirm(`Delete the zone ${choice.value}?`) && save([]));
byId('close-zones').addEventListener('click', () => dialog.close());

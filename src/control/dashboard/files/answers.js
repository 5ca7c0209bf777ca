// The newest answers: pictures as cameras made them, with boxes and names drawn over them.
import { adviceFor } from './advice.js';
import { runCommand } from './commands.js';
import { byId, clock, duration, el, keep, outcome, plain, say, set, svg } from './dom.js';
import { stateName } from './state.js';
import { editZones } from './zones.js';

/**
 * @typedef {import('./state.js').Site} Site
 * @typedef {import('./state.js').Answer} Answer
 * @typedef {import('./state.js').Found} Found
 * @typedef {Record<string, [number, number][]>} Zones
 * @typedef {{name: string, task: import('./state.js').SiteTask, answer?: Answer}} Tile
 */

const kNamed = 6;

/** By task and source. @type {Map<string, Tile>} */
let tiles = new Map();

/** @param {Found} found @returns {string} */
function nameOf(found) {
  const name = found.text ?? found.label ?? (found.class === undefined ? 'text' : `class ${found.class}`);
  const second = found.then?.text ?? found.then?.classes?.[0]?.label;
  const first = typeof found.score === 'number' ? `${name} ${Math.round(100 * found.score)} %` : name;
  return second === undefined ? first : `${first}: ${second}`;
}

/** @param {Found} box @returns {[number, number][]} its corners; none when one of them is no number */
function cornersOf(box) {
  const { x1, y1, x2, y2 } = box;
  const corners = box.corners ?? [
    [x1, y1],
    [x2, y1],
    [x2, y2],
    [x1, y2],
  ];
  const isKnown = corners.every(([x, y]) => typeof x === 'number' && typeof y === 'number');
  return isKnown ? /** @type {[number, number][]} */ (corners) : [];
}

/** @param {Answer} answer @returns {string[]} what a person reads beside the picture */
function linesOf(answer) {
  const seen = answer.answer;
  if (seen.text !== undefined) return [seen.text];
  if (seen.values)
    return Object.entries(seen.values).map(([name, value]) => {
      const unit = seen.units && Object.hasOwn(seen.units, name) ? ` ${seen.units[name]}` : '';
      const number = value === null ? 'none' : `${Number(value.toPrecision(5))}${unit}`;
      return `${name}: ${number}${seen.alerts?.includes(name) ? ' (alert)' : ''}`;
    });
  const found = seen.boxes ?? seen.pictures?.flatMap((picture) => picture.boxes) ?? seen.classes ?? seen.rows?.flat();
  if (!found)
    return (seen.outputs ?? []).map((output) => {
      const values = output.values?.map((value) => (typeof value === 'number' ? Number(value.toPrecision(3)) : (value ?? 'none')))
        .join(', ');
      return `${output.name}: ${values ?? `${output.type} ${output.shape.join(' x ')}`}`;
    });
  if (found.length === 0) return ['nothing'];
  const more = found.length - kNamed + (seen.more ?? 0);
  return [...found.slice(0, kNamed).map(nameOf), ...(more > 0 ? [`and ${more} more`] : [])];
}

/** @param {Zones} zones @param {Answer} answer @param {number} size of text @returns {SVGElement[]} */
function zoneMarks(zones, answer, size) {
  const { width = 1, height = 1 } = answer.answer.picture ?? {};
  return Object.entries(zones).flatMap(([name, points]) => {
    const count = (answer.answer.boxes ?? []).filter((box) => box.zones?.includes(name)).length;
    const pixels = points.map(([x, y]) => [x * width, y * height]);
    const [x, y] = pixels.reduce((lowest, point) => (point[1] - point[0] > lowest[1] - lowest[0] ? point : lowest));
    const at = { x: Math.min(x + size / 2, width - size * (name.length + 3) * 0.65), y: Math.max(y - size / 2, size) };
    return [
      svg('polygon', { class: count > 0 ? 'zone occupied' : 'zone', points: pixels.join(' ') }),
      svg('text', { ...at, class: 'zone', 'font-size': size, 'stroke-width': size / 4 }, `${name}: ${count}`),
    ];
  });
}

/** @param {SVGSVGElement} marks @param {Answer} answer @param {Zones} zones */
function mark(marks, answer, zones) {
  const { width = 1, height = 1 } = answer.answer.picture ?? {};
  set(marks, { viewBox: `0 0 ${width} ${height}` });
  const size = Math.max(width, height) / 44;
  const drawn = answer.answer.picture ? zoneMarks(zones, answer, size) : [];
  for (const box of answer.answer.boxes ?? []) {
    const corners = cornersOf(box);
    if (corners.length === 0) continue;
    const x = Math.min(...corners.map((corner) => corner[0]));
    const y = Math.min(...corners.map((corner) => corner[1]));
    drawn.push(svg('polygon', { points: corners.map((corner) => corner.join(',')).join(' ') }));
    // Above the box where there is room. That text is text is seen.
    const below = y > 1.2 * size ? y - size / 4 : Math.max(y, 0) + size;
    const isNamed = box.label !== undefined || box.class !== undefined;
    const left = Math.max(0, Math.min(x, width - 0.65 * size * nameOf(box).length));
    if (isNamed) drawn.push(svg('text', { x: left, y: below, 'font-size': size, 'stroke-width': size / 4 }, nameOf(box)));
  }
  marks.replaceChildren(...drawn);
}

/** @param {string} task @param {boolean} paused @param {Element} status @returns {Element} */
function pauseButton(task, paused, status) {
  const action = paused ? 'Pause' : 'Resume';
  const button = el('button', { type: 'button', class: 'pause', 'aria-label': `${action} ${task}` }, action);
  button.addEventListener('click', () => void runCommand('pause', { task, paused }, status));
  return button;
}

/** @param {Tile} tile @param {string} key @returns {Element} */
function make({ name }, key) {
  const marks = svg('svg', { 'aria-hidden': 'true' });
  const frame = el('div', { class: 'picture' }, el('img', { alt: '', hidden: true }), marks, el('p', { class: 'trouble' }));
  const edit = el('button', { type: 'button', 'aria-label': `Edit zones of ${name}` }, 'Edit zones');
  edit.addEventListener('click', () => {
    const { task, answer } = tiles.get(key) ?? {};
    const image = /** @type {HTMLImageElement} */ (frame.firstElementChild);
    if (answer?.answer.picture) editZones(name, task?.zones ?? {}, image, answer.answer.picture);
  });
  const status = outcome();
  const buttons = [edit, pauseButton(name, true, status)];
  const caption = el('figcaption', {}, ...buttons, el('strong', {}, name), el('span'), status, el('ul'), el('p', { class: 'advice' }));
  return el('figure', { class: 'camera' }, frame, caption);
}

/** @param {string} name @returns {Element} */
function makePaused(name) {
  const status = outcome();
  const caption = el('figcaption', {}, pauseButton(name, false, status), el('strong', {}, name), status);
  return el('figure', { class: 'camera' }, el('div', { class: 'picture' }, el('p', { class: 'trouble' })), caption);
}

/**
 * Its picture is there first, so that boxes never lie on another one.
 * @param {Element} figure @param {Answer} answer @param {Zones} zones
 */
function update(figure, answer, zones) {
  const key = `${answer.task} ${answer.time_ms}`;
  if (figure.getAttribute('data-newest') === key) {
    // Zones can be edited while the camera is offline.
    if (figure.getAttribute('data-shown') === key) mark(/** @type {SVGSVGElement} */ (figure.querySelector('svg')), answer, zones);
    return;
  }
  figure.setAttribute('data-newest', key);
  const image = el('img', { alt: `Latest frame of ${answer.task}`, class: answer.turned ? '' : 'as-stored' });
  const showIt = () => {
    if (figure.getAttribute('data-newest') !== key) return;
    figure.setAttribute('data-shown', key);
    fill(figure, answer, image, zones);
  };
  image.hidden = answer.picture === undefined;
  if (image.hidden) return showIt();
  image.addEventListener('load', showIt);
  image.src = `picture/${answer.picture}`;
}

/** @param {Element} figure @param {Answer} answer @param {HTMLImageElement} image @param {Zones} zones */
function fill(figure, answer, image, zones) {
  const frame = /** @type {HTMLElement} */ (figure.querySelector('.picture'));
  const size = answer.answer.picture;
  frame.hidden = !size && image.hidden;
  frame.style.aspectRatio = size ? `${size.width} / ${size.height}` : 'auto';
  figure.classList.toggle('camera', !frame.hidden);
  const [width, height] = size ? [size.width, size.height] : [image.naturalWidth, image.naturalHeight];
  // No higher than the window, and no small image blown up.
  const widest = `min(${(72 * width) / height}vh, ${Math.max(2 * width, 240)}px)`;
  /** @type {HTMLElement} */ (figure).style.maxWidth = frame.hidden ? '' : widest;
  figure.querySelector('img')?.replaceWith(image);
  mark(/** @type {SVGSVGElement} */ (figure.querySelector('svg')), answer, zones);
  const at = (answer.sensor ?? answer.source) === answer.task ? '' : ` from ${answer.sensor ?? answer.source}`;
  say(
    /** @type {Element} */ (figure.querySelector('span')),
    `${at}, ${clock(answer.time_ms, true)}, latency ${duration(answer.latency_ms)}`,
  );
  const lines = linesOf(answer).map((line) => el('li', {}, line));
  /** @type {Element} */ (figure.querySelector('ul')).replaceChildren(...lines);
}

/**
 * One for every camera, which keeps its last frame while others have their turn, and one for any other recent result.
 * @param {Site} site @returns {Map<string, Tile>}
 */
function tilesOf(site) {
  const known = [...tiles.values()].flatMap(({ task, answer }) => (answer && (task.camera || answer.answer.picture) ? [answer] : []));
  /** @type {Map<string, Tile>} */
  const all = new Map();
  for (const answer of [...known, ...Object.values(site.answers)])
    if (Object.hasOwn(site.tasks, answer.task))
      all.set(`${answer.task} ${answer.source}`, { name: answer.task, task: site.tasks[answer.task], answer });
  const answered = new Set([...all.values()].map((tile) => tile.name));
  for (const [name, task] of Object.entries(site.tasks))
    if (task.camera && !answered.has(name)) all.set(`${name} ${task.sources[0]}`, { name, task });
  return all;
}

/** @param {Answer} [answer] @returns {boolean} whether its row among the sensors says it all */
function isOfSensor(answer) {
  return answer !== undefined && answer.picture === undefined && Boolean(answer.answer.values ?? answer.sensor);
}

/** @param {Site} site */
export function showAnswers(site) {
  tiles = tilesOf(site);
  /** A paused camera has only its name. @type {[string, Tile | string][]} */
  const shown = [...tiles].filter(([, tile]) => !isOfSensor(tile.answer));
  for (const name of site.paused ?? []) shown.push([name, name]);
  shown.sort(([a], [b]) => a.localeCompare(b, [], { numeric: true }));
  byId('read-only').hidden = !site.commands || Boolean(site.editable);
  byId('no-answers').hidden = shown.length > 0;
  byId('answers-section').hidden = shown.length === 0 && Boolean(site.sensors);
  keep(byId('answers'), shown, (tile, key) => (typeof tile === 'string' ? makePaused(tile) : make(tile, key)), (figure, tile) => {
    const canPause = site.editable && (typeof tile === 'string' || tile.task.camera);
    set(/** @type {Element} */ (figure.querySelector('.pause')), { hidden: !canPause });
    if (typeof tile === 'string') {
      const hint = canPause || !site.commands ? '' : `\nTo resume it: tideline watch ${tile} --site DIR --unset pause`;
      return say(/** @type {Element} */ (figure.querySelector('.trouble')), `paused${hint}`);
    }
    const { task, answer } = tile;
    const advice = task.camera ? adviceFor(site, task) : undefined;
    say(/** @type {Element} */ (figure.querySelector('.advice')), advice ? `${advice.cause} ${advice.remedy}` : '');
    const waiting = answer ? '' : 'waiting for a frame';
    const trouble = task.state === 'running' ? waiting : `${stateName(task)}\n${plain(task.why ?? '')}`;
    say(/** @type {Element} */ (figure.querySelector('.trouble')), trouble);
    const canEdit = site.editable && answer?.answer.boxes && answer.answer.picture;
    set(/** @type {Element} */ (figure.querySelector('button')), { hidden: !canEdit });
    if (answer) update(figure, answer, task.zones ?? {});
  });
}

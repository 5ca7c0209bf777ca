// A row for each sensor, with its curves, thresholds and past alerts. The server puts those that need attention first.
import { runCommand } from './commands.js';
import { byId, el, endpoint, keep, many, moment, say, set, stay, svg } from './dom.js';

/**
 * @typedef {import('./state.js').Sensor} Sensor
 * @typedef {import('./state.js').SensorValue} SensorValue
 * @typedef {NonNullable<Sensor['alerts']>[number]} PastAlert
 */

const kRefreshMs = 2000;
const kFirstRows = 8;
const kGapMsMax = 7 * 24 * 3600 * 1000;
const kStates = { alert: 'Alert', silent: 'Silent', normal: 'Normal', ended: 'Ended' };

let requests = 0;
let nextLoad = 0;
let showsAll = false;
let isEditable = false;
let takesCommands = false;

/** @param {Sensor} sensor @returns {string} */
export function sensorName(sensor) {
  return sensor.sensor ? `${sensor.sensor} (${sensor.task})` : sensor.task;
}

/** @param {number | undefined} number @param {string} [unit] @returns {string} */
function amount(number, unit) {
  if (number === undefined) return 'not a finite number';
  return `${Number(Math.abs(number) >= 100 ? number.toFixed(1) : number.toPrecision(4))}${unit ? ` ${unit}` : ''}`;
}

/** "level is 9 A, above 5 A" @param {SensorValue} value @returns {string} */
export function alertText({ name, value, unit, above, below, reason }) {
  if (reason) return reason.text;
  if (value !== undefined && value <= (above ?? Infinity) && value >= (below ?? -Infinity))
    return `${name} is back at ${amount(value, unit)}, but has not stayed there yet`;
  const isLow = below !== undefined && (above === undefined || (value ?? 0) < below);
  return `${name} is ${amount(value, unit)}, ${isLow ? 'below' : 'above'} ${amount(isLow ? below : above, unit)}`;
}

/** @param {SensorValue} value @param {boolean} marksBeyond @returns {Element[]} */
function plot({ name, unit, above, below, curve }, marksBeyond) {
  if (!curve) return [];
  const limits = [above, below].filter((limit) => limit !== undefined);
  const numbers = curve.flatMap(([, low, high]) => [low, high]);
  const [bottom, top] = [Math.min(...numbers, ...limits), Math.max(...numbers, ...limits)];
  const first = curve[0][0];
  // A step of the clock, backwards or far ahead, takes the width of an ordinary gap.
  const gaps = curve.map(([time], i) => time - curve[Math.max(i - 1, 0)][0]);
  const usual = Math.max(1, [...gaps].sort((a, b) => a - b)[gaps.length >> 1]);
  let span = 0;
  const offsets = gaps.map((gap) => (span += gap < 0 || gap > kGapMsMax ? usual : gap));
  const x = (/** @type {number} */ i) => (span > 0 ? 1 + (98 * offsets[i]) / span : 99);
  const y = (/** @type {number} */ number) => (top > bottom ? 92 - (84 * (number - bottom)) / (top - bottom) : 50);
  const outline = [...curve.map(([, , high], i) => [x(i), y(high)]), ...curve.map(([, low], i) => [x(i), y(low)]).reverse()];
  const dots = curve.flatMap(([, low, high], i) =>
    [low, high].filter((each) => each > (above ?? Infinity) || each < (below ?? -Infinity)).map((each) => `M${x(i)},${y(each)}h0`),
  );
  const range = `${amount(Math.min(...numbers))} to ${amount(Math.max(...numbers), unit)} since ${moment(first)}`;
  const chart = svg(
    'svg',
    { viewBox: '0 0 100 100', preserveAspectRatio: 'none', role: 'img', 'aria-label': `Curve of ${name}` },
    ...limits.map((limit) => svg('path', { class: 'threshold', d: `M0,${y(limit)}H100` })),
    svg('path', { class: 'curve', d: `M${outline.join('L')}Z` }),
    svg('path', { class: 'beyond', d: marksBeyond ? dots.join('') : '' }),
  );
  return [el('div', {}, chart, el('small', {}, range))];
}

/** @param {SensorValue} value @returns {Element} */
function valueLine(value) {
  const limits = Object.entries({ above: value.above, below: value.below })
    .filter(([, limit]) => limit !== undefined)
    .map(([side, limit]) => `${side} ${amount(limit)}`);
  const text = el(
    'div',
    {},
    `${value.name} `,
    el('strong', { class: value.alert && 'bad' }, amount(value.value, value.unit)),
    el('small', {}, limits.length > 0 ? `alerts ${limits.join(' or ')}` : 'no threshold'),
  );
  return el('div', { class: 'value' }, text, ...plot(value, true));
}

/**
 * The field that the latest alert named. Its range is that of an average, so single readings beyond it are not marked.
 * @param {SensorValue} reading @returns {Element}
 */
function readingLine(reading) {
  const range = reading.above === undefined ? '' : `normal ${amount(reading.below)} to ${amount(reading.above)} at the last alert`;
  const text = el('div', {}, `${reading.name} `, el('strong', {}, amount(reading.value)), el('small', {}, range));
  return el('div', { class: 'value' }, text, ...plot(reading, false));
}

/** @param {SensorValue} reading @returns {Element} */
function latestReading({ name, value }) {
  return el('span', {}, `${name} `, el('b', {}, amount(value)));
}

/** The present reason, and those of the other standing alarms. @param {Sensor} sensor @returns {string[]} */
function reasonsOf({ values, alerts = [], unchecked }) {
  const standing = [...alerts.filter(({ end_ms }) => end_ms === undefined), ...values];
  const byField = new Map(standing.flatMap(({ reason }) => (reason ? [[reason.field, reason.text]] : [])));
  return [...(unchecked ? [unchecked] : []), ...byField.values()];
}

/** @param {Element} row @param {Sensor} sensor */
function update(row, sensor) {
  const [head, values, history, forget] = row.children;
  row.className = sensor.state;
  const isEmpty = sensor.silent && sensor.values.length === 0 && !sensor.label;
  const latest = isEmpty ? 'no result' : `last result ${moment(sensor.time_ms)}`;
  head.replaceChildren(
    el('span', { class: 'badge' }, kStates[sensor.state] + (sensor.silent && sensor.state === 'alert' ? ', silent' : '')),
    el('strong', {}, sensor.sensor ?? sensor.task),
    el('small', {}, `${sensor.sensor ? sensor.task : sensor.source}, ${latest}`),
  );
  values.replaceChildren(
    sensor.label ?? '',
    ...reasonsOf(sensor).map((text) => el('p', { class: 'reason' }, text)),
    ...(sensor.readings ? [el('p', { class: 'readings' }, ...sensor.readings.map(latestReading))] : []),
    ...sensor.values.map(valueLine),
    ...(sensor.reading ? [readingLine(sensor.reading)] : []),
  );
  set(forget, { hidden: !(isEditable && takesCommands && sensor.silent && sensor.sensor) });
  /** @type {HTMLElement} */ (forget).onclick = () => void forgetSensor(sensor);
  const alerts = [...(sensor.alerts ?? [])].reverse();
  set(history, { hidden: alerts.length === 0 });
  say(history.children[0], many(alerts.length, 'recent alert'));
  keep(
    history.children[1],
    alerts.map((each) => /** @type {[string, PastAlert]} */ ([`${each.value} ${each.start_ms} ${each.reason?.field}`, each])),
    () => el('li', {}, el('span'), el('small'), el('button', { type: 'button' })),
    (item, alert) => updateAlert(item, sensor, alert),
  );
}

/** @param {Element} item @param {Sensor} sensor @param {PastAlert} alert */
function updateAlert(item, sensor, { value, start_ms, end_ms, peak, reason, accepted }) {
  const [text, why, button] = /** @type {HTMLElement[]} */ ([...item.children]);
  const length = end_ms === undefined ? 'ongoing' : stay(end_ms - start_ms);
  say(text, `${moment(start_ms)}, ${length}: ${value} reached ${amount(peak)}${accepted ? '; accepted as normal' : ''}`);
  say(why, reason?.text ?? '');
  say(button, accepted ? 'Undo' : 'This was normal');
  button.hidden = !isEditable || accepted === undefined;
  button.onclick = () => void accept(sensor, start_ms, !accepted);
}

/** @param {Sensor} row @param {number} start_ms @param {boolean} accepted */
async function accept({ task, sensor }, start_ms, accepted) {
  const warning = 'This accepts all alarms of the incident. Such readings will no longer raise an alarm, for any sensor of this model.';
  if (accepted && !confirm(warning)) return;
  await runCommand('accept', { task, sensor, start_ms, accepted, incident: true }, byId('accept-status'), (notes) =>
    ['The new model is running.', ...notes].join('\n'),
  );
  await load();
}

/** @param {Sensor} row @returns {Promise<void>} */
async function forgetSensor({ task, sensor }) {
  if (!confirm(`Forget ${sensor} and its history? It returns with its next reading.`)) return;
  await runCommand('forget', { task, sensor }, byId('accept-status'), () => `${sensor} is forgotten.`);
  await load();
}

async function load() {
  const request = ++requests;
  nextLoad = Infinity;
  const find = /** @type {HTMLInputElement} */ (byId('sensor-filter')).value.trim();
  /** @type {{sensors?: Sensor[], matches: number}} */
  const reply = await fetch(endpoint(`sensors?${new URLSearchParams({ find })}`), { signal: AbortSignal.timeout(30_000) })
    .then((response) => response.json())
    .catch(() => ({}));
  if (request !== requests) return;
  nextLoad = performance.now() + kRefreshMs;
  if (!reply.sensors) return say(byId('sensor-count'), 'Cannot load the sensors; retrying.');
  const rows = reply.sensors.filter((sensor, i) => showsAll || i < kFirstRows || sensor.silent || sensor.state === 'alert');
  byId('more-sensors').hidden = rows.length === reply.sensors.length;
  say(byId('sensor-count'), (rows.length < reply.matches ? `${rows.length} of ` : '') + many(reply.matches, 'sensor'));
  keep(
    byId('sensors'),
    rows.map((sensor) => /** @type {[string, Sensor]} */ ([`${sensor.source} ${sensorName(sensor)}`, sensor])),
    () => el('li', {}, el('div'), el('div'), el('details', {}, el('summary'), el('ol')), el('button', { type: 'button' }, 'Forget')),
    update,
  );
}

/** @param {import('./state.js').Site} site */
export function showSensors(site) {
  isEditable = site.editable ?? false;
  takesCommands = site.commands ?? false;
  byId('sensors-section').hidden = !site.sensors;
  if (site.sensors && performance.now() >= nextLoad) void load();
}

byId('sensor-filter').addEventListener('input', load);
byId('more-sensors').addEventListener('click', () => {
  showsAll = true;
  void load();
});

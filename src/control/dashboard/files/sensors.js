// A row for each sensor, with its curves, thresholds and past alerts. The server puts those that need attention first.
import { runCommand } from './commands.js';
import { byId, el, endpoint, keep, many, moment, outcome, say, set, stay, svg } from './dom.js';

/**
 * @typedef {import('./state.js').Sensor} Sensor
 * @typedef {import('./state.js').SensorValue} SensorValue
 * @typedef {import('./state.js').AcceptedPeriod} AcceptedPeriod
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
/** Rows whose button was pressed stay listed, wherever they sort. @type {Set<string>} */
const edited = new Set();

/** @param {{task: string, sensor?: string}} sensor @returns {string} */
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
  set(forget, { hidden: !(isEditable && sensor.silent && sensor.sensor) });
  /** @type {HTMLElement} */ (forget.children[0]).onclick = () => void forgetSensor(sensor, forget.children[1]);
  const alerts = [...(sensor.alerts ?? [])].reverse();
  set(history, { hidden: alerts.length === 0 });
  say(history.children[0], many(alerts.length, 'recent alert'));
  keep(
    history.children[1],
    alerts.map((each) => /** @type {[string, PastAlert]} */ ([`${each.value} ${each.start_ms} ${each.reason?.field}`, each])),
    () => el('li', {}, el('span'), el('small'), el('button', { type: 'button' }), outcome()),
    (item, alert) => updateAlert(item, sensor, alert),
  );
}

/** @param {Element} item @param {Sensor} sensor @param {PastAlert} alert */
function updateAlert(item, sensor, { value, start_ms, end_ms, peak, reason, accepted }) {
  const [text, why, button, status] = /** @type {HTMLElement[]} */ ([...item.children]);
  const length = end_ms === undefined ? 'ongoing' : stay(end_ms - start_ms);
  const worst = peak === undefined ? '' : `: ${value} reached ${amount(peak)}`;
  // An alarm that has outlasted its acceptance has new levels to accept.
  const isSettled = accepted && end_ms !== undefined;
  say(text, `${moment(start_ms)}, ${length}${worst}${isSettled ? '; accepted as normal' : ''}`);
  say(why, reason?.text ?? '');
  say(button, isSettled ? 'Undo' : 'This was normal');
  button.hidden = !isEditable || accepted === undefined;
  button.onclick = () => void accept(sensor, start_ms, !isSettled, status);
}

/** They belong to the model, so they are listed also when their sensor or alert is not. @param {AcceptedPeriod[]} periods */
function showAccepted(periods) {
  const [summary, list] = byId('accepted').children;
  byId('accepted').hidden = periods.length === 0;
  say(summary, `${many(periods.length, 'incident')} accepted as normal`);
  keep(
    list,
    periods.map((period) => /** @type {[string, AcceptedPeriod]} */ ([period.name ?? period.error, period])),
    () => el('li', {}, el('span'), el('button', { type: 'button' }, 'Undo'), outcome()),
    (item, period) => {
      const [text, button, status] = /** @type {HTMLElement[]} */ ([...item.children]);
      say(text, period.error ?? `${sensorName(period)}, ${moment(period.start_ms)}${period.normal ? `: ${period.normal}` : ''}`);
      button.hidden = !isEditable || period.error !== undefined;
      button.onclick = () => void accept(period, period.start_ms, false, status);
    },
  );
}

/** @param {{task: string, sensor?: string}} row @param {number} start_ms @param {boolean} accepted @param {Element} status */
async function accept({ task, sensor }, start_ms, accepted, status) {
  if (accepted && !confirm('The levels of this whole incident will be normal for every sensor of this model.')) return;
  edited.add(sensorName({ task, sensor }));
  for (const earlier of byId('sensors').querySelectorAll('.outcome')) say(earlier, '');
  await runCommand('accept', { task, sensor, start_ms, accepted, incident: true }, status, ({ periods: [{ normal }] }) =>
    accepted ? `Now normal: ${normal ?? 'these readings'}.` : 'Undone: such readings alert again.',
  );
  await load();
  // The row may have moved.
  status.scrollIntoView({ block: 'nearest' });
}

/** @param {Sensor} row @param {Element} status @returns {Promise<void>} */
async function forgetSensor({ task, sensor }, status) {
  if (!confirm(`Forget ${sensor} and its history? It returns with its next reading.`)) return;
  await runCommand('forget', { task, sensor }, status);
  await load();
}

async function load() {
  const request = ++requests;
  nextLoad = Infinity;
  const find = /** @type {HTMLInputElement} */ (byId('sensor-filter')).value.trim();
  /** @type {{sensors?: Sensor[], matches: number, accepted?: AcceptedPeriod[]}} */
  const reply = await fetch(endpoint(`sensors?${new URLSearchParams({ find })}`), { signal: AbortSignal.timeout(30_000) })
    .then((response) => response.json())
    .catch(() => ({}));
  if (request !== requests) return;
  nextLoad = performance.now() + kRefreshMs;
  if (!reply.sensors) return say(byId('sensor-count'), 'Cannot load the sensors; retrying.');
  showAccepted(reply.accepted ?? []);
  const rows = reply.sensors.filter(
    (sensor, i) => showsAll || i < kFirstRows || sensor.silent || sensor.state === 'alert' || edited.has(sensorName(sensor)),
  );
  byId('more-sensors').hidden = rows.length === reply.sensors.length;
  say(byId('sensor-count'), (rows.length < reply.matches ? `${rows.length} of ` : '') + many(reply.matches, 'sensor'));
  keep(
    byId('sensors'),
    rows.map((sensor) => /** @type {[string, Sensor]} */ ([`${sensor.source} ${sensorName(sensor)}`, sensor])),
    () => {
      const forget = el('div', {}, el('button', { type: 'button' }, 'Forget'), outcome());
      return el('li', {}, el('div'), el('div'), el('details', {}, el('summary'), el('ol')), forget);
    },
    update,
  );
}

/** @param {import('./state.js').Site} site */
export function showSensors(site) {
  isEditable = site.editable ?? false;
  const isShown = Boolean(site.sensors ?? site.accepted);
  byId('sensors-section').hidden = !isShown;
  if (isShown && performance.now() >= nextLoad) void load();
}

byId('sensor-filter').addEventListener('input', load);
byId('more-sensors').addEventListener('click', () => {
  showsAll = true;
  void load();
});

// What needs attention now, and what has happened.
import { byId, clock, el, keep, many, moment, plain, say, some, stay } from './dom.js';
import { alertText, sensorName } from './sensors.js';
import { certificates, isInTime, runs, stateName } from './state.js';

/** @typedef {import('./state.js').Site} Site */

/**
 * ": its 3 cameras run on gw2", ": of its 3 tasks 2 run on gw2, 1 is down"
 * @param {Site} site
 * @param {string[]} names of tasks that a node had
 * @returns {string}
 */
function fate(site, names) {
  /** @type {Map<string, string[]>} */
  const fates = new Map();
  const left = names.filter((name) => Object.hasOwn(site.tasks, name));
  for (const name of left) {
    const task = site.tasks[name];
    const where = runs(task) ? `on ${some(task.nodes ?? [])}` : '';
    fates.set(where, [...(fates.get(where) ?? []), name]);
  }
  const kind = left.every((name) => site.tasks[name].camera) ? 'camera' : 'task';
  const parts = [...fates].map(([where, whose]) => {
    const count = fates.size === 1 ? `its ${many(whose.length, kind)}` : String(whose.length);
    const isOne = whose.length === 1;
    return `${count} ${where ? `${isOne ? 'runs' : 'run'} ${where}` : isOne ? 'is down' : 'are down'}`;
  });
  if (parts.length === 0) return '';
  return `: ${parts.length > 1 ? `of its ${many(left.length, kind)} ` : ''}${parts.join(', ')}`;
}

/** @param {Site} site @returns {[string, {text: string, kind: string}][]} */
function sensorNotes({ sensors }) {
  if (!sensors) return [];
  const texts = sensors.attention.map((sensor) => {
    const alerts = sensor.values.filter((value) => value.alert).map(alertText);
    const silence = sensor.silent ? [sensor.unchecked ?? `silent since ${moment(sensor.time_ms)}`] : [];
    return `${sensorName(sensor)}: ${[...alerts, ...silence].join('; ')}.`;
  });
  if (sensors.alert + sensors.silent > texts.length)
    texts.push(`In all, ${many(sensors.alert, 'sensor')} in alert and ${sensors.silent} silent.`);
  if (sensors.full) texts.push(`The dashboard follows ${sensors.count} sensors; others appear only when they alert.`);
  return texts.map((text, i) => [`sensor ${i}`, { text, kind: 'bad' }]);
}

/** @param {Site} site */
export function showNotes(site) {
  const notes = sensorNotes(site);
  const silent = Object.entries(site.nodes).filter(([, node]) => node.silent);
  for (const [name, node] of silent.slice(0, 5))
    if (node.silent) {
      const text = `${name} has been unreachable since ${clock(node.silent.since_ms)}${fate(site, node.silent.tasks)}.`;
      notes.push([`node ${name}`, { text: node.silent.why ? `${text} Cause: ${plain(node.silent.why)}` : text, kind: 'bad' }]);
    }
  if (silent.length > 5) notes.push(['nodes', { text: `In all, ${silent.length} nodes are unreachable.`, kind: 'bad' }]);
  if (site.state_error)
    notes.push(['state', { text: `The coordinator cannot save its state: ${plain(site.state_error)}`, kind: 'bad' }]);
  const expiring = certificates(site).filter(([, each]) => each.expires_soon);
  for (const [holder, { expiry_ms }] of expiring.slice(0, 5)) {
    const isOver = expiry_ms < site.time_ms;
    const text = `The certificate of ${holder} ${isOver ? 'expired' : 'expires'} on ${new Date(expiry_ms).toLocaleString()}.`;
    notes.push([`certificate ${holder}`, { text, kind: isOver ? 'bad' : 'late' }]);
  }
  const sinks = Object.entries(site.sinks ?? {});
  for (const [name, { error }] of sinks.filter(([, sink]) => sink.error).slice(0, 5))
    notes.push([`sink ${name}`, { text: `${name}: ${plain(error ?? '')}`, kind: 'bad' }]);
  const losses = [...sinks, ...Object.entries(site.tasks)].filter(([, { lost }]) => lost);
  if (losses.length > 0)
    notes.push(['lost', { text: `Lost events: ${some(losses.map(([name, { lost }]) => `${lost} of ${name}`))}.`, kind: 'late' }]);
  if (site.internal_errors)
    notes.push(['errors', { text: `${many(site.internal_errors, 'internal error')}; see the log.`, kind: 'late' }]);
  /** @type {Map<string, string[]>} */
  const reasons = new Map();
  const late = [];
  let [requests, missed] = [0, 0];
  for (const [name, task] of Object.entries(site.tasks)) {
    if (task.state !== 'running' && !task.starting) {
      const why = `${stateName(task)}: ${plain(task.why ?? '')}`;
      reasons.set(why, [...(reasons.get(why) ?? []), name]);
    } else if (runs(task) && !isInTime(task)) {
      late.push(name);
      requests += task.recent[0];
      missed += task.recent[1] + task.recent[2];
    }
  }
  for (const [why, names] of [...reasons].slice(0, 5))
    notes.push([why, { text: `${some(names)} ${names.length === 1 ? 'is' : 'are'} ${why}`, kind: 'bad' }]);
  if (reasons.size > 5) notes.push(['more', { text: `${reasons.size - 5} more problems: see the task list.`, kind: 'bad' }]);
  if (late.length > 0) {
    const share = `${Math.round((100 * missed) / requests)} % of ${late.length === 1 ? 'its' : 'their'} requests`;
    notes.push(['late', { text: `${some(late)} missed ${share} in the last 5 minutes.`, kind: 'late' }]);
  }
  notes.sort(([, a], [, b]) => Number(b.kind === 'bad') - Number(a.kind === 'bad'));
  document.title = `${site.site}${notes.length > 0 ? ` (${notes.length})` : ''} - Tideline`;
  const starting = Object.keys(site.tasks).filter((name) => site.tasks[name].starting);
  if (starting.length > 0) notes.push(['starting', { text: `Starting ${some(starting)}.`, kind: 'late' }]);
  const filling = Object.entries(site.tasks).filter(([, task]) => task.state === 'running' && task.waiting_readings !== undefined);
  if (filling.length > 5)
    notes.push(['filling', { text: `${some(filling.map(([name]) => name))} wait for their first full window.`, kind: 'late' }]);
  for (const [name, { waiting_readings: count = 0 }] of filling.length > 5 ? [] : filling) {
    const text = `${name} has no result yet: it needs a full window, and has ${many(count, 'reading')}.`;
    notes.push([`filling ${name}`, { text, kind: 'late' }]);
  }
  if (notes.length === 0 && Object.keys(site.tasks).length > 0) {
    const text = `All tasks are running and on time.${site.sensors ? ' No sensor is in alert or silent.' : ''}`;
    notes.push(['good', { text, kind: 'good' }]);
  }
  for (const [name, { upload_left_ms: left }] of Object.entries(site.nodes).filter(([, node]) => node.upload_left_ms).slice(0, 5))
    notes.push([`upload ${name}`, { text: `Uploading a model to ${name}: about ${stay(left ?? 0)} left.`, kind: 'late' }]);
  if (site.paused) notes.push(['paused', { text: `Paused: ${some(site.paused)}.`, kind: 'late' }]);
  keep(
    byId('notes'),
    notes,
    () => el('li'),
    (item, note) => {
      item.className = note.kind;
      say(item, note.text);
    },
  );
}

/** @param {Site} site */
export function showEvents(site) {
  const events = Object.entries(site.events).sort(([a], [b]) => Number(b) - Number(a));
  byId('no-events').hidden = events.length > 0;
  keep(byId('events'), events, (event) =>
    el(
      'li',
      {},
      el('time', { datetime: new Date(event.time_ms).toISOString() }, clock(event.time_ms, true)),
      ' ',
      plain(event.text),
    ),
  );
}

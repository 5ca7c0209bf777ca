// Tasks beside their promises: rate, latency of the last minutes, what was missed. Tasks of one group are one row that opens.
import { byId, digits, duration, el, keep, many, plain, rate, say, set, some, svg } from './dom.js';
import { isInTime, runs } from './state.js';

/**
 * @typedef {import('./state.js').Site} Site
 * @typedef {import('./state.js').SiteTask} SiteTask
 * @typedef {{name: string, task: SiteTask}} Named
 * @typedef {{name: string, tasks: Named[], isOpen: boolean, isInner: boolean}} Row
 */

// Groups of fewer tasks are no groups.
const kGroupLeast = 4;
// With more rows than this, tasks are grouped by gateway and model.
const kRowsByName = 24;
const kWidth = 150;
const kHeight = 30;
// The deadline stands here, so that what is late is seen to be.
const kDeadlineAt = 8;

const byName = new Intl.Collator(undefined, { numeric: true }).compare;
/** @type {Set<string>} */
const opened = new Set();

/** @param {string} text */
export function filterBy(text) {
  const field = /** @type {HTMLInputElement} */ (byId('filter'));
  field.value = field.value === text ? '' : text;
}

/** "yard" of yard-17. @param {string} name @returns {string} */
export function groupOf(name) {
  return /^(.+)-[0-9]+$/.exec(name)?.[1] ?? name;
}

/** @param {Named} named @param {string} wanted @returns {boolean} */
function isWanted({ name, task }, wanted) {
  if (!wanted) return true;
  const words = [name, task.model, task.state, ...task.sources, ...(task.gateways ?? []), ...(task.nodes ?? [])];
  return words.some((word) => word.toLowerCase().includes(wanted));
}

/** @param {Named[]} tasks @returns {[requests: number, missed: number]} */
function missedOf(tasks) {
  let requests = 0;
  let missed = 0;
  for (const { task } of tasks) {
    requests += task.recent[0];
    missed += task.recent[1] + task.recent[2];
  }
  return [requests, missed];
}

/** The trouble first, then the names. @param {Row} row @returns {number} */
function troubleOf(row) {
  const [requests, missed] = missedOf(row.tasks);
  const idle = row.tasks.some(({ task }) => task.state !== 'running') ? 2 : 0;
  const late = row.tasks.some(({ task }) => !isInTime(task)) ? 0.5 : 0;
  return idle + late + (requests > 0 ? Math.min(1, missed / requests) : 0);
}

/** "gw3: yolo", or "gw3: yolo, down", so that healthy tasks hide no others. @param {Named} named @returns {string} */
function placeOf({ task }) {
  const gateways = [...new Set(task.gateways?.length ? task.gateways : task.sources)];
  const place = `${oneOrMany(gateways)}: ${task.model}`;
  if (task.state !== 'running') return `${place}, ${task.starting ? 'starting' : task.state}`;
  return isInTime(task) ? place : `${place}, late`;
}

/** @param {Named[]} all @param {(named: Named) => string} keyOf @returns {Row[]} */
function grouped(all, keyOf) {
  /** @type {Map<string, Named[]>} */
  const groups = new Map();
  for (const { name, task } of all) {
    const group = keyOf({ name, task });
    const members = groups.get(group);
    if (members) members.push({ name, task });
    else groups.set(group, [{ name, task }]);
  }
  /** @type {Row[]} */
  const rows = [];
  for (const [name, tasks] of groups) {
    if (tasks.length >= kGroupLeast) rows.push({ name, tasks, isOpen: opened.has(name), isInner: false });
    else for (const named of tasks) rows.push({ name: named.name, tasks: [named], isOpen: false, isInner: false });
  }
  return rows;
}

/** @param {Site} site @param {string} wanted @returns {Row[]} */
function rowsOf(site, wanted) {
  const all = Object.entries(site.tasks).map(([name, task]) => ({ name, task })).filter((named) => isWanted(named, wanted));
  const named = grouped(all, ({ name }) => groupOf(name));
  const rows = named.length > kRowsByName ? grouped(all, placeOf) : named;
  const trouble = new Map(rows.map((row) => [row, Math.round(10 * troubleOf(row))]));
  rows.sort((a, b) => (trouble.get(b) ?? 0) - (trouble.get(a) ?? 0) || byName(a.name, b.name));
  return rows.flatMap((row) => {
    if (!row.isOpen) return [row];
    const inner = row.tasks.map((named) => ({ name: named.name, tasks: [named], isOpen: false, isInner: true }));
    return [row, ...inner.sort((a, b) => byName(a.name, b.name))];
  });
}

/** All of them, or how many there are. @param {string[]} all @returns {string} */
function oneOrMany(all) {
  const different = [...new Set(all)];
  return different.length > 3 ? `${different.length} different` : different.join(', ');
}

/** @param {Named[]} tasks @returns {string[]} "62 % answered by exit1, 3 of 124 wrong, 2.3 MB and 12 s saved" */
function earlyOf(tasks) {
  /** @type {Map<string, number[]>} */
  const sums = new Map();
  let requests = 0;
  for (const { task } of tasks) {
    const gates = Object.entries(task.gates ?? {});
    requests += Math.max(0, ...gates.map(([, [seen]]) => seen));
    for (const [name, gate] of gates) {
      const before = sums.get(name);
      sums.set(name, before ? gate.map((value, i) => value + (before[i] ?? 0)) : gate);
    }
  }
  return [...sums].flatMap(([name, [, answered = 0, checked = 0, wrong = 0, bytes = 0, ms = 0]]) => {
    if (answered === 0) return [];
    const saved = [...(bytes > 0 ? [`${digits(bytes / 1e6)} MB`] : []), ...(ms > 0 ? [duration(ms)] : [])];
    return [
      `${digits((100 * answered) / requests)} % answered by ${name}` +
        (checked > 0 ? `, ${wrong} of ${checked} wrong` : '') +
        (saved.length > 0 ? `, ${saved.join(' and ')} saved` : ''),
    ];
  });
}

/** @param {Named[]} tasks @returns {string[] | undefined} "57 % of runs on server, 43 % on gateway", unless all followed the plan */
function placesOf(tasks) {
  if (tasks.every(({ task }) => task.tiles || Object.keys(task.runs ?? {}).every((node) => node === task.nodes?.at(-1))))
    return undefined;
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const { task } of tasks)
    for (const [node, [count]] of Object.entries(task.runs ?? {})) counts.set(node, (counts.get(node) ?? 0) + count);
  const total = [...counts.values()].reduce((sum, count) => sum + count);
  const shares = [...counts].sort(([, a], [, b]) => b - a);
  return [some(shares.map(([node, count], i) => `${digits((100 * count) / total)} % ${i === 0 ? 'of runs ' : ''}on ${node}`))];
}

/** @param {Row} row @returns {string} */
function whereOf({ tasks }) {
  const running = tasks.filter(({ task }) => runs(task));
  const states = new Map();
  for (const { task } of tasks)
    if (task.state !== 'running')
      states.set(task.starting ? 'starting' : task.state, (states.get(task.starting ? 'starting' : task.state) ?? 0) + 1);
  const trouble = [...states].map(([state, count]) => (tasks.length === 1 ? state : `${count} ${state}`));
  const used = [...new Set(running.flatMap(({ task }) => task.nodes ?? []))];
  if (tasks.length > 1) used.sort(byName);
  const nodes = used.length > 4 ? `${used.length} nodes` : used.join(', ');
  const cuts = oneOrMany(
    running.map(({ task }) => {
      if (task.tiles) return /^\d/.test(task.tiles) ? `in ${task.tiles} tiles` : `in ${task.tiles}`;
      if (task.cut === 'private') return 'private';
      return task.cut === 'the output' ? 'not split' : task.cut === 'the input' ? 'fully offloaded' : `split after ${task.cut}`;
    }),
  );
  const variants = [...new Set(running.flatMap(({ task }) => task.variant ?? []))].map((name) => {
    const count = running.filter(({ task }) => task.variant === name).length;
    return count === running.length ? `variant ${name}` : `${count} on variant ${name}`;
  });
  return [...trouble, ...(running.length > 0 ? [...(placesOf(running) ?? [`on ${nodes}`, cuts]), ...variants, ...earlyOf(running)] : [])]
    .concat(accountOf(tasks.map(({ task }) => task)))
    .join('; ');
}

/** What a healthy task does not have. @param {SiteTask[]} tasks @returns {string[]} */
function accountOf(tasks) {
  const total = (/** @type {number} */ entry) => tasks.reduce((sum, task) => sum + (task.account?.[entry] ?? 0), 0);
  const [received, queued, lost] = [total(0), total(3), total(4)];
  const outage = Math.max(...tasks.map((task) => task.outage_ms ?? 0));
  const inFlight = tasks.reduce((sum, task) => sum + (task.state === 'running' ? 1 + (task.rate_hz * task.deadline_ms) / 1e3 : 0), 0);
  return [
    ...(queued > inFlight ? [`${queued} queued`] : []),
    ...(lost > 0 ? [`${lost} of ${received} lost`] : []),
    ...(outage > 0 ? [`${duration(outage)} without results`] : []),
  ];
}

/**
 * Shares of the deadline, of the worst task.
 * @typedef {{median: number, worst: number, missed: number, requests: number}} Point
 */

/** @param {Row} row @returns {Map<number, Point>} by part */
function pointsOf({ tasks }) {
  /** @type {Map<number, Point>} */
  const points = new Map();
  for (const { task } of tasks)
    for (const [number, [requests, missed, median, p99]] of Object.entries(task.past)) {
      const point = points.get(Number(number)) ?? { median: 0, worst: 0, missed: 0, requests: 0 };
      point.median = Math.max(point.median, median / task.deadline_ms);
      point.worst = Math.max(point.worst, p99 / task.deadline_ms);
      point.missed += missed;
      point.requests += requests;
      points.set(Number(number), point);
    }
  return points;
}

/** @param {SVGSVGElement} chart @param {Map<number, Point>} points */
function draw(chart, points) {
  const newest = Math.max(...points.keys(), 0);
  const y = (/** @type {number} */ share) => kHeight - Math.min(1.35, share) * (kHeight - kDeadlineAt);
  const x = (/** @type {number} */ number) => kWidth - 3 - (newest - number) * (kWidth / 30);
  const seen = [...points].filter(([, point]) => point.median > 0);
  const line = (/** @type {(point: Point) => number} */ of) =>
    seen.map(([number, point]) => `${x(number).toFixed(1)},${y(of(point)).toFixed(1)}`).join(' ');
  const missed = [...points].filter(([, point]) => point.missed > 0);
  chart.replaceChildren(
    svg('line', { class: 'deadline', x1: 0, x2: kWidth, y1: kDeadlineAt, y2: kDeadlineAt }),
    ...missed.map(([number, point]) => {
      // One in ten fills it.
      const height = Math.max(2, kHeight * Math.min(1, (10 * point.missed) / point.requests));
      return svg('rect', { class: 'missed', x: x(number) - 2, y: kHeight - height, width: 4, height });
    }),
    svg('polyline', { class: 'worst', points: line((point) => point.worst) }),
    svg('polyline', { class: 'median', points: line((point) => point.median) }),
    ...seen.slice(-1).map(([number, point]) => svg('circle', { class: 'newest', cx: x(number), cy: y(point.median), r: 2.2 })),
  );
}

/** @param {Row} row @param {number} part_s @returns {string} "4.9 of 5/s" */
function rateOf({ tasks }, part_s) {
  const said = tasks.reduce((sum, { task }) => sum + task.rate_hz, 0);
  // Rare requests are counted over all the minutes that there are.
  let requests = 0;
  let parts = 1;
  for (const { task } of tasks) {
    const past = Object.values(task.past).slice(said * part_s >= 20 ? -1 : -30);
    requests += past.reduce((sum, part) => sum + part[0], 0);
    parts = Math.max(parts, past.length);
  }
  const hasPast = tasks.some(({ task }) => Object.keys(task.past).length > 0);
  return hasPast ? `${rate(requests / parts / part_s).replace(/\/.*/, '')} of ${rate(said)}` : `of ${rate(said)}`;
}

/** @param {Row} row @returns {string} "4.7/s on time, 3/s guaranteed", in two lines */
function guaranteeOf({ tasks }) {
  const total = (/** @type {(task: SiteTask) => number} */ of) => tasks.reduce((sum, { task }) => sum + of(task), 0);
  const text = (/** @type {number} */ hz) => (hz > 0 ? rate(hz) : 'none');
  const guaranteed = `${text(total((task) => task.guaranteed_rate_hz))} guaranteed`;
  // Ten seconds say nothing about rare requests.
  if (total((task) => task.rate_hz) < 0.5) return guaranteed;
  return `${text(total((task) => task.achieved_rate_hz))} on time,\n${guaranteed}`;
}

/** @param {Row} row @returns {string} "17 ms, 99 % in 24 ms, of 200 ms" */
function latencyOf({ tasks }) {
  const deadline = oneOrMany(tasks.map(({ task }) => duration(task.deadline_ms)));
  const parts = tasks.map(({ task }) => task.latency_ms).filter((part) => part !== undefined);
  if (parts.length === 0) return `deadline ${deadline}`;
  const median = Math.max(...parts.map((part) => part[0]));
  return `${duration(median)}, p99 ${duration(Math.max(...parts.map((part) => part[1])))}; deadline ${deadline}`;
}

/** @param {Row} row @returns {Element} */
function make(row) {
  const chart = svg('svg', { viewBox: `0 0 ${kWidth} ${kHeight}`, 'aria-hidden': 'true' });
  const isGroup = row.tasks.length > 1;
  const name = isGroup ? el('button', { type: 'button', class: 'group' }) : el('strong');
  if (isGroup)
    name.addEventListener('click', () => {
      if (!opened.delete(row.name)) opened.add(row.name);
      byId('filter').dispatchEvent(new Event('input'));
    });
  // On a phone rows are no table to the eye. The roles keep them one.
  return el(
    'tr',
    { role: 'row' },
    el('th', { scope: 'row', role: 'rowheader' }, name, ...['where', 'why', 'notes'].map((kind) => el('small', { class: kind }))),
    el('td', { role: 'cell', class: 'rate' }, el('span'), el('small')),
    el('td', { role: 'cell', class: 'latency' }, chart, el('small')),
    el('td', { role: 'cell', class: 'missed-share' }),
  );
}

/** @param {Element} element @param {Row} row @param {number} part_s */
function update(element, row, part_s) {
  const { tasks, name } = row;
  const part = (/** @type {string} */ selector) => /** @type {Element} */ (element.querySelector(selector));
  const isGroup = tasks.length > 1;
  element.className = row.isInner ? 'inner' : '';
  say(part('th').children[0], isGroup ? `${name} (${many(tasks.length, 'task')})` : name);
  if (isGroup) set(part('.group'), { 'aria-expanded': String(row.isOpen) });
  say(part('.where'), `${oneOrMany(tasks.map(({ task }) => task.model))}: ${whereOf(row)}`);
  const reasons = [...new Set(tasks.flatMap(({ task }) => (task.state !== 'running' && task.why ? [plain(task.why)] : [])))];
  say(part('.why'), some(reasons.slice(0, 1)) + (reasons.length > 1 ? `; and ${many(reasons.length - 1, 'more reason')}` : ''));
  const notes = [...new Set(tasks.flatMap(({ task }) => task.notes ?? []))];
  say(part('.notes'), notes.map((note) => `Note: ${plain(note)}`).join('\n'));
  say(part('.rate span'), rateOf(row, part_s));
  say(part('.rate small'), guaranteeOf(row));
  say(part('.latency small'), latencyOf(row));
  const [requests, missed] = missedOf(tasks);
  const share = requests > 0 ? (100 * missed) / requests : 0;
  const cell = part('.missed-share');
  say(cell, requests > 0 ? `${share > 0 && share < 0.1 ? 'below 0.1' : digits(share)} %` : '-');
  cell.classList.toggle('bad', share > 1);
  // A chart changes when a part ends, and then only.
  const points = pointsOf(row);
  const drawn = `${[...points.keys()].at(-1)} ${points.size} ${tasks.length}`;
  const chart = part('svg');
  if (chart.getAttribute('data-drawn') === drawn) return;
  chart.setAttribute('data-drawn', drawn);
  draw(/** @type {SVGSVGElement} */ (chart), points);
}

/** @param {Site} site */
export function showTasks(site) {
  const wanted = /** @type {HTMLInputElement} */ (byId('filter')).value.trim().toLowerCase();
  const rows = rowsOf(site, wanted);
  const count = rows.reduce((sum, row) => sum + (row.isInner ? 0 : row.tasks.length), 0);
  say(byId('shown'), wanted ? many(count, 'task') : '');
  keep(
    byId('rows'),
    rows.map((row) => [`${row.tasks.length > 1 ? 'group' : 'task'} ${row.name}`, row]),
    make,
    (element, row) => update(element, row, site.part_s),
  );
}

// The site as a map: tiers as columns, nodes as boxes that can be pressed, links as lines, and how full each is. And the same as
// a table of numbers.
import { byId, clock, digits, el, keep, many, say, set, svg } from './dom.js';
import { runs } from './state.js';

/**
 * @typedef {import('./state.js').Site} Site
 * @typedef {import('./state.js').SiteNode} SiteNode
 * @typedef {object} Box nodes of one tier that are shown as one
 * @property {string} name
 * @property {string[]} members
 * @property {number} column
 * @property {number} tasks that arise or compute there
 * @property {number} used of its engine, from 0 to 1
 * @property {number} reserved
 * @property {number | undefined} silent since then
 * @typedef {{from: string, to: string, name: string, used: number, reserved: number, label: string, tasks: number}} Line
 */

// Devices at the same gateways are one box when there are more.
const kDevicesMax = 6;
// The same for gateways at the same servers, except those that are silent or full.
const kGatewaysMax = 16;
const kTiers = ['device', 'edge', 'cloud'];

/** @param {Site} site @returns {Map<string, number>} tasks by node and by link */
function tasksAt(site) {
  const counts = new Map();
  for (const task of Object.values(site.tasks))
    for (const place of new Set([...task.sources, ...(runs(task) ? [...(task.nodes ?? []), ...(task.links ?? [])] : [])]))
      counts.set(place, (counts.get(place) ?? 0) + 1);
  return counts;
}

/** @param {Site} site @param {Map<string, number>} tasks @returns {Map<string, Box>} by node */
function boxesOf(site, tasks) {
  /** @type {Map<string, string[]>} */
  const groups = new Map();
  const neighbours = new Map(Object.keys(site.nodes).map((name) => [name, /** @type {string[]} */ ([])]));
  for (const link of Object.values(site.links)) neighbours.get(link.from)?.push(link.to);
  const count = (/** @type {string} */ tier) => Object.values(site.nodes).filter((node) => node.tier === tier).length;
  const crowded = [...(count('device') > kDevicesMax ? ['device'] : []), ...(count('edge') > kGatewaysMax ? ['edge'] : [])];
  for (const [name, node] of Object.entries(site.nodes)) {
    const isAlone = !crowded.includes(node.tier) || node.silent || (node.tier === 'edge' && node.used > 0.9 * (node.cores ?? 1));
    const key = isAlone ? `node ${name}` : `${node.tier} at ${neighbours.get(name)?.sort().join(' ')}`;
    groups.set(key, [...(groups.get(key) ?? []), name]);
  }
  /** @type {Map<string, Box>} */
  const boxes = new Map();
  for (const members of groups.values()) {
    const nodes = members.map((name) => site.nodes[name]);
    const box = {
      name: members.length === 1 ? members[0] : `${members.length} ${nodes[0].tier === 'edge' ? 'gateways' : 'devices'}`,
      members,
      column: kTiers.indexOf(nodes[0].tier),
      tasks: members.reduce((sum, name) => sum + (tasks.get(name) ?? 0), 0),
      used: Math.max(...nodes.map((node) => node.used / (node.cores ?? 1))),
      reserved: Math.max(...nodes.map((node) => (node.reserved ?? 0) / (node.cores ?? 1))),
      silent: nodes[0].silent?.since_ms,
    };
    for (const name of members) boxes.set(name, box);
  }
  return boxes;
}

/** @param {Site} site @param {Map<string, Box>} boxes @param {Map<string, number>} tasks @returns {Line[]} */
function linesOf(site, boxes, tasks) {
  /** @type {Map<string, Line & {mbit_s: number, used_mbit_s: number}>} */
  const lines = new Map();
  for (const [name, link] of Object.entries(site.links)) {
    const from = /** @type {Box} */ (boxes.get(link.from)).name;
    const to = /** @type {Box} */ (boxes.get(link.to)).name;
    const key = `${from} ${to} ${boxes.get(link.from)?.members[0]}`;
    const line = lines.get(key) ?? {
      from: link.from,
      to: link.to,
      name,
      used: 0,
      reserved: 0,
      label: '',
      tasks: 0,
      mbit_s: 0,
      used_mbit_s: 0,
    };
    line.used = Math.max(line.used, link.used / link.mbit_s);
    line.reserved = Math.max(line.reserved, (link.reserved ?? 0) / link.mbit_s);
    line.tasks += tasks.get(name) ?? 0;
    line.mbit_s += link.mbit_s;
    line.used_mbit_s += link.used;
    const used = line.used_mbit_s >= 10 ? Math.round(line.used_mbit_s) : digits(line.used_mbit_s);
    line.label = `${used} of ${digits(line.mbit_s)} Mbit/s`;
    lines.set(key, line);
  }
  return [...lines.values()];
}

/**
 * By tier, each box near those that its lines lead to.
 * @param {Box[]} boxes
 * @param {Line[]} lines
 * @param {Map<string, Box>} boxOf
 * @returns {Box[][]}
 */
function columnsOf(boxes, lines, boxOf) {
  const compare = new Intl.Collator(undefined, { numeric: true }).compare;
  const columns = kTiers.map((_, column) => boxes.filter((box) => box.column === column).sort((a, b) => compare(a.name, b.name)));
  /** @type {Map<Box | undefined, number>} */
  const rows = new Map(columns[1].map((box, row) => [box, row]));
  /** @type {Map<Box, number>} */
  const wishes = new Map();
  for (const box of columns[0]) {
    const own = lines.filter((line) => boxOf.get(line.from) === box);
    const used = own.some((line) => line.tasks > 0) ? own.filter((line) => line.tasks > 0) : own;
    wishes.set(box, used.reduce((sum, line) => sum + (rows.get(boxOf.get(line.to)) ?? 0), 0) / Math.max(1, used.length));
  }
  columns[0].sort((a, b) => (wishes.get(a) ?? 0) - (wishes.get(b) ?? 0) || compare(a.name, b.name));
  return columns.filter((column) => column.length > 0);
}

/** @param {Element} bar @param {number} used @param {number} reserved */
function fill(bar, used, reserved) {
  const [kept, now] = /** @type {HTMLCollectionOf<HTMLElement>} */ (bar.children);
  kept.style.width = `${Math.min(100, Math.round(100 * reserved))}%`;
  now.style.width = `${Math.min(100, Math.round(100 * used))}%`;
  now.className = used > 0.9 ? 'now full' : 'now';
}

const makeBar = () =>
  el('span', { class: 'fullness', 'aria-hidden': 'true' }, el('span', { class: 'kept' }), el('span', { class: 'now' }));

/**
 * @param {Site} site
 * @param {(name: string) => void} press what to do with a node's name
 */
export function showMap(site, press) {
  const map = byId('map');
  const tasks = tasksAt(site);
  const boxOf = boxesOf(site, tasks);
  const boxes = [...new Set(boxOf.values())];
  const columns = columnsOf(boxes, linesOf(site, boxOf, tasks), boxOf);
  const width = map.clientWidth || 320;
  const isNarrow = width < 560;
  const tallest = Math.max(...columns.map((column) => column.length), 1);
  const isDense = tallest > 8;
  const height = isDense ? 40 : 62;
  const step = height + (isDense ? 8 : 22);
  const boxWidth = Math.min(200, Math.floor((width - (columns.length - 1) * (isNarrow ? 26 : 100)) / columns.length));
  const gap = columns.length > 1 ? (width - columns.length * boxWidth) / (columns.length - 1) : 0;
  map.style.height = `${tallest * step}px`;
  map.classList.toggle('dense', isDense);

  /** @type {Map<Box, {x: number, y: number}>} */
  const places = new Map();
  columns.forEach((column, number) => {
    const top = ((tallest - column.length) * step) / 2;
    column.forEach((box, row) => places.set(box, { x: number * (boxWidth + gap), y: top + row * step }));
  });

  let drawing = /** @type {SVGSVGElement | null} */ (map.querySelector('svg'));
  if (!drawing) {
    drawing = svg('svg', { 'aria-hidden': 'true' });
    map.append(drawing, el('div', { class: 'labels', 'aria-hidden': 'true' }), el('ul', { class: 'nodes' }));
  }
  set(drawing, { viewBox: `0 0 ${width} ${tallest * step}`, width, height: tallest * step });
  const lines = linesOf(site, boxOf, tasks);
  const ends = lines.map((line) => {
    const from = places.get(/** @type {Box} */ (boxOf.get(line.from)));
    const to = places.get(/** @type {Box} */ (boxOf.get(line.to)));
    if (!from || !to) return { x1: 0, y1: 0, x2: 0, y2: 0 };
    const [left, right] = from.x <= to.x ? [from, to] : [to, from];
    return { x1: left.x + boxWidth, y1: left.y + height / 2 - 5, x2: right.x, y2: right.y + height / 2 - 5 };
  });
  keep(
    drawing,
    lines.map((line, i) => [line.name, { line, end: ends[i] }]),
    () => svg('path'),
    (path, { line, end }) => {
      const bend = (end.x2 - end.x1) / 2;
      const isFull = line.used > 0.9;
      const isIdle = line.tasks === 0 && line.used === 0;
      set(path, {
        d: `M${end.x1} ${end.y1}C${end.x1 + bend} ${end.y1} ${end.x2 - bend} ${end.y2} ${end.x2} ${end.y2}`,
        class: isIdle ? 'idle' : isFull ? 'full' : 'busy',
        'stroke-width': isIdle ? 1 : (1.5 + 5 * Math.min(1, line.used)).toFixed(1),
      });
    },
  );
  // Where lines leave a column they are apart, and there is room beside them for words.
  const hasRoom = gap >= 95 && !isDense;
  keep(
    /** @type {Element} */ (map.querySelector('.labels')),
    hasRoom
      ? lines
          .map((line, i) => /** @type {[string, any]} */ ([line.name, { line, end: ends[i] }]))
          .filter(([, { line }]) => line.tasks > 0 || line.used > 0)
      : [],
    () => el('span'),
    (label, { line, end }) => {
      const span = /** @type {HTMLElement} */ (label);
      say(span, line.label);
      // On the side that the line does not turn to.
      const isBelow = end.y2 < end.y1;
      span.className = isBelow ? 'below' : '';
      span.style.left = `${end.x1 + 6}px`;
      span.style.top = `${end.y1 + (isBelow ? 5 : -5)}px`;
    },
  );
  keep(
    /** @type {Element} */ (map.querySelector('.nodes')),
    boxes.map((box) => [box.members[0], box]),
    (box) => {
      const button = el('button', { type: 'button' }, el('strong'), el('small'), makeBar());
      button.addEventListener('click', () => press(button.getAttribute('data-name') ?? box.name));
      return el('li', {}, button);
    },
    (item, box) => {
      const place = /** @type {{x: number, y: number}} */ (places.get(box));
      const { style } = /** @type {HTMLElement} */ (item);
      style.transform = `translate(${place.x}px, ${place.y}px)`;
      style.width = `${boxWidth}px`;
      style.height = `${height}px`;
      const button = item.children[0];
      set(button, { 'data-name': box.members.length === 1 ? box.name : '', class: box.silent ? 'silent' : undefined });
      say(button.children[0], box.name);
      const full = box.column > 0 && !isNarrow ? `, ${Math.round(100 * box.used)} % busy` : '';
      const silent = isNarrow ? 'offline' : `offline since ${clock(box.silent ?? 0)}`;
      say(button.children[1], box.silent ? silent : many(box.tasks, 'task') + full);
      /** @type {HTMLElement} */ (button.children[2]).hidden = box.column === 0 || box.silent !== undefined;
      fill(button.children[2], box.used, box.reserved);
    },
  );
}

/** @param {Site} site */
export function showNumbers(site) {
  if (!(/** @type {HTMLDetailsElement} */ (byId('numbers')).open)) return;
  const tasks = tasksAt(site);
  /** @type {[string, {name: string, used: number, reserved: number | undefined, of: number, unit: string}][]} */
  const all = [];
  for (const [name, link] of Object.entries(site.links))
    all.push([`link ${name}`, { name, used: link.used, reserved: link.reserved, of: link.mbit_s, unit: 'Mbit/s' }]);
  for (const [name, node] of Object.entries(site.nodes))
    if (node.cores !== undefined)
      all.push([
        `node ${name}`,
        { name, used: node.used, reserved: node.reserved, of: node.cores, unit: node.cores === 1 ? 'core' : 'cores' },
      ]);
  all.sort(([, a], [, b]) => b.used / b.of - a.used / a.of);
  keep(
    byId('resources'),
    all,
    () => el('tr', {}, el('th', { scope: 'row' }), el('td'), el('td'), el('td'), el('td')),
    (row, { name, used, reserved, of, unit }) => {
      const cells = [
        name,
        digits(used),
        reserved === undefined ? '-' : digits(reserved),
        `${digits(of)} ${unit}`,
        String(tasks.get(name) ?? 0),
      ];
      cells.forEach((text, i) => say(row.children[i], text));
    },
  );
}

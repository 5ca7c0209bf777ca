// What if: three sliders, and what the planner says to them.
import { byId, digits, el, endpoint, keep, many, plain, rate, say, some } from './dom.js';
import { groupOf } from './tasks.js';

/**
 * @typedef {import('./state.js').Site} Site
 * @typedef {{cut: string, tiles?: string, variant?: string, nodes: string[], bound_ms?: number, why?: undefined}} Fits
 * @typedef {{why: string, cut?: undefined}} Refused
 * @typedef {{fit: number, tasks: Record<string, Fits | Refused>, reserved: Record<string, number>}} Plan
 * @typedef {{ms: number, now: Plan, then: Plan}} WhatIf
 * @typedef {'links' | 'nodes' | 'tasks'} Kind
 */

const kDifferencesShown = 12;
// From a tenth to ten times what it is.
const kSteps = 100;

/** @type {Site | null} */
let site = null;
/** @type {Record<Kind, {label: string, choose: HTMLSelectElement, slide: HTMLInputElement, says: HTMLOutputElement}>} */
const sliders = {
  links: makeSlider('links', 'Bandwidth'),
  nodes: makeSlider('nodes', 'Speed'),
  tasks: makeSlider('tasks', 'Rate'),
};
let isAsking = false;
let isChanged = false;

/** @param {Kind} kind @param {string} label */
function makeSlider(kind, label) {
  const choose = el('select', { 'aria-label': `${label} of` });
  const slide = el('input', { type: 'range', min: -kSteps, max: kSteps, step: 2, value: 0, 'aria-label': label });
  const says = el('output');
  choose.addEventListener('change', () => {
    slide.value = '0';
    ask();
  });
  slide.addEventListener('input', ask);
  const reset = el('button', { type: 'button', 'aria-label': `Reset ${label}` }, 'Reset');
  reset.addEventListener('click', () => {
    slide.value = '0';
    ask();
  });
  byId('sliders').append(el('div', { class: 'slider', 'data-kind': kind }, el('span', {}, label), choose, slide, says, reset));
  return { label, choose, slide, says };
}

/** @param {Site} now @param {Kind} kind @returns {[string, string][]} names, and what they are called */
function choicesOf(now, kind) {
  if (kind === 'links') return Object.keys(now.links).map((name) => [name, name]);
  if (kind === 'nodes')
    return Object.entries(now.nodes)
      .filter(([, node]) => node.tier !== 'device')
      .map(([name]) => [name, name]);
  /** @type {Map<string, number>} */
  const groups = new Map();
  for (const name of Object.keys(now.tasks)) groups.set(groupOf(name), (groups.get(groupOf(name)) ?? 0) + 1);
  const whole = [...groups]
    .filter(([, count]) => count > 1)
    .map(([group, count]) => /** @type {[string, string]} */ ([`${group}-*`, `${group} (${count} tasks)`]));
  return [...whole, ...Object.keys(now.tasks).map((name) => /** @type {[string, string]} */ ([name, name]))];
}

/** @param {Kind} kind @returns {Record<string, number>} what the slider asks for */
function wishOf(kind) {
  const { choose, slide, says } = sliders[kind];
  const times = 10 ** (Number(slide.value) / kSteps);
  const name = choose.value;
  if (!site || !name) return {};
  /** @type {Record<string, number>} */
  const wish = {};
  if (kind === 'links') {
    const { mbit_s } = site.links[name] ?? { mbit_s: 0 };
    wish[name] = mbit_s * times;
    say(says, `${digits(wish[name])} Mbit/s`);
  } else if (kind === 'nodes') {
    wish[name] = times;
    say(says, times === 1 ? 'current speed' : `${digits(times)} times as fast`);
  } else {
    for (const [task, { rate_hz }] of Object.entries(site.tasks))
      if (task === name || (name.endsWith('-*') && groupOf(task) === name.slice(0, -2))) wish[task] = rate_hz * times;
    const rates = [...new Set(Object.values(wish).map(rate))];
    say(says, rates.length === 1 ? rates[0] : `${digits(times)} times`);
  }
  return slide.value === '0' ? {} : wish;
}

/** One question at a time; the newest one follows. */
async function ask() {
  const question = { links: wishOf('links'), nodes: wishOf('nodes'), tasks: wishOf('tasks') };
  if (isAsking) {
    isChanged = true;
    return;
  }
  const isNothing = Object.values(question).every((wish) => Object.keys(wish).length === 0);
  if (isNothing) {
    say(byId('verdict'), '');
    byId('differences').replaceChildren();
    return;
  }
  isAsking = true;
  try {
    const response = await fetch(endpoint('what-if'), {
      method: 'POST',
      headers: { 'Content-Type': 'application/json' },
      body: JSON.stringify(question),
    });
    const answer = await response.json();
    if (response.ok) tell(answer);
    else if (response.status !== 409) say(byId('verdict'), `Planning failed: ${plain(answer.error)}`);
  } catch {
    say(byId('verdict'), 'The planner is not responding.');
  }
  isAsking = false;
  if (isChanged) {
    isChanged = false;
    void ask();
  }
}

/** @param {WhatIf} answer */
function tell({ ms, now, then }) {
  const count = Object.keys(then.tasks).length;
  say(byId('verdict'), `${then.fit} of ${many(count, 'task')} would fit (now: ${now.fit}). Planned in ${digits(ms)} ms.`);
  /** @type {Map<string, string[]>} */
  const differences = new Map();
  for (const [name, after] of Object.entries(then.tasks)) {
    const before = now.tasks[name];
    let what = '';
    if (after.cut === undefined && before?.cut !== undefined) what = `would not fit: ${plain(after.why)}`;
    else if (after.cut !== undefined && before?.cut === undefined) what = `would fit: ${placeOf(after)}`;
    else if (after.cut !== undefined && before?.cut !== undefined && placeOf(after) !== placeOf(before))
      what = `would move from ${placeOf(before)} to ${placeOf(after)}`;
    if (what) differences.set(what, [...(differences.get(what) ?? []), name]);
  }
  const lines = [...differences].map(([what, names]) => `${some(names)} ${what}`);
  if (lines.length === 0) lines.push('No task would move.');
  if (lines.length > kDifferencesShown)
    lines.splice(kDifferencesShown, Infinity, `and ${lines.length - kDifferencesShown} more differences`);
  keep(
    byId('differences'),
    lines.map((line) => [line, line]),
    (line) => el('li', {}, line),
  );
}

/** @param {Fits} task @returns {string} */
function placeOf({ cut, tiles, variant, nodes }) {
  const where = nodes.join(' and ') + (variant ? `, variant ${variant}` : '');
  if (tiles) return `in ${/^\d/.test(tiles) ? `${tiles} tiles` : tiles} on ${where}`;
  return cut === 'the output' || cut === 'the input' ? `all on ${where}` : `split after ${cut} (${where})`;
}

/** @param {Site} now */
export function showWhatIf(now) {
  site = now;
  for (const kind of /** @type {Kind[]} */ (Object.keys(sliders))) {
    const { choose } = sliders[kind];
    const choices = choicesOf(now, kind);
    /** @type {HTMLElement} */ (choose.parentElement).hidden = choices.length === 0;
    const key = choices.map(([name]) => name).join('\n');
    if (choose.dataset.choices === key) continue;
    choose.dataset.choices = key;
    const before = choose.value;
    choose.replaceChildren(...choices.map(([value, text]) => el('option', { value }, text)));
    if (choices.some(([name]) => name === before)) choose.value = before;
    wishOf(kind);
  }
}

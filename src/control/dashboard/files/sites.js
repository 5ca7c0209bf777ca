// The sites of a server, those with problems first, and the rollout of a model version. What sites report stays text.
import { byId, el, keep, many, say, stay } from './dom.js';
import { size } from './monthly.js';

/** @typedef {import('./state.js').JoinedSite} JoinedSite */

const kFacts = ['Last contact', 'Model', 'Model hash', 'Program', 'Cameras', 'Alarms', 'This month'];
/** @type {Record<string, string>} */
const kPhases = { trial: ', on trial', downloading: ', downloading the next' };

/** @param {JoinedSite} row @param {number} now @returns {string[]} in the order of kFacts */
function facts(row, now) {
  if (!row.last_contact_ms) return ['never'];
  return [
    `${stay(now - row.last_contact_ms)} ago`,
    row.model + (kPhases[row.phase] ?? ''),
    row.model_hash,
    row.program,
    `${row.cameras_up} of ${row.cameras}`,
    String(row.alarms),
    size(row.month_bytes) + (row.budget_bytes ? ` of ${size(row.budget_bytes)}` : ''),
  ];
}

/** @param {JoinedSite} row @returns {Element} */
function makeRow(row) {
  const pairs = kFacts.map((title) => el('div', {}, el('dt', {}, title), el('dd')));
  const head = el('h3', {}, el('span', { class: 'badge' }), row.name);
  return el('li', {}, head, el('dl', {}, ...pairs), el('p', { class: 'reason' }), el('p', { class: 'muted' }));
}

/** @param {import('./state.js').Site} site */
export function showSites(site) {
  say(byId('site-name'), site.site_name ?? '');
  byId('sites-section').hidden = !site.sites;
  const rows = Object.entries(site.sites ?? {}).sort(([, a], [, b]) => a.rank - b.rank);
  const up = rows.filter(([, row]) => row.state === 'up').length;
  const troubled = rows.filter(([, row]) => row.problems.length > 0).length;
  say(byId('sites-count'), `${up} of ${many(rows.length, 'site')} up, ${troubled} with problems.`);
  say(byId('rollout'), site.rollout ? `Rollout: ${site.rollout.text}.` : '');
  byId('rollout').classList.toggle('reason', site.rollout?.state === 'stopped');
  keep(byId('sites'), rows, makeRow, (item, row) => {
    const [head, list, problems, note] = item.children;
    item.className = row.state === 'down' ? 'alert' : row.problems.length > 0 || row.state !== 'up' ? 'silent' : 'normal';
    say(head.children[0], row.state);
    const values = facts(row, site.time_ms);
    for (const [i, value] of list.querySelectorAll('dd').entries()) say(value, values[i] || '-');
    say(problems, row.problems.join('; '));
    say(note, row.phase === 'failed' ? '' : row.note);
  });
}

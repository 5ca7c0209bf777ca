// Why a camera is slow, and what to do about it.
import { duration, rate, stay } from './dom.js';
import { isInTime } from './state.js';

/**
 * @typedef {import('./state.js').Site} Site
 * @typedef {import('./state.js').SiteTask} SiteTask
 * @typedef {{cause: string, remedy: string}} Advice
 */

/** What keeps its frames from a server. @param {Site} site @param {SiteTask} task @returns {Advice | undefined} */
function serverAdvice(site, task) {
  const near = [...task.sources, ...(task.gateways ?? [])];
  for (const [name, link] of Object.entries(site.links)) {
    if (!near.includes(link.from)) continue;
    const { silent, upload_left_ms: left } = site.nodes[link.to] ?? {};
    if (silent) return { cause: `${link.to} is unreachable.`, remedy: 'Check that machine and its link.' };
    if (left !== undefined) return { cause: `A model is being uploaded to ${link.to}.`, remedy: `Wait about ${stay(left)}.` };
    if (site.monthly?.link === name && site.monthly.state !== 'open')
      return { cause: `The monthly budget keeps its frames from ${link.to}.`, remedy: 'Raise the budget (--monthly).' };
  }
  return undefined;
}

/**
 * The one cause that matters most. Nothing for a task that keeps up, or before its first runs are counted.
 * @param {Site} site @param {SiteTask} task @returns {Advice | undefined}
 */
export function adviceFor(site, task) {
  const isLowered = task.guaranteed_rate_hz < task.rate_hz;
  if (task.state !== 'running' || (isInTime(task) && !(isLowered && task.achieved_rate_hz < 0.8 * task.rate_hz))) return undefined;
  // It has recovered, as after a server has joined.
  if (!isLowered && Object.values(task.past).at(-1)?.[1] === 0) return undefined;
  const ofServer = serverAdvice(site, task);
  const [busiest] = Object.entries(task.runs ?? {}).sort(([, a], [, b]) => b[0] - a[0]);
  if (ofServer || !busiest) return ofServer;
  const [node, [, compute, transfer]] = busiest;
  const { cores = 1, used = 0 } = site.nodes[node] ?? {};
  const period = 1e3 / task.rate_hz;
  if (transfer > compute && transfer > Math.min(period, task.deadline_ms) / 2)
    return { cause: `A frame takes ${duration(transfer)} to reach ${node}.`, remedy: 'Send fewer bytes (--max-loss).' };
  const run = `A run takes ${duration(compute)} on ${node}`;
  if (compute > 0.8 * period * cores) {
    const remedy = Object.keys(site.nodes).length > 1 ? 'Use a smaller model.' : 'Add a server (tideline fleet invite).';
    return { cause: `${run}, too long for ${rate(task.rate_hz)}.`, remedy };
  }
  if (compute + transfer > task.deadline_ms / 2)
    return { cause: `${run}, of a deadline of ${duration(task.deadline_ms)}.`, remedy: 'Allow more time (--deadline).' };
  if (isLowered || used > 0.8 * cores)
    return { cause: `${node} lacks the capacity for all its tasks.`, remedy: 'Lower their rate (--rate).' };
  return { cause: `Frames wait, although a run takes only ${duration(compute)}.`, remedy: `Look for other load on ${node}.` };
}

// Has the site run one of its commands, and shows the outcome.
import { endpoint, plain, say } from './dom.js';

// Commands run in the order of the presses, so that a later one is not undone by an earlier one.
let last = Promise.resolve();
/** @type {Map<Element, {pending: number, texts: string[]}>} the commands that share a status line, until all have ended */
const rounds = new Map();

/**
 * @param {string} path @param {object} request @param {Element} status
 * @param {(notes: string[]) => string} success the text for the command's notes
 * @returns {Promise<void>}
 */
export async function runCommand(path, request, status, success) {
  const round = rounds.get(status) ?? { pending: 0, texts: [] };
  rounds.set(status, round);
  const show = () => say(status, [...round.texts, round.pending > 0 ? 'Waiting for the site.' : ''].join(' ').trim());
  round.pending += 1;
  show();
  last = last.then(async () => {
    try {
      const response = await fetch(endpoint(path), {
        method: 'POST',
        headers: { 'Content-Type': 'application/json' },
        body: JSON.stringify(request),
      });
      const reply = await response.json();
      round.texts.push(response.ok ? success(reply.notes) : `Not changed: ${plain(reply.error)}`);
    } catch {
      round.texts.push('The site did not confirm the change. Try again.');
    }
    round.pending -= 1;
    if (round.pending === 0) rounds.delete(status);
    show();
  });
  await last;
}

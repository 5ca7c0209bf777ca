// Has the site apply an edit, and shows the outcome beside its button.
import { endpoint, plain, say } from './dom.js';

// Edits are sent in the order of the presses, so that a later one is not undone by an earlier one.
/** @type {Promise<unknown>} */
let last = Promise.resolve();

/**
 * @param {string} path @param {object} request @param {Element} status
 * @param {(reply: any) => string} [success] the sentence for the site's reply
 * @returns {Promise<boolean>} whether the edit is in effect
 */
export function runCommand(path, request, status, success = () => '') {
  say(status, 'Waiting for the site.');
  const done = last.then(async () => {
    try {
      const response = await fetch(endpoint(path), {
        method: 'POST',
        headers: { 'Content-Type': 'application/json' },
        body: JSON.stringify(request),
      });
      const reply = await response.json();
      say(status, response.ok ? success(reply) : `Not changed: ${plain(reply.error)}`);
      return response.ok;
    } catch {
      say(status, 'The site did not confirm the change. Try again.');
      return false;
    }
  });
  last = done;
  return done;
}

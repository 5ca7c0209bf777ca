// Has the site run one of its commands, and shows the outcome.
import { endpoint, plain, say } from './dom.js';

let isBusy = false;

/**
 * @param {string} path @param {object} request @param {Element} status
 * @param {(notes: string[]) => string} success the text for the command's notes
 * @returns {Promise<void>}
 */
export async function runCommand(path, request, status, success) {
  if (isBusy) return say(status, 'The site is still busy with the previous change.');
  isBusy = true;
  say(status, 'Waiting for the site.');
  try {
    const response = await fetch(endpoint(path), {
      method: 'POST',
      headers: { 'Content-Type': 'application/json' },
      body: JSON.stringify(request),
    });
    const reply = await response.json();
    say(status, response.ok ? success(reply.notes) : `Not changed: ${plain(reply.error)}`);
  } catch {
    say(status, 'The site did not confirm the change. Try again.');
  }
  isBusy = false;
}

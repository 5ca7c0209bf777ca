// Event delivery: what each sink has delivered, queued and lost, and its last error.
import { byId, el, keep, plain, say } from './dom.js';

/** @param {import('./state.js').Site} site */
export function showSinks(site) {
  const sinks = Object.entries(site.sinks ?? {});
  byId('sinks-section').hidden = sinks.length === 0;
  keep(
    byId('sinks'),
    sinks,
    (_, name) => el('tr', {}, el('th', { scope: 'row' }, name, el('small')), el('td'), el('td'), el('td')),
    (row, sink) => {
      const [head, delivered, queued, lost] = row.children;
      const error = /** @type {Element} */ (head.lastElementChild);
      say(error, sink.error ? plain(sink.error) : sink.last_error ? `last error: ${plain(sink.last_error)}` : '');
      error.classList.toggle('bad', Boolean(sink.error));
      say(delivered, String(sink.delivered));
      say(queued, String(sink.queued));
      say(lost, String(sink.lost));
      lost.classList.toggle('bad', sink.lost > 0);
    },
  );
}

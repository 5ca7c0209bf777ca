// The uplink's month: its use, its forecast, and whether a budget keeps frames local.
import { byId, digits, say, set } from './dom.js';

/** @param {number} bytes @returns {string} */
export function size(bytes) {
  return bytes >= 1e9 ? `${Number((bytes / 1e9).toPrecision(3))} GB` : `${digits(bytes / 1e6)} MB`;
}

/** @param {import('./state.js').Monthly} month @returns {string} */
function consequence(month) {
  if (month.state === 'spent') return 'The budget is spent. Frames stay local, and events are still sent.';
  return month.state === 'held' ? 'Frames stay local for now, and events are still sent.' : '';
}

/** @param {import('./state.js').Site} site */
export function showMonthly(site) {
  const month = site.monthly;
  byId('monthly-section').hidden = !month;
  if (!month) return;
  const hasBudget = month.budget_bytes > 0;
  byId('monthly-bar').hidden = !hasBudget;
  // With the optimum at zero, the browser colours the bar as a warning above `low`, and as an error above `high`.
  const limits = { low: String(0.8 * month.budget_bytes), high: String(0.98 * month.budget_bytes), optimum: '0' };
  set(byId('monthly-bar'), { max: String(month.budget_bytes), ...limits, value: String(month.used_bytes) });
  const used = hasBudget
    ? `${month.link} has used ${size(month.used_bytes)} of ${size(month.budget_bytes)}.`
    : `The uplink has used ${size(month.used_bytes)}.`;
  const forecast = ` Forecast: ${size(month.forecast_bytes)} by ${new Date(month.ends_ms).toLocaleDateString()}.`;
  say(byId('monthly-use'), month.ends_ms ? used + forecast : '');
  byId('monthly-use').classList.toggle('bad', hasBudget && month.forecast_bytes > month.budget_bytes);
  say(byId('monthly-state'), `${consequence(month)} ${month.error ?? ''}`.trim());
  byId('monthly-state').classList.toggle('bad', Boolean(month.error));
}

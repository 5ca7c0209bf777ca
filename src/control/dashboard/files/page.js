// The page: hears of the site, and has each part show it.
import { byId, many, say } from './dom.js';
import { showAnswers } from './answers.js';
import { showEvents, showNotes } from './events.js';
import { showMap, showNumbers } from './map.js';
import { showMonthly } from './monthly.js';
import { showSensors } from './sensors.js';
import { showSinks } from './sinks.js';
import { showSites } from './sites.js';
import { certificates, follow, isInTime } from './state.js';
import { filterBy, showTasks } from './tasks.js';
import { showViews } from './views.js';
import { showVisits } from './visits.js';
import { showWhatIf } from './what_if.js';

/** @typedef {import('./state.js').Site} Site */

/** @param {Site} site */
function showSummary(site) {
  const tasks = Object.values(site.tasks);
  const running = tasks.filter((task) => task.state === 'running');
  const inTime = running.filter(isInTime).length;
  say(byId('site'), site.site);
  const scale = site.time_scale ? ` Time is scaled by ${site.time_scale}.` : '';
  const [first] = certificates(site);
  const isKnown = Object.values(site.nodes).every((node) => node.certificate);
  const expiry = first && isKnown ? ` Certificates are valid until ${new Date(first[1].expiry_ms).toLocaleDateString()}.` : '';
  const open = site.open_to ? ` Open to ${site.open_to.join(', ')} without encryption or credentials.` : '';
  say(byId('summary'), `${running.length} of ${many(tasks.length, 'task')} run, ${inTime} of them on time.${scale}${expiry}${open}`);
}

/** @type {Site | null} */
let shown = null;
const show = () => {
  const site = shown;
  if (!site) return;
  showSummary(site);
  showNotes(site);
  showMap(site, (name) => {
    filterBy(name);
    showTasks(site);
    byId('tasks-section').scrollIntoView({ block: 'nearest' });
  });
  showNumbers(site);
  showTasks(site);
  showMonthly(site);
  showSinks(site);
  showSites(site);
  showSensors(site);
  showAnswers(site);
  showVisits(site);
  showWhatIf(site);
  showEvents(site);
  showViews();
};

let isDue = false;
follow(
  (site) => {
    shown = site;
    if (isDue) return;
    isDue = true;
    requestAnimationFrame(() => {
      isDue = false;
      show();
    });
  },
  (trouble) => {
    say(byId('connection'), trouble);
    document.body.classList.toggle('stale', trouble !== '');
  },
);
byId('filter').addEventListener('input', show);
new ResizeObserver(show).observe(byId('map'));

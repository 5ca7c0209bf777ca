// The site as the server tells it (docs/operate/service.md): one document, and then what changes in it.

/**
 * @typedef {{expiry_ms: number, expires_soon: boolean}} Certificate
 * @typedef {{since_ms: number, tasks: string[], why?: string}} Silence
 * @typedef {{tier: 'device' | 'edge' | 'cloud', used: number, cores?: number, reserved?: number, segments?: number,
 *   silent?: Silence, certificate?: Certificate, upload_left_ms?: number}} SiteNode
 * @typedef {{from: string, to: string, mbit_s: number, rtt_ms: number, used: number, reserved?: number}} SiteLink
 * @typedef {[requests: number, missed: number, median_ms: number, p99_ms: number]} Part
 * @typedef {object} SiteTask
 * @property {string} model
 * @property {'running' | 'failing' | 'away' | 'ended' | 'refused' | 'down'} state
 * @property {string} [why]
 * @property {string[]} [notes] settings that are not in effect
 * @property {boolean} [starting]
 * @property {number} [waiting_readings]
 * @property {boolean} [camera]
 * @property {Record<string, [number, number][]>} [zones] polygons, in coordinates from 0 to 1
 * @property {number} [priority]
 * @property {number} [lost] results that nodes had stored
 * @property {[received: number, answered: number, filtered: number, queued: number, lost: number]} [account]
 * @property {number} [outage_ms] without results, since the coordinator started
 * @property {string[]} sources
 * @property {string[]} [gateways]
 * @property {string[]} [nodes] that compute
 * @property {string[]} [links] that its data take
 * @property {string} [cut]
 * @property {string} [tiles]
 * @property {string} [variant] of its model, while it does not run the full one
 * @property {number} rate_hz
 * @property {number} guaranteed_rate_hz
 * @property {number} achieved_rate_hz results within the deadline, in the last 10 s
 * @property {number} deadline_ms
 * @property {number} [bound_ms]
 * @property {number} [predicted_ms]
 * @property {[requests: number, late: number, dropped: number, failed: number]} recent of the last five minutes
 * @property {[median: number, p99: number]} [latency_ms] of the same time
 * @property {Record<string, [count: number, compute_ms: number, transfer_ms: number]>} [runs] the same, by the farthest node
 * @property {Record<string, Part>} past by number
 * @property {Record<string, Gate>} [gates] by which requests may leave early
 * @typedef {[seen: number, answered: number, checked: number, wrong: number, bytes_saved: number, saved_ms: number]} Gate
 * @typedef {{time_ms: number, text: string}} SiteEvent
 * @typedef {{label?: string, class?: number, score?: number | null, x1?: number | null, y1?: number | null, x2?: number | null,
 *   y2?: number | null, corners?: [number | null, number | null][], text?: string, zones?: string[], then?: Seen}} Found
 * @typedef {{name: string, type: string, shape: number[], values?: (number | string | null)[]}} Output
 * @typedef {object} Seen
 * @property {Found[]} [boxes]
 * @property {Found[]} [classes]
 * @property {Found[][]} [rows]
 * @property {{boxes: Found[]}[]} [pictures]
 * @property {Output[]} [outputs]
 * @property {string} [text]
 * @property {Record<string, number | null>} [values]
 * @property {Record<string, string>} [units]
 * @property {string[]} [alerts]
 * @property {{width: number, height: number}} [picture]
 * @property {number} [more] boxes that are not named
 * @typedef {{task: string, source: string, time_ms: number, latency_ms: number, nodes: string[], answer: Seen, picture?: number,
 *   turned?: boolean, sensor?: string}} Answer
 * @typedef {{delivered: number, queued: number, lost: number, error?: string, last_error?: string}} SiteSink
 * @typedef {{name: string, value?: number, unit?: string, above?: number, below?: number, alert?: boolean,
 *   reason?: {field: string, text: string}, curve?: [time_ms: number, low: number, high: number][]}} SensorValue
 * @typedef {{task: string, source: string, sensor?: string, state: 'alert' | 'silent' | 'normal' | 'ended', silent?: boolean,
 *   time_ms: number, label?: string, values: SensorValue[], reading?: SensorValue, readings?: SensorValue[],
 *   unchecked?: string,
 *   alerts?: {value: string, start_ms: number, end_ms?: number, peak?: number, accepted?: boolean,
 *   reason?: {field: string, text: string}}[]}} Sensor
 * @typedef {{name?: string, task: string, sensor?: string, start_ms: number, normal?: string, error?: string}} AcceptedPeriod
 * @typedef {{link: string, state: 'open' | 'held' | 'spent', budget_bytes: number, used_bytes: number, forecast_bytes: number,
 *   ends_ms: number, error?: string}} Monthly
 * @typedef {object} JoinedSite
 * @property {string} name
 * @property {number} rank those with problems have the lowest
 * @property {'invited' | 'joining' | 'up' | 'down'} state
 * @property {number} last_contact_ms 0: never
 * @property {string} program
 * @property {string} model the version that the server has sent
 * @property {string} model_hash as in its events; it also covers the site's own settings
 * @property {string} phase
 * @property {string} note
 * @property {number} cameras
 * @property {number} cameras_up
 * @property {number} alarms
 * @property {number} month_bytes
 * @property {number} budget_bytes
 * @property {string[]} problems
 */

/**
 * @typedef {object} Site
 * @property {1} version
 * @property {string} site
 * @property {string} [site_name]
 * @property {Record<string, JoinedSite>} [sites] of a server
 * @property {{state: string, text: string}} [rollout]
 * @property {number} time_ms
 * @property {number} part_s
 * @property {number} [time_scale]
 * @property {string} [state_error]
 * @property {number} [internal_errors]
 * @property {Certificate} [certificate] of the coordinator
 * @property {Monthly} [monthly] its `budget_bytes` are 0 if no link has a budget
 * @property {Record<string, SiteSink>} [sinks] by destination
 * @property {{revision: number, lost: number, error?: string}} [visits] absent if they are not recorded
 * @property {{count: number, alert: number, silent: number, full?: boolean, attention: Sensor[]}} [sensors]
 * @property {boolean} [commands] it is a site folder, which `watch` can change
 * @property {number} [accepted] periods
 * @property {string[]} [paused] cameras, which are not among the tasks
 * @property {string[]} [open_to] networks that need no credentials
 * @property {boolean} [editable] the site takes this page's edits
 * @property {Record<string, SiteNode>} nodes
 * @property {Record<string, SiteLink>} links
 * @property {Record<string, SiteTask>} tasks
 * @property {Record<string, SiteEvent>} events
 * @property {Record<string, Answer>} answers
 */

// The server sends something at least every two seconds.
const kSilenceMs = 6000;
const kPatienceMs = 20_000;

/**
 * JSON Merge Patch (RFC 7386).
 * @param {any} target
 * @param {any} patch
 * @returns {any}
 */
export function merged(target, patch) {
  if (patch === null || typeof patch !== 'object' || Array.isArray(patch)) return patch;
  const result = target !== null && typeof target === 'object' && !Array.isArray(target) ? target : {};
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) delete result[key];
    else result[key] = merged(Object.hasOwn(result, key) ? result[key] : undefined, value);
  }
  return result;
}

/** @param {SiteTask} task @returns {boolean} */
export function runs(task) {
  return task.state !== 'refused' && task.state !== 'down';
}

/** A task's state, for people. @param {SiteTask} task @returns {string} */
export function stateName(task) {
  return task.starting ? 'starting' : task.state === 'away' ? 'offline' : task.state;
}

/**
 * With their holders, the first to expire first.
 * @param {Site} site
 * @returns {[string, Certificate][]}
 */
export function certificates(site) {
  /** @type {[string, Certificate][]} */
  const all = site.certificate ? [['the coordinator', site.certificate]] : [];
  for (const [name, { certificate }] of Object.entries(site.nodes)) if (certificate) all.push([name, certificate]);
  return all.sort(([, a], [, b]) => a.expiry_ms - b.expiry_ms);
}

/** At most one request in a hundred is missed. @param {SiteTask} task @returns {boolean} */
export function isInTime(task) {
  const [requests, late, dropped] = task.recent;
  return 100 * (late + dropped) <= requests;
}

/**
 * Calls `show` with the site now and whenever something has changed, and `tell` with why nothing comes; '': it does. A page that
 * nobody sees lets go of its connection: a browser has six for each address.
 * @param {(site: Site) => void} show
 * @param {(trouble: string) => void} tell
 */
export function follow(show, tell) {
  /** @type {EventSource | null} */
  let source = null;
  /** @type {Site | null} */
  let site = null;
  let timer = 0;
  const lose = () => {
    const since = site ? ` since ${new Date(site.time_ms).toLocaleTimeString()}` : '';
    tell(`Disconnected${since}. The data shown is stale; retrying.`);
  };
  // A frozen site, or a network that has gone, closes no connection.
  const expectNews = () => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      lose();
      // A slow link may need longer for the first document.
      timer = setTimeout(open, source?.readyState === EventSource.CLOSED ? 0 : kPatienceMs);
    }, kSilenceMs);
  };
  /** @param {Site} next */
  const hear = (next) => {
    site = next;
    expectNews();
    tell('');
    show(site);
  };
  const open = () => {
    source?.close();
    source = new EventSource('events');
    source.addEventListener('state', (event) => hear(JSON.parse(event.data)));
    source.addEventListener('change', (event) => hear(merged(site, JSON.parse(event.data))));
    source.addEventListener('error', lose);
    expectNews();
  };
  document.addEventListener('visibilitychange', () => {
    if (!document.hidden) return open();
    clearTimeout(timer);
    source?.close();
    source = null;
  });
  open();
}

// Goal: a person sees a site in the browser: what runs where, tasks beside their promises, the newest answers as pictures, what
// has happened and why, and what if; with a keyboard, in the dark, on a phone. What users have named stays text, and other sites'
// pages hear nothing. Method: real nodes and a real `fleet up` on loopback, Debian's Chromium, axe. Nothing waits for fixed times.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { copyFileSync, existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer, request as forward } from 'node:http';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';

const { TIDELINE_BINARY: binary, TIDELINE_SOURCE_DIR: source, TIDELINE_THIRD_PARTY: packages } = process.env;
const require = createRequire(join(packages, 'package.json'));
const { chromium } = require('playwright-core');
const browserPath =
  process.env.TIDELINE_CHROMIUM ??
  process.env.PATH.split(delimiter)
    .map((folder) => join(folder, 'chromium'))
    .find(existsSync);
assert(browserPath, 'no chromium on the PATH: tools/setup test-all installs it, or name one in TIDELINE_CHROMIUM');
const kPatience = 60_000;
const kNasty = '<img src=x onerror="document.title=1">';
const kKitchen = 'K\u00fcche: "Tom\'s" <b>';

const folder = mkdtempSync(join(tmpdir(), 'tideline-page-'));
const children = [];
const refusing = createServer((_, response) => response.writeHead(503).end());
await new Promise((resolve) => refusing.listen(0, '127.0.0.1', resolve));
refusing.unref();

/** Starts the program; `says(pattern)` is what it has written, as soon as it matches. */
function start(...words) {
  const child = spawn(binary, words, { cwd: folder, stdio: ['ignore', 'pipe', 'pipe'] });
  children.push(child);
  let text = '';
  const waiting = [];
  const hear = (bytes) => {
    text += bytes;
    for (const look of waiting) look();
  };
  child.stdout.on('data', hear);
  child.stderr.on('data', hear);
  const ended = new Promise((resolve) => child.on('close', (code) => resolve({ code, text })));
  const says = (pattern) =>
    new Promise((resolve, reject) => {
      const look = () => {
        const found = pattern.exec(text);
        if (found) resolve(found);
      };
      waiting.push(look);
      look();
      void ended.then(() => reject(new Error(`${words.join(' ')} ended without ${pattern}: ${text}`)));
    });
  return { child, says, ended };
}

async function startNode(name) {
  const node = start('node', '--name', name, '--listen', '127.0.0.1:0', '--store', `store-${name}`, '--threads', '1');
  const address = (await node.says(/127\.0\.0\.1:\d+/))[0];
  return { ...node, address };
}

function writeSite(nodes) {
  const tiers = { cam1: 'device', gw1: 'edge', gw2: 'edge', cloud: 'cloud' };
  const lines = Object.entries(nodes).map(
    ([name, { address }]) => `  - {name: ${name}, tier: ${tiers[name]}, address: "${address}"}`,
  );
  writeFileSync(
    join(folder, 'site.yaml'),
    `version: 2\nnodes:\n${lines.join('\n')}\nlinks:
  - {from: cam1, to: gw1, bandwidth: 50Mbit/s, rtt: 1ms}
  - {from: cam1, to: gw2, bandwidth: 40Mbit/s, rtt: 1ms}
  - {from: gw1, to: cloud, bandwidth: 20Mbit/s, rtt: 2ms, metered: false}
  - {from: gw2, to: cloud, bandwidth: 20Mbit/s, rtt: 2ms, metered: false}
source: cam1\n`,
  );
}

function writeFleet() {
  copyFileSync(join(packages, 'photos', 'page.png'), join(folder, 'page.png'));
  execFileSync(binary, ['zoo', 'lenet5', '-o', 'lenet5.onnx'], { cwd: folder });
  const input = readFileSync(join(source, 'examples/models/lenet5.yaml'), 'utf8');
  writeFileSync(
    join(folder, 'digits.yaml'),
    `${input}output:\n  labels: labels.txt\n  steps:\n    - softmax\n    - topk: {k: 2}\n`,
  );
  writeFileSync(join(folder, 'labels.txt'), `${kNasty}\n`.repeat(10));
  const words = [
    'profile',
    'lenet5.onnx',
    '--config',
    'digits.yaml',
    '--input',
    'page.png',
    '--time',
    '0.1s',
    '--codecs',
    'none',
  ];
  execFileSync(binary, [...words, '--out', 'digits.profile.json'], { cwd: folder });
  writeFileSync(
    join(folder, 'home.yaml'),
    `version: 1\ncluster: site.yaml\nmodels:
  - {name: digits, file: lenet5.onnx, config: digits.yaml, input: page.png, profiles: digits.profile.json}
answers:
  - {file: seen.jsonl}
  - {post: "http://127.0.0.1:${refusing.address().port}/hook"}
tasks:
  - {name: door, model: digits, source: cam1, rate: 10/s, deadline: 2s}
  - {name: yard, model: digits, source: gw2, rate: 2/s, deadline: 2s, count: 4}\n`,
  );
}

async function findsNothingSerious(page, what) {
  await page.evaluate(readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8'));
  const { violations } = await page.evaluate(() => axe.run());
  const serious = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
  assert.deepEqual(
    serious.map(({ id, nodes }) => `${id}: ${nodes[0].html}`),
    [],
    what,
  );
  const beyond = await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth);
  assert.equal(beyond, 0, `${what}: wider than the screen`);
  await assertNoOverlap(page, what);
}

/** The content of each visible cell stays within that cell. */
async function assertNoOverlap(page, what) {
  const overflowing = await page.evaluate(() =>
    [...document.querySelectorAll('tbody th, tbody td')]
      .filter((cell) => cell.scrollWidth > cell.clientWidth + 1)
      .map((cell) => cell.textContent),
  );
  assert.deepEqual(overflowing, [], `${what}: runs into the next column`);
}

async function listen(handler) {
  const server = createServer(handler);
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  server.unref();
  return `http://127.0.0.1:${server.address().port}`;
}

/** A page of a new origin that shows the address in its query in a frame. */
function startPortal() {
  return listen((request, response) => {
    const inner = new URL(request.url, 'http://portal').searchParams.get('show');
    response.writeHead(200, { 'Content-Type': 'text/html' }).end(`<iframe width="1100" height="700" src="${inner}"></iframe>`);
  });
}

async function assertNotFramed(browser, url) {
  const page = await browser.newPage();
  const portal = await startPortal();
  const refusal = page.waitForEvent('console', { predicate: (message) => /frame-ancestors/.test(message.text()), timeout: kPatience });
  await page.goto(`${portal}/?show=${url}`);
  await refusal;
  assert.equal(await page.frames()[1].locator('#summary').count(), 0);
  await page.close();
}

/** Behind a proxy that keeps or removes its path, and in a frame of the allowed origin. Uses the files of showVisits(). */
async function showUnderAPath(browser) {
  let upstream;
  let removesPath = false;
  let authorization = '';
  const strays = [];
  const origin = await listen((request, response) => {
    if (!request.url.startsWith('/sites/yard')) {
      strays.push(request.url);
      return response.writeHead(404).end();
    }
    const path = removesPath ? request.url.slice('/sites/yard'.length) : request.url;
    const headers = { ...request.headers, host: upstream.host, authorization };
    const inner = forward(upstream, { method: request.method, path, headers }, (reply) => {
      reply.on('error', () => response.destroy()).pipe(response.writeHead(reply.statusCode, reply.headers));
    });
    request.pipe(inner.on('error', () => response.destroy()));
    response.on('close', () => inner.destroy());
  });
  const portal = await startPortal();
  const url = `${origin}/sites/yard/`;
  const flags = ['--dashboard-url', url, '--dashboard-embed', `https://home.example.org,${portal}`, '--profile-time', '0.1'];
  const up = start('fleet', 'up', 'yard.yaml', '--page', '127.0.0.1:0', ...flags);
  upstream = new URL((await up.says(/page at (\S+)/))[1]);
  // The proxy runs as the owner, and must not lend that to its clients.
  assert.equal((await fetch(`${url}state`)).status, 401);
  const header = readFileSync((await up.says(/ -H @(\S+)/))[1], 'utf8');
  authorization = header.replace('Authorization: ', '').trim();
  const works = async (view) => {
    await view.locator('#summary', { hasText: '1 of 1 task' }).waitFor();
    await view.waitForFunction(() => ['#answers img', '#visits img'].every((each) => document.querySelector(each)?.naturalWidth > 0));
    await view.getByLabel('Rate', { exact: true }).press('End');
    await view.locator('#verdict', { hasText: 'would fit' }).waitFor();
  };
  const page = await browser.newPage();
  page.setDefaultTimeout(kPatience);
  await page.goto(url.slice(0, -1));
  assert.equal(page.url(), url);
  await works(page);
  removesPath = true;
  await page.goto(`${portal}/?show=${url}`);
  await works(page.frames()[1]);
  await page.close();
  await assertNotFramed(browser, url);
  assert.deepEqual(strays, []);
  up.child.kill('SIGINT');
  assert.equal((await up.ended).code, 0);
}

/** What a page of another site hears, whose server is on the same machine. */
async function askFromElsewhere(browser, url) {
  const server = createServer((_, response) => response.end('<!doctype html><title>other</title>'));
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  const page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${server.address().port}/`);
  const heard = await page.evaluate(async (at) => {
    const read = (path, options) =>
      fetch(at + path, options).then(
        (response) => response.text(),
        () => 'nothing',
      );
    const events = new Promise((resolve) => {
      const source = new EventSource(`${at}events`);
      source.onopen = () => resolve('events');
      source.onerror = () => resolve('nothing');
    });
    const picture = new Promise((resolve) => {
      const image = new Image();
      image.onload = () => resolve('a picture');
      image.onerror = () => resolve('nothing');
      image.src = `${at}icon.svg`;
    });
    return Promise.all([read('state'), read('what-if', { method: 'POST', body: '{}' }), events, picture]);
  }, url);
  await page.close();
  server.close();
  assert.deepEqual(heard, ['nothing', 'nothing', 'nothing', 'nothing']);
}

/** With a login and HTTPS: the page, its event stream, its images and its POSTs work, and other sites still get nothing. */
async function logIn(browser) {
  const openssl = (...words) => execFileSync('openssl', words, { cwd: folder, stdio: 'pipe' });
  const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-keyout', 'key.pem'];
  openssl('req', '-x509', ...key, '-subj', '/CN=localhost', '-out', 'certificate.pem');
  writeFileSync(join(folder, 'logins'), `admin:${openssl('passwd', '-6', 'correct-horse')}`);
  const flags = ['--login-file', 'logins', '--https-certificate', 'certificate.pem', '--https-key', 'key.pem'];
  const trial = start('local', 'fleet', 'trial.yaml', '--page', '127.0.0.1:0', '--duration', '200s', '--links', 'none', ...flags);
  const url = (await trial.says(/page at (https:\S+)/))[1];
  const context = await browser.newContext({ ignoreHTTPSErrors: true });
  context.setDefaultTimeout(kPatience);
  assert.equal((await context.request.get(`${url}state`)).status(), 401);
  const page = await context.newPage();
  // The browser answers the challenge with the login of the address, and then remembers it as if it had been typed.
  await page.goto(url.replace('//', '//admin:correct-horse@'));
  await page.locator('#summary', { hasText: '5 of 5 tasks run' }).waitFor();
  await page.waitForFunction(() => document.querySelector('#answers img')?.naturalWidth > 0);
  await page.getByLabel('Rate of').selectOption('door');
  await page.getByLabel('Rate', { exact: true }).press('End');
  await page.locator('#verdict', { hasText: 'of 5 tasks would fit' }).waitFor();
  await askFromElsewhere(context, url);
  await context.close();
  trial.child.kill('SIGINT');
  assert.doesNotMatch((await trial.ended).text, /correct-horse/);
}

/** A camera view with its zone comes first, and a visit is listed with its snapshot, also after a restart. */
async function showVisits(browser, address) {
  const script = `import frames, json, pathlib
pathlib.Path("detector.onnx").write_bytes(frames.detector(False))
pathlib.Path("scene.jpg").write_bytes(frames.jpeg(0, 0))
config = frames.model_config(False)
config["output"]["labels"][0] = ${JSON.stringify(kNasty)}
pathlib.Path("detector.yaml").write_text(json.dumps(config))`;
  const python = join(packages, 'python/bin/python');
  execFileSync(python, ['-B', '-c', script], { cwd: folder, env: { PYTHONPATH: join(source, 'tests/chaos') } });
  writeFileSync(join(folder, 'one.yaml'), `version: 2\nnodes: [{name: gw2, tier: edge, address: "${address}"}]\n`);
  writeFileSync(
    join(folder, 'yard.yaml'),
    `version: 1\ncluster: one.yaml\nmodels: [{name: objects, file: detector.onnx, config: detector.yaml, input: scene.jpg}]
tasks: [{name: gate, model: objects, source: gw2, rate: 5/s, deadline: 5s, zones: {drive: [[0, 0], [0.5, 0], [0.5, 1], [0, 1]]}}]\n`,
  );
  const page = await browser.newPage();
  page.setDefaultTimeout(kPatience);
  const visits = page.locator('#visits li');
  for (const count of [1, 2]) {
    const up = start('fleet', 'up', 'yard.yaml', '--page', '127.0.0.1:0', '--profile-time', '0.1');
    await page.goto((await up.says(/page at (\S+)/))[1]);
    await page.locator('#answers figure.camera polygon.zone.occupied').waitFor();
    await visits.nth(count - 1).waitFor();
    await visits.first().filter({ hasText: `${kNasty} in drive` }).filter({ hasText: 'in progress' }).waitFor();
    await page.waitForFunction(() => [...document.querySelectorAll('#visits li')].every((li) => li.querySelector('img').naturalWidth > 0));
    if (count === 2) {
      await visits.last().filter({ hasText: 'at least' }).waitFor();
      await page.waitForFunction(() => parseFloat(document.querySelector('#visits li:last-child img').style.width) > 100);
      assert.equal(await page.getByRole('button', { name: 'Edit zones' }).count(), 0);
      assert.equal((await page.request.post(`${page.url()}zones`, { data: {} })).status(), 403);
      await findsNothingSerious(page, 'visits');
      await page.setViewportSize({ width: 360, height: 740 });
      await page.getByRole('link', { name: 'Visits' }).click();
      await findsNothingSerious(page, 'visits, on a phone');
      await page.getByLabel('Find').fill('lawn');
      await page.locator('#no-visits', { hasText: 'No visits match' }).waitFor();
    }
    up.child.kill('SIGINT');
    assert.equal((await up.ended).code, 0);
  }
  await page.close();
}

/** Zones by mouse, keyboard and touch, while the file is edited too. */
async function drawZones(page, url) {
  const file = join(folder, 'plant.yaml');
  const text = () => readFileSync(file, 'utf8');
  const button = (name) => page.getByRole('button', { name });
  const stage = page.locator('#zone-stage');
  const open = async (zone = 'New zone') => {
    await button('Edit zones of gate').press('Enter');
    await page.getByLabel('Zone to edit').selectOption({ label: zone });
  };
  const draw = async (action, corners) => {
    const { width, height } = await stage.boundingBox();
    for (const [x, y] of corners) await stage[action]({ position: { x: x * width, y: y * height } });
  };
  const save = async (zone) => {
    await button('Save').press('Enter');
    await stage.waitFor({ state: 'hidden' });
    await page.locator('text.zone', { hasText: zone }).waitFor();
    const { tasks } = await (await page.request.get(`${url}state`)).json();
    return tasks.gate.zones[zone].map((point) => point.map((each) => Math.round(10 * each) / 10));
  };
  const refused = async (why) => {
    const before = text();
    await button('Save').click();
    await page.locator('#zone-status', { hasText: why }).waitFor();
    assert.equal(text(), before);
  };
  const triangle = [[0.1, 0.1], [0.9, 0.2], [0.5, 0.9]];

  await open();
  await page.getByLabel('Name').fill('drive');
  await draw('click', [...triangle.slice(0, 2), [0.2, 0.8]]);
  await page.mouse.down();
  await draw('hover', triangle.slice(2));
  await page.mouse.up();
  await findsNothingSerious(page, 'zone editor');
  const edited = `${text()}# written meanwhile\n`;
  writeFileSync(file, `${edited}typo: 1\n`);
  await refused("unknown key 'typo'");
  writeFileSync(file, edited);
  assert.deepEqual(await save('drive'), triangle);
  assert.equal(text().replace(/ +zones: .*\n/, ''), edited);

  await open();
  for (let i = 0; i < 4; ++i) await button('Add corner').press('Enter');
  for (const key of ['Delete', 'Shift+ArrowDown']) await page.keyboard.press(key);
  assert.deepEqual(await save('zone-1'), [[0.3, 0.3], [0.7, 0.3], [0.7, 0.8]]);
  await open('zone-1');
  writeFileSync(file, text().replace('[0.7, 0.8]', '[0.7, 0.9]'));
  await refused('changed elsewhere');
  await page.keyboard.press('Escape');

  await page.setViewportSize({ width: 360, height: 740 });
  await findsNothingSerious(page, 'sensors, on a phone');
  await page.getByRole('link', { name: 'Live' }).tap();
  await page.locator('#sensors').waitFor({ state: 'hidden' });
  await open();
  await page.getByLabel('Name').fill(kKitchen);
  await draw('tap', triangle);
  await findsNothingSerious(page, 'zone editor, on a phone');
  assert.deepEqual(await save(kKitchen), triangle);
  await open('drive');
  page.once('dialog', (question) => question.accept());
  await button('Delete zone').tap();
  await page.locator('text.zone', { hasText: 'drive' }).waitFor({ state: 'detached' });
  assert.equal(statSync(file).mode & 0o777, 0o600);

  const data = { task: 'gate', zone: 'other', before: [], points: triangle };
  for (const [headers, status] of [[{ Origin: 'http://localhost:1' }, 403], [{ 'Content-Type': 'text/plain' }, 415]])
    assert.equal((await page.request.post(`${url}zones`, { data, headers })).status(), status);
}

/** The times are given, because real ones depend on the host. */
async function adviseSlowCameras(page) {
  const slow = { state: 'running', sources: ['gw'], rate_hz: 5, guaranteed_rate_hz: 0.5, achieved_rate_hz: 0.6, deadline_ms: 7000,
    recent: [100, 0, 87, 0], past: { 1: [50, 44, 1600, 1900] }, runs: { gw: [13, 1500, 0] } };
  for (const [server, change, expected] of [
    [undefined, {}, /^A run takes 1.5 s on gw.*Add a server/],
    [undefined, { deadline_ms: 2000 }, /Add a server/],
    [undefined, { deadline_ms: 2000, rate_hz: 0.5 }, /--deadline/],
    [undefined, { runs: { gw: [13, 50, 0] } }, /--rate/],
    [{ silent: {} }, {}, /server is unreachable/],
    [{ upload_left_ms: 300_000 }, {}, /Wait about 5 min/],
    [{}, { runs: { gw: [3, 1500, 0], server: [10, 50, 900] } }, /900 ms to reach server.*--max-loss/],
    [{}, { guaranteed_rate_hz: 5, past: { 1: [50, 0, 100, 120] } }, /^$/],
  ]) {
    const site = server ? { nodes: { gw: {}, server }, links: { up: { from: 'gw', to: 'server' } } } : { nodes: { gw: {} }, links: {} };
    const advice = await page.evaluate(async (both) => (await import('./advice.js')).adviceFor(...both), [site, { ...slow, ...change }]);
    assert.match(Object.values(advice ?? {}).join(' '), expected);
  }
}

/** A server's overview on a phone, from stored reports. Uses the files of writeFleet(). */
async function showSites(browser) {
  const run = (...words) => execFileSync(binary, words, { cwd: folder, stdio: 'pipe' });
  const creating = start('watch', 'lenet5.onnx', '--config', 'digits.yaml', '--site', 'hq', '--dashboard', '127.0.0.1:0');
  await creating.says(/page at/);
  creating.child.kill('SIGINT');
  await creating.ended;
  for (const name of ['east', 'north', 'south']) run('fleet', 'invite', 'hq', name, '--gateway', '--listen', '127.0.0.1:7410');
  const report = { run: 'a', program: '2.0.0+5817abc6', model: 'shop 695e75', cameras: 2, cameras_up: 2, month_bytes: 3.1e9 };
  const sites = {
    east: { seen_ms: Date.now(), report: { ...report, model_hash: '5c6e30accc7e', budget_bytes: 5e9 } },
    north: { seen_ms: Date.now(), report: { ...report, model: kNasty, cameras_up: 1, problem: kNasty + 'x'.repeat(200) } },
    south: { seen_ms: Date.now() - 840_000, down_ms: 1, report },
  };
  writeFileSync(join(folder, 'hq/sites/reports.json'), JSON.stringify({ version: 1, sites }));
  const up = start('watch', '--site', 'hq');
  const page = await browser.newPage({ viewport: { width: 360, height: 740 }, hasTouch: true });
  page.setDefaultTimeout(kPatience);
  await page.goto((await up.says(/page at (\S+)/))[1]);
  await page.locator('#sites > .alert:first-child', { hasText: /down\s*south.*min ago/s }).waitFor();
  await page.locator('#sites > :nth-child(2) .reason', { hasText: `1 of 2 cameras do not run; ${kNasty}` }).waitFor();
  await page.locator('#sites > :nth-child(3)', { hasText: /shop 695e75.*5c6e30accc7e.*3.1 GB of 5 GB/s }).waitFor();
  assert.equal(await page.locator('#sites img').count(), 0);
  await findsNothingSerious(page, 'sites on a phone');
  run('watch', 'lenet5.onnx', '--site', 'hq', '--first', 'south');
  await page.locator('#rollout', { hasText: 'waits for south' }).waitFor();
  run('fleet', 'remove', 'hq', 'south');
  await page.locator('#sites-count', { hasText: 'of 2 sites' }).waitFor();
  await page.close();
  up.child.kill('SIGINT');
  assert.equal((await up.ended).code, 0);
}

/** One of five pumps is in alert and a camera is offline: the page opens with both. Uses the files of showVisits(). */
async function runSite(browser) {
  execFileSync(binary, ['zoo', 'series-forecaster', '--fields', '1', '--length', '4', '-o', 'pump.onnx'], { cwd: folder });
  writeFileSync(
    join(folder, 'pump.yaml'),
    'input: {window: {length: 4, hop: 1}, fields: [v]}\nvalues: [{name: level, unit: A, above: 5, below: -5}]\n',
  );
  const rows = [0, 1, 2, 3, 4, 5, 6, 7, 8].flatMap((i) =>
    ['a', 'b', 'worn', 'c', 'd'].map((pump) => `${pump},${pump === 'worn' || (pump === 'c' && i === 3) ? 1e6 : 0}\n`),
  );
  writeFileSync(join(folder, 'pumps.csv'), `pump,v\n${rows.join('')}`);
  writeFileSync(
    join(folder, 'plant.yaml'),
    `version: 1\ncluster: one.yaml\nmodels:
  - {name: objects, file: detector.onnx, config: detector.yaml, input: scene.jpg}
  - {name: pump, file: pump.onnx, config: pump.yaml}
tasks:
  - name: gate  # by the road
    model: objects
    rate: 2/s
    deadline: 5s
  - {name: shed, model: objects, rate: 1/s, deadline: 5s, frames: "http://127.0.0.1:${refusing.address().port}/"}
  - {name: porch, model: objects, rate: 1/s, deadline: 5s, frames: "http://127.0.0.1:${refusing.address().port}/", paused: true}
  - {name: pumps, model: pump, rate: 20/s, deadline: 5s, frames: {file: pumps.csv, sensor: pump}}\n`,
    { mode: 0o600 },
  );
  const up = start('fleet', 'up', 'plant.yaml', '--page', '127.0.0.1:0', '--dashboard-edit', '--profile-time', '0.1');
  const url = (await up.says(/page at (\S+)/))[1];
  const page = await browser.newPage({ hasTouch: true });
  page.setDefaultTimeout(kPatience);
  await page.goto(url);
  await page.locator('#notes li:first-child', { hasText: /^worn \(pumps\): level is .* A, (above|below)/ }).waitFor();
  await page.locator('#sensors > .alert:first-child', { hasText: 'worn' }).getByRole('img').waitFor();
  await page.locator('#sensors > :not(.alert)', { hasText: '1 recent alert' }).waitFor();
  assert.equal(await page.locator('#sensors > li').count(), 5);
  await page.locator('figure', { hasText: 'shed' }).locator('.trouble', { hasText: 'offline' }).waitFor();
  assert.doesNotMatch(await page.locator('main').innerText(), /\[[a-z]+\]/);
  await findsNothingSerious(page, 'sensors');
  await page.locator('figure', { hasText: 'porch' }).locator('.trouble', { hasText: 'paused' }).waitFor();
  await adviseSlowCameras(page);
  await drawZones(page, url);
  await pressTwice(page);
  // A real sensor would take 30 s to get this row.
  const unchecked = { task: 'pumps', sensor: 'new', state: 'silent', silent: true, time_ms: 1, values: [] };
  await page.route(/\/sensors\?/, (route) => route.fulfill({ json: { sensors: [unchecked], matches: 1 } }));
  await page.locator('#sensors > .silent', { hasText: 'pumps, no result' }).waitFor({ state: 'attached' });
  await page.close();
  up.child.kill('SIGINT');
  assert.equal((await up.ended).code, 0);
}

/** An edit that is made while another is pending is sent too, and a refusal stands beside its own button. */
async function pressTwice(page) {
  const tile = (name) => page.locator('figure', { hasText: name });
  await page.route(/\/pause$/, (route) => route.fulfill({ status: 400, json: { error: 'the disk is full' } }), { times: 1 });
  await tile('shed').getByRole('button', { name: 'Pause' }).waitFor();
  await page.evaluate(() => ['Resume porch', 'Pause shed'].forEach((name) => document.querySelector(`[aria-label="${name}"]`).click()));
  await tile('shed').locator('.trouble', { hasText: 'paused' }).waitFor();
  assert.equal(await tile('porch').getByRole('status').textContent(), 'Not changed: the disk is full');
  await page.locator('#events li', { hasText: 'shed: paused' }).waitFor({ state: 'attached' });
}

/** A young alarm is accepted, and undone after its sensor is forgotten. Then the site freezes, and comes back. */
async function acceptOnAPhone(browser) {
  const flows = (count, level) => Array.from({ length: count }, (_, i) => level + Math.sin(i * i));
  writeFileSync(join(folder, 'flow.csv'), `flow\n${flows(300, 50).join('\n')}\n`);
  execFileSync(binary, ['train', '--anomaly', 'flow.csv', '--window', '8', '--out', 'flow'], { cwd: folder });
  const free = createServer();
  await new Promise((resolve) => free.listen(0, '127.0.0.1', resolve));
  const address = `127.0.0.1:${free.address().port}`;
  await new Promise((resolve) => free.close(resolve));
  const up = start('watch', 'flow', `pumps={listen: '${address}', fields: [flow]}`, '--site', 'mill', '--page', '127.0.0.1:0', '--profile-time', '0.1');
  const url = (await up.says(/page at (\S+)/))[1];
  const page = await browser.newPage({ hasTouch: true, viewport: { width: 390, height: 500 } });
  page.setDefaultTimeout(kPatience);
  page.on('dialog', (question) => question.accept());
  await page.goto(url);
  await page.locator('#summary', { hasText: '1 of 1 task run' }).waitFor();
  await page.request.post(`http://${address}/v1/readings/pumps/north`, { data: [...flows(20, 50), ...flows(2, 90)] });
  const isInWindow = (locator) =>
    locator.evaluate((element) => {
      const { left, top, width, height } = element.getBoundingClientRect();
      return document.elementFromPoint(left + width / 2, top + height / 2) === element;
    });

  await page.getByText('1 recent alert').tap();
  const button = page.getByRole('button', { name: 'This was normal' });
  assert((await button.boundingBox()).height >= 40);
  await button.tap();
  const outcome = page.getByText(/^Now normal: flow 8\d[.\d]* to 9\d[.\d]*\.$/);
  await outcome.waitFor();
  await page.locator('#sensors .badge', { hasText: /Normal|Silent/ }).waitFor();
  assert(await isInWindow(outcome));
  await findsNothingSerious(page, 'an accepted incident');

  assert((await page.request.post(`${url}forget`, { data: { task: 'pumps', sensor: 'north' } })).ok());
  await page.locator('#sensors > li').waitFor({ state: 'detached' });
  await page.getByText('1 incident accepted as normal').tap();
  await page.locator('#accepted li', { hasText: /north \(pumps\).*flow 8/ }).getByRole('button', { name: 'Undo' }).tap();
  await page.locator('#accepted').waitFor({ state: 'hidden' });
  assert.deepEqual(readFileSync(join(folder, 'mill/models/model.onnx')), readFileSync(join(folder, 'flow/model.onnx')));

  await page.getByRole('link', { name: 'System' }).tap();
  await page.locator('#sliders').scrollIntoViewIfNeeded();
  const notice = page.locator('.stale #connection', { hasText: 'Disconnected' });
  up.child.kill('SIGSTOP');
  try {
    await notice.waitFor();
    assert(await isInWindow(notice));
  } finally {
    up.child.kill('SIGCONT');
  }
  await notice.waitFor({ state: 'detached' });
  await page.close();
  up.child.kill('SIGINT');
  await up.ended;
}

/** The state of the real site, multiplied to 90 gateways and 1,000 tasks, of which one gateway is dead and one task late. */
async function testLargeFleet(browser, url) {
  const site = await (await fetch(new URL('state', url))).json();
  const [task, node, link] = [site.tasks['yard-1'], site.nodes.gw2, Object.values(site.links).find(({ to }) => to === 'cloud')];
  Object.assign(site, { tasks: {}, nodes: { cloud: site.nodes.cloud }, links: {} });
  for (let n = 0; n < 1000; ++n) {
    const at = `gw${n % 90}`;
    site.nodes[at] = { ...node, used: 0 };
    site.links[`${at} -> cloud`] = { ...link, from: at };
    const state = at === 'gw77' ? 'down' : 'running';
    site.tasks[`t${n}`] = { ...task, state, sources: [at], gateways: [at], nodes: [at], recent: [100, n === 500 ? 2 : 0, 0] };
  }
  site.nodes.gw77.silent = { since_ms: site.time_ms, tasks: [] };
  const page = await browser.newPage();
  page.setDefaultTimeout(kPatience);
  const body = `event: state\ndata: ${JSON.stringify(site)}\n\n`;
  await page.route(/\/events$/, (route) => route.fulfill({ contentType: 'text/event-stream', body }));
  await page.goto(url);
  await page.locator('#map button', { hasText: '89 gateways' }).waitFor();
  const names = await page.locator('#rows th > :first-child').allTextContents();
  assert.deepEqual(names.slice(0, 3), ['gw77: digits, down (11 tasks)', 't500', 'gw0: digits (12 tasks)']);
  assert.equal(names.length, 91);
  await page.close();
}

async function test() {
  writeFleet();
  const names = ['cam1', 'gw1', 'gw2', 'cloud'];
  const nodes = Object.fromEntries(await Promise.all(names.map(async (name) => [name, await startNode(name)])));
  writeSite(nodes);
  const up = start('fleet', 'up', 'home.yaml', '--page', '127.0.0.1:0');
  const url = (await up.says(/page at (\S+)/))[1];
  // The same address again is an error, and `off` is no page.
  writeFileSync(join(folder, 'trial.yaml'), readFileSync(join(folder, 'home.yaml'), 'utf8').replace(/answers:[^]*tasks:/, 'tasks:'));
  const taken = start('local', 'fleet', 'trial.yaml', '--page', new URL(url).host, '--duration', '1s', '--links', 'none');
  const without = start('local', 'fleet', 'trial.yaml', '--page', 'off', '--duration', '1s', '--links', 'none', '-o', 'json');

  const flags = [
    '--disable-gpu',
    '--disable-quic',
    '--no-first-run',
    '--disable-background-networking',
    '--disable-component-update',
  ];
  const browser = await chromium.launch({ executablePath: browserPath, args: [...flags, '--disable-sync'], timeout: kPatience });
  try {
    const page = await browser.newPage();
    page.setDefaultTimeout(kPatience);
    const errors = [];
    page.on('pageerror', (error) => errors.push(error.message));
    page.on('console', (message) => message.type() === 'error' && errors.push(message.text()));
    const shows = (selector, text) => page.locator(selector, { hasText: text }).first().waitFor();

    await page.goto(url);
    await shows('#summary', '5 of 5 tasks run');
    await shows('#map button', 'gw1');
    await shows('#rows tr', 'yard (4 tasks)');
    await testLargeFleet(browser, url);
    // The picture, and names that stay names.
    await shows('#answers figcaption', kNasty);
    await page.waitForFunction(() => document.querySelector('#answers img')?.naturalWidth > 0);
    assert.match(await page.title(), /^home/);

    // A sink that delivers, and one that queues and says why.
    const counts = (name) => page.locator('#sinks tr', { hasText: name }).locator('td');
    await counts('seen.jsonl').nth(0).filter({ hasText: /^[1-9]/ }).waitFor();
    await counts('http://127.0.0.1').nth(1).filter({ hasText: /^[1-9]/ }).waitFor();
    await shows('#notes li', '503');

    // With the keyboard: a group opens, a node names its tasks, a rate is changed.
    await page.locator('.group').focus();
    await page.keyboard.press('Enter');
    await shows('#rows tr.inner', 'yard-4');
    await page.locator('#map button', { hasText: 'cam1' }).focus();
    await page.keyboard.press('Enter');
    await shows('#shown', '1 task');
    await page.keyboard.press('Enter');
    await page.getByLabel('Rate of').selectOption('door');
    await page.getByLabel('Rate', { exact: true }).focus();
    await page.keyboard.press('End');
    await shows('#verdict', /of 5 tasks would fit \(now: 5\)/);

    await findsNothingSerious(page, 'light');
    await page.getByText('Link and node usage').click();
    for (const width of [641, 1100, 1920]) {
      await page.setViewportSize({ width, height: 800 });
      await assertNoOverlap(page, `${width} px`);
    }
    await assertNotFramed(browser, url);
    await page.emulateMedia({ colorScheme: 'dark' });
    await page.setViewportSize({ width: 360, height: 740 });
    await findsNothingSerious(page, 'dark, on a phone');
    await page.getByRole('link', { name: 'System' }).click();
    await page.locator('#rows').waitFor();
    await assertNoOverlap(page, 'tables, on a phone');
    await askFromElsewhere(browser, url);

    // A gateway dies, and its tasks have another one.
    nodes.gw1.child.kill('SIGKILL');
    await shows('#notes li', /gw1 has been unreachable since .+: its 1 task runs on (?!gw1)\w/);
    await page.getByRole('link', { name: 'Log' }).click();
    await shows('#events li', 'gw1 cannot be reached');
    assert.deepEqual(errors, []);

    up.child.kill('SIGINT');
    await shows('#connection', 'Disconnected');

    await without.ended;
    await logIn(browser);
    await showVisits(browser, nodes.gw2.address);
    await showUnderAPath(browser);
    await runSite(browser);
    await showSites(browser);
    await acceptOnAPhone(browser);
  } finally {
    await browser.close();
  }
  const refused = await taken.ended;
  assert.notEqual(refused.code, 0);
  assert.match(refused.text, /--dashboard: .*cannot listen/);
  const off = await without.ended;
  assert.doesNotMatch(off.text, /page at/);
  assert.equal((await up.ended).code, 0);
}

try {
  await test();
} finally {
  for (const child of children) child.kill();
  await Promise.all(
    children.map((child) => child.exitCode ?? child.signalCode ?? new Promise((resolve) => child.on('close', resolve))),
  );
  refusing.closeAllConnections();
  rmSync(folder, { recursive: true, force: true });
}

// Pages in Chromium, behind nginx without sticky sessions: on two replicas, a web tier, and beside the last release.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { build } from 'esbuild';
import type { Browser } from 'playwright-core';
import { remoteActor } from 'troupe/browser';
import { launchBrowser, openPage } from '../support/browser.ts';
import { npmEnvironment } from '../support/installed-package.ts';
import { freePorts, type Nginx, startNginx } from '../support/nginx.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';
import { eventually, follow, unfollowAll } from '../unit/http/site.ts';

const WAIT_MS = 60_000;
const lastRelease = String(
  execFileSync(process.execPath, ['setup/last-release.mjs'], { env: npmEnvironment() }),
).trim();

const processes = new Map<number, ChildProcess>();
const proxies: Nginx[] = [];
let nats: Awaited<ReturnType<typeof userNats>>;
let browser: Browser;
let replicas: number[];
let nginx: Nginx;

async function start(checkout: string, mode = ''): Promise<number> {
  const [port] = (await freePorts(1)) as [number];
  const args = ['specs/support/page-replica.mjs', checkout, nats.url, `${port}`, mode];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  processes.set(port, child);
  await new Promise((listens, exits) => child.once('exit', exits).stdout.once('data', listens));
  return port;
}

async function kill(port: number): Promise<void> {
  const child = processes.get(port)!;
  if (child.kill('SIGKILL')) await once(child, 'exit');
}

async function balance(...ports: number[]): Promise<Nginx> {
  proxies.push(await startNginx(ports));
  return proxies.at(-1)!;
}

beforeAll(async () => {
  [nats, browser] = await Promise.all([userNats(JETSTREAM), launchBrowser()]);
  replicas = await Promise.all([start('.'), start('.')]);
  nginx = await balance(...replicas);
}, 120_000);
afterEach(unfollowAll);
afterAll(async () => {
  await Promise.all([
    browser?.close(),
    ...proxies.map((one) => one.stop()),
    ...[...processes.keys()].map(kill),
  ]);
  await nats?.[Symbol.asyncDispose]();
});

/** A script that defines `troupe` as the checkout's `troupe/browser`. */
async function scriptOf(checkout: string): Promise<string> {
  const entryPoints = [resolve(checkout, 'browser/index.ts')];
  const { outputFiles } = await build({ entryPoints, bundle: true, globalName: 'troupe', write: false });
  return outputFiles[0]!.text;
}

let pages = 0;

/** A page of this release follows seats, waits for each, and then takes them. Resolves to what it had open meanwhile. */
async function takeSeats(url: string, checkout: string, count: number) {
  const { page, errors } = await openPage(browser, url, { ignoreHTTPSErrors: true });
  const streams = new Set<object>();
  page.on(
    'response',
    (one) => one.headers()['content-type'] === 'text/event-stream' && streams.add(one.request()),
  );
  page.on('requestfinished', (one) => streams.delete(one)).on('requestfailed', (one) => streams.delete(one));
  const shows = (state: string) =>
    page.waitForFunction(`seats.every((seat) => seat.getSnapshot().matches('${state}'))`, 0, {
      timeout: WAIT_MS,
    });
  try {
    await page.addScriptTag({ content: await scriptOf(checkout) });
    await page.evaluate(`
      seats = Array.from({ length: ${count} }, (_, id) => troupe.remoteActor('/actors/seats/${++pages}-' + id));
      seats.forEach((seat) => seat.subscribe(() => {}))`);
    await shows('free');
    await page.evaluate(`void (waits = seats.map((seat) => seat.ask({ type: 'hold' }, { until: 'taken' })))`);
    await shows('held');
    const open = streams.size;
    await page.evaluate(`Promise.all(seats.map((seat) => seat.send({ type: 'take' })))`);
    expect(await page.evaluate('Promise.all(waits.map(async (one) => (await one).value))')).toEqual(
      Array(count).fill('taken'),
    );
    await shows('taken');
    expect(errors).toEqual([]);
    return {
      streams: open,
      protocol: await page.evaluate('performance.getEntriesByType("navigation")[0].nextHopProtocol'),
    };
  } finally {
    await page.context().close();
  }
}

test('a page follows and waits for 20 actors in one stream, over HTTP/1.1 and HTTP/2', async () => {
  expect(await takeSeats(nginx.url, '.', 20)).toEqual({ streams: 1, protocol: 'http/1.1' });
  expect(await takeSeats(nginx.secureUrl, '.', 20)).toEqual({ streams: 1, protocol: 'h2' });
}, 180_000);

test('default waits end before nginx gives up, and remoteActor waits for its 60 s', async () => {
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"type":"hold"}' };
  const plain = ['a', 'b'].map(async (id) =>
    (await fetch(`${nginx.url}/actors/seats/${id}/ask?until=taken`, init)).json(),
  );
  const startedAt = Date.now();
  const page = remoteActor(`${nginx.url}/actors/seats/c`).ask({ type: 'hold' }, { until: 'taken' });
  for (const outcome of await Promise.all([...plain, page.catch((error) => error)]))
    expect(outcome).toMatchObject({ code: 'TIMEOUT', applied: true });
  expect(Date.now() - startedAt).toBeGreaterThan(59_900);
  expect(nginx.errors()).toBe('');
}, 120_000);

test('progress reaches every replica and a web tier, and the run after a kill replaces it', async () => {
  const web = await start('.', 'web');
  const seats = [...replicas, web].map((port) =>
    remoteActor(`http://127.0.0.1:${port}/actors/seats/counted`),
  );
  const balanced = remoteActor(`${nginx.url}/actors/seats/counted`);
  const released = new Function(`${await scriptOf(lastRelease)}; return troupe`)();
  const old = released.remoteActor(`${nginx.url}/actors/seats/counted`);
  const shows = (seat: typeof balanced, text: string) =>
    eventually(() => expect(seat.getSnapshot().progress.count).toContain(text), WAIT_MS);
  const seen = [follow(balanced)];
  const seenByOld = follow<{ value: string }>(old);
  await balanced.send({ type: 'count' });
  await shows(balanced, ': 1 2 3');
  for (const seat of seats) seen.push(follow(seat));
  for (const seat of seats) await shows(seat, ': 1 2 3');
  const owner = Number.parseInt(balanced.getSnapshot().progress.count!, 10);
  await kill(owner);
  replicas = replicas.filter((port) => port !== owner);
  for (const seat of [balanced, seats[2]!]) await shows(seat, `${replicas[0]}: 1 2 3`);
  await balanced.send({ type: 'take' });
  await eventually(() =>
    expect([balanced.getSnapshot().value, old.getSnapshot().value]).toEqual(['taken', 'taken']),
  );
  expect(balanced.getSnapshot().progress).toEqual({});
  expect(seenByOld.filter(({ value }) => value === undefined)).toEqual([]);
  for (const { progress } of seen.flat()) {
    const counts = progress.count?.split(' ').slice(1) ?? [];
    expect(counts).toEqual(counts.map((_, index) => `${index + 1}`));
  }
}, 180_000);

test('pages and replicas of this release work with those of the last', async () => {
  const old = await start(lastRelease);
  const mixed = await balance(old, replicas[0]!);
  expect(await takeSeats(`http://127.0.0.1:${old}`, '.', 2)).toMatchObject({ streams: 1 });
  expect(await takeSeats(mixed.url, lastRelease, 2)).toMatchObject({ streams: 1 });
  await takeSeats(mixed.secureUrl, '.', 10);
  await takeSeats(mixed.url, '.', 3);
}, 180_000);

// `serve` and `connectApp` in production, with a real nats-server and a real Prometheus.
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { hostKinds, startCluster } from 'troupe';
import { connectApp, defineHandlers, serve } from 'troupe/actors';
import { freePort } from '../../messaging/nats-server/process.ts';
import { pauseProcess } from '../support/pause-process.ts';
import { startRealCluster, until } from '../support/real-cluster.ts';
import { JETSTREAM, type UserNats, userNats } from '../support/user-nats.ts';

jest.setTimeout(120_000);

const counterOf = (step: number) =>
  defineHandlers({
    kind: 'Counter',
    state: { count: 0 },
    handlers: { add: async ({ state }) => (state.count += step) },
    publicState: (state) => state,
  });
const Counter = counterOf(1);
const logger = { debug() {}, info() {}, warn: jest.fn(), error() {} };
const optionsOf = (cluster: string) => ({ nats: server.url, cluster, kinds: [Counter], logger });

let server: UserNats;
beforeAll(async () => {
  server = await userNats(`${JETSTREAM}\npid_file: pid`);
});
afterAll(() => server[Symbol.asyncDispose]());

test('a web tier starts before the replicas, runs no actor, and serves HTTP', async () => {
  await using web = await connectApp({ ...optionsOf('web'), kinds: [counterOf(1_000)] });
  const handler = web.handler({ authorize: () => true });
  const get = (path: string) => handler(new Request(`http://localhost/actors/counters/${path}`));
  expect((await get('c0')).status).toBe(503);
  await using replica = await serve(optionsOf('web'));
  const counts = await Promise.all([...Array(20).keys()].map((index) => Counter.of(web, `c${index}`).add()));
  expect(new Set(counts)).toEqual(new Set([1]));
  const stream = (await get('c0/watch')).body!.pipeThrough(new TextDecoderStream());
  await Counter.of(replica, 'c0').add();
  let text = '';
  for await (text of stream) if (text.includes('"count":2')) break;
  expect(text).toContain('"count":2');
  await replica.close();
  expect(await (await get('c0')).json()).toMatchObject({ context: { count: 2 } });
  expect(await web.health()).toEqual({ live: true, ready: true });
});

test('stored facts are replayed', async () => {
  await using app = await serve({ ...optionsOf('facts'), factRetention: {}, replicas: 1 });
  await Counter.of(app, 'a').add();
  await using facts = app.facts(Counter, { since: '1' });
  expect((await facts.next()).value.subject).toMatch(/counters.*a$/);
});

test('hostKinds passes an exception to onError, and waits for a handler', async () => {
  const [bug, onError] = [new TypeError('a bug'), jest.fn()];
  const work = jest.fn(async ({ signal }: { signal: AbortSignal }) => {
    await new Promise((resolve) => setTimeout(resolve, 4_000));
    return signal.aborted;
  });
  const Job = defineHandlers({
    kind: 'Job',
    state: {},
    handlers: { work: (scope) => work(scope), fail: () => Promise.reject(bug) },
  });
  const nats = { servers: server.url };
  await using _cluster = await startCluster({ nats, cluster: 'hosted' });
  await using service = await hostKinds({
    ...nats,
    cluster: 'hosted',
    definitions: [Job],
    onError,
  });
  await expect(Job.of(service, 'a').fail()).rejects.toThrow('a bug');
  expect(onError.mock.calls).toEqual([[bug, expect.objectContaining({ id: 'a', name: 'fail' })]]);
  await service.actor(Job, 'a').send({ type: 'work' });
  await service.close();
  expect(await Promise.all(work.mock.results.map(({ value }) => value))).toEqual([false]);
});

test('an error names the option, and no flag', async () => {
  const started = serve({ ...optionsOf('three'), replicas: 3 });
  await expect(started).rejects.toThrow(/too few NATS servers for 3 .* set the option replicas to 1$/);
});

test("both tiers work with a cluster's limited credential, and retention is then the cluster's", async () => {
  const cluster = await startRealCluster({ runtime: 'simulated' });
  try {
    const grant = ['--kind', 'counters.actors.troupe.dev', '--nats', join(server.directory, 'credential')];
    const { stdout } = await cluster.troupe('credential', 'create', 'counters', ...grant);
    const { server: servers, creds, ca } = JSON.parse(readFileSync(stdout.trim(), 'utf8'));
    const options = { ...optionsOf('spec'), nats: { servers, creds, ca } };
    await using app = await serve({ ...options, historyRetention: { maxAgeMs: 60_000 } });
    await using web = await connectApp(options);
    expect(logger.warn).toHaveBeenCalledWith({}, expect.stringContaining('historyRetention has no effect'));
    await Counter.of(web, 'a').add();
    const response = await web.handler({ authorize: () => true })(
      new Request('http://localhost/actors/counters/a'),
    );
    expect(await response.json()).toMatchObject({ context: { count: 1 } });
    for (const one of [app, web]) expect(await one.metrics()).toMatch(/^troupe_ready 1$/m);
  } finally {
    await cluster.remove();
  }
});

test('hot reload replaces a replica that another copy of the package has started', async () => {
  const program = `const load = async (step) => {
      for (const path of Object.keys(require.cache)) delete require.cache[path];
      const { defineHandlers, serve } = require('./dist/lib/actors.cjs');
      const handlers = { add: async ({ state }) => (state.count += step) };
      const Counter = defineHandlers({ kind: 'Counter', state: { count: 0 }, handlers });
      const app = await serve({ nats: '${server.url}', kinds: [Counter], hotReload: true });
      return { app, add: () => Promise.all([...'abcdefghijklmnop'].map((id) => Counter.of(app, id).add())) };
    };
    load(1).then(async (first) => {
      await first.add();
      const second = await load(10);
      console.log(...new Set([...(await first.add()), ...(await second.add())]), process.listenerCount('SIGTERM'));
      await second.app.close();
    });`;
  const printed = await promisify(execFile)(process.execPath, ['-e', program], { env: {}, timeout: 100_000 });
  expect(printed).toEqual({ stdout: '11 21 1\n', stderr: '' });
});

test("Prometheus scrapes a replica, and the checklist's alert follows a stalled NATS server", async () => {
  await using app = await serve(optionsOf('scraped'));
  await using web = await connectApp(optionsOf('scraped'));
  await app.project(Counter, { name: 'counts', prune() {} }, () => {});
  await Counter.of(app, 'a').add();
  for (const one of [app, web])
    execFileSync('promtool', ['check', 'metrics'], { input: await one.metrics() });
  const http = createServer(async (_, response) =>
    response.setHeader('content-type', 'text/plain; version=0.0.4').end(await app.metrics()),
  );
  await once(http.listen(0, '127.0.0.1'), 'listening');
  const targets = [`127.0.0.1:${(http.address() as AddressInfo).port}`];
  const config = {
    global: { scrape_interval: '4s', evaluation_interval: '1s' },
    rule_files: ['rules.yml'],
    scrape_configs: [{ job_name: 'actors', static_configs: [{ targets }] }],
  };
  const guide = readFileSync('docs/guides/production.md', 'utf8');
  const rules = readFileSync(/rule_files: \[node_modules\/troupe\/(.*)\]/.exec(guide)![1]!, 'utf8');
  writeFileSync(join(server.directory, 'rules.yml'), rules);
  writeFileSync(join(server.directory, 'prometheus.yml'), JSON.stringify(config));
  const address = `127.0.0.1:${await freePort('127.0.0.1')}`;
  const flags = [
    '--config.file=prometheus.yml',
    '--storage.tsdb.path=tsdb',
    `--web.listen-address=${address}`,
  ];
  const prometheus = spawn('prometheus', flags, { cwd: server.directory, stdio: 'ignore' });
  const exited = once(prometheus, 'close');
  const query = (text: string) =>
    fetch(`http://${address}/api/v1/query?query=${encodeURIComponent(text)}`)
      .then(async (response) => ((await response.json()) as any).data.result[0])
      .catch(() => undefined);
  const holds = (text: string) => until(text, () => query(text), 40_000);
  const pid = Number(readFileSync(join(server.directory, 'pid'), 'utf8'));
  try {
    // The gauges of an upgrade and of expiry exist only while there is one.
    for (const name of new Set(rules.match(/troupe_(?!upgrade|dead_letters_expiry)\w+/g))) await holds(name);
    await holds('absent(ALERTS)');
    await pauseProcess(pid);
    for (const one of [app, web]) expect(await one.health()).toMatchObject({ live: true, ready: false });
    await holds('ALERTS{alertname="TroupeReplicaNotReady"}');
    process.kill(pid, 'SIGCONT');
    await holds('troupe_ready == 1');
  } finally {
    process.kill(pid, 'SIGCONT');
    http.close().closeAllConnections();
    prometheus.kill();
    await exited;
  }
});

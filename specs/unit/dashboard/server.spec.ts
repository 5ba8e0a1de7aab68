// The dashboard's server on an in-memory cluster: its guards, and what its endpoints reveal.
import { request } from 'node:http';
import { connect } from 'node:net';
import { type Cluster, type Dashboard, startCluster } from 'troupe';
import { askActor, defer, defineKind } from 'troupe/actors';
import { createMachine } from 'xstate';
import { healthOf } from '../../../dashboard/model/actor-health.ts';
import type { Update } from '../../../dashboard/model/protocol.ts';
import { EVENT_LIMITS } from '../../../dashboard/server/events.ts';
import { injectLimits } from '../../support/limits.ts';
import { deployment } from '../../support/shop.ts';

let cluster: Cluster;
let dashboard: Dashboard;
let port: number;
let authorization: string;

beforeAll(async () => {
  cluster = await startCluster({ time: 'virtual' });
  dashboard = await cluster.dashboard();
  port = Number(new URL(dashboard.url).port);
  authorization = `Bearer ${dashboard.url.split('token=')[1]}`;
});
afterAll(() => cluster.close());

function call(path: string, headers: object = {}, method = 'GET') {
  return new Promise<{ status: number; text: string; headers: any }>((resolve, reject) => {
    const options = { host: '127.0.0.1', port, path, method, headers: { authorization, ...headers } };
    const sent = request(options, async (response) => {
      const text = Buffer.concat(await response.toArray()).toString();
      resolve({ status: response.statusCode!, text, headers: response.headers });
    });
    sent.on('error', reject).end();
  });
}

const json = async (path: string) => JSON.parse((await call(`/api/${path}`)).text);

test.each([
  [200, 'the token', {}],
  [200, 'a tunnel from another port', { host: 'localhost:9', origin: 'http://localhost:9' }],
  [401, 'no token', { authorization: '' }],
  [401, 'a wrong token', { authorization: `Bearer ${'é'.repeat(32)}` }],
  [403, 'a DNS-rebinding Host header', { host: 'evil.example' }],
  [403, 'a Host header with a loopback prefix', { host: '127.0.0.1.evil.example' }],
  [403, 'another origin', { origin: 'http://evil.example' }],
  [403, 'another local server as origin', { origin: 'http://127.0.0.1:9' }],
  [403, 'an opaque origin', { origin: 'null' }],
])('responds with %i to a request with %s', async (status, _, headers) => {
  const response = await call('/api/session', headers);
  expect(response.status).toBe(status);
  expect(response.headers['content-security-policy']).toContain("default-src 'none'");
  expect(response.headers['access-control-allow-origin']).toBeUndefined();
});

test('the stream and the page are guarded too, and only GET is served', async () => {
  expect((await call('/api/watch', { authorization: '' })).status).toBe(401);
  expect((await call('/', { host: 'evil.example' })).status).toBe(403);
  for (const method of ['POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS'])
    expect((await call('/api/session', {}, method)).status).toBe(405);
  for (const path of ['/../package.json', '/main.js/../../index.js', '/api/constructor', '//'])
    expect((await call(path)).status).toBe(404);
});

test.each([
  'object',
  'actor?key=pods.*.web',
  'actor?key=pods.default.>',
  'actor?key=pods.default.a%20b',
  'actor?key=pods.default._',
  'logs?key=nodes._.n1',
  'object?key=pods.default.web&at=soon',
  'snapshot',
  `history?${'key=pods.default.web&'.repeat(41)}`,
])('responds with 400 to %.40s', async (path) => {
  expect((await call(`/api/${path}`)).status).toBe(400);
});

test('no endpoint shows the value of a Secret', async () => {
  const annotations = {
    'kubectl.kubernetes.io/last-applied-configuration': 'hunter2',
    'kapp.k14s.io/original': 'hunter2',
  };
  const secret = { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'db', annotations } };
  await cluster.create({ ...secret, stringData: { password: 'hunter2' } });
  await cluster.patch('secrets', 'db', { stringData: { password: 'hunter2 again' } });
  const query = `key=secrets.default.db&at=${cluster.clock.now()}`;
  const paths = ['object', 'actor', 'messages', 'history', 'former', 'events', 'snapshot'].map(
    (name) => `${name}?${query}`,
  );
  for (const path of [...paths, 'object?key=secrets.default.db']) {
    const { status, text } = await call(`/api/${path}`);
    expect([path, status]).toEqual([path, 200]);
    expect(text).not.toMatch(/hunter2|aHVudGVy/);
  }
  expect((await json(`object?${query}`)).yaml).toContain('password: (hidden)');
});

test('streams changes, serves past snapshots, and does not advance virtual time [long]', async () => {
  const stop = new AbortController();
  const response = await fetch(`http://127.0.0.1:${port}/api/watch`, {
    headers: { authorization },
    signal: stop.signal,
  });
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  const until = async (matches: (update: Update) => boolean) => {
    const updates = () =>
      text
        .split('\n')
        .slice(0, -1)
        .map((line) => JSON.parse(line));
    while (!updates().some(matches)) text += (await reader.read()).value;
  };
  const startMs = cluster.clock.now();
  await until(({ isLoaded }) => isLoaded);
  expect(cluster.clock.now()).toBe(startMs);

  await cluster.advance('1s');
  await cluster.apply(deployment('web', 1) as never);
  await cluster.advance('10m');
  await until(({ changed }) => changed.some(({ kind, health }) => kind === 'Pod' && health === 'good'));
  const [pod] = (await cluster.list('pods')).items;
  const key = `pods.default.${pod!.metadata.name}`;
  expect((await json(`messages?key=${key}`))[0].messages[0].name).toBe('object.create');
  await cluster.scale('deployments', 'web', 0);
  await cluster.advance('1m');
  await until(({ removed }) => removed.includes(key));
  stop.abort();

  const keysAt = async (atMs: number) =>
    (await json(`snapshot?at=${atMs}`)).items.map((item: any) => item.key);
  expect(await keysAt(startMs)).not.toContain(key);
  expect(await keysAt(startMs + 60_000)).toContain(key);
  expect(await json('former?key=deployments.default.web')).toContain(key);
  expect((await json(`snapshot?at=${(await json('oldest')) - 1}`)).code).toBe('GONE');
});

test('the list of Events has the newest that were read, and tells if others were not', async () => {
  await cluster.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'busy' } });
  for (const [index, second] of [3, 1, 4, 2].entries()) {
    await cluster.create({
      apiVersion: 'v1',
      kind: 'Event',
      metadata: { name: `e${index}`, namespace: 'busy' },
      involvedObject: { kind: 'Pod', namespace: 'busy', name: 'web' },
      type: second === 1 ? 'Warning' : 'Normal',
      reason: `At${second}`,
      lastTimestamp: new Date(cluster.clock.now() + 1_000 * second).toISOString(),
    });
  }
  const list = async (query = '') => {
    const { rows, examined, isComplete } = await json(`allevents?namespace=busy${query}`);
    return [rows.map(({ reason }: any) => reason).join(), examined, isComplete];
  };
  injectLimits(EVENT_LIMITS, { shown: 2 });
  expect(await list()).toEqual(['At4,At3', 4, true]);
  injectLimits(EVENT_LIMITS, { read: 3 });
  expect(await list()).toEqual(['At4,At3', 3, false]);
  expect(await list('&warnings=1')).toEqual(['At1', 1, true]);
});

test('options are checked, and closing the cluster closes its dashboards', async () => {
  await expect(cluster.dashboard({ host: '0.0.0.0' } as never)).rejects.toThrow(
    'options.host: unknown option',
  );
  await expect(cluster.dashboard({ port: 65_536 })).rejects.toThrow('options.port');
  await expect(cluster.dashboard({ port })).rejects.toThrow('the port is in use');
  const other = await startCluster();
  const url = new URL((await other.dashboard()).url);
  expect(url.hostname).toBe('127.0.0.1');
  expect(url.hash).not.toBe(new URL(dashboard.url).hash);
  await other.close();
  const error = await new Promise((resolve) => connect(Number(url.port), url.hostname).on('error', resolve));
  expect(error).toMatchObject({ code: 'ECONNREFUSED' });
  await expect(other.dashboard()).rejects.toThrow('the client is closed');
});

test('an actor that waits in a cycle is not healthy', async () => {
  const input = ({ self }: any) => ({ id: self.id === 'a' ? 'b' : 'a', event: { type: 'ask' } });
  const states = {
    idle: { on: { go: 'asking' } },
    asking: { invoke: { src: askActor('peers.actors.troupe.dev'), input } },
  };
  const machine = createMachine({ initial: 'idle', on: { ask: { actions: defer() } }, states } as any);
  const Peer: any = defineKind({ kind: 'Peer', machine });
  await using own = await startCluster({ time: 'virtual', nodes: 0, definitions: [Peer] });
  for (const id of ['a', 'b']) await own.actor(Peer, id).send({ type: 'go' } as never);
  await own.advance('10s');
  const { url } = await own.dashboard();
  const headers = { authorization: `Bearer ${url.split('token=')[1]}` };
  const get = async (what: string): Promise<any> =>
    (await fetch(new URL(`/api/${what}?key=peers_actors_troupe_dev.default.a`, url), { headers })).json();
  expect(healthOf(await get('actor'), await get('deadletter'), own.clock.now())).toMatchObject({
    title: 'Cycle',
    detail: expect.stringContaining('peers "a" -> peers "b" -> peers "a"'),
  });
});

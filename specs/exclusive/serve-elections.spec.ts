// `serve` on three nats-servers: its warnings, and `streams.publish` while a stream has no leader.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, headers, type NatsConnection } from '@nats-io/transport-node';
import { type App, connectApp, defineHandlers, serve } from 'troupe/actors';
import { type NatsCluster, startNatsCluster } from '../../daemon/nats-server/index.ts';
import { supports } from '../../messaging/nats/features.ts';
import type { StreamInfo } from '../../messaging/nats/stream-api.ts';
import { createExistingBucket } from '../support/existing-bucket.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';

jest.setTimeout(180_000);

const Counter = defineHandlers({
  kind: 'Counter',
  state: { n: 0 },
  handlers: { add: ({ state }) => ++state.n },
});
const logger = { debug() {}, info() {}, warn: jest.fn(), error() {} };
const options = () => {
  const { user, pass } = cluster.credentials;
  return { nats: { servers: [...cluster.urls], user, pass }, kinds: [Counter], logger };
};

let directory: string;
let cluster: NatsCluster;
let nats: NatsConnection;
let app: App;

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-elections-'));
  cluster = await startNatsCluster({ directory, environment: newerServer });
  nats = await connect({ ...options().nats, maxReconnectAttempts: -1, reconnectTimeWait: 100 });
  await createExistingBucket(
    async (subject, body) => (await nats.request(subject, body)).json(),
    'troupe_dev',
  );
  app = await serve(options());
  await app.streams.create('ORDERS', ['orders.*']);
});

afterAll(async () => {
  await Promise.allSettled([app?.close(), nats?.close()]);
  await cluster?.stop();
  rmSync(directory, { recursive: true, force: true });
});

const orders = () =>
  until('a leader of the stream', async () => {
    const reply = await nats.request('$JS.API.STREAM.INFO.ORDERS').catch(() => undefined);
    const info = reply?.json<StreamInfo>();
    return info?.cluster?.leader ? info : undefined;
  });
const leader = async () => cluster.servers[Number((await orders()).cluster!.leader!.at(-1)) - 1]!;
/** The stream refuses this message, so the probe stores nothing. */
const untilNoResponders = () =>
  until('no responders', () => {
    const refused = headers();
    refused.set('Nats-Expected-Stream', 'OTHER');
    return nats.request('orders.probe', '', { headers: refused, timeout: 200 }).then(
      () => undefined,
      (error) => /no responders/.test(String(error)) || undefined,
    );
  });
const untilLagging = (isLagging: boolean) =>
  until(
    `a ready app, ${isLagging ? 'with' : 'without'} a warning`,
    async () => {
      const health = await app.health();
      return health.ready && /offline or lagging/.test(String(health.warnings)) === isLagging
        ? health
        : undefined;
    },
    90_000,
  );

test('warns about the version only if replicas of it can diverge', async () => {
  const isSafe = supports(cluster.servers[0]!.version, 'safeReplicas');
  const warnings = isSafe
    ? {}
    : { warnings: expect.arrayContaining([expect.stringContaining('before 2.11')]) };
  await using web = await connectApp(options());
  expect(await web.health()).toStrictEqual({ live: true, ready: true, ...warnings });
  expect(JSON.stringify(logger.warn.mock.calls).includes('before 2.11')).toBe(!isSafe);
});

test('a subject without a stream gives NOT_FOUND', async () => {
  await expect(app.streams.publish('other', '')).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('stores each message once during an election, and warns only until the server is back', async () => {
  const lost = await leader();
  await lost.kill();
  const withId = app.streams.publish('orders.0', '', { headers: { 'Nats-Msg-Id': 'first' } });
  const others = untilNoResponders().then(() =>
    Promise.all([1, 2, 3].map((id) => app.streams.publish(`orders.${id}`, ''))),
  );
  const stored = (await Promise.all([withId, others])).flat();
  expect(stored.map(({ sequence }) => sequence).sort()).toEqual([1, 2, 3, 4]);
  expect((await orders()).state.messages).toBe(4);
  await untilLagging(true);
  await lost.restart();
  await untilLagging(false);
});

test('gives UNAVAILABLE without a quorum, and stores nothing', async () => {
  await app.close();
  const { messages } = (await orders()).state;
  const first = await leader();
  const [second, survivor] = cluster.servers.filter((server) => server !== first);
  await using web = await connectApp({ ...options(), nats: { ...options().nats, servers: survivor!.url } });
  await Promise.all([first.kill(), second!.kill()]);
  await untilNoResponders();
  await expect(web.streams.publish('orders.4', '')).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  await Promise.all([first.restart(), second!.restart()]);
  expect((await orders()).state.messages).toBe(messages);
});

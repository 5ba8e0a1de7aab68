// A service under every limit that a NATS account or user can have. Troupe works within a low value, or names the limit
// at the start with the value that it needs, and then works with exactly that value.

import type { AccountLimits, JetStreamLimits, NatsLimits, UserLimits } from '@nats-io/jwt';
import { publishOnce } from '../../actors/machines/outbox/publisher.ts';
import { RESERVE_KEY } from '../../actors/runtime/store/compaction/reserve.ts';
import { accountChecks } from '../../cli/doctor/account-checks.ts';
import { restoreMissingStreams } from '../../daemon/store/restore-streams.ts';
import { connectNats, silentTrace, startCluster, systemClock, systemRandom } from '../../index.ts';
import { type App, connectApp, defineHandlers, serve } from '../../library/actors/index.ts';
import { NatsAdmin } from '../../messaging/nats/admin.ts';
import { JetStreamError, JS_ERROR } from '../../messaging/nats/jetstream-errors.ts';
import { Link } from '../../messaging/nats/link.ts';
import { StreamApi } from '../../messaging/nats/stream-api.ts';
import { noResponders } from '../../messaging/no-responders.ts';
import { createExistingBucket } from '../support/existing-bucket.ts';
import { type HostedLimits, type HostedNats, hostedNats } from '../support/hosted-nats.ts';
import { add, Journal, STREAMS } from '../support/journal.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';
import { expectPodRuns } from '../support/user-nats.ts';

jest.setTimeout(120_000);
afterEach(() => jest.restoreAllMocks());

const MIB = 2 ** 20;
const PORTS = { name: 'spec', clock: systemClock(), random: systemRandom(), trace: silentTrace };
const SERVERS = [
  ['installed', process.env],
  ['newer', newerServer],
] as const;

/** A text says why the limit is not run here. With `named`, the low value is too low, and the start names this setting. */
type Row = string | { readonly low: unknown; readonly named?: string; readonly beside?: object };
type Rows<Limits> = Record<keyof Limits, Row>;

const CONNECTION: Rows<NatsLimits> = {
  subs: { low: 20, named: 'max_subscriptions' },
  payload: { low: 512, named: 'max_payload' },
  data: { low: 1 },
};
const ACCOUNT: Rows<AccountLimits> = {
  conn: { low: 3 },
  leaf: { low: 0 },
  imports: { low: 0 },
  exports: { low: 0 },
  wildcards: { low: false },
  disallow_bearer: { low: true },
};
const USER: Rows<UserLimits & { allowed_connection_types: unknown }> = {
  src: { low: ['127.0.0.1/32'] },
  allowed_connection_types: { low: ['STANDARD'] },
  times: 'Outside these times NATS refuses the login, and does not tell the client why.',
  locale: 'It is the time zone of `times`.',
};
const JETSTREAM: Rows<JetStreamLimits> = {
  mem_storage: { low: 512 },
  disk_storage: { low: 512, named: 'max_file' },
  streams: { low: 1, named: 'max_streams' },
  consumer: { low: 1, named: 'max_consumers' },
  max_ack_pending: { low: 1 },
  mem_max_stream_bytes: { low: 512, beside: { max_bytes_required: true } },
  disk_max_stream_bytes: { low: 512, named: 'disk_max_stream_bytes', beside: { max_bytes_required: true } },
  max_bytes_required: { low: true, beside: { disk_storage: 16 * MIB, mem_storage: 0 } },
};
const SERVER: Record<string, Row> = {
  max_ack_pending: { low: 1 },
  max_request_batch: { low: 1 },
  duplicate_window: { low: '1s' },
  max_ha_assets:
    'It counts the streams of all accounts, so no value can be named. See nats-jwt-limits.spec.ts.',
  batch: 'It limits atomic batches, which only a single server that syncs each write receives.',
};

const PLACES: [string, Record<string, Row>, (values: object) => HostedLimits][] = [
  ['an account', { ...CONNECTION, ...ACCOUNT, ...JETSTREAM }, (account) => ({ account })],
  ['a tier', JETSTREAM, (R1) => ({ tiers: { R1 } })],
  ['a user', { ...CONNECTION, ...USER }, (user) => ({ user })],
  ['a server', SERVER, (server) => ({ server })],
];

const COUNTERS = Array.from({ length: 9 }, (_, index) =>
  defineHandlers({
    kind: `Counter${index}`,
    state: { count: 0 },
    handlers: { add: async ({ state }) => ++state.count },
  }),
);

function serviceOn({ nats }: HostedNats, kindCount = 2) {
  const counters = COUNTERS.slice(0, kindCount - 1);
  const warnings: string[] = [];
  const warn = (fields: object, message: string) =>
    void warnings.push(`${message} ${JSON.stringify(fields)}`);
  const options = {
    nats,
    kinds: [Journal, ...counters],
    logger: { debug() {}, info() {}, warn, error: warn },
  };
  const start = (more = {}) => serve({ ...options, streams: STREAMS, factRetention: {}, ...more });
  return { counters, warnings, start, connect: () => connectApp(options) };
}

/** Two replicas and a web tier use calls, a stream, history, stored facts and projections, and meet no limit. */
async function expectWorks(hosted: HostedNats, kindCount = 2, more = {}, then = async (_: App) => {}) {
  const { counters, warnings, start, connect } = serviceOn(hosted, kindCount);
  await using first = await start(more);
  await using _second = await start(more);
  await using web = await connect();
  const startedAt = new Date().toISOString();
  const ids = [...'abcd'];
  for (const Counter of counters) {
    const projected = new Set<string>();
    await first.project(Counter, { name: Counter.kind.kind.toLowerCase(), prune() {} }, (changes) => {
      for (const { id } of changes) projected.add(id);
    });
    expect(await Promise.all(ids.map((id) => Counter.of(web, id).add()))).toEqual([1, 1, 1, 1]);
    await until('the projection has each actor', () => projected.size === ids.length || undefined);
    expect((await web.history(Counter, 'a')).changes.length).toBeGreaterThan(0);
  }
  for (const item of [1, 2, 3]) await web.streams.publish('items.a', add(item));
  await first.streams.drained();
  expect(await web.actor(Journal, 'a').get()).toMatchObject({ status: { context: { items: [1, 2, 3] } } });
  for await (const fact of first.facts(counters[0]!, { since: startedAt })) if (fact) break;
  expect(warnings.filter((text) => /NATS limit|exceed|maximum|tier|store is full/.test(text))).toEqual([]);
  await then(web);
}

async function open({ nats }: HostedNats) {
  const logged: string[] = [];
  const log = (...entry: unknown[]) => void logged.push(JSON.stringify(entry));
  const trace: typeof silentTrace = { ...silentTrace, log, with: () => trace };
  const world = await connectNats({ ...nats, ...PORTS, trace });
  return { ...world, logged, [Symbol.asyncDispose]: world.close };
}

describe.each(PLACES)('%s', (_, rows, limitsOf) => {
  for (const [limit, row] of Object.entries(rows)) {
    if (typeof row === 'string') continue;
    const { low, named, beside } = row;
    const at = (value: unknown) => limitsOf({ ...beside, [limit]: value });
    test(`with ${limit} ${low} ${named ? 'is told the value that runs' : 'runs'} a service`, async () => {
      await using hosted = await hostedNats(at(low));
      if (named) {
        const { start, warnings } = serviceOn(hosted);
        const report = await start().then((app) => app.close().then(() => warnings.join('\n')), String);
        const advice = new RegExp(`"${named}"[^.]* at least (\\d+)`);
        expect(report).toMatch(advice);
        await hosted.change(at(Number(advice.exec(report)![1])));
      }
      await expectWorks(hosted);
    });
  }
});

const PLAN = { streams: 10, consumer: 10, mem_storage: 0, disk_storage: 64 * MIB, max_bytes_required: true };

describe('three servers', () => {
  test('run ten kinds in a small plan that has only the tier R3, also after one is lost', async () => {
    await using hosted = await hostedNats({ account: { subs: 100 }, tiers: { R3: PLAN } }, 3);
    await expectWorks(hosted, 10, {}, async (web) => {
      const fits = async () => (await hosted.request('$JS.API.INFO')).consumers <= 10 || undefined;
      await until('all streams together have at most 10 consumers', fits);
      await using world = await open(hosted);
      const bucket = await world.store.bucket('removals');
      await bucket.put('a', Buffer.from('a'));
      await bucket.put('b', Buffer.from('b'));
      // It must find consumers on two different servers.
      await bucket.recordRemovals!(1, new Set());
      await hosted.members.pop()![Symbol.asyncDispose]();
      const changes = () => web.history(COUNTERS[0]!, 'a').catch(() => undefined);
      await until('a new consumer reads the history', changes, 60_000);
      expect(await COUNTERS[0]!.of(web, 'a').add()).toBe(2);
    });
  });

  test('warn of a consumer that max_ha_assets refuses', async () => {
    await using hosted = await hostedNats({ tiers: { R3: {} }, server: { max_ha_assets: 2 } }, 3);
    await using world = await open(hosted);
    const bucket = await world.store.bucket('a');
    await world.store.bucket('b');
    const stop = new AbortController();
    const first = bucket.watch({ signal: stop.signal })[Symbol.asyncIterator]().next();
    const warning = () => world.logged.find((line) => /warn.*consumer.*max_ha_assets/.test(line));
    await until('the watch names the limit', warning, 60_000);
    stop.abort();
    expect(await first).toMatchObject({ done: true });
  });

  test('warn of an in-memory bucket that two of them cannot re-create without the tier R2', async () => {
    await using hosted = await hostedNats({ tiers: { R3: {} } }, 3);
    await using world = await open(hosted);
    const leases = () => world.store.bucket('leases', { storage: 'memory' });
    await leases();
    await hosted.request('$JS.API.STREAM.DELETE.KV_leases');
    // Whether a server places a replica on a peer that is down depends on its version and on how long it is down.
    const { create } = StreamApi.prototype;
    const noPeers = new JetStreamError({
      code: 400,
      err_code: JS_ERROR.clusterNoPeers,
      description: 'peer offline',
    });
    const placement = jest.spyOn(StreamApi.prototype, 'create').mockImplementation(function (
      this: StreamApi,
      config,
    ) {
      return config.num_replicas === 3 ? Promise.reject(noPeers) : create.call(this, config);
    });
    await expect(leases()).rejects.toThrow('tiered limit');
    const warning = () => world.logged.find((line) => /warn.*cannot re-create.*tiered limit/.test(line));
    await until('the recovery names the tier', warning, 60_000);
    placement.mockRestore();
    await until(
      'the bucket is back',
      async () => (await hosted.request('$JS.API.STREAM.INFO.KV_leases')).config,
    );
  });

  test('name the replicas for which the account has a tier', async () => {
    await using hosted = await hostedNats({ tiers: { R1: PLAN } }, 3);
    await expect(serviceOn(hosted).start()).rejects.toThrow('set the option replicas to 1');
    await expectWorks(hosted, 2, { replicas: 1 });
  });

  test('run a cluster in the tier R3, and restore a stream from a server without limits', async () => {
    await using source = await hostedNats({});
    await source.request('$JS.API.STREAM.CREATE.OLD', { name: 'OLD', subjects: ['old'] });
    for (let count = 0; count < 12; count += 1) await source.request('old', 'x'.repeat(900_000));
    await using hosted = await hostedNats({ tiers: { R3: PLAN }, server: { duplicate_window: '1s' } }, 3);
    await using from = await NatsAdmin.connect({ ...source.nats, ...PORTS });
    await using to = await NatsAdmin.connect({ ...hosted.nats, ...PORTS });
    const warnings: string[] = [];
    // The reply to a restore can overtake the subscription for its chunks, which takes another route.
    const { request } = Link.prototype;
    let wasEarly = false;
    jest.spyOn(Link.prototype, 'request').mockImplementation(function (this: Link, ...args) {
      if (wasEarly || !args[0].startsWith('$JS.SNAPSHOT.RESTORE.')) return request.apply(this, args);
      wasEarly = true;
      return Promise.reject(noResponders(args[0]));
    });
    await from.withSnapshot('OLD', { timeoutMs: 30_000 }, async (info, received) => {
      const parts: Uint8Array[] = [];
      for await (const part of received) parts.push(part);
      const saved = { account: 'Cluster', name: 'OLD', serverVersion: from.connectedServer.version };
      const streams = [{ ...info, ...saved, minMessages: 12, consumers: [], chunks: () => parts }];
      const transfer = { clock: PORTS.clock, warn: (text: string) => warnings.push(text) };
      await restoreMissingStreams(
        { admin: async () => to },
        { cluster: 'dev', records: [], streams } as never,
        transfer,
      );
    });
    expect(wasEarly).toBe(true);
    expect(await to.info('OLD')).toMatchObject({
      config: { num_replicas: 3, discard: 'new' },
      state: { messages: 12 },
    });
    expect(warnings.join()).toMatch(/num_replicas 3.*max_bytes \d+.*duplicate_window/);
    await using cluster = await startCluster({ nats: hosted.nats, streams: STREAMS, limits: { shards: 4 } });
    await expectPodRuns(cluster);
  });
});

describe.each(SERVERS)('the %s server', (_, environment) => {
  test.each<HostedLimits>([
    { tiers: { R3: { disk_storage: 3 * MIB } } },
    { account: { disk_storage: 3 * MIB, disk_max_stream_bytes: 2 * MIB } },
  ])('accepts as many bytes as a replicated bucket reports free with %j', async (limits) => {
    await using hosted = await hostedNats(limits, 3, environment);
    await createExistingBucket(hosted.request, 'b');
    await using world = await open(hosted);
    const bucket = await world.store.bucket('b');
    const { freeBytes = 0 } = await bucket.usage();
    const put = () => hosted.request('$KV.b.k', 'x'.repeat(freeBytes * 0.3));
    for (const seq of [1, 2, 3]) expect(await put()).toMatchObject({ seq });
    // Servers exchange their usage with a delay.
    const isFull = async () => (await bucket.usage()).freeBytes! < freeBytes * 0.11 || undefined;
    await until('a tenth is free', isFull);
    expect((await bucket.usage()).freeBytes).toBeGreaterThan(freeBytes * 0.09);
    await until('the server refuses a write', async () => (await put()).error);
    expect((await bucket.usage()).entries).toBeLessThan(6);
  });

  test('fits all streams beside one that has reserved most of the quota, for replicas that start together', async () => {
    await using hosted = await hostedNats({ account: { ...PLAN, streams: 6 } }, 1, environment);
    await hosted.request('$JS.API.STREAM.CREATE.OTHER', { name: 'OTHER', max_bytes: 48 * MIB });
    const { start } = serviceOn(hosted);
    for (const app of await Promise.all([start(), start()])) await app.close();
    await expectWorks(hosted);
  });

  test('refuses messages for a full stream that Troupe has given a size, and drops none', async () => {
    await using hosted = await hostedNats({ account: { ...PLAN, disk_storage: 8 * MIB } }, 1, environment);
    const { start, warnings } = serviceOn(hosted);
    await using app = await start({ streams: { FILES: ['files'], ...STREAMS } });
    expect(warnings.join()).toMatch(/max_bytes.*FILES/);
    const publish = () => app.streams.publish('files', 'x'.repeat(400_000));
    await publish();
    await publish();
    await expect(publish()).rejects.toThrow('maximum bytes');
    expect((await hosted.request('$JS.API.STREAM.INFO.FILES')).state).toMatchObject({
      first_seq: 1,
      messages: 2,
    });
  });
});

test('a replica starts with too few consumers, and doctor and a later read name the limit', async () => {
  await using hosted = await hostedNats({ account: { consumer: 1 } });
  await using app = await serviceOn(hosted).start({ factRetention: undefined });
  expect(await COUNTERS[0]!.of(app, 'a').add()).toBe(1);
  await using world = await open(hosted);
  expect(JSON.stringify(await accountChecks(world.store, 'dev'))).toMatch(/warning.*max_consumers.*at least/);
  const watch = (await world.store.bucket('troupe_dev')).watch()[Symbol.asyncIterator]();
  await expect(watch.next()).rejects.toThrow('max_consumers');
});

test('a start causes no permission violation for a user who may only create its stream', async () => {
  const deny = ['INFO.FILES', 'NAMES', 'LIST'].map((verb) => `$JS.API.STREAM.${verb}`);
  await using hosted = await hostedNats({ account: { streams: 10 }, user: { pub: { deny } } });
  const { start, warnings } = serviceOn(hosted);
  await using app = await start({ streams: { FILES: ['files'], ...STREAMS } });
  await app.health();
  expect(warnings.filter((text) => /Violation/.test(text))).toEqual([]);
});

test('denied lookups of a subject cause one permission violation', async () => {
  await using hosted = await hostedNats({ user: { pub: { deny: ['$JS.API.STREAM.NAMES'] } } });
  await using world = await open(hosted);
  for (const subject of 'abc')
    await expect(world.store.jetStream!.streamOf(subject)).rejects.toMatchObject({ code: 'FORBIDDEN' });
  expect(world.logged.filter((line) => /Violation/.test(line))).toHaveLength(1);
});

test('a process for which no connection is left says how many it needs', async () => {
  await using hosted = await hostedNats({ account: { conn: 1 } });
  const { start, connect } = serviceOn(hosted);
  await using _app = await start();
  await expect(connect()).rejects.toThrow(/max_connections.*needs one/);
});

test("an actor's message to a stream is not refused for good while the account is full", async () => {
  await using hosted = await hostedNats({ account: { disk_storage: MIB } });
  await using nats = await open(hosted);
  await nats.store.jetStream!.createStream('FILES', ['files']);
  const host = { world: { ...PORTS, ...nats }, limits: { attemptTimeoutMs: 10_000 } } as never;
  const message = { stream: 'FILES', subject: 'files', data: 'x'.repeat(600_000) };
  await publishOnce(host, message, 'first');
  const full = { code: 'UNAVAILABLE', message: expect.stringContaining('exceeded for account') };
  await expect(publishOnce(host, message, 'second')).rejects.toMatchObject(full);
  await hosted.request('$JS.API.STREAM.PURGE.FILES');
  expect(await publishOnce(host, message, 'second')).toBeUndefined();
  expect((await hosted.request('$JS.API.STREAM.INFO.FILES')).state.messages).toBe(1);
});

test('the reserve for deletions fits a small max_payload', async () => {
  await using hosted = await hostedNats({ account: { payload: 65_536, disk_storage: 64 * MIB } });
  await using _app = await serviceOn(hosted).start();
  await using world = await open(hosted);
  const bucket = await world.store.bucket('troupe_dev');
  await until(
    'the reserve is whole',
    async () => (await bucket.history(RESERVE_KEY)).length > 16 || undefined,
  );
});

// Stores that are old enough to be compacted, on real servers: crashes, the cost of compaction, and snapshots.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openBuckets } from '../../actors/resources/host-buckets.ts';
import { RUNTIME_LIMITS } from '../../actors/runtime/limits.ts';
import { headersAfter, untilCurrent } from '../../actors/runtime/store/bucket-reads.ts';
import { Compaction } from '../../actors/runtime/store/compaction/compaction.ts';
import { advanceMark } from '../../actors/runtime/store/compaction/compaction-mark.ts';
import { EXCESS_LIMITS } from '../../actors/runtime/store/compaction/removal-batch.ts';
import { encodeTombstone } from '../../actors/runtime/store/record/record.ts';
import { type NatsServer, startNatsCluster, startNatsServer } from '../../daemon/nats-server/index.ts';
import { checkpointOf, writeCheckpoint } from '../../daemon/store/checkpoint.ts';
import { compareReplicas } from '../../daemon/store/comparison.ts';
import type { PrivateStore } from '../../daemon/store/maintenance.ts';
import { prepareStore } from '../../daemon/store/private-store.ts';
import { takeSnapshot } from '../../daemon/store/snapshot.ts';
import { encode } from '../../messaging/envelope.ts';
import { NatsAdmin } from '../../messaging/nats/admin.ts';
import { compareVersions } from '../../messaging/nats/features.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { Link } from '../../messaging/nats/link.ts';
import { StreamApi } from '../../messaging/nats/stream-api.ts';
import { WATCH_LIMITS } from '../../messaging/nats/watch-consumer.ts';
import { inParallel } from '../../messaging/parallel.ts';
import type { Bucket, Trace, World } from '../../messaging/ports.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { untilStatus } from '../conformance/worlds.ts';
import { compactStore } from '../support/ageing.ts';
import { injectLimits } from '../support/limits.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';

jest.setTimeout(120_000);
const clock = systemClock();
const cluster = 'spec';
const PLURAL = 'plans_spec';
const keyOf = (name: string | number) => `${PLURAL}.default.${name}`;
const keysOf = (count: number) => Array.from({ length: count }, (_, index) => keyOf(index));
const [GONE, LIVE] = [keyOf('gone'), keyOf('live')];

let store: PrivateStore;
let server: NatsServer;
let world: World & { close(): Promise<void> };
let bucket: Bucket;
let warnings: string[];

async function start(): Promise<void> {
  server = await startNatsServer({
    ...store,
    cluster: undefined,
    trust: { cluster, members: [] },
    syncAlways: false,
  });
  const trace: Trace = {
    log: (level, message, fields) =>
      level === 'warn' && warnings.push(`${message} ${JSON.stringify(fields)}`),
    with: () => trace,
  };
  const ports = { clock, random: systemRandom(), trace };
  world = {
    ...ports,
    ...(await connectNats({ ...ports, ...server.credentials, servers: server.url, name: 'spec' })),
  };
  await open();
}

async function open(): Promise<void> {
  bucket = (await openBuckets({ world, cluster })).buckets.objects;
}

async function crash(): Promise<void> {
  await server.kill();
  await untilStatus(world.bus, 'disconnected');
  await server.restart();
  await untilStatus(world.bus, 'connected');
}

/** Waits, because only the last removal of a batch is confirmed, and the server runs them concurrently. */
function historyBelow(length: number, key: string) {
  return until(`${key} has under ${length} entries`, async () => {
    const entries = await bucket.history(key);
    return entries.length < length ? entries : undefined;
  });
}

async function write(key: string, times: number, bytes = 10): Promise<number> {
  let revision = 0;
  for (let count = 0; count < times; count += 1)
    revision = await bucket.update(key, encode('x'.repeat(bytes)), revision);
  return revision;
}

async function indexed(): Promise<Compaction> {
  const limits = { ...RUNTIME_LIMITS, tombstoneGraceMs: 0 };
  const compaction = new Compaction(bucket, { world, limits, secretPlural: 'secrets' }, false);
  await compaction.pass(await bucket.lastRevision(), undefined);
  return compaction;
}

/** Reads the headers as the indexer does. */
async function following(): Promise<Compaction> {
  const limits = { ...RUNTIME_LIMITS, secretHistoryMs: 0 };
  const compaction = new Compaction(bucket, { world, limits, secretPlural: 'secrets' }, false);
  await untilCurrent(headersAfter(bucket, 0, {}), (entry) => compaction.observe(entry, true));
  return compaction;
}

async function writeInTurns(keys: string[], rounds: number): Promise<void> {
  const revisions = new Map<string, number>();
  for (let round = 0; round < rounds; round += 1)
    await inParallel(keys, 64, async (key) =>
      revisions.set(key, await bucket.update(key, encode(round), revisions.get(key) ?? 0)),
    );
}

async function denyPurges(): Promise<void> {
  const requests = jest.spyOn(StreamApi.prototype, 'info');
  await bucket.usage();
  const [api, stream] = [requests.mock.contexts[0] as StreamApi, `KV_${bucket.name}`];
  await api.call(`STREAM.UPDATE.${stream}`, {
    ...(await api.info(stream)).config,
    deny_purge: true,
    allow_rollup_hdrs: false,
  });
}

async function compact(compaction: Compaction): Promise<void> {
  while (await compaction.pass(0, { maxBytes: 0 }));
  await compaction.recordRemovals();
  await clock.sleep(2);
  while (await compaction.pass(0, { maxBytes: 0 }));
}

/** Leaves what 0.4.0 left: neither tombstone nor removal list. */
async function ageWithoutList(): Promise<void> {
  const current = await write(LIVE, 70);
  const tombstoneRevision = await bucket.delete(GONE, await write(GONE, 70));
  await advanceMark(bucket, { tombstoneRevision });
  await bucket.trim(LIVE, current - 1);
  await bucket.trim(GONE, tombstoneRevision);
}

async function listed(afterFirst?: () => Promise<unknown>): Promise<string[]> {
  const keys = new Set<string>();
  for await (const event of bucket.watch({ filter: `${PLURAL}.>` })) {
    if (event.type === 'current') break;
    if (keys.size === 0) await afterFirst?.();
    keys[event.entry.operation === 'put' ? 'add' : 'delete'](event.entry.key);
  }
  return [...keys].sort();
}

describe.each([
  ['installed', process.env],
  ['newer', newerServer],
])('the %s nats-server', (_name, environment) => {
  beforeEach(async () => {
    store = { directory: mkdtempSync(join(tmpdir(), 'troupe-aged-')), cluster, clock, environment };
    warnings = [];
    await start();
  });
  afterEach(async () => {
    jest.restoreAllMocks();
    await world.close();
    await server.stop();
    rmSync(store.directory, { recursive: true });
  });

  test('a compacted key stays deleted after a crash, and can be created again', async () => {
    const revision = await write(LIVE, 70);
    for (const key of keysOf(3)) await bucket.delete(key, await write(key, 70));
    await compactStore(world, cluster);
    const { keys } = await bucket.usage();
    await crash();
    expect((await bucket.usage()).keys).toBeGreaterThan(keys);
    expect(await listed()).toEqual([LIVE]);
    expect(await bucket.history(LIVE)).toMatchObject([{ revision }]);
    expect(await bucket.getRevision(keyOf(0), revision + 1)).toBeUndefined();
    expect((await bucket.get(keyOf(0)))?.operation).not.toBe('put');
    await bucket.delete(keyOf(1), await write(keyOf(1), 1));
    await compactStore(world, cluster);
    expect((await bucket.usage()).keys).toBe(keys);
    await crash();
    expect(await listed()).toEqual([LIVE]);
  });

  test('keys stay deleted when the block file that recorded their removal is itself removed', async () => {
    await write(LIVE, 1);
    await bucket.delete(GONE, await write(GONE, 2));
    const large = keysOf(20);
    for (const key of large) await write(key, 1, 500_000);
    for (const round of ['a', 'b', 'c']) {
      await bucket.delete(keyOf(round), await write(keyOf(round), 20, 500_000));
      await compactStore(world, cluster);
    }
    await crash();
    expect(await listed()).toEqual([...large, LIVE].sort());
  });

  test('a store that 0.4.0 compacted is protected once it has been opened', async () => {
    await ageWithoutList();
    await open();
    expect(warnings).toEqual([]);
    await crash();
    expect(await listed()).toEqual([LIVE]);
    expect(await bucket.get(GONE)).toBeUndefined();
  });

  if (environment === newerServer) {
    test('busy keys take one purge each and no read of headers, and keep the history after the mark', async () => {
      const keys = keysOf(50);
      await writeInTurns(keys, 45);
      const compaction = await following();
      const purges = jest.spyOn(StreamApi.prototype, 'purgeAll');
      const calls = jest.spyOn(StreamApi.prototype, 'call');
      while (await compaction.pass(0, { maxBytes: 40_000 }));
      expect(purges.mock.calls.flatMap(([, ranges]) => ranges)).toHaveLength(50);
      expect(calls.mock.calls.filter(([verb]) => verb.startsWith('CONSUMER.CREATE'))).toEqual([]);
      for (const key of keys) await historyBelow(45, key);
      await crash();
      const { history, historyBytes } = compaction.index;
      expect(historyBytes).toBeGreaterThan(29_000);
      const stored = await Promise.all(keys.map((key) => bucket.history(key)));
      expect(stored.map((entries) => entries.pop()!.value)).toEqual(keys.map(() => encode(44)));
      expect(
        stored
          .flat()
          .map(({ revision }) => revision)
          .sort(),
      ).toEqual(history.map(({ revision }) => revision).sort());
    });

    test.each([
      ['time', { ms: 0 }, {}],
      ['bytes', { bytes: 1_000 }, {}],
      ['age', {}, { maxAgeMs: 0 }],
    ])(
      'a few values of busy keys wait for a purge, within the limit of %s',
      async (_limit, limits, retention) => {
        await writeInTurns(keysOf(10), 10);
        const compaction = await following();
        expect(await compaction.pass(0, { maxBytes: 4_000 })).toBe(false);
        injectLimits(EXCESS_LIMITS, limits);
        await compaction.pass(0, { maxBytes: 4_000, ...retention });
        expect(await historyBelow(5, keyOf(0))).not.toEqual([]);
      },
    );

    test('an old secret is erased while other values wait for a purge', async () => {
      await write('secrets.default.a', 2);
      await writeInTurns(keysOf(10), 10);
      await (await following()).pass(0, { maxBytes: 4_000 });
      expect(await bucket.history('secrets.default.a')).toHaveLength(1);
      expect(await bucket.history(keyOf(0))).toHaveLength(10);
    });

    test('the values of keys that are no longer written do not wait for a purge', async () => {
      for (const key of keysOf(20)) await write(key, 5);
      await (await following()).pass(0, { maxBytes: 4_000 });
      expect(await historyBelow(2, keyOf(0))).toHaveLength(1);
    });

    test('busy keys are compacted where purges are denied', async () => {
      await denyPurges();
      await writeInTurns(keysOf(5), 40);
      await (await following()).pass(0, { maxBytes: 0 });
      await until(
        'one value is left',
        async () => (await bucket.history(keyOf(0))).length === 1 || undefined,
      );
      expect(await listed()).toEqual(keysOf(5));
    });

    test('a purge from before the store went back removes no current value', async () => {
      bucket = await world.store.bucket('plain');
      await write(LIVE, 4);
      await write(GONE, 1);
      const witness = (await bucket.get(GONE))!;
      await world.store.destroy('plain');
      await clock.sleep(5);
      bucket = await world.store.bucket('plain');
      await write(LIVE, 3);
      const purge = () => bucket.purgeAll!([{ key: LIVE, revision: 3, obsoletedBy: 4 }], witness);
      expect(await purge()).toBe(false);
      expect(await write(GONE, 2)).toBe(witness.revision);
      expect(await purge()).toBe(false);
      expect(await bucket.history(LIVE)).toHaveLength(3);
    });

    test('an object that came back before the first start is named in a warning', async () => {
      await ageWithoutList();
      await crash();
      await open();
      expect(warnings.filter((line) => line.includes('may have been deleted'))).toEqual([
        expect.stringContaining(GONE),
      ]);
    });

    test.each([
      ['with', []],
      ['without', [expect.stringMatching(/1 record is deleted again \(.*default\.gone\)/)]],
    ])('a private store %s a removal list starts after a crash', async (list, expected) => {
      await ageWithoutList();
      if (list === 'with') await open();
      await writeCheckpoint(store.directory, checkpointOf((await takeSnapshot({ ...world, cluster }))!));
      await world.close();
      await server.kill();
      expect(await prepareStore(store)).toEqual(expected);
      expect(await prepareStore(store)).toEqual([]);
      await start();
      expect(await listed()).toEqual([LIVE]);
    });
  }

  test('compaction costs about one message and half a kilobyte for each entry, and leaves nothing', async () => {
    const before = await bucket.usage();
    await inParallel(keysOf(200), 32, async (key) => bucket.delete(key, await write(key, 9, 4_000)));
    const compaction = await indexed();
    const requests = jest.spyOn(Link.prototype, 'rawRequest');
    await bucket.usage();
    const { connection } = requests.mock.contexts[0] as Link;
    const bytes = () => connection.stats().inBytes + connection.stats().outBytes;
    const [bytesBefore, sentBefore] = [bytes(), connection.stats().outMsgs];
    await compact(compaction);
    expect(requests.mock.calls.length / 2_000).toBeLessThan(0.05);
    const purgesKeys = compareVersions(connection.info!.version, '2.15.1') >= 0;
    expect((connection.stats().outMsgs - sentBefore) / 2_000).toBeLessThan(purgesKeys ? 0.3 : 1.05);
    expect((bytes() - bytesBefore) / 2_000).toBeLessThan(500);
    // The compaction mark and the removal list.
    await until(
      'nothing else is left',
      async () => (await bucket.usage()).keys === before.keys + 2 || undefined,
    );
  });

  test('a bucket that denies purges is compacted', async () => {
    const { keys } = await bucket.usage();
    await denyPurges();
    for (const key of keysOf(20)) await bucket.delete(key, await write(key, 5));
    await compact(await indexed());
    await until('nothing is left', async () => (await bucket.usage()).keys === keys + 2 || undefined);
  });

  test('among many tombstones, one that holds a request ID stays', async () => {
    const marker = encodeTombstone({ outcomes: { receipts: { until: clock.now() + 3_600_000 } } } as never);
    const { keys } = await bucket.usage();
    for (const key of keysOf(100))
      await bucket.delete(key, await write(key, 1), undefined, key === keyOf(50) ? marker : undefined);
    await compactStore(world, cluster);
    await until('the others are removed', async () => (await bucket.usage()).keys === keys + 3 || undefined);
    expect(await bucket.get(keyOf(50))).toMatchObject({ operation: 'delete' });
  });

  test('an index from before the store went back removes no current value', async () => {
    const keys = keysOf(100);
    for (const key of keys) await write(key, 2);
    const { history } = (await indexed()).index;
    await world.store.destroy(bucket.name);
    // Without the epoch, which would discard the old index before the adapter sees it.
    bucket = await world.store.bucket(bucket.name);
    const others = keysOf(300).reverse();
    for (const key of others) await write(key, 1);
    await bucket.trimAll!(history);
    expect(await listed()).toEqual(others.sort());
  });

  test('a snapshot has every key although its pulls expire', async () => {
    const keys = keysOf(3_000);
    await inParallel(keys, 64, (key) => write(key, 1));
    const usual = { ...WATCH_LIMITS };
    injectLimits(WATCH_LIMITS, { pullMs: 0.25, heartbeatMs: 0 });
    const timer = clock.after(1_000, () => Object.assign(WATCH_LIMITS, usual));
    expect(await listed().finally(() => timer.cancel())).toEqual(keys.sort());
  });

  test('a snapshot has a key that is written just before its consumer is created', async () => {
    const revision = await write(LIVE, 1);
    const { call } = StreamApi.prototype;
    jest.spyOn(StreamApi.prototype, 'call').mockImplementationOnce(async function (this: StreamApi, ...args) {
      await bucket.update(LIVE, encode('new'), revision);
      return call.apply(this, args);
    });
    expect(await listed()).toEqual([LIVE]);
  });

  test('a snapshot lacks a deleted key although a tombstone before it is compacted meanwhile', async () => {
    const keys = keysOf(1_000);
    await inParallel(keys, 64, (key) => write(key, 1));
    const tombstone = await bucket.delete(keyOf('old'), await write(keyOf('old'), 1));
    await bucket.delete(GONE, await write(GONE, 1));
    await write(LIVE, 1);
    expect(await listed(() => bucket.trim(keyOf('old'), tombstone))).toEqual([...keys, LIVE].sort());
  });
});

async function startThree() {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-aged-'));
  const nats = await startNatsCluster({ directory, environment: newerServer, syncAlways: false });
  const ports = { clock, random: systemRandom(), trace: silentTrace };
  const options = { ...ports, ...nats.credentials, servers: nats.urls, name: 'spec' };
  world = { ...ports, ...(await connectNats(options)) };
  const stop = async () => {
    await world.close();
    await nats.stop();
    rmSync(directory, { recursive: true });
  };
  return { servers: nats.servers, options, [Symbol.asyncDispose]: stop };
}

test('a key that is compacted while a replica is down stays deleted on every replica', async () => {
  await using nats = await startThree();
  const eventually = (what: string, work: () => Promise<unknown>) =>
    until(
      what,
      () =>
        work().then(
          () => true,
          () => undefined,
        ),
      60_000,
    );
  await open();
  await write(LIVE, 70);
  await bucket.delete(GONE, await write(GONE, 70));
  await nats.servers[2]!.kill();
  await eventually('the store is compacted', () => compactStore(world, cluster));
  expect(await bucket.history(GONE)).toEqual([]);
  for (const one of nats.servers.slice(0, 2)) await one.kill();
  await Promise.all(nats.servers.map((one) => one.restart()));
  await using admin = await NatsAdmin.connect(nats.options);
  await eventually('no replica has the key', async () => {
    const { leader, replicas = [] } = (await admin.info('KV_troupe_spec')).cluster!;
    const read = await admin.replicas('KV_troupe_spec', [leader!, ...replicas.map(({ name }) => name)]);
    expect(read.map(({ newest }) => newest.get(GONE)?.isDeletion === false)).toEqual([false, false, false]);
  });
  expect(await listed()).toEqual([LIVE]);
  expect((await bucket.get(GONE))?.operation).not.toBe('put');
});

test('a replica is not blamed for the compacted values that a crash brings back on the two others', async () => {
  await using nats = await startThree();
  await open();
  await write(LIVE, 70);
  await bucket.delete(GONE, await write(GONE, 70));
  await compactStore(world, cluster);
  await using admin = await NatsAdmin.connect(nats.options);
  const compare = () =>
    until(
      'every replica is read',
      async () => {
        const found = await compareReplicas({ admin, clock }, 'KV_troupe_spec').catch(() => undefined);
        return found?.verdicts.every(({ state }) => state !== 'behind') ? found.verdicts : undefined;
      },
      60_000,
    );
  await compare();
  for (const one of nats.servers.slice(0, 2)) await one.kill();
  await Promise.all(nats.servers.slice(0, 2).map((one) => one.restart()));
  const verdicts = await compare();
  const sizes = verdicts.map(({ replica }) => replica!.revisions.size);
  expect(sizes.filter((size) => size > Math.min(...sizes))).toHaveLength(2);
  expect(verdicts.map(({ state }) => state)).toEqual(['intact', 'intact', 'intact']);
});

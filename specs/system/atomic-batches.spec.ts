// A bucket commits concurrent writes in atomic batches on a real nats-server, and each write keeps its own outcome.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startHost } from '../../actors/host.ts';
import { clientOf } from '../../client/index.ts';
import { startNatsServer } from '../../daemon/nats-server/index.ts';
import { libraryClient } from '../../lab/history/api-client.ts';
import { checkHistory, summarize } from '../../lab/history/check.ts';
import { defineCounter } from '../../lab/history/counter-machine.ts';
import { hasSucceeded } from '../../lab/history/history.ts';
import { Workload } from '../../lab/history/workload.ts';
import { isStoreFull } from '../../messaging/buckets.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { NatsAdmin } from '../../messaging/nats/admin.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { compactStore } from '../support/ageing.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';
import { SkewedClock } from '../support/skewed-clock.ts';

jest.setTimeout(120_000);

const KEYS = Array.from({ length: 64 }, (_, at) => `k${at}`);
const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
const closers: (() => unknown)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

/** The client is told that the server syncs, since the disk of the spec may be too fast for it to notice. */
async function start(syncAlways: true | undefined, clock = ports.clock) {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-batches-'));
  closers.push(() => rmSync(directory, { recursive: true }));
  const server = await startNatsServer({
    directory,
    environment: newerServer,
    syncAlways: syncAlways ?? false,
  });
  closers.push(() => server.stop());
  const options = { ...ports, clock, ...server.credentials, servers: server.url, name: 'spec', syncAlways };
  const world = await connectNats(options);
  closers.push(() => world.close());
  const api = async (verb: string, body = {}): Promise<any> =>
    decode(
      (await world.bus.request(`$JS.API.STREAM.${verb}.KV_b`, encode(body), { timeoutMs: 20_000 })).data,
    );
  const bucket = await world.store.bucket('b');
  const sent = { batches: 0, singles: 0 };
  world.bus.subscribe('$KV.>', ({ headers }) => {
    if (headers['Nats-Batch-Commit']) sent.batches += 1;
    if (!headers['Nats-Batch-Id']) sent.singles += 1;
  });
  const putAll = () => Promise.all(KEYS.map((key) => bucket.put(key, encode(key))));
  const untilBatched = async () => {
    await until('writes are batched', async () => ((await putAll()) && sent.batches) || undefined, 60_000);
    await world.bus.flush();
    Object.assign(sent, { batches: 0, singles: 0 });
  };
  const edit = async (change: object) => api('UPDATE', { ...(await api('INFO')).config, ...change });
  return { server, options, world, api, bucket, sent, putAll, untilBatched, edit };
}

test('64 concurrent writes take two requests, and each gets its own revision', async () => {
  const { world, bucket, sent, putAll, untilBatched } = await start(true);
  await untilBatched();
  const revisions = await putAll();
  const deletions = await Promise.all(
    KEYS.map((key, at) => bucket.delete(key, revisions[at]!, 'ada', encode(at))),
  );
  await world.bus.flush();
  expect(sent).toEqual({ batches: 2, singles: 2 });
  for (const [at, key] of KEYS.entries()) {
    expect(decode((await bucket.getRevision(key, revisions[at]!))!.value)).toBe(key);
    const marker = (await bucket.get(key))!;
    expect([marker.revision, marker.deletedBy, decode(marker.value)]).toEqual([deletions[at], 'ada', at]);
  }
});

test('a conflict fails only its own write', async () => {
  const { bucket, putAll, untilBatched } = await start(true);
  await untilBatched();
  const revisions = await putAll();
  const outcomes = await Promise.all(
    KEYS.map((key, at) =>
      bucket.update(key, encode(0), revisions[at === 30 ? 0 : at]!).catch(({ code }) => code),
    ),
  );
  expect(outcomes).toEqual(
    revisions.map((one, at) => (at === 30 ? 'STALE_REVISION' : one + (at < 30 ? 64 : 63))),
  );
});

test('writes succeed when the stream stops allowing batches', async () => {
  const { putAll, untilBatched, edit } = await start(true);
  await untilBatched();
  await edit({ allow_atomic: false });
  expect(new Set(await putAll()).size).toBe(64);
});

test('a full stream is reported as such, and stores no write that it refuses', async () => {
  const { api, bucket, untilBatched, edit } = await start(true);
  await untilBatched();
  await edit({ max_bytes: (await api('INFO')).state.bytes + 10_000 });
  const create = (key: string) =>
    bucket.update(key, new Uint8Array(1_000), 0).then(
      () => 'stored',
      (error) => (isStoreFull(error) ? 'full' : error.code),
    );
  await Promise.all(KEYS.map((key) => create(`first-${key}`)));
  const outcomes = await Promise.all(KEYS.map((key) => create(`next-${key}`)));
  const stored = await Promise.all(KEYS.map((key) => bucket.get(`next-${key}`)));
  expect(outcomes).toEqual(stored.map((entry) => (entry ? 'stored' : 'full')));
  expect(outcomes).toContain('full');
});

test('a server that does not sync each write gets no batches', async () => {
  const { api, sent, putAll } = await start(undefined);
  for (let round = 0; round < 20; round += 1) await putAll();
  expect([sent.batches, (await api('INFO')).config.allow_atomic]).toEqual([0, undefined]);
});

test('a stream with a history of one gets no batches', async () => {
  const { api, sent, putAll, edit } = await start(true);
  await edit({ max_msgs_per_subject: 1 });
  for (let round = 0; round < 5; round += 1) await putAll();
  expect([sent.batches, (await api('INFO')).config.allow_atomic]).toEqual([0, undefined]);
});

test('batches end when the history is shortened to one', async () => {
  const clock = new SkewedClock(ports.clock);
  const { world, sent, putAll, untilBatched, edit } = await start(true, clock);
  await untilBatched();
  await edit({ max_msgs_per_subject: 1 });
  clock.monotonic = () => ports.clock.monotonic() + 10_000;
  const countSingles = async () => {
    sent.singles = 0;
    await putAll();
    await world.bus.flush();
    return sent.singles;
  };
  await until('no write is batched', async () => (await countSingles()) === 64 || undefined, 5_000);
  expect([await countSingles(), await countSingles()]).toEqual([64, 64]);
});

test('the copy of the stream for a growing cluster needs no feature of NATS 2.12', async () => {
  const [source, target] = [await start(true), await start(undefined)];
  await source.untilBatched();
  await target.api('DELETE');
  await using from = await NatsAdmin.connect(source.options);
  await using to = await NatsAdmin.connect(target.options);
  await from.copyStream('KV_b', to);
  const { config } = await to.info('KV_b');
  expect([config.allow_atomic, config.metadata?.['_nats.req.level'] ?? '0']).toEqual([undefined, '0']);
});

test('200 callers get one outcome each while the server stalls and is killed during batches', async () => {
  const { server, options, world, sent } = await start(true);
  const own = await connectNats({ ...options, name: 'h1' });
  closers.push(() => own.close());
  const host = await startHost({
    world: { ...ports, ...own },
    cluster: 'spec',
    name: 'h1',
    definitions: [defineCounter()],
  });
  closers.push(() => host.crash());
  await using client = clientOf({ ...ports, bus: world.bus, cluster: 'spec' });
  const clients = [libraryClient('library', client, ports.random)];
  const workload = new Workload({ ...ports, clients, namespace: 'default', callers: 200, intervalMs: 1_000 });
  closers.push(() => workload.stop());
  // The callers share a few keys, so other writes have to fill the batches.
  let created = 0;
  const create = () =>
    client.create({ apiVersion: 'v1', kind: 'Secret', metadata: { name: `s${created++}` } });
  const duringBatch = async (fault: () => Promise<void>) => {
    let faulting: Promise<void> | undefined;
    const before = sent.batches;
    const trigger = world.bus.subscribe('$KV.>', () => {
      if (sent.batches > before + 2) faulting ??= fault();
    });
    await until(
      'a batch is in flight',
      async () => (await Promise.allSettled(Array.from({ length: 200 }, create))) && faulting && true,
      90_000,
    );
    trigger.unsubscribe();
    await faulting;
  };
  await workload.start(() => compactStore({ ...world, ...ports }, 'spec'));
  await duringBatch(async () => {
    process.kill(server.pid, 'SIGSTOP');
    await ports.clock.sleep(2_500);
    process.kill(server.pid, 'SIGCONT');
  });
  await duringBatch(() => server.kill().then(() => server.restart()));
  const history = await workload.finish();
  expect(summarize(checkHistory(history))).toEqual([]);
  expect(history.operations.filter(hasSucceeded).length).toBeGreaterThan(200);
}, 300_000);

test('200 callers get one outcome each while hosts with and without batches replace each other', async () => {
  const { options, world, sent } = await start(true);
  const startOne = async (name: string, syncAlways: boolean) => {
    // A host that is told that the server does not sync sends single writes and leaves the stream as it is, like 0.3.0.
    const own = await connectNats({ ...options, name, syncAlways });
    closers.push(() => own.close());
    const definitions = [defineCounter()];
    const host = await startHost({ world: { ...ports, ...own }, cluster: 'spec', name, definitions });
    closers.push(() => host.crash());
    return host;
  };
  const first = await startOne('old-1', false);
  await using client = clientOf({ ...ports, bus: world.bus, cluster: 'spec' });
  const clients = [libraryClient('library', client, ports.random)];
  const workload = new Workload({ ...ports, clients, namespace: 'default', callers: 200, intervalMs: 1_000 });
  closers.push(() => workload.stop());
  let created = 0;
  const create = () =>
    client.create({ apiVersion: 'v1', kind: 'Secret', metadata: { name: `s${created++}` } });
  const burst = () => Promise.allSettled(Array.from({ length: 100 }, create));
  const untilBatch = () => {
    const before = sent.batches;
    return until(
      'a batch is sent',
      async () => ((await burst()) && sent.batches > before) || undefined,
      90_000,
    );
  };
  const succeeded = () => workload.history.operations.filter(hasSucceeded).length;

  await workload.start(() => compactStore({ ...world, ...ports }, 'spec'));
  const second = await startOne('new', true);
  await untilBatch();
  await Promise.all([burst(), first.stop()]);
  await until('200 requests succeed', () => succeeded() >= 200 || undefined, 90_000);
  await startOne('old-2', false);
  await Promise.all([burst(), second.stop()]);
  await world.bus.flush();
  sent.batches = 0;
  await burst();

  expect(summarize(checkHistory(await workload.finish()))).toEqual([]);
  expect(sent.batches).toBe(0);
}, 300_000);

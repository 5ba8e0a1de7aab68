// A power cut or SIGKILL during an atomic batch loses no write that was acknowledged or watched, and leaves a
// store that passes the check at the next start. A server without sync is the control. Uses a loop device, so it needs root.
import { watch } from 'node:fs';
import { join } from 'node:path';
import { openBuckets } from '../../actors/resources/host-buckets.ts';
import { startNatsServer } from '../../daemon/nats-server/index.ts';
import { checkpointOf, writeCheckpoint } from '../../daemon/store/checkpoint.ts';
import { type PrivateStore, streamFolder } from '../../daemon/store/maintenance.ts';
import { streamName } from '../../daemon/store/object-stream.ts';
import { prepareStore } from '../../daemon/store/private-store.ts';
import { type Snapshot, takeSnapshot } from '../../daemon/store/snapshot.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { waitLimit } from '../support/load.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';
import { createVolatileDisk, type VolatileDisk } from '../support/volatile-disk.ts';

jest.setTimeout(120_000);

/** The server stages a batch in a folder of its own, appends it to the stream, syncs it, and then delivers it. */
const MOMENTS = ['staged', 'appended', 'watched', 'acknowledged'] as const;
const WRITERS = 128;
const PADDING = 'x'.repeat(2_000);
const cluster = 'spec';
const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };

interface Write {
  readonly key: string;
  readonly revision: number;
  readonly value: unknown;
}

let disk: VolatileDisk;
let running: Awaited<ReturnType<typeof open>> | undefined;

beforeAll(async () => {
  disk = await createVolatileDisk();
});

afterEach(() => running?.kill());

afterAll(() => disk?.remove());

function storeIn(folder: string): PrivateStore {
  return { directory: join(disk.path, folder), cluster, clock: ports.clock, environment: newerServer };
}

/** The client batches whether or not the server syncs, so that the control differs only in the server's setting. */
async function open(store: PrivateStore, syncAlways: boolean) {
  const { directory, environment } = store;
  const server = await startNatsServer({
    directory,
    environment,
    trust: { cluster, members: [] },
    syncAlways,
  });
  try {
    const options = { ...server.credentials, servers: server.url, name: 'spec', syncAlways: true };
    const nats = await connectNats({ ...ports, ...options, writeTimeoutMs: waitLimit(30_000).withinMs });
    const { buckets } = await openBuckets({ world: { ...ports, ...nats }, cluster });
    const snapshot = (await takeSnapshot({ ...nats, ...store }))!;
    const kill = async () => {
      running = undefined;
      await server.kill();
      await nats.close();
    };
    return { pid: server.pid, bus: nats.bus, bucket: buckets.objects, snapshot, kill };
  } catch (error) {
    await server.kill();
    throw error;
  }
}

/** Writes until the server is paused at that moment of a batch, so that it sees no I/O error from the cut. */
async function writeUntil(moment: (typeof MOMENTS)[number], store: PrivateStore) {
  const { pid, bus, bucket } = running!;
  const acknowledged: Write[] = [];
  const watched: Write[] = [];
  const batched = new Set<string>();
  const stop = new AbortController();
  let isArmed = false;
  let isPaused = false;
  const reach = (now: typeof moment) => {
    if (!isArmed || isPaused || now !== moment) return;
    process.kill(pid, 'SIGSTOP');
    isPaused = true;
  };
  bus.subscribe('$KV.>', ({ headers, data }) => {
    if (headers['Nats-Batch-Id']) batched.add(String(decode(data)));
  });
  const fromRevision = (await bucket.lastRevision()) + 1;
  const follow = async () => {
    for await (const event of bucket.watch({ fromRevision, signal: stop.signal })) {
      if (event.type !== 'entry') continue;
      watched.push({ ...event.entry, value: decode(event.entry.value) });
      if (batched.has(String(watched.at(-1)!.value))) reach('watched');
    }
  };
  const errors: unknown[] = [];
  const report = (error: unknown) => void (isPaused || errors.push(error));
  void follow().catch(report);
  let round = 0;
  const writeAll = async () => {
    round += 1;
    // Half of the writes replace a value, and the others create a key.
    const writes = Array.from({ length: WRITERS }, async (_, at) => {
      const key = at % 2 === 0 ? `k${at}` : `k${at}-${fromRevision}-${round}`;
      const value = `${key} ${fromRevision} ${round} ${PADDING}`;
      acknowledged.push({ key, value, revision: await bucket.put(key, encode(value)) });
      if (batched.has(value)) reach('acknowledged');
    });
    await Promise.all(writes);
  };
  const batchedWrites = () => acknowledged.filter(({ value }) => batched.has(String(value)));
  await until('batches are acknowledged', async () => {
    await writeAll();
    return batchedWrites().length > WRITERS || undefined;
  });
  const folder = (await streamFolder(store, streamName(cluster)))!;
  // The first write of a round is sent alone, so a batch is being appended if more have changed the stream's files.
  let appended = 0;
  watch(join(folder, 'batches'), { signal: stop.signal }, () => reach('staged'));
  watch(join(folder, 'msgs'), { signal: stop.signal }, () => ++appended > 1 && reach('appended'));
  isArmed = true;
  void (async () => {
    for (; !isPaused; appended = 0) await writeAll();
  })().catch(report);
  try {
    await until(`a batch is ${moment}`, () => isPaused || errors.length > 0 || undefined);
  } finally {
    stop.abort();
  }
  expect(errors).toEqual([]);
  return { acknowledged, watched, batchedWrites };
}

/** Lists the writes that do not have their key and value at their revision. */
async function lost(writes: readonly Write[]): Promise<string[]> {
  const stored = new Map<number, string>();
  for await (const event of running!.bucket.watch({ fromRevision: 1 })) {
    if (event.type === 'current') break;
    stored.set(event.entry.revision, `${event.entry.key}=${decode(event.entry.value)}`);
  }
  return writes
    .filter(({ key, revision, value }) => stored.get(revision) !== `${key}=${value}`)
    .map(({ key, revision }) => `${key} at ${revision}`);
}

/** Writes the checkpoint that the supervisor would have saved at the last moment. */
function saveCheckpoint(store: PrivateStore, before: Snapshot, watched: readonly Write[]): Promise<void> {
  const later = watched.map((write) => ({ ...write, value: encode(write.value) }));
  const records = [...new Map([...before.records, ...later].map((one) => [one.key, one])).values()];
  const { revision } = watched.at(-1)!;
  return writeCheckpoint(store.directory, checkpointOf({ cluster, revision, records }));
}

async function cutPower(): Promise<void> {
  await disk.cutPower();
  await running!.kill();
  await disk.remount();
}

test.each([
  ['a power cut', cutPower, MOMENTS],
  ['SIGKILL', () => running!.kill(), MOMENTS.slice(0, 2)],
])('%s during a batch loses no acknowledged or watched write', async (name, crash, moments) => {
  const store = storeIn(name.replaceAll(' ', '-'));
  running = await open(store, true);
  for (const moment of moments) {
    const { acknowledged, watched } = await writeUntil(moment, store);
    const { snapshot } = running;
    await crash();
    await saveCheckpoint(store, snapshot, watched);
    expect([moment, await prepareStore(store)]).toEqual([moment, []]);
    running = await open(store, true);
    expect([moment, await lost([...acknowledged, ...watched])]).toEqual([moment, []]);
  }
});

test('without sync, the same power cut loses acknowledged writes of batches', async () => {
  const store = storeIn('control');
  running = await open(store, false);
  await disk.sync();
  const { batchedWrites } = await writeUntil('acknowledged', store);
  await cutPower();
  running = await open(store, false);
  expect(await lost(batchedWrites())).not.toEqual([]);
});

// Short-lived actors on one replica without a cluster. Measures the CPU time of compaction against that of the events,
// and then the size of the store and the replica while actors keep coming and going.
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { clusterId, updatePlainRecord } from '../actors/runtime/index.ts';
import { findServer } from '../daemon/nats-server/index.ts';
import { connect } from '../library/connect.ts';
import { inParallel } from '../messaging/parallel.ts';
import { bucketsOf } from '../messaging/subjects.ts';
import { type Figure, rounded, scaled } from './figures.ts';
import { cpuSeconds, diskBytes } from './process-usage.ts';
import { CLUSTER, createProcessGroup, nextChildMessage, withNewerServer } from './testbed.ts';
import { Visit } from './visit-machine.ts';

const MIB = 2 ** 20;
const EVENTS_PER_ACTOR = 5;
const PAGE_BYTES = 1_000;
const IN_FLIGHT = 64;
const MEASURED_ACTORS = scaled(4_000);
const WAVE_ACTORS = 256;
const SOAK_MS = scaled(1_000 * Number(process.env.SOAK_SECONDS ?? 105));
const HISTORY_BYTES = scaled(32 * MIB);
const COMPACTED_WITHIN_MS = 120_000;
const UNITS = { disk: 'MiB', stream: 'MiB', heap: 'MiB', subjects: 'subjects' } as const;

type Sizes = Record<keyof typeof UNITS, number>;

/** nats-server frees the space of removed messages at each sync, so a short run needs a short `sync_interval`. */
async function startServer(): Promise<Disposable & { pid: number; servers: string; directory: string }> {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-bench-'));
  const file = join(directory, 'nats.conf');
  writeFileSync(
    file,
    `jetstream { store_dir: "${directory}", sync_interval: "${process.env.SOAK_SYNC ?? '5s'}" }`,
  );
  const child = spawn(findServer(withNewerServer()), ['-c', file, '-a', '127.0.0.1', '-p', '-1']);
  const remove = () => {
    child.kill('SIGKILL');
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  };
  process.once('exit', remove);
  let log = '';
  const servers = await new Promise<string>((resolve, reject) => {
    child.once('close', () => reject(new Error(`nats-server exited: ${log}`)));
    child.stderr.on('data', (chunk: Buffer) => {
      log += chunk;
      if (log.includes('Server is ready')) resolve(/client connections on (\S+)/.exec(log)![1]!);
    });
  });
  return { pid: child.pid!, servers, directory, [Symbol.dispose]: remove };
}

export async function* actorSoak(): AsyncIterable<Figure> {
  using server = await startServer();
  await using testbed = createProcessGroup({ servers: server.servers }, server.directory);
  const replica = await testbed.spawn('soak-replica', 'r1');
  await using client = await connect({ ...testbed.target, cluster: CLUSTER });
  const { store, clock } = await testbed.connect('soak');
  const bucket = await store.bucket(bucketsOf(CLUSTER).objects);
  let visits = 0;
  const run = (actors: number) =>
    inParallel(Array.from({ length: actors }), IN_FLIGHT, async () => {
      const visit = client.actor(Visit, `v${visits++}`);
      for (let event = 1; event < EVENTS_PER_ACTOR; event += 1)
        await visit.send({ type: 'view', page: String(event).repeat(PAGE_BYTES) });
      await visit.send({ type: 'leave' });
    });
  const retain = (maxBytes: number) =>
    updatePlainRecord(bucket, clusterId(CLUSTER), (record) => {
      const spec = { ...record!.object.spec, historyRetention: { maxBytes } };
      return { ...record!, object: { ...record!.object, spec } };
    });
  // A few more keys than now: the reserve, the checkpoint, shape samples, the compaction mark and the removal list.
  const emptyKeys = (await bucket.usage()).keys + 8;
  const compact = async () => {
    await retain(0);
    for (const since = clock.monotonic(); (await bucket.usage()).keys > emptyKeys; await clock.sleep(500))
      if (clock.monotonic() - since > COMPACTED_WITHIN_MS) throw new Error('the history was not compacted');
    await retain(1_024 * MIB);
  };
  const cpuMsPerEvent = async (work: () => Promise<void>) => {
    const read = () => [replica.pid!, server.pid].map((pid) => 1_000 * cpuSeconds(pid));
    const before = read();
    await work();
    const [own, nats] = read().map((ms, at) => (ms - before[at]!) / (MEASURED_ACTORS * EVENTS_PER_ACTOR));
    return { cpu: own! + nats!, 'replica-cpu': own!, 'nats-cpu': nats! };
  };

  await run(Math.ceil(MEASURED_ACTORS / 2));
  await compact();
  const events = await cpuMsPerEvent(() => run(MEASURED_ACTORS));
  const compaction = await cpuMsPerEvent(compact);
  for (const key of Object.keys(events) as (keyof typeof events)[])
    yield { name: `compaction-${key}`, value: compaction[key], unit: 'ms/event', baseline: events[key] };

  await retain(HISTORY_BYTES);
  const peaks = async (): Promise<Sizes> => {
    const peak = { disk: 0, stream: 0, subjects: 0 };
    for (const end = clock.monotonic() + SOAK_MS / 3; clock.monotonic() < end; ) {
      await run(WAVE_ACTORS);
      const { keys, sizeBytes } = await bucket.usage();
      peak.disk = Math.max(peak.disk, diskBytes(testbed.directory) / MIB);
      peak.stream = Math.max(peak.stream, sizeBytes / MIB);
      peak.subjects = Math.max(peak.subjects, keys);
    }
    replica.send('heap');
    const sizes = { ...peak, heap: Number(await nextChildMessage(replica, 'the replica')) / MIB };
    const shown = Object.entries(sizes).map(([name, value]) => `${name} ${rounded(value)}`);
    console.log(`# after ${visits} actors: ${shown.join(', ')}`);
    return sizes;
  };
  const [, second, third] = [await peaks(), await peaks(), await peaks()];
  for (const key of Object.keys(UNITS) as (keyof Sizes)[])
    yield { name: `actor-soak-${key}`, value: third[key], unit: UNITS[key], baseline: second[key] };
}

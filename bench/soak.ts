// Pod churn at the normal size and at ten times that size. Measures the size of the store, nats-server and the host
// after the history has expired, and the restart time. Each baseline is the same figure before the churn.
import { clientOf } from '../client/index.ts';
import type { World } from '../messaging/ports.ts';
import { bucketsOf } from '../messaging/subjects.ts';
import type { Figure } from './figures.ts';
import { createPods } from './load.ts';
import { diskBytes, residentMebibytes } from './process-usage.ts';
import { CLUSTER, nextChildMessage, openTestbed, terminateChild } from './testbed.ts';

const DEFAULT_PODS = 2_000;
const WAVE_PODS = 200;
const COMPACTED_WITHIN_MS = 600_000;
const MIB = 2 ** 20;

/** `SOAK_PODS` selects a single size. */
export async function soak(): Promise<Figure[]> {
  const pods = Number(process.env.SOAK_PODS);
  return pods > 0 ? runSoak(pods) : [...(await runSoak(DEFAULT_PODS)), ...(await runSoak(10 * DEFAULT_PODS))];
}

async function runSoak(pods: number): Promise<Figure[]> {
  await using testbed = await openTestbed();
  let host = await testbed.spawn('soak-host', 'h1');
  const restart = async () => {
    await terminateChild(host);
    const since = performance.now();
    await testbed.server.restart();
    host = await testbed.spawn('soak-host', 'h1');
    return performance.now() - since;
  };
  const emptyRestartMs = await restart();
  await testbed.spawn('nodes', '10');
  const world = await testbed.connect('soak');
  const bucket = await world.store.bucket(bucketsOf(CLUSTER).objects);
  const measure = async (): Promise<Figure[]> => {
    const { keys, sizeBytes } = await bucket.usage();
    host.send('heap');
    return [
      { name: 'host-heap', unit: 'MiB', value: Number(await nextChildMessage(host, 'host')) / MIB },
      { name: 'subjects', unit: 'subjects', value: keys },
      { name: 'stream', unit: 'MiB', value: sizeBytes / MIB },
      { name: 'disk', unit: 'MiB', value: diskBytes(testbed.directory) / MIB },
      { name: 'nats-memory', unit: 'MiB', value: residentMebibytes(testbed.server.pid) },
    ];
  };
  const before = await measure();
  const startKeys = (await bucket.usage()).keys;
  let peakBytes = 0;
  for (let done = 0; done < pods; done += WAVE_PODS) {
    await churn(world, `p${done}-`);
    peakBytes = Math.max(peakBytes, diskBytes(testbed.directory));
  }
  const churnedAt = performance.now();
  // Two more keys than at the start: the compaction mark and the removal list.
  while ((await bucket.usage()).keys > startKeys + 2) {
    if (performance.now() - churnedAt > COMPACTED_WITHIN_MS) throw new Error('the history was not compacted');
    await world.clock.sleep(1_000);
  }
  const figures: Figure[] = [
    { name: 'compacted-after', unit: 's', value: (performance.now() - churnedAt) / 1_000 },
    { name: 'disk-peak', unit: 'MiB', value: peakBytes / MIB },
    ...(await measure()).map((figure, index) => ({ ...figure, baseline: before[index]!.value })),
    { name: 'restart', unit: 'ms', value: await restart(), baseline: emptyRestartMs },
  ];
  return figures.map((figure) => ({ ...figure, name: `soak-${pods}-${figure.name}` }));
}

async function churn(world: World, prefix: string): Promise<void> {
  await createPods(world, { count: WAVE_PODS, prefix, inFlight: 32 });
  const client = clientOf({ ...world, cluster: CLUSTER });
  await Promise.all(Array.from({ length: WAVE_PODS }, (_, index) => client.delete('pods', prefix + index)));
  await client.close();
}

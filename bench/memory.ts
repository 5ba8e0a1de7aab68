// Measures the memory use of a settled cluster and the startup time of an embedded cluster.
import { performance } from 'node:perf_hooks';
import { startCluster } from '../index.ts';
import { type Figure, quantile } from './figures.ts';
import { createPods } from './load.ts';
import { residentMebibytes } from './process-usage.ts';
import { openTestbed } from './testbed.ts';

const SETTLE_MS = 90_000;

/** `host-memory-10k`: nats-server and host with 10,000 settled pods. Baseline: both without pods. */
export async function hostMemory(): Promise<Figure[]> {
  await using testbed = await openTestbed();
  const host = await testbed.spawn('host', 'h1');
  await testbed.spawn('nodes', '100');
  const world = await testbed.connect('load');
  const residentMemory = () => residentMebibytes(host.pid!) + residentMebibytes(testbed.server.pid);
  const empty = residentMemory();
  await createPods(world, { count: 10_000, prefix: 'p', inFlight: 50 });
  await world.clock.sleep(SETTLE_MS);
  return [{ name: 'host-memory-10k', value: residentMemory(), unit: 'MB', baseline: empty }];
}

/** `embedded-ready`: the time until an in-process cluster accepts pods. */
export async function embeddedReady(): Promise<Figure[]> {
  const samples: number[] = [];
  for (let round = 0; round < 10; round += 1) {
    const since = performance.now();
    const cluster = await startCluster({ nodes: 3 });
    samples.push(performance.now() - since);
    await cluster.close();
  }
  return [
    { name: 'embedded-ready-first', value: samples[0]!, unit: 'ms' },
    { name: 'embedded-ready', value: quantile(samples, 0.5), unit: 'ms' },
  ];
}

// Measures pod throughput, startup latency and create latency on simulated nodes over a real nats-server.
import { performance } from 'node:perf_hooks';
import type { World } from '../messaging/ports.ts';
import { type Figure, quantile } from './figures.ts';
import { createPods } from './load.ts';
import { repeat } from './repeat.ts';
import { openTestbed } from './testbed.ts';

const NODES = 100;

/** `pods-running-rate`: 5,000 pods over 100 nodes; baseline: raw acknowledged KV writes of the same size. */
export async function podsRunningRate(): Promise<Figure[]> {
  await using testbed = await openTestbed();
  await testbed.spawn('host', 'h1');
  await testbed.spawn('nodes', String(NODES));
  const world = await testbed.connect('load');
  await createPods(world, { count: 500, prefix: 'warm', inFlight: 100 });
  const { totalMs } = await createPods(world, { count: 5_000, prefix: 'p', inFlight: 200 });
  const raw = await rawWrites(world, 20_000, 200);
  return [{ name: 'pods-running-rate', value: 5_000 / (totalMs / 1_000), unit: 'pods/s', baseline: raw }];
}

/** `pod-running-p50`, `-p99` at 20 pods per second. Baseline: one raw acknowledged write. */
export async function podRunningLatency(): Promise<Figure[]> {
  await using testbed = await openTestbed();
  await testbed.spawn('host', 'h1');
  await testbed.spawn('nodes', String(NODES));
  const world = await testbed.connect('load');
  await createPods(world, { count: 500, prefix: 'warm', inFlight: 50 });
  await createPods(world, { count: 60, prefix: 'slow', perSecond: 20 });
  const { running } = await createPods(world, { count: 400, prefix: 'p', perSecond: 20 });
  const raw = await rawLatency(world, 400);
  return [
    { name: 'pod-running-p50', value: quantile(running, 0.5), unit: 'ms', baseline: quantile(raw, 0.5) },
    { name: 'pod-running-p99', value: quantile(running, 0.99), unit: 'ms', baseline: quantile(raw, 0.99) },
  ];
}

/**
 * `create-acked-p50`: each pod is created once the previous one is Running. `create-acked-busy-p50`: pods are created
 * back to back, while earlier ones are still starting on the same two cores. Baseline: one raw acknowledged KV write.
 */
export async function createAcked(): Promise<Figure[]> {
  await using testbed = await openTestbed();
  await testbed.spawn('host', 'h1');
  await testbed.spawn('nodes', '20');
  const world = await testbed.connect('load');
  await createPods(world, { count: 1_000, prefix: 'warm', inFlight: 20 });
  const quiet = await createPods(world, { count: 400, prefix: 'p', untilRunning: true });
  const busy = await createPods(world, { count: 300, prefix: 'b' });
  const raw = quantile(await rawLatency(world, 1_000), 0.5);
  return [
    { name: 'create-acked-p50', value: quantile(quiet.acked, 0.5), unit: 'ms', baseline: raw },
    { name: 'create-acked-busy-p50', value: quantile(busy.acked, 0.5), unit: 'ms', baseline: raw },
  ];
}

const VALUE = new Uint8Array(1_500).fill(97);

/** Acknowledged compare-and-set writes per second, directly to the bucket. */
async function rawWrites({ store }: World, count: number, inFlight: number): Promise<number> {
  const bucket = await store.bucket('raw');
  const startedAt = performance.now();
  await repeat(count, inFlight, (index) => bucket.update(`k.${index}`, VALUE, 0));
  return count / ((performance.now() - startedAt) / 1_000);
}

/** Latencies of sequential acknowledged writes, in milliseconds. */
async function rawLatency({ store }: World, count: number): Promise<number[]> {
  const bucket = await store.bucket('raw');
  const samples: number[] = [];
  for (let index = 0; index < count; index += 1) {
    const since = performance.now();
    await bucket.update(`s.${index}`, VALUE, 0);
    samples.push(performance.now() - since);
  }
  return samples;
}

// The cost of metrics and traces, on an embedded cluster that rolls out a Deployment. Without NATS and containers, the
// actors do nearly all of the work, so the measured shares are upper bounds.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { Session } from 'node:inspector/promises';
import type { AddressInfo } from 'node:net';
import { trace } from '@opentelemetry/api';
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-proto';
import { BasicTracerProvider, BatchSpanProcessor } from '@opentelemetry/sdk-trace-base';
import { type Cluster, startCluster } from '../library/cluster.ts';
import { type Figure, quantile } from './figures.ts';

const PODS = 1_000;
const ROUNDS = 8;
const TELEMETRY_FILE = /\/telemetry[/.]/;

/**
 * `telemetry-off`: CPU profile samples in or below a telemetry file, against all busy samples. Two builds cannot be
 * timed within 2 % on shared hardware. `tracing-on`: CPU time per pod; baseline: tracing off.
 * `metrics-scrape`: a host's first scrape after the rollout; baseline: the next one.
 */
export async function telemetryCost(): Promise<Figure[]> {
  const collector = createServer((request, response) => request.resume().on('end', () => response.end()));
  await once(collector.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(collector.address() as AddressInfo).port}/v1/traces`;
  try {
    for (let round = 0; round < 2; round += 1) await cpuPerPod();
    const off = await profiledShare();
    const modes = [() => cpuPerPod(), () => traced(url)];
    const samples: number[][] = [[], []];
    // Each mode goes first equally often, because a run inherits the garbage of the one before.
    for (let round = 0; round < ROUNDS; round += 1)
      for (const mode of round % 2 === 0 ? [0, 1] : [1, 0]) samples[mode]!.push(await modes[mode]!());
    const [baseline, value] = samples.map((times) => quantile(times, 0.5));
    return [off, { name: 'tracing-on', value: value!, unit: 'ms/pod', baseline }, await scrapeTime()];
  } finally {
    collector.close();
  }
}

async function rollOut(cluster: Cluster): Promise<void> {
  const labels = { app: 'web' };
  const template = { metadata: { labels }, spec: { containers: [{ name: 'main', image: 'web' }] } };
  const spec = { replicas: PODS, selector: { matchLabels: labels }, template };
  await cluster.apply({ apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name: 'web' }, spec });
  for await (const { object } of cluster.watch('deployments'))
    if ((object.status as { readyReplicas?: number } | undefined)?.readyReplicas === PODS) return;
}

async function cpuPerPod(flush?: () => Promise<void>): Promise<number> {
  await using cluster = await startCluster({ nodes: 20 });
  const before = process.cpuUsage();
  await rollOut(cluster);
  await flush?.();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1_000 / PODS;
}

async function traced(url: string): Promise<number> {
  const batches = new BatchSpanProcessor(new OTLPTraceExporter({ url, concurrencyLimit: 1_000 }), {
    maxQueueSize: 100_000,
  });
  const provider = new BasicTracerProvider({ spanProcessors: [batches] });
  trace.setGlobalTracerProvider(provider);
  try {
    return await cpuPerPod(() => provider.forceFlush());
  } finally {
    trace.disable();
    await provider.shutdown();
  }
}

async function profiledShare(): Promise<Figure> {
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.setSamplingInterval', { interval: 250 });
  await session.post('Profiler.start');
  for (let round = 0; round < 5; round += 1) await cpuPerPod();
  const { nodes } = (await session.post('Profiler.stop')).profile;
  session.disconnect();
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const samples = { own: 0, all: 0 };
  const visit = (id: number, isBelow: boolean) => {
    const { callFrame, hitCount = 0, children = [] } = byId.get(id)!;
    const isOwn = isBelow || (TELEMETRY_FILE.test(callFrame.url) && callFrame.url !== import.meta.url);
    if (callFrame.functionName !== '(idle)') samples.all += hitCount;
    if (isOwn) samples.own += hitCount;
    for (const child of children) visit(child, isOwn);
  };
  visit(nodes[0]!.id, false);
  return { name: 'telemetry-off', value: samples.own, unit: 'samples', baseline: samples.all };
}

async function scrapeTime(): Promise<Figure> {
  await using cluster = await startCluster({ nodes: 20 });
  const scrape = async () => {
    const since = performance.now();
    await cluster.metrics('h1');
    return performance.now() - since;
  };
  // Warms up.
  await scrape();
  await rollOut(cluster);
  return { name: 'metrics-scrape', value: await scrape(), unit: 'ms', baseline: await scrape() };
}

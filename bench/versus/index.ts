// `versus-kubernetes`: the same HTTPS load against Troupe and against Kubernetes, which is the baseline.
import { setTimeout as sleep } from 'node:timers/promises';
import { type Figure, quantile } from '../figures.ts';
import { cpuSeconds, residentMebibytes } from '../process-usage.ts';
import { startKubernetes } from './kubernetes.ts';
import { Load } from './load.ts';
import { type Side, TIMEOUT_MS } from './side.ts';
import { startTroupe } from './troupe.ts';

const ROUNDS = 3;
const WARM_UP_PODS = 1_000;
const SETTLE_MS = 30_000;

/** Both sides run throughout and take turns in each round, so that a change in the computer's load affects both. */
export async function versusKubernetes(): Promise<Figure[]> {
  // Both sides stop their processes on exit.
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
  await using troupe = await startTroupe();
  await using kubernetes = await startKubernetes();
  const sides = [troupe, kubernetes];
  for (const { description } of sides) console.log(`# ${description}`);
  const loads = sides.map(({ api }) => new Load(api));
  const onEach = async <T>(work: (load: Load, side: number) => Promise<T>): Promise<T[]> => {
    const results: T[] = [];
    for (const [side, load] of loads.entries()) {
      for (const one of sides) await untilIdle(one);
      results.push(await work(load, side));
    }
    return results;
  };
  const figures: Figure[] = [];
  const median = async (name: string, unit: string, round: (load: Load, side: number) => Promise<number>) => {
    const rounds: number[][] = [];
    while (rounds.length < ROUNDS) rounds.push(await onEach(round));
    const samplesOf = (side: number) => rounds.map((samples) => samples[side]!);
    figures.push({ name, unit, value: quantile(samplesOf(0), 0.5), baseline: quantile(samplesOf(1), 0.5) });
  };
  await onEach((load) => load.churn(WARM_UP_PODS));
  await median('pods-1000', 'pods/s', async (load) => (await load.pods(1_000)).rate);
  await median('pod-p50', 'ms', async (load) => (await load.pods(100, 20)).medianMs);
  await median('deployment-1000', 's', async (load) => (await load.deployment(1_000)).seconds);
  const deployments = await onEach((load) => load.deployment(200));
  await median('rollout-200', 's', (_, side) => deployments[side]!.rollOut());
  await onEach((load) => load.churn(1_000));
  await onEach((load) => load.pods(10_000 - load.podCount));
  await sleep(SETTLE_MS);
  const [value, baseline] = sides.map((side) => total(side, residentMebibytes));
  figures.push({ name: 'memory-10k', unit: 'MB', value: value!, baseline });
  await median('watchers-100', 'events/s', (load) => load.watchEvents(100, 1_000));
  const namespaces = await onEach((load) => load.namespace());
  await onEach((load, side) => load.configMaps(namespaces[side]!, 5_000));
  await median('configmap-creates', '1/s', (load, side) => load.configMaps(namespaces[side]!, 5_000));
  await median('list-20000', 's', (load, side) => load.list(namespaces[side]!, 20_000));
  return figures;
}

/** Waits until the control plane uses less than a fifth of a core, so that no round pays for the previous one. */
async function untilIdle(side: Side): Promise<void> {
  for (const until = performance.now() + TIMEOUT_MS; performance.now() < until; ) {
    const before = total(side, cpuSeconds);
    await sleep(500);
    if (total(side, cpuSeconds) - before < 0.1) return;
  }
}

function total({ pids }: Side, usage: (pid: number) => number): number {
  return pids.reduce((sum, pid) => sum + usage(pid), 0);
}

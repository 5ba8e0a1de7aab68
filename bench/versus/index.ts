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
const SYNCED = '-sync-always';

export async function versusKubernetes(): Promise<Figure[]> {
  // Both sides stop their processes on exit.
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
  const troupe = await measure(await startTroupe(false));
  const [synced] = await measure(await startTroupe(true), 1);
  const kubernetes = await measure(await startKubernetes());
  const figures = troupe.map((figure, index) => ({ ...figure, baseline: kubernetes[index]!.value }));
  return figures.toSpliced(1, 0, { ...synced!, name: synced!.name + SYNCED, baseline: kubernetes[0]!.value });
}

/** Takes the first `count` figures of a side, and stops it. */
export async function measure(started: Side, count = Number.POSITIVE_INFINITY): Promise<Figure[]> {
  await using side = started;
  console.log(`# ${side.description}`);
  const figures: Figure[] = [];
  for await (const figure of figuresOf(side)) if (figures.push(figure) >= count) break;
  return figures;
}

async function* figuresOf(side: Side): AsyncGenerator<Figure> {
  const load = new Load(side.api);
  const median = async (name: string, unit: string, round: () => Promise<number>): Promise<Figure> => {
    const samples: number[] = [];
    while (samples.length < ROUNDS) {
      await untilIdle(side);
      samples.push(await round());
    }
    return { name, unit, value: quantile(samples, 0.5) };
  };
  await load.churn(WARM_UP_PODS);
  yield median('pods-1000', 'pods/s', async () => (await load.pods(1_000)).rate);
  yield median('pod-p50', 'ms', async () => (await load.pods(100, 20)).medianMs);
  yield median('deployment-1000', 's', async () => (await load.deployment(1_000)).seconds);
  yield median('rollout-200', 's', (await load.deployment(200)).rollOut);
  await load.churn(1_000);
  await load.pods(10_000 - load.podCount);
  await sleep(SETTLE_MS);
  yield { name: 'memory-10k', unit: 'MB', value: total(side, residentMebibytes) };
  yield median('watchers-100', 'events/s', () => load.watchEvents(100, 1_000));
  const namespace = await load.namespace();
  await load.configMaps(namespace, 5_000);
  yield median('configmap-creates', '1/s', () => load.configMaps(namespace, 5_000));
  yield median('list-20000', 's', () => load.list(namespace, 20_000));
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

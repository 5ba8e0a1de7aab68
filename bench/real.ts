// Compares starting a container through Troupe with starting it by three direct CRI calls to the same containerd.
import { COMMAND, startBare, startBares } from './bare.ts';
import { type Figure, quantile } from './figures.ts';
import { createPods } from './load.ts';
import { IMAGE, openRealStage, removeAll } from './real-stage.ts';

const IN_TURN = 20;
const PODS = 50;
const AT_A_TIME = 10;

/** A pod with one container whose image is already on the node. */
export function realPod(name: string, container: object = {}) {
  const main = { name: 'main', image: IMAGE, imagePullPolicy: 'IfNotPresent', command: COMMAND };
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name },
    spec: { terminationGracePeriodSeconds: 1, containers: [{ ...main, ...container }] },
  };
}

/**
 * `real-pod-overhead-p50`: the time that Troupe adds to containerd's sandbox, create and start. Baseline: those calls.
 */
export async function realPodOverhead(): Promise<Figure[]> {
  await using stage = await openRealStage();
  const ours: number[] = [];
  const bare: number[] = [];
  for (let index = -2; index < IN_TURN; index += 1) {
    const raw = await startBare(stage, index + 2);
    await raw.remove();
    const { running } = await createPods(stage.world, { count: 1, prefix: `p${index + 2}-`, pod: realPod });
    await removeAll(stage.client);
    // The first two rounds are a warm-up.
    if (index < 0) continue;
    bare.push(raw.tookMs);
    ours.push(running[0]!);
  }
  const baseline = quantile(bare, 0.5);
  const pod = quantile(ours, 0.5);
  return [
    { name: 'real-pod-p50', value: pod, unit: 'ms', baseline },
    { name: 'real-pod-overhead-p50', value: pod - baseline, unit: 'ms', baseline },
  ];
}

/** `real-pods-start-p50`, `-p99`: 50 pods, 10 at a time. Baseline: the same with direct CRI calls. */
export async function realPodsStart(): Promise<Figure[]> {
  await using stage = await openRealStage();
  const { world, client } = stage;
  await createPods(world, { count: AT_A_TIME, prefix: 'warm', inFlight: AT_A_TIME, pod: realPod });
  await removeAll(client);
  const load = { count: PODS, prefix: 'p', inFlight: AT_A_TIME, untilRunning: true, pod: realPod };
  const { running } = await createPods(world, load);
  await removeAll(client);
  const { samples } = await startBares(stage, PODS, AT_A_TIME);
  return [0.5, 0.99].map((share) => ({
    name: `real-pods-start-p${share * 100}`,
    value: quantile(running, share),
    unit: 'ms',
    baseline: quantile(samples, share),
  }));
}

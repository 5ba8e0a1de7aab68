// Compares starting a container through Troupe with starting it by three direct CRI calls to the same containerd.
import { COMMAND, startBareSandbox, startBareSandboxes } from './bare-sandbox.ts';
import { type Figure, quantile } from './figures.ts';
import { createPods } from './load.ts';
import { deleteAllPods, IMAGE, openRealTestbed } from './real-testbed.ts';

const ROUNDS = 20;
const PODS = 50;
const IN_FLIGHT = 10;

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
  await using testbed = await openRealTestbed();
  const ours: number[] = [];
  const bare: number[] = [];
  for (let index = -2; index < ROUNDS; index += 1) {
    const raw = await startBareSandbox(testbed, index + 2);
    await raw.remove();
    const { running } = await createPods(testbed.world, { count: 1, prefix: `p${index + 2}-`, pod: realPod });
    await deleteAllPods(testbed.client);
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
  await using testbed = await openRealTestbed();
  const { world, client } = testbed;
  await createPods(world, { count: IN_FLIGHT, prefix: 'warm', inFlight: IN_FLIGHT, pod: realPod });
  await deleteAllPods(client);
  const load = { count: PODS, prefix: 'p', inFlight: IN_FLIGHT, untilRunning: true, pod: realPod };
  const { running } = await createPods(world, load);
  await deleteAllPods(client);
  const { samples } = await startBareSandboxes(testbed, PODS, IN_FLIGHT);
  return [0.5, 0.99].map((share) => ({
    name: `real-pods-start-p${share * 100}`,
    value: quantile(running, share),
    unit: 'ms',
    baseline: quantile(samples, share),
  }));
}

// Measures how many pods per second three hosts schedule, compared with one host in the same run. All components are
// separate processes on the same computer, so the three hosts share its CPUs.
import type { Figure } from './figures.ts';
import { createPods } from './load.ts';
import { openTestbed } from './testbed.ts';

const NODES = 100;
const PODS = 1_000;

/** `placement-rate`: plain pods. `placement-rate-spread`: pods with a topology spread constraint over all nodes. */
export async function placementRate(): Promise<Figure[]> {
  const one = await measurePlacement(1);
  const three = await measurePlacement(3);
  return [
    { name: 'placement-rate', value: three.plain, unit: 'pods/s', baseline: one.plain },
    { name: 'placement-rate-spread', value: three.spread, unit: 'pods/s', baseline: one.spread },
  ];
}

async function measurePlacement(hosts: number): Promise<{ plain: number; spread: number }> {
  await using testbed = await openTestbed();
  await Promise.all(Array.from({ length: hosts }, (_, index) => testbed.spawn('host', `h${index + 1}`)));
  await testbed.spawn('nodes', String(NODES));
  const world = await testbed.connect('load');
  const load = { inFlight: 200, fact: 'scheduled' };
  await createPods(world, { ...load, count: 500, prefix: 'warm' });
  const plain = await createPods(world, { ...load, count: PODS, prefix: 'plain' });
  const spread = await createPods(world, { ...load, count: PODS, prefix: 'spread', pod: spreadPod });
  return { plain: PODS / (plain.totalMs / 1_000), spread: PODS / (spread.totalMs / 1_000) };
}

function spreadPod(name: string) {
  const labels = { app: 'spread' };
  const constraint = {
    maxSkew: 5,
    topologyKey: 'kubernetes.io/hostname',
    whenUnsatisfiable: 'DoNotSchedule',
    labelSelector: { matchLabels: labels },
  };
  const spec = { topologySpreadConstraints: [constraint], containers: [{ name: 'main', image: 'nginx' }] };
  return { apiVersion: 'v1', kind: 'Pod', metadata: { name, labels }, spec };
}

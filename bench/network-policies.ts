// Measures what NetworkPolicies cost a host: at rest, and for one changed pod.
import { clientOf } from '../client/index.ts';
import type { KubeObject } from '../schemas/object.ts';
import { type Figure, scaled } from './figures.ts';
import { createPods } from './load.ts';
import { cpuSeconds } from './process-usage.ts';
import { repeat } from './repeat.ts';
import { CLUSTER, openTestbed } from './testbed.ts';

/** Two rounds in which every node requests its rules. */
const REST_MS = 20_000;
const SETTLE_MS = 10_000;
const CHANGES = 10;
/** Longer than a host gathers changes before it notifies 100 nodes. */
const CHANGE_MS = 1_000;

/** `network-policies`: 5,000 pods of 200 services on 100 nodes. The baseline is the same cluster without policies. */
export async function networkPolicies(): Promise<Figure[]> {
  const services = scaled(200);
  const labelsOf = (service: number) => ({ instance: 'shop', name: `service-${service % services}` });
  await using testbed = await openTestbed();
  const host = await testbed.spawn('host', 'h0');
  await testbed.spawn('nodes', String(scaled(100)));
  const world = await testbed.connect('load');
  const client = clientOf({ ...world, cluster: CLUSTER });
  const pod = (name: string) => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, labels: labelsOf(Number(name.slice(1))) },
    spec: { containers: [{ name: 'main', image: 'nginx', ports: [{ name: 'http', containerPort: 80 }] }] },
  });
  await createPods(world, { count: scaled(5_000), prefix: 'p', inFlight: 32, pod });

  /** The host's CPU time in milliseconds. */
  const cost = async (work: () => Promise<unknown>) => {
    const before = cpuSeconds(host.pid!);
    await work();
    return (cpuSeconds(host.pid!) - before) * 1_000;
  };
  const measure = async (shift: number) => {
    await world.clock.sleep(SETTLE_MS);
    const restMs = await cost(() => world.clock.sleep(REST_MS));
    const relabel = async (index: number) => {
      await client.patch('pods', `p${index}`, { metadata: { labels: labelsOf(index + shift) } });
      await world.clock.sleep(CHANGE_MS);
    };
    const changesMs = await cost(() => repeat(CHANGES, 1, relabel));
    return {
      share: restMs / REST_MS,
      changeMs: (changesMs - (restMs / REST_MS) * CHANGES * CHANGE_MS) / CHANGES,
    };
  };
  const baseline = await measure(7);
  await repeat(services, 8, (service) => {
    const peers = (...steps: number[]) =>
      steps.map((step) => ({ podSelector: { matchLabels: labelsOf(service + services + step) } }));
    const spec = {
      podSelector: { matchLabels: labelsOf(service) },
      ingress: [{ from: peers(1, 2, 3) }],
      egress: [{ to: peers(-1, -2, -3), ports: [{ port: 'http' }] }],
    };
    const metadata = { name: `service-${service}` };
    return client.create({
      apiVersion: 'networking.k8s.io/v1',
      kind: 'NetworkPolicy',
      metadata,
      spec,
    } as KubeObject);
  });
  const { share, changeMs } = await measure(14);
  await client.close();
  return [
    {
      name: 'network-policies-rest',
      value: share * 100,
      unit: '% of a core',
      baseline: baseline.share * 100,
    },
    { name: 'network-policies-change', value: changeMs, unit: 'CPU ms', baseline: baseline.changeMs },
  ];
}

// Measures the time from a pod's `ready` fact until the pod is in its Service's EndpointSlice, until three nodes route
// packets to it, and until they resolve a name to it. There are 100 Services with 10 pods each, and one pod is replaced
// at a time. Half of the Services have a cluster IP and measure routing. The others are headless and measure DNS. NATS,
// the host and nftables are real, and the containers are simulated.

import { AGENT_LIMITS } from '../actors/node/agent/limits.ts';
import { namesViewOf } from '../actors/node/agent/network/dns/service-names.ts';
import { Zone } from '../actors/node/agent/network/dns/zone.ts';
import { ServiceProxy } from '../actors/node/agent/network/proxy/proxy.ts';
import { ServiceInformer } from '../actors/node/agent/network/services/informer.ts';
import { MemoryFiles } from '../actors/node/drivers/files/memory.ts';
import { RealPacketRules } from '../actors/node/drivers/network/nftables/real-rules.ts';
import type { PacketRules, PortRoutes } from '../actors/node/ports/proxy.ts';
import { clientOf } from '../client/index.ts';
import type { World } from '../messaging/ports.ts';
import { sharedAbortController } from '../messaging/shared-abort.ts';
import { subjectsOf } from '../messaging/subjects.ts';
import type { KubeObject } from '../schemas/object.ts';
import { type Figure, quantile } from './figures.ts';
import { createPods } from './load.ts';
import { createBenchNamespace } from './network-namespace.ts';
import { CLUSTER, openTestbed } from './testbed.ts';

const SERVICES = 100;
const PODS = 10;
const CHANGES = 200;
/** Simulated nodes that run the pods. */
const NODES = '20';
const PROXY_NODES = ['w1', 'w2', 'w3'];

/** `endpoint-change-…`: the delay in the EndpointSlice, nftables and DNS. Baseline: one direct change with nft(8). */
export async function endpointChange(): Promise<Figure[]> {
  await using testbed = await openTestbed();
  await testbed.spawn('host', 'h1');
  await testbed.spawn('nodes', NODES);
  const world = await testbed.connect('load');
  const client = clientOf({ bus: world.bus, clock: world.clock, random: world.random, cluster: CLUSTER });
  for (let index = 0; index < SERVICES; index += 1) await client.apply(serviceOf(index));
  await createPods(world, { count: SERVICES * PODS, prefix: 'p', inFlight: 20, pod: podOf });
  await using first = await createBenchNamespace(PROXY_NODES[0]!);
  await using second = await createBenchNamespace(PROXY_NODES[1]!);
  await using third = await createBenchNamespace(PROXY_NODES[2]!);
  const controller = sharedAbortController();
  const nodes = await Promise.all(
    [first, second, third].map(async ({ run }, index) => {
      const rules = new RealPacketRules({ bridge: `troupebench${index}`, run });
      return startProxyNode(
        await testbed.connect(PROXY_NODES[index]!),
        PROXY_NODES[index]!,
        rules,
        controller.signal,
      );
    }),
  );
  const [sliceDelays, routed, resolved, bare]: number[][] = [[], [], [], []];
  await first.run('nft', ['-f', '-'], 'table ip bare { chain one { accept; }; }');
  const ready = await watchReadiness(world);
  for (let change = 0; change < CHANGES; change += 1) {
    const pod = `p${SERVICES * PODS + change}`;
    const all = nodes.map((node) => node.until(change % SERVICES, pod));
    const since = ready(pod);
    await Promise.all([client.delete('pods', `p${change}`), client.create(podOf(pod))]);
    const [seen, readyAt] = [await Promise.all(all), await since];
    sliceDelays!.push(Math.min(...seen.map(({ addedToSliceAt }) => addedToSliceAt)) - readyAt);
    const delays = isHeadless(change) ? resolved! : routed!;
    delays.push(Math.max(...seen.map(({ appliedOnNodeAt }) => appliedOnNodeAt)) - readyAt);
    const begun = performance.now();
    await first.run('nft', ['-f', '-'], 'flush chain ip bare one\nadd rule ip bare one accept\n');
    bare!.push(performance.now() - begun);
  }
  controller.abort();
  return [0.5, 0.99].flatMap((share) => {
    const figure = (what: string, samples: readonly number[]) => ({
      name: `endpoint-change-${what}-p${share * 100}`,
      value: quantile(samples, share),
      unit: 'ms',
    });
    return [
      figure('slice', sliceDelays!),
      { ...figure('packets', routed!), baseline: quantile(bare!, share) },
      figure('names', resolved!),
    ];
  });
}

/** Returns a function that resolves to the time at which a pod's `ready` fact arrives. */
async function watchReadiness({ bus }: World): Promise<(pod: string) => Promise<number>> {
  const waiting = new Map<string, (at: number) => void>();
  bus.subscribe(`${subjectsOf(CLUSTER).root}.fact.pods.default.*.ready`, ({ subject }) => {
    waiting.get(subject.split('.').at(-2)!)?.(performance.now());
  });
  await bus.flush();
  return (pod) => new Promise((resolve) => waiting.set(pod, resolve));
}

/** Starts only the Service proxy and the DNS zone of a node. */
async function startProxyNode(world: World, node: string, rules: PacketRules, signal: AbortSignal) {
  const limits = AGENT_LIMITS;
  const subjects = subjectsOf(CLUSTER);
  const services = new ServiceInformer({ world, subjects, node, files: new MemoryFiles(), limits, signal });
  const zone = new Zone({
    view: namesViewOf(services),
    random: world.random,
    domain: 'cluster.local',
    address: () => undefined,
  });
  let onApplied: (routes: PortRoutes) => void = () => {};
  const watched: PacketRules = {
    isIntact: () => rules.isIntact(),
    async reconcile(ownCIDR, routes) {
      const unapplied = await rules.reconcile(ownCIDR, routes);
      onApplied(routes);
      return unapplied;
    },
  };
  const { clock, trace } = world;
  const scope = { node, services, clock, trace, recordEvent: () => {}, limits, signal };
  const proxy = new ServiceProxy({ scope, rules: watched, batchesGrowth: true, onFailure: () => {} });
  signal.addEventListener('abort', () => proxy.stop());
  services.start();
  proxy.open('10.244.1.0/24');
  await services.waitForSync(signal);
  await proxy.settled();
  const until = async (service: number, pod: string) => {
    const key = `default/s${service}`;
    const { ip, addedToSliceAt } = await new Promise<{ ip: string; addedToSliceAt: number }>((resolve) => {
      const stop = services.onChange((changed) => {
        const all = changed === key ? services.slices(key).flatMap(({ endpoints }) => endpoints) : [];
        const found = all.find(({ targetRef, conditions }) => targetRef?.name === pod && conditions?.ready);
        if (!found) return;
        stop();
        resolve({ ip: found.addresses[0]!, addedToSliceAt: performance.now() });
      });
    });
    if (isHeadless(service)) {
      const answer = zone.answer({ name: `s${service}.default.svc.cluster.local`, type: 'A' });
      if (!JSON.stringify(answer).includes(`"${ip}"`)) throw new Error(`${node} does not resolve to ${ip}`);
      return { addedToSliceAt, appliedOnNodeAt: performance.now() };
    }
    const appliedOnNodeAt = await new Promise<number>((resolve) => {
      onApplied = (routes) => {
        if (routes.get(`${key}/tcp/80`)?.targets.some((one) => one.ip === ip)) resolve(performance.now());
      };
    });
    return { addedToSliceAt, appliedOnNodeAt };
  };
  return { until };
}

const isHeadless = (service: number) => service % 2 === 1;

function serviceOf(index: number): KubeObject {
  const spec = {
    selector: { app: `s${index}` },
    ports: [{ port: 80 }],
    ...(isHeadless(index) && { clusterIP: 'None' }),
  };
  return { apiVersion: 'v1', kind: 'Service', metadata: { name: `s${index}` }, spec };
}

/** Pod `p207` belongs to Service `s7`. */
function podOf(name: string): KubeObject {
  const labels = { app: `s${Number(name.slice(1)) % SERVICES}` };
  const spec = { containers: [{ name: 'main', image: 'nginx' }] };
  return { apiVersion: 'v1', kind: 'Pod', metadata: { name, labels }, spec };
}

// NetworkPolicies from the API to a node's firewall. specs/system/lab-network-policy.spec.ts sends real packets.
import { type Agent, startAgent } from '../../../actors/node/agent/agent.ts';
import {
  type Firewall,
  type FirewallRules,
  UNMANAGED_FIREWALL,
} from '../../../actors/node/ports/firewall.ts';
import type { SimulatedRuntime } from '../../../drivers/simulated/runtime.ts';
import { simulatedDrivers } from '../../../library/simulated-node.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { blockSpans, includes, merged, spansOf, without } from '../../../schemas/address-spans.ts';
import { apiWorld } from '../../support/api-world.ts';
import { pod } from '../../support/policy-cluster.ts';

class RecordingFirewall implements Firewall {
  rules: FirewallRules | undefined;
  isBroken = false;

  async apply(rules: FirewallRules): Promise<void> {
    if (this.isBroken) throw new Error('no memory');
    this.rules = rules;
  }

  async isIntact(): Promise<boolean> {
    return this.rules !== undefined;
  }
}

/** One node with a pod, in a namespace with one policy. */
async function isolatedPod(firewall: Firewall, spec: object = {}, maxPayloadBytes?: number) {
  const { world, host, client, until } = await apiWorld({}, maxPayloadBytes);
  const options = { world: world.of('n1'), cluster: world.cluster, node: 'n1', shards: 64 };
  const drivers = simulatedDrivers(options);
  const reasons: string[] = [];
  const start = (changed: object = {}): Promise<Agent> =>
    startAgent({
      ...drivers,
      ...options,
      firewall,
      ...changed,
      recordEvent: (_about, { reason }) => reasons.push(reason),
    });
  const agent = await start();
  await until(agent.ready);
  await until(client.resource('networkpolicies').create({ metadata: { name: 'test' }, spec }));
  await until(
    client.create(pod('web', { ports: [{ name: 'http', containerPort: 80 }] }, { nodeName: 'n1' })),
  );
  await world.clock.advance(1_000);
  const state = async () => {
    const { conditions } = (await until(client.resource('nodes').get('n1'))).status!;
    const { phase } = (await until(client.resource('pods').get('web'))).status!;
    return [phase, conditions?.find(({ type }) => type === 'NetworkPolicyUnavailable')?.status];
  };
  const waiting = async () =>
    (await until(client.resource('pods').get('web'))).status?.containerStatuses?.[0]?.state?.waiting?.message;
  return { clock: world.clock, host, agent, start, state, waiting, reasons, runtime: drivers.runtime };
}

test('no container starts while the firewall rules of its pod cannot be written', async () => {
  const firewall = Object.assign(new RecordingFirewall(), { isBroken: true });
  const { clock, state, reasons } = await isolatedPod(firewall);
  expect(await state()).toEqual(['Pending', 'True']);
  expect(reasons).not.toContain('Created');
  firewall.isBroken = false;
  await clock.advance(30_000);
  expect(await state()).toEqual(['Running', 'False']);
});

test('a node reports NetworkPolicyUnavailable when its rules exceed the message size limit', async () => {
  const ports = Array.from({ length: 3_000 }, (_, i) => ({ port: 10_000 + i }));
  const spec = { ingress: [{ from: [{ podSelector: {} }], ports }] };
  const { state } = await isolatedPod(new RecordingFirewall(), spec, 140_000);
  expect(await state()).toEqual(['Pending', 'True']);
});

test('on an unmanaged network, the pod waits, and its status names the flag that lets it start', async () => {
  const { state, reasons, waiting } = await isolatedPod(UNMANAGED_FIREWALL);
  expect(await state()).toEqual(['Pending', 'True']);
  expect(reasons).not.toContain('Created');
  expect(await waiting()).toContain('--disable-network-policy');
  expect(reasons).toContain('NetworkPolicyNotEnforced');
});

test('a node that leaves policies to its network starts the waiting pod, and drops its condition', async () => {
  const { clock, agent, start, state } = await isolatedPod(UNMANAGED_FIREWALL);
  await clock.until(agent.stop({ leavePods: true }));
  await start({ firewall: undefined });
  await clock.advance(15_000);
  expect(await state()).toEqual(['Running', undefined]);
});

test('after a reboot without any host, selectors follow a pod to its new address, and ipBlocks do not', async () => {
  const firewall = new RecordingFirewall();
  const [pods, block] = [{ podSelector: {} }, { ipBlock: { cidr: '10.244.0.2/32' } }];
  const { clock, host, agent, start, runtime } = await isolatedPod(firewall, {
    ingress: [{ from: [pods] }, { from: [block] }, { from: [pods, block] }],
    egress: [{ to: [pods], ports: [{ port: 'http' }] }],
  });
  const before = spansOf(firewall.rules!.pods[0]!.ip);
  expect(before).toEqual(spansOf(block.ipBlock.cidr));
  host.crash();
  await clock.until(agent.stop({ leavePods: true }));
  (runtime as SimulatedRuntime).losePower();
  await start();
  await clock.advance(5_000);
  const { ip, ingress, egress } = firewall.rules!.pods[0]!;
  const now = spansOf(ip);
  expect(now).not.toEqual(before);
  const allowed = [...ingress!, ...egress!].map(({ peers }) => firewall.rules!.addressSets[peers!]);
  expect(allowed).toEqual([now, before, merged([...before, ...now]), now]);
});

test('subtracting spans agrees with subtracting their members', () => {
  const random = seededRandom('without');
  const some = () =>
    Array.from({ length: random.below(5) }, () => random.below(30)).map((first): [number, number] => [
      first,
      first + random.below(8),
    ]);
  for (let round = 0; round < 200; round += 1) {
    const [spans, removed] = [some(), some()];
    const left = [...Array(40).keys()].filter((one) => includes(spans, one) && !includes(removed, one));
    expect(without(spans, removed)).toEqual(merged(left.map((one) => [one, one])));
  }
});

test('after a reboot without any host, a pod is isolated at its new address', async () => {
  const firewall = new RecordingFirewall();
  const { clock, host, agent, start, runtime } = await isolatedPod(firewall);
  host.crash();
  await clock.until(agent.stop({ leavePods: true }));
  const sandbox = async () =>
    (await clock.until(runtime.listPodSandbox())).find(({ state }) => state === 'ready')!.id;
  await clock.until(runtime.stopPodSandbox(await sandbox()));
  firewall.rules = undefined;
  const restarted = await start();
  await clock.advance(15_000);
  const { ip } = await clock.until(runtime.podSandboxStatus(await sandbox()));
  expect(firewall.rules).toEqual({ pods: [{ ip, ingress: [] }], addressSets: [] });
  expect(restarted.pods()).toMatchObject([{ phase: 'Running' }]);
});

test.each<[object, string[]]>([
  [{ to: [{ namespaceSelector: {} }], ports: [{ port: 53, protocol: 'UDP' }] }, ['UDP']],
  [{ ports: [{ port: 'dns-tcp' }] }, ['TCP']],
  [{ to: [{ namespaceSelector: {} }], ports: [{ port: 80 }] }, []],
  [{ to: [{ podSelector: {} }] }, []],
  [{ to: [{ ipBlock: { cidr: '::/0' } }] }, []],
])('the egress rule %j allows DNS over %j', async (rule, protocols) => {
  const firewall = new RecordingFirewall();
  await isolatedPod(firewall, { egress: [rule] });
  const { pods, addressSets } = firewall.rules!;
  const [server] = spansOf(pods[0]!.ip.replace(/\d+$/, '1'))[0]!;
  const allowed = pods[0]!.egress!.filter(
    ({ peers }) => peers === undefined || includes(addressSets[peers]!, server),
  );
  expect(allowed).toMatchObject(protocols.map((protocol) => ({ protocol, ports: [53, 53] })));
});

test('an ipBlock contains exactly the addresses outside its exceptions', () => {
  const random = seededRandom(1);
  const below = (bound: number) => random.below(bound);
  const addresses = Array.from({ length: 70 }, (_, i) => i);
  for (let round = 0; round < 200; round += 1) {
    const except = Array.from({ length: below(6) }, () => `0.0.0.${below(64)}/${27 + below(6)}`);
    const spans = blockSpans({ cidr: '0.0.0.0/26', except });
    const holes = except.flatMap((one) => spansOf(one));
    expect(addresses.filter((i) => includes(spans, i))).toEqual(
      addresses.filter((i) => i < 64 && !includes(holes, i)),
    );
    expect(merged([...holes, ...spans])).toEqual([[0, 63]]);
  }
});

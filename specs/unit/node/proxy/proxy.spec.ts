// The Service proxy syncs packet rules with the node's view of Services: what it writes, when, and how it reports
// failures.
import { AGENT_LIMITS } from '../../../../actors/node/agent/limits.ts';
import { type PortConflicts, ServiceProxy } from '../../../../actors/node/agent/network/proxy/proxy.ts';
import { MemoryPodRoutes } from '../../../../drivers/network/memory-routes.ts';
import { MemoryPacketRules } from '../../../../drivers/proxy/memory-rules.ts';
import { ManualClock, seededRandom } from '../../../../messaging/memory/index.ts';
import { silentTrace } from '../../../../messaging/system/trace.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import { agentFixture } from '../../../support/fake-host.ts';
import { FakeServiceView, sliceOf } from '../../../support/fake-service-view.ts';

const OWN = '10.244.1.0/24';
const PORTS = [{ name: '', port: 8080, protocol: 'TCP' }];
const WEB = { clusterIP: '10.96.0.7', ports: [{ port: 80 }] };
const { rulesDebounceMs, rulesCheckMs } = AGENT_LIMITS;

const newRules = (clock: ManualClock) =>
  new MemoryPacketRules({
    clock,
    random: seededRandom('rules'),
    addresses: ['192.0.2.1'],
    podNetwork: '10.244.0.0/16',
  });

const targetsIn = (rules: MemoryPacketRules) =>
  Object.fromEntries([...rules.routes].map(([id, { targets }]) => [id, targets.map(({ ip }) => ip)]));

function setup(conflictsOf?: PortConflicts) {
  const clock = new ManualClock();
  const services = new FakeServiceView();
  const rules = newRules(clock);
  const reconcile = jest.spyOn(rules, 'reconcile');
  const events: string[] = [];
  const errors: (string | undefined)[] = [];
  const controller = new AbortController();
  const proxy = new ServiceProxy({
    scope: {
      node: 'n1',
      services: services.view,
      clock,
      trace: silentTrace,
      recordEvent: ({ kind, name }, { reason, message }) =>
        events.push(`${kind} ${name}: ${reason}: ${message}`),
      limits: AGENT_LIMITS,
      signal: controller.signal,
    },
    rules,
    batchesGrowth: true,
    conflictsOf,
    onFailure: (failure) => errors.push(failure),
  });
  const stop = () => {
    proxy.stop();
    controller.abort();
  };
  return { clock, services, rules, reconcile, events, errors, proxy, stop };
}

test('batches simultaneous changes into one write, and skips changes that affect no rule', async () => {
  const { clock, services, rules, reconcile, proxy, stop } = setup();
  services.service('web', WEB);
  services.slice(sliceOf('web', ['10.244.1.2'], { ports: PORTS }));
  proxy.open(OWN);
  await clock.advance(0);
  expect(reconcile).toHaveBeenCalledTimes(1);
  expect(reconcile.mock.calls[0]![0]).toBe(OWN);
  expect(targetsIn(rules)).toEqual({ 'default/web/tcp/80': ['10.244.1.2'] });
  for (const last of [3, 4, 5]) {
    services.slice(sliceOf('web', [`10.244.1.${last}`], { ports: PORTS, name: `web-${last}` }));
  }
  const settled = jest.fn();
  void proxy.settled().then(settled);
  await clock.advance(rulesDebounceMs - 1);
  expect([reconcile.mock.calls.length, settled.mock.calls.length]).toEqual([1, 0]);
  await clock.advance(1);
  expect([reconcile.mock.calls.length, settled.mock.calls.length]).toEqual([2, 1]);
  expect(targetsIn(rules)['default/web/tcp/80']).toHaveLength(4);
  services.slice(sliceOf('other', ['10.244.1.9'], { ports: PORTS }));
  await clock.advance(rulesDebounceMs);
  expect(reconcile).toHaveBeenCalledTimes(2);
  services.service('web', undefined);
  await clock.advance(rulesDebounceMs);
  expect(targetsIn(rules)).toEqual({});
  stop();
  expect(clock.armed).toBe(0);
});

describe('a Service that grows', () => {
  const ips = (count: number, first = 2) => Array.from({ length: count }, (_, i) => `10.244.1.${first + i}`);

  async function serviceOf(count: number, spec: object = WEB) {
    const fixture = setup();
    const endpoints = (all: string[]) => fixture.services.slice(sliceOf('web', all, { ports: PORTS }));
    fixture.services.service('web', spec);
    endpoints(ips(count));
    fixture.proxy.open(OWN);
    await fixture.clock.advance(0);
    return { ...fixture, endpoints, routed: () => targetsIn(fixture.rules)['default/web/tcp/80']!.length };
  }

  test('gets its first eight endpoints at once, and the others in one write a second', async () => {
    const { clock, reconcile, endpoints, routed, stop } = await serviceOf(0);
    for (let count = 1; count <= 100; count += 1) {
      endpoints(ips(count));
      await clock.advance(50);
      expect(routed()).toBeGreaterThanOrEqual(count <= 8 ? count : count - 20);
    }
    await clock.advance(1_000);
    expect(routed()).toBe(100);
    expect(reconcile).toHaveBeenCalledTimes(1 + 8 + 5);
    endpoints(ips(101));
    await clock.advance(rulesDebounceMs);
    stop();
    expect(clock.armed).toBe(0);
  });

  test.each<[string, (fixture: Awaited<ReturnType<typeof serviceOf>>) => void]>([
    ['a replaced endpoint', ({ endpoints }) => endpoints(ips(11, 3))],
    ['a changed Service', ({ services }) => services.service('web', { ...WEB, externalIPs: ['192.0.2.9'] })],
    ['a new Service', ({ services }) => services.service('other', { ...WEB, clusterIP: '10.96.0.8' })],
    ['a drain', ({ proxy }) => void proxy.settled()],
  ])('does not delay %s', async (_, change) => {
    const fixture = await serviceOf(10);
    fixture.endpoints(ips(11));
    await fixture.clock.advance(rulesDebounceMs);
    expect(fixture.routed()).toBe(10);
    change(fixture);
    await fixture.clock.advance(rulesDebounceMs);
    expect(fixture.routed()).toBe(11);
    fixture.stop();
  });

  test('gets the first endpoint of a Local traffic policy at once', async () => {
    const { clock, services, routed, stop } = await serviceOf(10, { ...WEB, internalTrafficPolicy: 'Local' });
    services.slice(
      sliceOf('web', [{ addresses: ['10.244.1.99'], nodeName: 'n1' }], { ports: PORTS, name: 'own' }),
    );
    await clock.advance(rulesDebounceMs);
    expect(routed()).toBe(11);
    stop();
  });
});

test('`settled` waits for the write in flight and for changes made since', async () => {
  const { clock, services, rules, reconcile, proxy, stop } = setup();
  services.service('web', WEB);
  let finishWrite = () => {};
  reconcile.mockImplementationOnce(
    () =>
      new Promise((resolve) => {
        finishWrite = () => resolve([]);
      }),
  );
  proxy.open(OWN);
  await clock.advance(0);
  const settled = jest.fn();
  void proxy.settled().then(settled);
  await clock.advance(100);
  expect(settled).not.toHaveBeenCalled();
  services.service('other', { ...WEB, clusterIP: '10.96.0.8' });
  finishWrite();
  await clock.advance(rulesDebounceMs);
  expect(settled).toHaveBeenCalledTimes(1);
  expect([...rules.routes.keys()]).toEqual(['default/other/tcp/80', 'default/web/tcp/80']);
  stop();
});

test("routes to the new zone's pods when the node's zone changes", async () => {
  const { clock, services, rules, reconcile, proxy, stop } = setup();
  services.service('web', WEB);
  const inZone = (ip: string, name: string) => ({ addresses: [ip], hints: { forZones: [{ name }] } });
  const endpoints = [inZone('10.244.1.2', 'east'), inZone('10.244.2.2', 'west')];
  services.slice(sliceOf('web', endpoints, { ports: PORTS }));
  proxy.setZone('east');
  proxy.open(OWN);
  await clock.advance(0);
  expect(targetsIn(rules)).toEqual({ 'default/web/tcp/80': ['10.244.1.2'] });
  proxy.setZone('west');
  await clock.advance(rulesDebounceMs);
  expect(targetsIn(rules)).toEqual({ 'default/web/tcp/80': ['10.244.2.2'] });
  proxy.setZone('west');
  await clock.advance(rulesDebounceMs);
  expect(reconcile).toHaveBeenCalledTimes(2);
  stop();
});

test("leaves a previous agent's rules in place until the Services are synced", async () => {
  const { clock, services, reconcile, proxy, stop } = setup();
  let markSynced = () => {};
  services.view.waitForSync = () =>
    new Promise((resolve) => {
      markSynced = resolve;
    });
  proxy.open(OWN);
  await clock.advance(60_000);
  expect(reconcile).not.toHaveBeenCalled();
  markSynced();
  await clock.advance(0);
  expect(reconcile).toHaveBeenCalledTimes(1);
  stop();
});

test('retries rejected rules with back-off, and records one Event', async () => {
  const { clock, services, rules, reconcile, events, errors, proxy, stop } = setup();
  services.service('web', WEB);
  reconcile.mockRejectedValue(new Error('no nftables here'));
  proxy.open(OWN);
  const settled = jest.fn();
  void proxy.settled().then(settled);
  await clock.advance(60_000);
  const attempts = reconcile.mock.calls.length;
  expect(attempts).toBeGreaterThan(5);
  expect(attempts).toBeLessThan(15);
  expect(errors).toEqual(['no nftables here']);
  expect(events).toEqual(['Node n1: ServiceRulesFailed: Cannot proxy Services: no nftables here']);
  expect(settled).not.toHaveBeenCalled();
  reconcile.mockRestore();
  await clock.advance(10_000);
  expect(errors).toEqual(['no nftables here', undefined]);
  expect(settled).toHaveBeenCalledTimes(1);
  expect([...rules.routes.keys()]).toEqual(['default/web/tcp/80']);
  stop();
});

test('restores rules that another program removed within one check interval', async () => {
  const { clock, services, rules, events, proxy, stop } = setup();
  services.service('web', WEB);
  proxy.open(OWN);
  await clock.advance(0);
  rules.flush();
  await clock.advance(rulesCheckMs);
  expect([...rules.routes.keys()]).toEqual(['default/web/tcp/80']);
  const message = 'Restoring pod and Service network rules that another program changed';
  expect(events).toEqual([`Node n1: ServiceRulesRestored: ${message}`]);
  await clock.advance(10 * rulesCheckMs);
  expect(events).toHaveLength(1);
  stop();
});

test('records one Event on a Service with an unsupported port', async () => {
  const { clock, services, events, proxy, stop } = setup();
  const ports = [{ port: 9, protocol: 'SCTP' }];
  services.service('web', { ...WEB, ports });
  proxy.open(OWN);
  await clock.advance(0);
  services.slice(sliceOf('web', ['10.244.1.2'], { ports: PORTS }));
  await clock.advance(1_000);
  expect(events).toEqual([
    'Service web: PortNotLed: spec.ports: port 9/SCTP is not routed to any pod: not supported',
  ]);
  stop();
});

test('records a port conflict on its Service, again before that Event expires, and then its end', async () => {
  const { clock, services, events, proxy, stop } = setup(
    (routes) => new Map(routes.size > 1 ? [['default/new', 'web has it']] : []),
  );
  const warning = 'Service new: PortConflict: web has it';
  services.service('web', WEB);
  services.service('new', { ...WEB, clusterIP: '10.96.0.8' });
  proxy.open(OWN);
  await clock.advance(60_000);
  expect(events).toEqual([warning]);
  await clock.advance(1_800_000);
  expect(events).toEqual([warning, warning]);
  services.service('web', undefined);
  await clock.advance(60_000);
  expect(events.slice(2)).toEqual([expect.stringMatching(/^Service new: PortConflictResolved: /)]);
  stop();
});

test('an agent routes from its cached Services during a partition, and reports rule failures as a condition', async () => {
  const fixture = agentFixture();
  const { clock, host } = fixture;
  const rules = newRules(clock);
  const metadata = { name: 'web', namespace: 'default' };
  host.setServiceObject({ apiVersion: 'v1', kind: 'Service', metadata, spec: WEB } as KubeObject);
  host.setServiceObject(sliceOf('web', ['10.244.1.2'], { ports: PORTS }));
  const first = await fixture.start({ packetRules: rules });
  await clock.until(first.ready);
  await clock.advance(5_000);
  expect(targetsIn(rules)).toEqual({ 'default/web/tcp/80': ['10.244.1.2'] });
  await first.stop({ leavePods: true });
  rules.flush();
  fixture.disconnect('agent-2');
  const second = await fixture.start({ packetRules: rules });
  await clock.advance(1_000);
  expect(targetsIn(rules)).toEqual({ 'default/web/tcp/80': ['10.244.1.2'] });
  fixture.reconnect('agent-2');
  await clock.until(second.ready);
  const condition = () =>
    host.nodeReports.at(-1).status.conditions.find((one: any) => one.type === 'ServicesUnavailable');
  expect(condition()).toBeUndefined();
  const reconcile = jest.spyOn(rules, 'reconcile').mockRejectedValue(new Error('no'));
  host.setServiceObject(sliceOf('web', ['10.244.1.3'], { ports: PORTS }));
  await clock.advance(1_000);
  expect(condition()).toMatchObject({ status: 'True', reason: 'RulesRefused', message: 'no' });
  reconcile.mockRestore();
  await clock.advance(10_000);
  expect(condition()).toMatchObject({ status: 'False', reason: 'RulesKept' });
  await second.stop({ leavePods: true });
  expect(clock.armed).toBe(0);
});

test('an agent with simulated rules routes to each new endpoint at once', async () => {
  const { clock, host, start } = agentFixture();
  const rules = newRules(clock);
  const metadata = { name: 'web', namespace: 'default' };
  host.setServiceObject({ apiVersion: 'v1', kind: 'Service', metadata, spec: WEB } as KubeObject);
  const agent = await start({ packetRules: rules });
  await clock.advance(1_000);
  const ips: string[] = [];
  while (ips.length < 12) {
    ips.push(`10.244.1.${10 + ips.length}`);
    host.setServiceObject(sliceOf('web', ips, { ports: PORTS }));
    await clock.advance(200);
    expect(targetsIn(rules)['default/web/tcp/80']).toEqual(ips);
  }
  await agent.stop({ leavePods: true });
});

test('an agent that starts during a partition still prefers pods in its zone', async () => {
  const fixture = agentFixture();
  const { clock, host } = fixture;
  const rules = newRules(clock);
  const routedTargets = () => targetsIn(rules)['default/web/tcp/80'];
  const setZone = (zone?: string) => {
    const labels = zone && { 'topology.kubernetes.io/zone': zone };
    host.nodeList = [{ metadata: { name: 'n1', labels }, spec: { podCIDR: OWN }, status: {} }];
  };
  const inZone = (ip: string, name: string) => ({ addresses: [ip], hints: { forZones: [{ name }] } });
  const metadata = { name: 'web', namespace: 'default' };
  host.setServiceObject({ apiVersion: 'v1', kind: 'Service', metadata, spec: WEB } as KubeObject);
  host.setServiceObject(
    sliceOf('web', [inZone('10.244.1.2', 'east'), inZone('10.244.2.2', 'west')], { ports: PORTS }),
  );
  /** Runs one agent on the previous agent's files. */
  const startAndStop = async (expected: readonly string[]) => {
    const agent = await fixture.start({ packetRules: rules, podRoutes: new MemoryPodRoutes() });
    await clock.advance(10_000);
    expect(routedTargets()).toEqual(expected);
    await agent.stop({ leavePods: true });
    rules.flush();
  };
  setZone('east');
  await startAndStop(['10.244.1.2']);
  fixture.disconnect('agent-2');
  await startAndStop(['10.244.1.2']);
  setZone();
  await startAndStop(['10.244.1.2', '10.244.2.2']);
  fixture.disconnect('agent-4');
  await startAndStop(['10.244.1.2', '10.244.2.2']);
});

test('an agent that is stopped during network setup leaves no timers running', async () => {
  const fixture = agentFixture();
  let finishSetup = () => {};
  const networkSetup = new Promise<void>((resolve) => {
    finishSetup = resolve;
  });
  const agent = await fixture.start({ podRoutes: new MemoryPodRoutes(), onPodCIDR: () => networkSetup });
  await fixture.clock.advance(1_000);
  await agent.stop({ leavePods: true });
  finishSetup();
  await fixture.clock.advance(1_000);
  expect(fixture.clock.armed).toBe(0);
});

// Before a Service's pod gets SIGTERM, every node confirms that it routes no new connections to the pod. Covers which
// nodes are awaited, the timeouts, and message loss.
import { AGENT_LIMITS } from '../../../../actors/node/agent/limits.ts';
import { ServiceDrainer } from '../../../../actors/node/agent/network/proxy/drain.ts';
import { NO_ROUTES } from '../../../../actors/node/ports/routes.ts';
import { MemoryPodRoutes } from '../../../../drivers/network/memory-routes.ts';
import { MemoryPacketRules } from '../../../../drivers/proxy/memory-rules.ts';
import type { MessageFate } from '../../../../messaging/memory/faults.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../../messaging/memory/index.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import { silentTrace } from '../../../../messaging/system/trace.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import { agentFixture, aPod } from '../../../support/fake-host.ts';
import { FakeServiceView, sliceOf } from '../../../support/fake-service-view.ts';

const { drainMs, drainUnresponsiveMs } = AGENT_LIMITS;
const PORTS = [{ name: '', port: 8080, protocol: 'TCP' }];

const endpoint = (uid: string, conditions: object = { ready: true }) => ({
  addresses: ['10.244.1.2'],
  conditions,
  nodeName: 'n1',
  targetRef: { kind: 'Pod', name: uid, namespace: 'default', uid },
});
const TERMINATING = { ready: false, serving: true, terminating: true };

/** Creates nodes, each with its own view of Services. The pod `u1` runs on the first. */
function setup(names: readonly string[], onMessage?: () => MessageFate) {
  const clock = new ManualClock();
  const random = seededRandom('drain');
  const network = memoryNetwork({ clock, random, faults: { onMessage } });
  const nodes = names.map((node) => {
    const services = new FakeServiceView();
    services.slice(sliceOf('web', [endpoint('u1')]));
    const options = {
      node,
      bus: network.bus(node),
      clock,
      trace: silentTrace,
      subjects: subjectsOf('dev'),
      services: services.view,
      limits: AGENT_LIMITS,
      otherNodes: () => names.filter((name) => name !== node),
      settled: async () => {},
    };
    const drain = new ServiceDrainer(options);
    drain.start();
    return {
      drain,
      options,
      services,
      seeTerminating: () => services.slice(sliceOf('web', [endpoint('u1', TERMINATING)])),
    };
  });
  /** Starts draining a pod. `afterMs` is set to the duration once the drain completes. */
  const leave = (uid = 'u1', maxMs = Number.POSITIVE_INFINITY) => {
    const since = clock.monotonic();
    const result: { afterMs?: number } = {};
    void nodes[0]!.drain.drainPod('default', uid, maxMs).then(() => {
      result.afterMs = clock.monotonic() - since;
    });
    return result;
  };
  return { clock, nodes, leave };
}

test('waits until every node has seen the terminating endpoint and updated its rules', async () => {
  const { clock, nodes, leave } = setup(['n1', 'n2', 'n3']);
  let write = () => {};
  nodes[2]!.options.settled = () =>
    new Promise((resolve) => {
      write = resolve;
    });
  const result = leave();
  nodes[0]!.seeTerminating();
  nodes[1]!.seeTerminating();
  await clock.advance(100);
  nodes[2]!.seeTerminating();
  await clock.advance(100);
  expect(result.afterMs).toBeUndefined();
  write();
  await clock.advance(0);
  expect(result.afterMs).toBe(200);
  expect(clock.armed).toBe(0);
});

test('does not wait for a pod that is in no Service or that all nodes have already removed', async () => {
  const { clock, nodes, leave } = setup(['n1', 'n2']);
  const other = leave('u2');
  for (const { seeTerminating } of nodes) seeTerminating();
  const left = leave();
  await clock.advance(0);
  expect([other.afterMs, left.afterMs]).toEqual([0, 0]);
});

test('waits the full timeout for an unresponsive node once, then a short one until it responds', async () => {
  const { clock, nodes, leave } = setup(['n1', 'n2']);
  nodes[0]!.seeTerminating();
  const first = leave();
  await clock.advance(60_000);
  const second = leave();
  await clock.advance(60_000);
  expect([first.afterMs, second.afterMs]).toEqual([drainMs, drainUnresponsiveMs]);
  const third = leave();
  nodes[1]!.seeTerminating();
  await clock.advance(1_000);
  nodes[1]!.services.slice(sliceOf('web', [endpoint('u1')]));
  const fourth = leave('u1', 400);
  await clock.advance(60_000);
  const fifth = leave();
  await clock.advance(60_000);
  expect([third.afterMs, fourth.afterMs, fifth.afterMs]).toEqual([0, 400, drainMs]);
  expect(clock.armed).toBe(0);
});

test('waits the full timeout again as soon as an unresponsive node sends any drain message', async () => {
  const { clock, nodes, leave } = setup(['n1', 'n2', 'n3']);
  const [one, two, three] = nodes as [(typeof nodes)[number], (typeof nodes)[number], (typeof nodes)[number]];
  one.seeTerminating();
  two.seeTerminating();
  leave();
  await clock.advance(60_000);
  const late = leave();
  await clock.advance(drainUnresponsiveMs - 1);
  three.services.slice(sliceOf('other', [endpoint('u3')]));
  void three.drain.drainPod('default', 'u3', drainMs);
  await clock.advance(1_000);
  expect(late.afterMs).toBeUndefined();
  three.seeTerminating();
  await clock.advance(0);
  expect(late.afterMs).toBe(drainUnresponsiveMs - 1 + 1_000);
});

test('waits for a slow node even though another node is unresponsive', async () => {
  const { clock, nodes, leave } = setup(['n1', 'n2', 'n3']);
  nodes[0]!.seeTerminating();
  nodes[1]!.seeTerminating();
  leave();
  await clock.advance(60_000);
  nodes[1]!.services.slice(sliceOf('web', [endpoint('u1')]));
  const result = leave();
  await clock.advance(drainUnresponsiveMs + 10);
  expect(result.afterMs).toBeUndefined();
  nodes[1]!.seeTerminating();
  await clock.advance(0);
  expect(result.afterMs).toBe(drainUnresponsiveMs + 10);
});

test("reads each of a pod's many Services only once, when it changes", async () => {
  const { clock, nodes, leave } = setup(['n1']);
  const [{ services, seeTerminating }] = nodes as [(typeof nodes)[number]];
  const other = { ...endpoint('u2'), addresses: ['10.244.2.2'], nodeName: 'n2' };
  const names = Array.from({ length: 100 }, (_, index) => `s${index}`);
  for (const name of names) services.slice(sliceOf(name, [endpoint('u1'), other]));
  const result = leave();
  seeTerminating();
  services.lookups = 0;
  for (const name of names) {
    expect(result.afterMs).toBeUndefined();
    services.slice(sliceOf(name, [endpoint('u1', TERMINATING), other]));
    await clock.advance(1);
  }
  expect([result.afterMs, services.lookups]).toEqual([names.length - 1, names.length]);
});

test('times out if the endpoint is never removed, without marking any node as unresponsive', async () => {
  const { clock, nodes, leave } = setup(['n1', 'n2']);
  const first = leave();
  await clock.advance(60_000);
  nodes[0]!.seeTerminating();
  const second = leave();
  await clock.advance(1_000);
  nodes[1]!.seeTerminating();
  await clock.advance(1_000);
  expect([first.afterMs, second.afterMs]).toEqual([drainMs, 1_000]);
});

test.each<[string, object, object, number]>([
  [
    'has externalTrafficPolicy Local',
    { type: 'NodePort', externalTrafficPolicy: 'Local' },
    TERMINATING,
    drainMs,
  ],
  ['has internalTrafficPolicy Local', { internalTrafficPolicy: 'Local' }, TERMINATING, drainMs],
  ['publishes unready addresses', { publishNotReadyAddresses: true }, { ...TERMINATING, ready: true }, 0],
  ['has default policies', {}, TERMINATING, 0],
])(
  "drains a node's only pod, with others elsewhere, when the Service %s",
  async (_what, policy, endpointConditions, afterMs) => {
    const { clock, nodes, leave } = setup(['n1', 'n2']);
    const other = { ...endpoint('u2'), addresses: ['10.244.2.2'], nodeName: 'n2' };
    for (const { services } of nodes) {
      services.service('web', { clusterIP: '10.96.0.7', ports: [{ port: 80 }], ...policy });
      services.slice(sliceOf('web', [endpoint('u1', endpointConditions), other], { ports: PORTS }));
    }
    const result = leave();
    await clock.advance(60_000);
    expect(result.afterMs).toBe(afterMs);
  },
);

test('with a Local policy, finishes draining as soon as another local pod is ready', async () => {
  const { clock, nodes, leave } = setup(['n1']);
  const { services } = nodes[0]!;
  const other = { ...endpoint('u2'), addresses: ['10.244.2.2'], nodeName: 'n2' };
  const next = { ...endpoint('u3'), addresses: ['10.244.1.3'] };
  const spec = { clusterIP: '10.96.0.7', ports: [{ port: 80 }], internalTrafficPolicy: 'Local' };
  services.service('web', spec);
  services.slice(sliceOf('web', [endpoint('u1', TERMINATING), other], { ports: PORTS }));
  const result = leave();
  await clock.advance(1_000);
  expect(result.afterMs).toBeUndefined();
  services.slice(sliceOf('web', [endpoint('u1', TERMINATING), other, next], { ports: PORTS }));
  await clock.advance(0);
  expect(result.afterMs).toBe(1_000);
});

test('does not delay the last pod of a Service with a Local policy', async () => {
  const { clock, nodes, leave } = setup(['n1']);
  const { services } = nodes[0]!;
  services.service('web', { clusterIP: '10.96.0.7', ports: [{ port: 80 }], internalTrafficPolicy: 'Local' });
  services.slice(sliceOf('web', [endpoint('u1', TERMINATING)], { ports: PORTS }));
  const result = leave();
  await clock.advance(0);
  expect(result.afterMs).toBe(0);
});

test('tolerates lost, duplicated and delayed requests and replies', async () => {
  const random = seededRandom('fate');
  const fate = (): MessageFate => {
    const draw = random.below(3);
    return draw === 0 ? 'drop' : draw === 1 ? { copies: 2, delayMs: random.below(50) } : 'deliver';
  };
  const { clock, nodes, leave } = setup(['n1', 'n2', 'n3', 'n4'], fate);
  for (const { seeTerminating } of nodes) seeTerminating();
  const result = leave();
  await clock.advance(drainMs);
  expect(result.afterMs).toBeGreaterThan(0);
  expect(result.afterMs).toBeLessThan(drainMs);
});

test.each([
  ['proxies Services', true],
  ['uses an external network', false],
])('an agent that %s stops containers after the drain, or immediately if forced', async (_, isProxying) => {
  const fixture = agentFixture();
  const { clock, host, runtime } = fixture;
  const addressing = { addresses: ['192.168.0.1'], podNetwork: '10.244.0.0/16' };
  const packetRules = new MemoryPacketRules({ clock, random: seededRandom('rules'), ...addressing });
  const agent = await fixture.start(
    isProxying ? { packetRules, podRoutes: new MemoryPodRoutes() } : { podRoutes: NO_ROUTES },
  );
  await clock.until(agent.ready);
  const metadata = { name: 'web', namespace: 'default' };
  const spec = { clusterIP: '10.96.0.7', ports: [{ port: 80 }] };
  host.setServiceObject({ apiVersion: 'v1', kind: 'Service', metadata, spec } as KubeObject);
  const stop = jest.spyOn(runtime, 'stopContainer');
  const [one, two, free] = [aPod('one'), aPod('two'), aPod('free')];
  const setEndpoints = (conditions?: object) => {
    const endpoints = [one, two].map(({ metadata }) => endpoint(metadata.uid!, conditions));
    host.setServiceObject(sliceOf('web', endpoints, { ports: PORTS }));
  };
  for (const pod of [one, two, free]) await clock.until(host.run(pod));
  setEndpoints();
  await clock.advance(1_000);
  await clock.until(host.stop(free));
  await clock.advance(1);
  expect(stop).toHaveBeenCalledTimes(1);
  await clock.until(host.stop(one));
  await clock.until(host.stop(two, 0));
  await clock.advance(500);
  expect(stop).toHaveBeenCalledTimes(2);
  setEndpoints(TERMINATING);
  await clock.advance(AGENT_LIMITS.rulesDebounceMs);
  expect(stop).toHaveBeenCalledTimes(3);
  expect(stop.mock.calls.map(([, graceSeconds]) => graceSeconds)).toEqual([30, 0, 30]);
  await agent.stop({ leavePods: true });
  expect(clock.armed).toBe(0);
});

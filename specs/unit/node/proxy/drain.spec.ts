// Before a Service's pod gets SIGTERM, every node confirms that it routes no new connections to the pod. Covers which
// nodes are awaited, the timeouts, and message loss.
import { AGENT_LIMITS } from '../../../../actors/node/agent/limits.ts';
import { Drain } from '../../../../actors/node/agent/network/proxy/drain.ts';
import { MemoryPodRoutes } from '../../../../actors/node/drivers/network/memory-routes.ts';
import { NO_ROUTES } from '../../../../actors/node/drivers/network/routes.ts';
import { MemoryPacketRules } from '../../../../actors/node/drivers/proxy/memory-rules.ts';
import type { MessageFate } from '../../../../messaging/memory/faults.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../../messaging/memory/index.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import { silentTrace } from '../../../../messaging/system/trace.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import { aPod, stage } from '../../../support/fake-host.ts';
import { ServiceScene, sliceOf } from '../../../support/service-scene.ts';

const { drainMs, drainSilentMs } = AGENT_LIMITS;
const PORTS = [{ name: '', port: 8080, protocol: 'TCP' }];

const endpoint = (uid: string, conditions: object = { ready: true }) => ({
  addresses: ['10.244.1.2'],
  conditions,
  nodeName: 'n1',
  targetRef: { kind: 'Pod', name: uid, namespace: 'default', uid },
});
const ENDING = { ready: false, serving: true, terminating: true };

/** Creates nodes, each with its own view of Services. The pod `u1` runs on the first. */
function scene(names: readonly string[], onMessage?: () => MessageFate) {
  const clock = new ManualClock();
  const random = seededRandom('drain');
  const network = memoryNetwork({ clock, random, faults: { onMessage } });
  const nodes = names.map((node) => {
    const services = new ServiceScene();
    services.slice(sliceOf('web', [endpoint('u1')]));
    const options = {
      node,
      bus: network.bus(node),
      clock,
      trace: silentTrace,
      subjects: subjectsOf('dev'),
      services: services.view,
      limits: AGENT_LIMITS,
      others: () => names.filter((name) => name !== node),
      settled: async () => {},
    };
    const drain = new Drain(options);
    drain.start();
    return {
      drain,
      options,
      services,
      hears: () => services.slice(sliceOf('web', [endpoint('u1', ENDING)])),
    };
  });
  /** Starts draining a pod. `afterMs` is set to the duration once the drain completes. */
  const leave = (uid = 'u1', mostMs = Number.POSITIVE_INFINITY) => {
    const since = clock.monotonic();
    const told: { afterMs?: number } = {};
    void nodes[0]!.drain.leave('default', uid, mostMs).then(() => {
      told.afterMs = clock.monotonic() - since;
    });
    return told;
  };
  return { clock, nodes, leave };
}

test("waits until every node has seen the terminating endpoint and updated its rules", async () => {
  const { clock, nodes, leave } = scene(['n1', 'n2', 'n3']);
  let write = () => {};
  nodes[2]!.options.settled = () =>
    new Promise((resolve) => {
      write = resolve;
    });
  const told = leave();
  nodes[0]!.hears();
  nodes[1]!.hears();
  await clock.advance(100);
  nodes[2]!.hears();
  await clock.advance(100);
  expect(told.afterMs).toBeUndefined();
  write();
  await clock.advance(0);
  expect(told.afterMs).toBe(200);
  expect(clock.armed).toBe(0);
});

test("does not wait for a pod that is in no Service or that all nodes have already removed", async () => {
  const { clock, nodes, leave } = scene(['n1', 'n2']);
  const other = leave('u2');
  for (const { hears } of nodes) hears();
  const left = leave();
  await clock.advance(0);
  expect([other.afterMs, left.afterMs]).toEqual([0, 0]);
});

test("waits the full timeout for an unresponsive node once, then a short one until it responds", async () => {
  const { clock, nodes, leave } = scene(['n1', 'n2']);
  nodes[0]!.hears();
  const first = leave();
  await clock.advance(60_000);
  const second = leave();
  await clock.advance(60_000);
  expect([first.afterMs, second.afterMs]).toEqual([drainMs, drainSilentMs]);
  const third = leave();
  nodes[1]!.hears();
  await clock.advance(1_000);
  nodes[1]!.services.slice(sliceOf('web', [endpoint('u1')]));
  const fourth = leave('u1', 400);
  await clock.advance(60_000);
  const fifth = leave();
  await clock.advance(60_000);
  expect([third.afterMs, fourth.afterMs, fifth.afterMs]).toEqual([0, 400, drainMs]);
  expect(clock.armed).toBe(0);
});

test("waits the full timeout again as soon as an unresponsive node sends any drain message", async () => {
  const { clock, nodes, leave } = scene(['n1', 'n2', 'n3']);
  const [one, two, three] = nodes as [(typeof nodes)[number], (typeof nodes)[number], (typeof nodes)[number]];
  one.hears();
  two.hears();
  leave();
  await clock.advance(60_000);
  const late = leave();
  await clock.advance(drainSilentMs - 1);
  three.services.slice(sliceOf('other', [endpoint('u3')]));
  void three.drain.leave('default', 'u3', drainMs);
  await clock.advance(1_000);
  expect(late.afterMs).toBeUndefined();
  three.hears();
  await clock.advance(0);
  expect(late.afterMs).toBe(drainSilentMs - 1 + 1_000);
});

test("waits for a slow node even though another node is unresponsive", async () => {
  const { clock, nodes, leave } = scene(['n1', 'n2', 'n3']);
  nodes[0]!.hears();
  nodes[1]!.hears();
  leave();
  await clock.advance(60_000);
  nodes[1]!.services.slice(sliceOf('web', [endpoint('u1')]));
  const told = leave();
  await clock.advance(drainSilentMs + 10);
  expect(told.afterMs).toBeUndefined();
  nodes[1]!.hears();
  await clock.advance(0);
  expect(told.afterMs).toBe(drainSilentMs + 10);
});

test("reads each of a pod's many Services only once, when it changes", async () => {
  const { clock, nodes, leave } = scene(['n1']);
  const [{ services, hears }] = nodes as [(typeof nodes)[number]];
  const other = { ...endpoint('u2'), addresses: ['10.244.2.2'], nodeName: 'n2' };
  const names = Array.from({ length: 100 }, (_, index) => `s${index}`);
  for (const name of names) services.slice(sliceOf(name, [endpoint('u1'), other]));
  const told = leave();
  hears();
  services.looked = 0;
  for (const name of names) {
    expect(told.afterMs).toBeUndefined();
    services.slice(sliceOf(name, [endpoint('u1', ENDING), other]));
    await clock.advance(1);
  }
  expect([told.afterMs, services.looked]).toEqual([names.length - 1, names.length]);
});

test("times out if the endpoint is never removed, without marking any node as unresponsive", async () => {
  const { clock, nodes, leave } = scene(['n1', 'n2']);
  const first = leave();
  await clock.advance(60_000);
  nodes[0]!.hears();
  const second = leave();
  await clock.advance(1_000);
  nodes[1]!.hears();
  await clock.advance(1_000);
  expect([first.afterMs, second.afterMs]).toEqual([drainMs, 1_000]);
});

test.each<[string, object, object, number]>([
  ['keeps packets from outside there', { type: 'NodePort', externalTrafficPolicy: 'Local' }, ENDING, drainMs],
  ['keeps packets from inside there', { internalTrafficPolicy: 'Local' }, ENDING, drainMs],
  ['calls all its pods ready', { publishNotReadyAddresses: true }, { ...ENDING, ready: true }, 0],
  ['has nothing unusual', {}, ENDING, 0],
])(
  "drains a node's only pod, with others elsewhere, when the Service %s",
  async (_what, policy, ending, afterMs) => {
    const { clock, nodes, leave } = scene(['n1', 'n2']);
    const other = { ...endpoint('u2'), addresses: ['10.244.2.2'], nodeName: 'n2' };
    for (const { services } of nodes) {
      services.service('web', { clusterIP: '10.96.0.7', ports: [{ port: 80 }], ...policy });
      services.slice(sliceOf('web', [endpoint('u1', ending), other], { ports: PORTS }));
    }
    const told = leave();
    await clock.advance(60_000);
    expect(told.afterMs).toBe(afterMs);
  },
);

test("with a Local policy, finishes draining as soon as another local pod is ready", async () => {
  const { clock, nodes, leave } = scene(['n1']);
  const { services } = nodes[0]!;
  const other = { ...endpoint('u2'), addresses: ['10.244.2.2'], nodeName: 'n2' };
  const next = { ...endpoint('u3'), addresses: ['10.244.1.3'] };
  const spec = { clusterIP: '10.96.0.7', ports: [{ port: 80 }], internalTrafficPolicy: 'Local' };
  services.service('web', spec);
  services.slice(sliceOf('web', [endpoint('u1', ENDING), other], { ports: PORTS }));
  const told = leave();
  await clock.advance(1_000);
  expect(told.afterMs).toBeUndefined();
  services.slice(sliceOf('web', [endpoint('u1', ENDING), other, next], { ports: PORTS }));
  await clock.advance(0);
  expect(told.afterMs).toBe(1_000);
});

test("does not delay the last pod of a Service with a Local policy", async () => {
  const { clock, nodes, leave } = scene(['n1']);
  const { services } = nodes[0]!;
  services.service('web', { clusterIP: '10.96.0.7', ports: [{ port: 80 }], internalTrafficPolicy: 'Local' });
  services.slice(sliceOf('web', [endpoint('u1', ENDING)], { ports: PORTS }));
  const told = leave();
  await clock.advance(0);
  expect(told.afterMs).toBe(0);
});

test("tolerates lost, duplicated and delayed requests and replies", async () => {
  const random = seededRandom('fate');
  const fate = (): MessageFate => {
    const draw = random.below(3);
    return draw === 0 ? 'drop' : draw === 1 ? { copies: 2, delayMs: random.below(50) } : 'deliver';
  };
  const { clock, nodes, leave } = scene(['n1', 'n2', 'n3', 'n4'], fate);
  for (const { hears } of nodes) hears();
  const told = leave();
  await clock.advance(drainMs);
  expect(told.afterMs).toBeGreaterThan(0);
  expect(told.afterMs).toBeLessThan(drainMs);
});

test.each([
  ['leads packets', true],
  ['has somebody else’s network', false],
])(
  "an agent that %s stops containers after the drain, or immediately if forced",
  async (_, isLeading) => {
    const all = stage();
    const { clock, host, runtime } = all;
    const place = { addresses: ['192.168.0.1'], podNetwork: '10.244.0.0/16' };
    const packets = new MemoryPacketRules({ clock, random: seededRandom('rules'), ...place });
    const agent = await all.start(
      isLeading ? { packets, routes: new MemoryPodRoutes() } : { routes: NO_ROUTES },
    );
    await clock.until(agent.ready);
    const metadata = { name: 'web', namespace: 'default' };
    const spec = { clusterIP: '10.96.0.7', ports: [{ port: 80 }] };
    host.show({ apiVersion: 'v1', kind: 'Service', metadata, spec } as KubeObject);
    const stop = jest.spyOn(runtime, 'stopContainer');
    const [one, two, free] = [aPod('one'), aPod('two'), aPod('free')];
    const shown = (conditions?: object) => {
      const ends = [one, two].map(({ metadata }) => endpoint(metadata.uid!, conditions));
      host.show(sliceOf('web', ends, { ports: PORTS }));
    };
    for (const pod of [one, two, free]) await clock.until(host.run(pod));
    shown();
    await clock.advance(1_000);
    await clock.until(host.stop(free));
    await clock.advance(1);
    expect(stop).toHaveBeenCalledTimes(1);
    await clock.until(host.stop(one));
    await clock.until(host.stop(two, 0));
    await clock.advance(500);
    expect(stop).toHaveBeenCalledTimes(2);
    shown(ENDING);
    await clock.advance(AGENT_LIMITS.packetsSoonMs);
    expect(stop).toHaveBeenCalledTimes(3);
    expect(stop.mock.calls.map(([, graceSeconds]) => graceSeconds)).toEqual([30, 0, 30]);
    await agent.stop({ leavePods: true });
    expect(clock.armed).toBe(0);
  },
);

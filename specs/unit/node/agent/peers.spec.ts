// A node's routes to the pod CIDRs of other nodes, on the memory network and the manual clock.

import { AgentClient } from '../../../../actors/node/agent/api/agent-client.ts';
import { AGENT_LIMITS } from '../../../../actors/node/agent/limits.ts';
import { Peers } from '../../../../actors/node/agent/network/peers.ts';
import type { PodRoutes } from '../../../../actors/node/ports/routes.ts';
import { MemoryPodRoutes } from '../../../../drivers/network/memory-routes.ts';
import { encode, respondError } from '../../../../messaging/envelope.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';
import { memoryNetwork } from '../../../../messaging/memory/network.ts';
import { seededRandom } from '../../../../messaging/memory/seeded-random.ts';
import type { Message } from '../../../../messaging/ports.ts';
import { parseApi, subjectsOf } from '../../../../messaging/subjects.ts';
import { silentTrace } from '../../../../messaging/system/trace.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { agentFixture } from '../../../support/fake-host.ts';

const ADDRESS = '192.0.2.1';

/** A fake API with a mutable set of nodes, which counts the requests that it receives. */
function setup(more: { routes?: PodRoutes; pageSize?: number } = {}) {
  const clock = new ManualClock();
  const random = seededRandom('peers');
  const disconnected = new Set<string>();
  const network = memoryNetwork({
    clock,
    random,
    faults: { connected: (client) => !disconnected.has(client) },
  });
  const subjects = subjectsOf('dev');
  const host = network.bus('host');
  const nodes = new Map<string, object>();
  const requestCounts = { get: 0, list: 0 };
  const { pageSize = 100 } = more;
  const handle = (message: Message) => {
    const { verb, plural, name } = parseApi(message.subject);
    expect(plural).toBe('nodes');
    requestCounts[verb as 'get' | 'list'] += 1;
    if (verb === 'get') {
      const node = nodes.get(name);
      if (!node) throw new TroupeError('NOT_FOUND', `nodes "${name}" not found`);
      return node;
    }
    const { continue: mark = '0' } = JSON.parse(message.headers['Troupe-Options'] ?? '{}');
    const end = Number(mark) + pageSize;
    const items = [...nodes.values()].slice(Number(mark), end);
    return { items, metadata: end < nodes.size ? { continue: String(end) } : {} };
  };
  host.subscribe(subjects.fromNodes.api, (message) => {
    try {
      message.respond(encode(handle(message)));
    } catch (error) {
      respondError(message, error as TroupeError);
    }
  });
  const bus = network.bus('agent');
  const world = { clock, random, bus, store: network.store('agent'), trace: silentTrace };
  const limits = AGENT_LIMITS;
  const client = new AgentClient({ world, cluster: 'dev', node: 'n1', shards: 64, limits });
  const routes = more.routes ?? new MemoryPodRoutes();
  const recordedEvents: string[] = [];
  const recordEvent = (_about: object, { reason, message }: { reason: string; message: string }) =>
    recordedEvents.push(`${reason}: ${message}`);
  const shared = {
    node: 'n1',
    address: ADDRESS,
    client,
    bus,
    clock,
    random,
    trace: silentTrace,
    recordEvent,
    limits,
  };
  const zones: (string | undefined)[] = [];
  const peers = new Peers({ ...shared, routes, onRefreshed: (zone) => zones.push(zone) });
  return {
    clock,
    peers,
    nodes,
    requestCounts,
    recordedEvents,
    zones,
    routeList: async () => (await routes.list()).map(({ podCIDR, via }) => `${podCIDR} via ${via}`),
    put(name: string, third: number, address: string, labels: Readonly<Record<string, string>> = {}) {
      const metadata = { name, labels };
      const spec = { podCIDR: `10.244.${third}.0/24` };
      const status = { addresses: [{ type: 'InternalIP', address }], nodeInfo: { bootID: `of-${name}` } };
      nodes.set(name, { metadata, spec, status });
    },
    drop: (name: string) => nodes.delete(name),
    announce(name: string, fact: string) {
      host.publish(subjects.fact({ plural: 'nodes', namespace: '', name }, fact), encode({}));
    },
    reachable(isReachable: boolean) {
      if (isReachable) disconnected.delete('agent');
      else disconnected.add('agent');
      network.refresh();
    },
  };
}

test('lists the existing nodes page by page at startup', async () => {
  const { peers, put, clock, routeList, requestCounts } = setup({ pageSize: 2 });
  for (const [index, name] of ['n1', 'n2', 'n3', 'n4'].entries()) put(name, index, `192.0.2.${index + 1}`);
  peers.start('10.244.0.0/24');
  await clock.advance(100);
  expect(await routeList()).toEqual([
    '10.244.1.0/24 via 192.0.2.2',
    '10.244.2.0/24 via 192.0.2.3',
    '10.244.3.0/24 via 192.0.2.4',
  ]);
  expect(requestCounts).toEqual({ list: 2, get: 0 });
  peers.stop();
});

test('updates a route on a node fact, with one get request for that node', async () => {
  const { peers, put, drop, clock, routeList, requestCounts, announce } = setup();
  put('n1', 0, ADDRESS);
  peers.start('10.244.0.0/24');
  await clock.advance(100);
  put('n2', 1, '192.0.2.2');
  announce('n2', 'created');
  announce('n2', 'ready');
  await clock.advance(200);
  expect(await routeList()).toEqual(['10.244.1.0/24 via 192.0.2.2']);
  put('n2', 1, '192.0.2.9');
  announce('n2', 'changed');
  await clock.advance(200);
  expect(await routeList()).toEqual(['10.244.1.0/24 via 192.0.2.9']);
  drop('n2');
  announce('n2', 'deleted');
  await clock.advance(200);
  expect(await routeList()).toEqual([]);
  expect(requestCounts).toEqual({ list: 1, get: 3 });
  peers.stop();
});

test("tracks the node's own zone, including changes", async () => {
  const { peers, put, clock, zones, announce } = setup();
  const inZone = (zone: string) => ({ 'topology.kubernetes.io/zone': zone });
  put('n1', 0, ADDRESS, inZone('east'));
  put('n2', 1, '192.0.2.2', inZone('north'));
  peers.start('10.244.0.0/24');
  await clock.advance(100);
  put('n1', 0, ADDRESS, inZone('west'));
  announce('n1', 'changed');
  await clock.advance(200);
  expect(zones).toEqual(['east', 'west']);
  peers.stop();
});

test('a continuous stream of facts does not delay the sync', async () => {
  const { peers, put, clock, routeList, announce } = setup();
  peers.start('10.244.0.0/24');
  await clock.advance(100);
  put('n2', 1, '192.0.2.2');
  for (let turn = 0; turn < 10; turn += 1) {
    announce('n2', 'changed');
    await clock.advance(50);
  }
  expect(await routeList()).toEqual(['10.244.1.0/24 via 192.0.2.2']);
  peers.stop();
});

test('sends one list request instead of many gets when many nodes change', async () => {
  const { peers, put, clock, routeList, requestCounts, announce } = setup();
  peers.start('10.244.0.0/24');
  await clock.advance(100);
  for (let index = 2; index < 42; index += 1) {
    put(`n${index}`, index, `192.0.2.${index}`);
    announce(`n${index}`, 'ready');
  }
  await clock.advance(500);
  expect(await routeList()).toHaveLength(40);
  expect(requestCounts).toEqual({ list: 2, get: 0 });
  peers.stop();
});

test('detects a change whose fact was lost within 45 s, or within seconds after a reconnect', async () => {
  const { peers, put, drop, clock, routeList, reachable } = setup();
  put('n2', 1, '192.0.2.2');
  peers.start('10.244.0.0/24');
  await clock.advance(100);
  drop('n2');
  await clock.advance(46_000);
  expect(await routeList()).toEqual([]);
  reachable(false);
  put('n3', 2, '192.0.2.3');
  await clock.advance(100_000);
  reachable(true);
  peers.onReconnect();
  await clock.advance(2_200);
  expect(await routeList()).toEqual(['10.244.2.0/24 via 192.0.2.3']);
  peers.stop();
});

test('keeps the routes while the cluster is unreachable', async () => {
  const { peers, put, clock, routeList, reachable } = setup();
  put('n2', 1, '192.0.2.2');
  peers.start('10.244.0.0/24');
  await clock.advance(100);
  reachable(false);
  await clock.advance(300_000);
  expect(await routeList()).toEqual(['10.244.1.0/24 via 192.0.2.2']);
  peers.stop();
});

test('records one Event when routes cannot be created, and retries with back-off', async () => {
  const memory = new MemoryPodRoutes();
  let isBroken = true;
  const tries: number[] = [];
  const routes: PodRoutes = {
    segments: () => memory.segments(),
    list: () => memory.list(),
    foreign: (ranges) => memory.foreign(ranges),
    reconcile: async (...kept) => {
      tries.push(clock.monotonic());
      if (isBroken) throw new TroupeError('SETUP', 'ip: no more room');
      await memory.reconcile(...kept);
    },
  };
  const stage = setup({ routes });
  const { peers, put, clock, recordedEvents, routeList } = stage;
  put('n2', 1, '192.0.2.2');
  peers.start('10.244.0.0/24');
  await clock.advance(60_000);
  expect(recordedEvents).toEqual([
    'FailedToCreateRoute: Could not create routes to the pods of other nodes: ip: no more room',
  ]);
  const waits = tries.slice(1).map((at, index) => at - tries[index]!);
  expect(waits.length).toBeGreaterThan(5);
  expect(waits.every((ms, index) => index === 0 || ms >= waits[index - 1]! - 50)).toBe(true);
  isBroken = false;
  await clock.advance(11_000);
  expect(await routeList()).toEqual(['10.244.1.0/24 via 192.0.2.2']);
  expect(recordedEvents).toHaveLength(1);
  peers.stop();
});

test('warns about a conflicting route once, and again only if it reappears', async () => {
  const routes = new MemoryPodRoutes();
  const { peers, put, clock, recordedEvents } = setup({ routes });
  put('n2', 1, '192.0.2.2');
  peers.start('10.244.0.0/24');
  await clock.advance(100);
  expect(recordedEvents).toEqual([]);
  const others = ['10.244.1.0/24', '10.244.9.0/24'];
  routes.others = others;
  await clock.advance(100_000);
  const warning =
    'FailedToCreateRoute: Could not create routes to the pods of other nodes: conflicting routes take precedence: 10.244.1.0/24';
  expect(recordedEvents).toEqual([warning]);
  routes.others = [];
  await clock.advance(46_000);
  expect(recordedEvents).toEqual([warning]);
  routes.others = others;
  await clock.advance(46_000);
  expect(recordedEvents).toEqual([warning, warning]);
  peers.stop();
});

test('warns about a duplicate node address once, and again only if it reappears', async () => {
  const { peers, put, clock, recordedEvents, routeList } = setup();
  put('n1', 0, ADDRESS);
  put('n2', 1, ADDRESS);
  put('n3', 2, '192.0.2.3');
  peers.start('10.244.0.0/24');
  await clock.advance(100_000);
  expect(await routeList()).toEqual(['10.244.2.0/24 via 192.0.2.3']);
  const warning =
    "FailedToCreateRoute: Could not create routes to the pods of other nodes: this node's address, 192.0.2.1, " +
    'is also used by n2: give each machine a unique address with --node-ip';
  expect(recordedEvents).toEqual([warning]);
  put('n2', 1, '192.0.2.2');
  await clock.advance(46_000);
  expect(await routeList()).toHaveLength(2);
  put('n2', 1, ADDRESS);
  await clock.advance(46_000);
  expect(recordedEvents).toEqual([warning, warning]);
  peers.stop();
});

test('sends no requests and changes no routes after it is stopped', async () => {
  const { peers, put, clock, routeList, requestCounts, announce } = setup();
  put('n2', 1, '192.0.2.2');
  peers.start('10.244.0.0/24');
  await clock.advance(100);
  peers.stop();
  announce('n2', 'deleted');
  peers.onReconnect();
  await clock.advance(300_000);
  expect(requestCounts.list + requestCounts.get).toBe(1);
  expect(await routeList()).toEqual(['10.244.1.0/24 via 192.0.2.2']);
});

test('an agent creates routes once it has a pod CIDR, and keeps them when it restarts without NATS', async () => {
  const fixture = agentFixture();
  const routes = new MemoryPodRoutes(['192.168.0.0/24']);
  const addresses = [{ type: 'InternalIP', address: '192.168.0.2' }];
  fixture.host.nodeList = [
    { metadata: { name: 'n2' }, spec: { podCIDR: '10.244.2.0/24' }, status: { addresses } },
  ];
  const agent = await fixture.start({ podRoutes: routes });
  await fixture.clock.until(agent.ready);
  await fixture.clock.advance(500);
  const kept = [{ podCIDR: '10.244.2.0/24', via: '192.168.0.2', how: 'direct' }];
  expect(await routes.list()).toEqual(kept);
  await agent.stop({ leavePods: true });
  fixture.disconnect('agent-2');
  const next = await fixture.start({ podRoutes: routes });
  await fixture.clock.advance(60_000);
  expect(await routes.list()).toEqual(kept);
  await next.stop({ leavePods: true });
});

test('a late, unready or deleted node is lost, even without a fact', async () => {
  const { peers, nodes, clock } = setup();
  for (const [name, types] of Object.entries({
    live: ['Ready'],
    late: ['Ready', 'HeartbeatLate'],
    unready: [],
  }))
    nodes.set(name, { status: { conditions: types.map((type) => ({ type, status: 'True' })) } });
  const answers = Promise.all([...nodes.keys(), 'deleted'].map((name) => peers.isLost(name)));
  expect(await clock.until(answers)).toEqual([false, true, true, true]);
});

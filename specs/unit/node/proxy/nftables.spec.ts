// The generated nftables input: a change to one of 1,000 Services touches only that Service. Also covers stale UDP
// flows.

import type { PortRoute } from '../../../../actors/node/ports/proxy.ts';
import { nftChangeScript } from '../../../../drivers/network/nftables/change.ts';
import { buildTableContent, emptyContent } from '../../../../drivers/network/nftables/content.ts';
import {
  mayLeaveStaleFlows,
  staleFlows,
  udpFrontendsOf,
} from '../../../../drivers/network/nftables/flows.ts';
import { MemoryPacketRules } from '../../../../drivers/proxy/memory-rules.ts';
import { ManualClock, seededRandom } from '../../../../messaging/memory/index.ts';
import { portRoute, routesById } from '../../../support/port-routes.ts';

const NETWORK = { podNetwork: '10.244.0.0/16', ownCIDR: '10.244.1.0/24' };

function route(index: number, more: Partial<PortRoute> = {}): PortRoute {
  const targets = Array.from({ length: 10 }, (_, pod) => ({
    ip: `10.244.${2 + Math.floor(index / 25)}.${1 + (index % 25) * 10 + pod}`,
    port: 80,
    isLocal: false,
  }));
  const clusterIP = `10.96.${Math.floor(index / 250)}.${1 + (index % 250)}`;
  return portRoute(`s${index}`, { clusterIP, targets, ...more });
}

// The kernel removes a rule's map slightly before the rule itself.
test.each([
  ['dnat ip to 10.244.2.71:80', {}],
  ['goto ep/default/s7/tcp/80/10.244.2.71/80', { affinitySeconds: 60 }],
])('routes a packet with a fallback rule when the map is empty: %s', (end, more) => {
  const lines = nftChangeScript(
    't',
    emptyContent(),
    buildTableContent(routesById([route(7, more)]), NETWORK),
  ).split('\n');
  const routingRules = lines.filter((line) => line.startsWith('add rule ip t svc/'));
  expect(routingRules.at(-2)).toMatch(/ v?map \{ /);
  expect(routingRules.at(-1)).toContain(` ${end} `);
});

describe('one change among 1,000 Services of 10 endpoints', () => {
  const thousand = Array.from({ length: 1_000 }, (_, index) => route(index));
  const before = buildTableContent(routesById(thousand), NETWORK);
  const change = (index: number, after: PortRoute | undefined) => {
    const routes = [...thousand];
    routes.splice(index, 1, ...(after ? [after] : []));
    return nftChangeScript('t', before, buildTableContent(routesById(routes), NETWORK))
      .split('\n')
      .filter(Boolean);
  };

  test('writes nothing if nothing changed', () => {
    expect(change(7, { ...thousand[7]! })).toEqual([]);
  });

  test("removing an endpoint rewrites only the Service's chain", () => {
    const lines = change(7, { ...thousand[7]!, targets: thousand[7]!.targets.slice(1) });
    expect(lines).toHaveLength(4);
    for (const line of lines) expect(line).toMatch(/^(flush chain|add rule) ip t svc\/default\/s7\/tcp\/80/);
    expect(lines.at(-2)).toContain('numgen random mod 9 map { 0 : 10.244.2.72 . 80, ');
  });

  test('removing the last endpoint deletes the chain and rejects the address', () => {
    expect(change(7, { ...thousand[7]!, targets: [] })).toEqual([
      'delete element ip t service-ips { 10.96.0.8 . tcp . 80 }',
      'add element ip t refused-ips { 10.96.0.8 . tcp . 80 : goto refuse }',
      'flush chain ip t svc/default/s7/tcp/80',
      'delete chain ip t svc/default/s7/tcp/80',
    ]);
  });

  test('deleting a Service removes only its own elements and chain', () => {
    expect(change(7, undefined)).toEqual([
      'delete element ip t service-ips { 10.96.0.8 . tcp . 80 }',
      'delete element ip t cluster-ips { 10.96.0.8 }',
      'flush chain ip t svc/default/s7/tcp/80',
      'delete chain ip t svc/default/s7/tcp/80',
    ]);
  });

  test('changing the affinity timeout replaces the sets, which cannot be modified', () => {
    const targets = [{ ip: '10.244.1.9', port: 80, isLocal: true }];
    const withAffinity = (affinitySeconds: number) =>
      buildTableContent(routesById([route(1, { targets, affinitySeconds })]), NETWORK);
    const lines = nftChangeScript('t', withAffinity(10), withAffinity(20)).split('\n');
    expect(lines[0]).toBe(
      'add set ip t stay/default/s1/tcp/80/10.244.1.9/80/20 { type ipv4_addr; flags dynamic,timeout; timeout 20s; size 65535; }',
    );
    expect(lines.at(-2)).toBe('delete set ip t stay/default/s1/tcp/80/10.244.1.9/80/10');
  });

  test('splits a large change into statements of bounded length', () => {
    const lines = nftChangeScript('t', emptyContent(), before).split('\n');
    const elements = lines.filter((line) => line.startsWith('add element ip t service-ips'));
    expect(elements).toHaveLength(4);
  });
});

test("adds hairpin entries for pods in the node's CIDR, even if they are not marked local", () => {
  const targets = ['10.244.1.9', '10.244.3.9'].map((ip) => ({ ip, port: 80, isLocal: false }));
  const { elements } = buildTableContent(routesById([route(1, { targets })]), NETWORK);
  expect([...elements.hairpin.keys()]).toEqual(['10.244.1.9 . 10.244.1.9']);
});

describe('stale UDP flows', () => {
  const flow = (to: string, port: number, by: string, at: number, from = '192.0.2.9') =>
    `udp      17 29 src=${from} dst=${to} sport=4711 dport=${port} [UNREPLIED] src=${by} dst=10.244.1.4 sport=${at} dport=4711 mark=0 use=1`;
  const replied = (line: string) => line.replace('[UNREPLIED] ', '');
  const targets = [{ ip: '10.244.1.2', port: 53, isLocal: true }];
  const udp = route(1, { protocol: 'udp', targets, nodePort: 30_053 });
  const staleBackends = (line: string, before: readonly PortRoute[], now: readonly PortRoute[]) => {
    const change = {
      before: udpFrontendsOf(routesById(before)),
      now: udpFrontendsOf(routesById(now)),
      node: ['192.0.2.1'],
    };
    return staleFlows(`${line}\n`, change).map(({ replySource: answerer }) => answerer);
  };

  test.each([
    ['to a target', flow('10.96.0.2', 80, '10.244.1.2', 53), []],
    ['to a removed pod', flow('10.96.0.2', 80, '10.244.1.9', 53), ['10.244.1.9']],
    ['to a removed port', flow('10.96.0.2', 80, '10.244.1.2', 54), ['10.244.1.2']],
    ['without NAT, from before the Service', flow('10.96.0.2', 80, '10.96.0.2', 80), ['10.96.0.2']],
    ['through a node port to a removed pod', flow('192.0.2.1', 30_053, '10.244.1.9', 53), ['10.244.1.9']],
    [
      'to a node port, from before the Service',
      flow('192.0.2.1', 30_053, '192.0.2.1', 30_053),
      ['192.0.2.1'],
    ],
    ['forwarded to a node port of another node', replied(flow('192.0.2.7', 30_053, '192.0.2.7', 30_053)), []],
    ['to an unrelated address', flow('10.96.0.3', 80, '10.244.1.9', 53), []],
    ['that cannot be parsed', 'conntrack v1.4.7 (conntrack-tools): 1 flow entries have been shown.', []],
  ])('checks a flow %s', (_what, line, expected) => {
    expect(staleBackends(line, [], [udp, route(2)])).toEqual(expected);
  });

  test.each([
    ['to its address', flow('10.96.0.2', 80, '10.244.1.2', 53), ['10.244.1.2']],
    ['to its node port', flow('192.0.2.1', 30_053, '10.244.1.2', 53), ['10.244.1.2']],
    ['to a local process on the same port', replied(flow('192.0.2.1', 30_053, '192.0.2.1', 30_053)), []],
    ['to another, unchanged Service', flow('10.96.0.4', 80, '10.244.1.9', 53), []],
  ])('checks a flow %s after the Service is deleted', (_what, line, expected) => {
    const other = route(3, { protocol: 'udp' });
    expect(staleBackends(line, [udp, other], [other])).toEqual(expected);
  });

  test.each([
    ['from outside', '192.0.2.9', ['10.244.3.2']],
    ['from a pod', '10.244.1.4', []],
    ['from the node', '192.0.2.1', []],
  ])('checks a flow %s to a remote pod through a node port with a Local policy', (_what, from, expected) => {
    const all = [...targets, { ip: '10.244.3.2', port: 53, isLocal: false }];
    const localOnly = { ...udp, targets: all, isOutsideLocal: true };
    const line = flow('192.0.2.7', 30_053, '10.244.3.2', 53, from);
    expect(staleBackends(line, [{ ...localOnly, isOutsideLocal: false }], [localOnly])).toEqual(expected);
  });

  test('scans flows only when a UDP route has changed or been removed', () => {
    const before = udpFrontendsOf(routesById([udp, route(2)]));
    const needsScan = (...now: PortRoute[]) => mayLeaveStaleFlows(before, udpFrontendsOf(routesById(now)));
    expect(mayLeaveStaleFlows(new Map(), before)).toBe(true);
    expect(needsScan(udp, { ...route(2) })).toBe(false);
    expect(needsScan({ ...udp }, route(2))).toBe(true);
    expect(needsScan(route(2))).toBe(true);
  });
});

test('the in-memory rules expire session affinity after the timeout since the last packet', async () => {
  const clock = new ManualClock();
  const addresses = ['192.0.2.1'];
  const rules = new MemoryPacketRules({
    clock,
    random: seededRandom(1),
    addresses,
    podNetwork: '10.244.0.0/16',
  });
  await rules.reconcile(NETWORK.ownCIDR, routesById([route(0, { affinitySeconds: 10 })]));
  const packet = { from: '10.244.1.4', to: '10.96.0.1', port: 80, protocol: 'tcp' } as const;
  const target = () => (rules.verdict(packet) as { target: { ip: string } }).target.ip;
  const seen = new Set<string>();
  for (let turn = 0; turn < 20; turn += 1) {
    const first = target();
    seen.add(first);
    await clock.advance(9_000);
    expect(target()).toBe(first);
    await clock.advance(10_000);
  }
  expect(seen.size).toBeGreaterThan(3);
});

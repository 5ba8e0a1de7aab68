import {
  desiredPodRoutes,
  nodesWithSameAddress,
} from '../../../../actors/node/agent/network/desired-routes.ts';
import { vxlanDevice, vxlanGateway, vxlanIdentifier, vxlanMac } from '../../../../drivers/network/vxlan.ts';
import type { Node } from '../../../../schemas/node.ts';

const SELF = { node: 'n1', address: '192.168.77.11', segments: ['192.168.77.0/24'] };

function aNode(name: string, podCIDR: string | undefined, address: string, more: object = {}): Node {
  return {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name, ...more },
    spec: { podCIDR },
    status: {
      addresses: [
        { type: 'Hostname', address: name },
        { type: 'InternalIP', address },
      ],
    },
  } as Node;
}

const n1 = aNode('n1', '10.244.0.0/24', '192.168.77.11');

test.each([
  [['192.168.77.12/32'], 'vxlan'],
  [['192.168.77.12/32', '10.244.2.0/24'], 'vxlan'],
  [['192.168.77.12/32', '10.244.1.0/24'], 'direct'],
  [['10.244.0.0/16'], 'direct'],
  [['0.0.0.0/0'], 'direct'],
])('with the AllowedIPs %j, the route is %s', (allowedRanges, how) => {
  const nodes = [n1, aNode('n2', '10.244.1.0/24', '192.168.77.12')];
  expect(desiredPodRoutes(nodes, { ...SELF, allowedRanges })).toMatchObject([{ how }]);
});

test('routes directly to a node on the same segment, and over VXLAN to one behind a router', () => {
  const nodes = [
    aNode('n3', '10.244.2.0/24', '192.168.78.13'),
    n1,
    aNode('n2', '10.244.1.0/24', '192.168.77.12'),
  ];
  expect(desiredPodRoutes(nodes, SELF)).toEqual([
    { podCIDR: '10.244.1.0/24', via: '192.168.77.12', how: 'direct' },
    { podCIDR: '10.244.2.0/24', via: '192.168.78.13', how: 'vxlan' },
  ]);
  expect(desiredPodRoutes(nodes, { ...SELF, segments: [] }).map(({ how }) => how)).toEqual([
    'vxlan',
    'vxlan',
  ]);
});

test('creates no route to itself, to a node with the same address, or to one without a CIDR or address', () => {
  const nodes = [
    n1,
    aNode('twin', '10.244.1.0/24', '192.168.77.11'),
    aNode('new', undefined, '192.168.77.12'),
    { ...aNode('dumb', '10.244.3.0/24', ''), status: {} } as Node,
  ];
  expect(desiredPodRoutes(nodes, SELF)).toEqual([]);
});

test("detects other machines with this node's address, and ignores nodes on the same machine", () => {
  const booted = (name: string, bootID: string | undefined, address = SELF.address) => {
    const node = aNode(name, undefined, address);
    return { ...node, status: { ...node.status, nodeInfo: { bootID } } } as Node;
  };
  const others = [booted('twin', 'a'), booted('double', 'b'), booted('other', 'b', '192.168.77.12')];
  expect(nodesWithSameAddress([booted('n1', 'a'), ...others, booted('new', undefined)], SELF)).toEqual([
    'double',
  ]);
  expect(nodesWithSameAddress([booted('n1', undefined), ...others], SELF)).toEqual([]);
});

test('prefers the older of two nodes with the same CIDR, and ignores CIDRs that overlap its own', () => {
  const nodes = [
    aNode('thief', '10.244.0.0/24', '192.168.77.19', { creationTimestamp: '2020-01-01T00:00:00Z' }),
    aNode('half', '10.244.0.128/25', '192.168.77.20', { creationTimestamp: '2020-01-01T00:00:00Z' }),
    aNode('a', '10.244.5.0/24', '192.168.77.21', { creationTimestamp: '2026-01-02T00:00:00Z' }),
    aNode('b', '10.244.5.0/24', '192.168.77.22', { creationTimestamp: '2026-01-01T00:00:00Z' }),
    n1,
  ];
  expect(desiredPodRoutes(nodes, SELF)).toEqual([
    { podCIDR: '10.244.5.0/24', via: '192.168.77.22', how: 'direct' },
  ]);
});

test.each([
  ['0.0.0.0/0', '192.168.77.12'],
  ['192.168.77.0/24', '192.168.77.12'],
  ['10.244.1.7/24', '192.168.77.12'],
  ['10.244.1.0/24\nlink delete eth0', '192.168.77.12'],
  ['10.244.1.0', '192.168.77.12'],
  ['10.244.1.0/24', '192.168.77.12 dev lo'],
  ['10.244.1.0/24', '192.168.77'],
  ['10.244.1.0/24', '0x7f.0.0.1'],
  ['10.244.1.0/24', 'fe80::1'],
])('a node with the CIDR %j and the address %j gets no route', (podCIDR, address) => {
  expect(desiredPodRoutes([n1, aNode('odd', podCIDR, address)], SELF)).toEqual([]);
});

test('derives the VXLAN MAC, gateway, VNI and device name from addresses and names', () => {
  expect(vxlanMac('192.168.77.12')).toBe('0a:54:c0:a8:4d:0c');
  expect(vxlanGateway('10.244.2.0/24')).toBe('10.244.2.0');
  expect(vxlanIdentifier('dev')).toBe(vxlanIdentifier('dev'));
  expect(vxlanIdentifier('dev')).not.toBe(vxlanIdentifier('lab'));
  expect(vxlanIdentifier('dev')).toBeLessThan(2 ** 24);
  expect(vxlanDevice('troupe0123456ab')).toBe('trou0123456abvx');
  expect(vxlanDevice('troupe0123456ab')).toHaveLength(15);
  expect(vxlanDevice('br0')).toBe('br0vx');
});

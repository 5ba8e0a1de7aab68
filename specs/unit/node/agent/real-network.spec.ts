// The pure network functions of a real node: routed CIDRs, the bridge address and the masquerade table.

import { routedCidrs } from '../../../../drivers/computer/real-computer.ts';
import { masqueradeTable } from '../../../../drivers/network/masquerade.ts';
import { gatewayOf } from '../../../../schemas/pod-gateway.ts';

test("lists routed CIDRs, except the default route and the node's own bridge", () => {
  const routes = [
    { dst: 'default', dev: 'eth0' },
    { dst: '192.0.2.0/24', dev: 'eth0' },
    { dst: '192.0.2.0/24', dev: 'eth1' },
    { dst: '198.51.100.7', dev: 'tun0' },
    { dst: '10.244.0.0/24', dev: 'troupe123456789' },
    { dst: '10.244.1.0/24', dev: 'troupe987654321' },
  ];
  expect(routedCidrs(routes, { links: ['troupe123456789'], metric: 70_000 })).toEqual([
    '192.0.2.0/24',
    '198.51.100.7/32',
    '10.244.1.0/24',
  ]);
});

test('gives the bridge the first address of the pod CIDR', () => {
  expect(gatewayOf('10.244.3.0/24')).toBe('10.244.3.1/24');
  expect(() => gatewayOf('fd00::/64')).toThrow('"fd00::/64" is not a valid pod CIDR');
});

test('masquerades only traffic that leaves the pod network', () => {
  const table = masqueradeTable({ bridge: 'troupe0', podCIDR: '10.244.3.0/24', podNetwork: '10.244.0.0/16' });
  expect(table.split('\n').map((line) => line.trim())).toContain(
    'ip saddr 10.244.3.0/24 ip daddr != 10.244.0.0/16 oifname != "troupe0" masquerade',
  );
});

// The exact ipvsadm and nftables input that is generated for Services. It is compared as text because most kernels that
// run this spec lack ip_vs.

import type { PortRoute } from '../../../../actors/node/ports/proxy.ts';
import { ipvsChangeScript, withDrainingTargets } from '../../../../drivers/network/ipvs/change.ts';
import {
  addressChangeScript,
  ipvsDeviceName,
  parseInterfaceAddresses,
} from '../../../../drivers/network/ipvs/device.ts';
import { ipvsFilterScript, parseOwnedServices } from '../../../../drivers/network/ipvs/filter.ts';
import { parseIpvsListing } from '../../../../drivers/network/ipvs/listing.ts';
import {
  addressesToBind,
  buildVirtualServices,
  type Scheduler,
} from '../../../../drivers/network/ipvs/virtual-services.ts';
import { portRoute, routesById } from '../../../support/port-routes.ts';

const localTarget = { ip: '10.244.1.2', port: 8080, isLocal: true };
const remoteTarget = { ip: '10.244.2.2', port: 8080, isLocal: false };
const web = (more: Partial<PortRoute> = {}) =>
  portRoute('web', { clusterIP: '10.96.0.20', targets: [localTarget, remoteTarget], ...more });
const desired = (routes: readonly PortRoute[], scheduler: Scheduler = 'rr') =>
  buildVirtualServices(routesById(routes), { nodeAddresses: ['10.244.1.1', '192.0.2.1'], scheduler });
const noConnections: ReadonlySet<string> = new Set();

describe('virtual services', () => {
  test('a new Service gets a virtual service for each of its IPs, and for its node port on each node address', () => {
    const route = web({ nodePort: 30_080, externalIPs: ['192.0.2.7'], affinitySeconds: 600 });
    expect(ipvsChangeScript(new Map(), desired([route]))).toBe(`\
-A -t 10.96.0.20:80 -s rr -p 600
-a -t 10.96.0.20:80 -r 10.244.1.2:8080 -m -w 1
-a -t 10.96.0.20:80 -r 10.244.2.2:8080 -m -w 1
-A -t 192.0.2.7:80 -s rr -p 600
-a -t 192.0.2.7:80 -r 10.244.1.2:8080 -m -w 1
-a -t 192.0.2.7:80 -r 10.244.2.2:8080 -m -w 1
-A -t 10.244.1.1:30080 -s rr -p 600
-a -t 10.244.1.1:30080 -r 10.244.1.2:8080 -m -w 1
-a -t 10.244.1.1:30080 -r 10.244.2.2:8080 -m -w 1
-A -t 192.0.2.1:30080 -s rr -p 600
-a -t 192.0.2.1:30080 -r 10.244.1.2:8080 -m -w 1
-a -t 192.0.2.1:30080 -r 10.244.2.2:8080 -m -w 1
`);
  });

  test('a Local policy keeps only local pods, and without any the external IP relies on the filter', () => {
    const both = { isInsideLocal: true, isOutsideLocal: true, externalIPs: ['192.0.2.7'] };
    const targetsOf = (route: PortRoute) =>
      [...desired([route])].map(([key, { targets }]) => [key, ...targets.keys()]);
    expect(targetsOf(web(both))).toEqual([
      ['tcp 10.96.0.20:80', '10.244.1.2:8080'],
      ['tcp 192.0.2.7:80', '10.244.1.2:8080'],
    ]);
    expect(targetsOf(web({ ...both, targets: [remoteTarget] }))).toEqual([
      ['tcp 192.0.2.7:80', '10.244.2.2:8080'],
    ]);
  });

  test('changing one endpoint among 1,000 Services writes one line', () => {
    const route = (index: number, targets = [localTarget, remoteTarget]) =>
      portRoute(`s${index}`, { clusterIP: `10.96.${Math.floor(index / 250)}.${1 + (index % 250)}`, targets });
    const thousand = Array.from({ length: 1_000 }, (_, index) => route(index));
    const before = desired(thousand);
    expect(ipvsChangeScript(before, desired([...thousand]))).toBe('');
    const third = { ip: '10.244.3.9', port: 80, isLocal: false };
    const after = desired(thousand.with(7, route(7, [localTarget, remoteTarget, third])));
    expect(ipvsChangeScript(before, after)).toBe('-a -t 10.96.0.8:80 -r 10.244.3.9:80 -m -w 1\n');
  });

  test('drains a removed pod with weight 0, and deletes it when its connections have closed', () => {
    const before = desired([web()]);
    const after = desired([web({ targets: [localTarget] })]);
    const draining = withDrainingTargets(before, after, noConnections);
    expect(ipvsChangeScript(before, draining)).toBe('-e -t 10.96.0.20:80 -r 10.244.2.2:8080 -m -w 0\n');
    const busy = new Set(['tcp 10.96.0.20:80 10.244.2.2:8080']);
    expect(ipvsChangeScript(draining, withDrainingTargets(draining, after, busy))).toBe('');
    const gone = withDrainingTargets(draining, after, noConnections);
    expect(ipvsChangeScript(draining, gone)).toBe('-d -t 10.96.0.20:80 -r 10.244.2.2:8080\n');
    // The pod is added again while it is draining.
    expect(ipvsChangeScript(draining, withDrainingTargets(draining, before, busy))).toBe(
      '-e -t 10.96.0.20:80 -r 10.244.2.2:8080 -m -w 1\n',
    );
  });

  test('keeps a deleted Service until its established connections have closed', () => {
    const before = desired([web()]);
    expect(ipvsChangeScript(before, withDrainingTargets(before, new Map(), noConnections))).toBe(
      '-D -t 10.96.0.20:80\n',
    );
    const busy = new Set(['tcp 10.96.0.20:80 10.244.2.2:8080']);
    const draining = withDrainingTargets(before, new Map(), busy);
    expect(ipvsChangeScript(before, draining)).toBe(`\
-e -t 10.96.0.20:80 -r 10.244.2.2:8080 -m -w 0
-d -t 10.96.0.20:80 -r 10.244.1.2:8080
`);
    expect([...addressesToBind(new Map(), draining, ['192.0.2.1'])]).toEqual(['10.96.0.20']);
    expect(ipvsChangeScript(draining, withDrainingTargets(draining, new Map(), noConnections))).toBe(
      '-D -t 10.96.0.20:80\n',
    );
  });

  test('for UDP, deletes a removed pod immediately, after adding the new one', () => {
    const [before, after] = [localTarget, remoteTarget].map((one) =>
      desired([web({ protocol: 'udp', targets: [one] })]),
    );
    expect(ipvsChangeScript(before!, withDrainingTargets(before!, after!, noConnections))).toBe(`\
-a -u 10.96.0.20:80 -r 10.244.2.2:8080 -m -w 1
-d -u 10.96.0.20:80 -r 10.244.1.2:8080
`);
  });

  test('edits the virtual service in place when the scheduler or affinity timeout changes', () => {
    const before = desired([web()]);
    expect(ipvsChangeScript(before, desired([web({ affinitySeconds: 60 })], 'sh'))).toBe(
      '-E -t 10.96.0.20:80 -s sh -b sh-fallback -p 60\n',
    );
  });

  test("parses ipvsadm's listing into the form that it writes", () => {
    const text = `\
IP Virtual Server version 1.2.1 (size=4096)
Prot LocalAddress:Port Scheduler Flags
  -> RemoteAddress:Port           Forward Weight ActiveConn InActConn
TCP  10.96.0.20:80 sh (sh-fallback) persistent 600
  -> 10.244.1.2:8080              Masq    1      0          0         
  -> 10.244.2.2:8080              Masq    0      2          1         
UDP  10.96.0.20:80 rr
FWM  7 rr
  -> 192.0.2.3:0                  Route   1      0          0         
`;
    const { virtuals, busy } = parseIpvsListing(text);
    expect([...virtuals.keys()]).toEqual(['tcp 10.96.0.20:80', 'udp 10.96.0.20:80']);
    expect(virtuals.get('tcp 10.96.0.20:80')).toEqual({
      how: 'sh (sh-fallback) persistent 600',
      targets: new Map([
        ['10.244.1.2:8080', 1],
        ['10.244.2.2:8080', 0],
      ]),
    });
    expect([...busy]).toEqual(['tcp 10.96.0.20:80 10.244.2.2:8080']);
    const same = desired([web({ affinitySeconds: 600 })], 'sh').get('tcp 10.96.0.20:80');
    expect(virtuals.get('tcp 10.96.0.20:80')!.how).toBe(same!.how);
  });
});

describe('nftables filter for IPVS', () => {
  const options = {
    bridge: 't',
    podNetwork: '10.244.0.0/16',
    ownCIDR: '10.244.1.0/24',
    hasBridgeNetfilter: true,
  };
  const text = (...routes: PortRoute[]) => {
    const virtuals = desired(routes);
    const addresses = addressesToBind(routesById(routes), virtuals, ['10.244.1.1', '192.0.2.1']);
    return ipvsFilterScript(options, { routes: routesById(routes), virtuals, addresses });
  };
  /** Returns the verdict for each address and node port of the route. */
  const verdicts = (route: PortRoute) => text(route).match(/\S.* : goto \S+(?=,| })/g);

  test.each<[string, Partial<PortRoute>, string[]]>([
    ['on this node and others', {}, ['inside', 'bear-own', 'bear-own', 'bear-own']],
    ['on no node', { targets: [] }, ['refuse', 'refuse', 'refuse', 'refuse']],
    ['on this node', { isOutsideLocal: true }, ['inside', 'local-accept', 'local-accept', 'local-accept']],
    [
      'on other nodes only',
      { isOutsideLocal: true, isInsideLocal: true, targets: [remoteTarget] },
      ['refuse', 'local-refuse', 'local-refuse', 'local-refuse'],
    ],
    [
      'behind source ranges',
      { isRestricted: true, sourceRanges: ['198.51.100.0/24'] },
      ['inside', 'bear-own', 'lb/default/web/tcp/80', 'bear-own'],
    ],
  ])('verdicts for a Service with pods %s', (_where, more, chains) => {
    const at = { externalIPs: ['192.0.2.7'], balancerIPs: ['192.0.2.8'], nodePort: 30_080 };
    const [inside, external, balanced, node] = chains;
    expect(verdicts(web({ ...at, ...more }))).toEqual([
      `10.96.0.20 . tcp . 80 : goto ${inside}`,
      `192.0.2.7 . tcp . 80 : goto ${external}`,
      `192.0.2.8 . tcp . 80 : goto ${balanced}`,
      `tcp . 30080 : goto ${node}`,
    ]);
  });

  test('does not take over a node address that a Service lists as an external IP', () => {
    const written = text(web({ externalIPs: ['192.0.2.1', '192.0.2.7'] }));
    expect(/set addresses \{[^}]+\}/.exec(written)![0].match(/\d+(\.\d+){3}/g)).toEqual([
      '10.96.0.20',
      '192.0.2.7',
    ]);
  });

  test('drops new connections to the address of a deleted Service that is still draining', () => {
    const none = routesById([]);
    const virtuals = desired([web()]);
    const written = ipvsFilterScript(options, {
      routes: none,
      virtuals,
      addresses: addressesToBind(none, virtuals, []),
    });
    expect(/set leaving \{[^}]+\}/.exec(written)![0]).toContain('10.96.0.20');
    expect(/set addresses \{[^}]+\}/.exec(written)![0]).not.toContain('10.96.0.20');
    expect(written).toContain('    ip daddr @leaving drop\n');
  });

  test("enforces a load balancer's source ranges", () => {
    const more = { balancerIPs: ['192.0.2.8'], isRestricted: true, sourceRanges: ['198.51.100.0/24'] };
    expect(text(web(more))).toContain(`\
  chain lb/default/web/tcp/80 {
    ip saddr 198.51.100.0/24 goto bear-own
    drop
  }
`);
  });

  test("reads the node's own virtual services back from the nftables set after a restart", () => {
    const listing = `table ip t {
	set virtual-services {
		type ipv4_addr . inet_proto . inet_service
		elements = { 192.0.2.1 . 6 . 30080, 10.96.0.20 . tcp . 80,
			     10.96.0.10 . 17 . 53 }
	}
}`;
    expect([...parseOwnedServices(listing)]).toEqual([
      'tcp 192.0.2.1:30080',
      'tcp 10.96.0.20:80',
      'udp 10.96.0.10:53',
    ]);
    expect([...parseOwnedServices('')]).toEqual([]);
  });
});

test("treats the dummy device's addresses as Service IPs, and other interfaces' as the node's", () => {
  const device = ipvsDeviceName('troupe0123456ab');
  expect(device).toBe('trou0123456abvs');
  const link = (ifname: string, ...ips: string[]) => ({ ifname, addr_info: ips.map((local) => ({ local })) });
  const links = [
    link('lo', '127.0.0.1'),
    link('eth0', '192.0.2.1'),
    link('troupe0123456ab', '10.244.1.1'),
    link(device, '10.96.0.20', '10.96.0.21'),
    link('trou999999999vs', '10.96.0.1'),
  ];
  const found = parseInterfaceAddresses(JSON.stringify(links), device);
  expect(found).toEqual({
    services: new Set(['10.96.0.20', '10.96.0.21']),
    node: ['10.244.1.1', '192.0.2.1'],
  });
  expect(addressChangeScript(device, found.services, new Set(['10.96.0.20', '10.96.0.22']))).toBe(`\
address add 10.96.0.22/32 dev trou0123456abvs
address delete 10.96.0.21/32 dev trou0123456abvs
`);
});

// The exact ipvsadm and nftables input that is generated for Services. It is compared as text because most kernels that
// run this spec lack ip_vs.
import { changeText, settled } from '../../../../actors/node/drivers/network/ipvs/change.ts';
import { addressesFrom, addressText, deviceOf } from '../../../../actors/node/drivers/network/ipvs/device.ts';
import { filterText, ownedFrom } from '../../../../actors/node/drivers/network/ipvs/filter.ts';
import { listed } from '../../../../actors/node/drivers/network/ipvs/listing.ts';
import {
  addressesOf,
  type Scheduler,
  virtualsOf,
} from '../../../../actors/node/drivers/network/ipvs/virtual.ts';
import type { PortRoute } from '../../../../actors/node/ports/proxy.ts';
import { portRoute, routesById } from '../../../support/port-routes.ts';

const near = { ip: '10.244.1.2', port: 8080, isLocal: true };
const far = { ip: '10.244.2.2', port: 8080, isLocal: false };
const web = (more: Partial<PortRoute> = {}) =>
  portRoute('web', { clusterIP: '10.96.0.20', targets: [near, far], ...more });
const wanted = (routes: readonly PortRoute[], scheduler: Scheduler = 'rr') =>
  virtualsOf(routesById(routes), { nodeAddresses: ['10.244.1.1', '192.0.2.1'], scheduler });
const nobody: ReadonlySet<string> = new Set();

describe('virtual services', () => {
  test("a new Service gets a virtual service for each of its IPs, and for its node port on each node address", () => {
    const route = web({ nodePort: 30_080, externalIPs: ['192.0.2.7'], affinitySeconds: 600 });
    expect(changeText(new Map(), wanted([route]))).toBe(`\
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

  test("a Local policy keeps only local pods, and without any the external IP relies on the filter", () => {
    const both = { isInsideLocal: true, isOutsideLocal: true, externalIPs: ['192.0.2.7'] };
    const targetsOf = (route: PortRoute) =>
      [...wanted([route])].map(([key, { targets }]) => [key, ...targets.keys()]);
    expect(targetsOf(web(both))).toEqual([
      ['tcp 10.96.0.20:80', '10.244.1.2:8080'],
      ['tcp 192.0.2.7:80', '10.244.1.2:8080'],
    ]);
    expect(targetsOf(web({ ...both, targets: [far] }))).toEqual([['tcp 192.0.2.7:80', '10.244.2.2:8080']]);
  });

  test("changing one endpoint among 1,000 Services writes one line", () => {
    const route = (index: number, targets = [near, far]) =>
      portRoute(`s${index}`, { clusterIP: `10.96.${Math.floor(index / 250)}.${1 + (index % 250)}`, targets });
    const thousand = Array.from({ length: 1_000 }, (_, index) => route(index));
    const before = wanted(thousand);
    expect(changeText(before, wanted([...thousand]))).toBe('');
    const third = { ip: '10.244.3.9', port: 80, isLocal: false };
    const after = wanted(thousand.with(7, route(7, [near, far, third])));
    expect(changeText(before, after)).toBe('-a -t 10.96.0.8:80 -r 10.244.3.9:80 -m -w 1\n');
  });

  test("drains a removed pod with weight 0, and deletes it when its connections have closed", () => {
    const before = wanted([web()]);
    const after = wanted([web({ targets: [near] })]);
    const leaving = settled(before, after, nobody);
    expect(changeText(before, leaving)).toBe('-e -t 10.96.0.20:80 -r 10.244.2.2:8080 -m -w 0\n');
    const busy = new Set(['tcp 10.96.0.20:80 10.244.2.2:8080']);
    expect(changeText(leaving, settled(leaving, after, busy))).toBe('');
    const gone = settled(leaving, after, nobody);
    expect(changeText(leaving, gone)).toBe('-d -t 10.96.0.20:80 -r 10.244.2.2:8080\n');
    // The pod is added again while it is draining.
    expect(changeText(leaving, settled(leaving, before, busy))).toBe(
      '-e -t 10.96.0.20:80 -r 10.244.2.2:8080 -m -w 1\n',
    );
  });

  test("keeps a deleted Service until its established connections have closed", () => {
    const before = wanted([web()]);
    expect(changeText(before, settled(before, new Map(), nobody))).toBe('-D -t 10.96.0.20:80\n');
    const busy = new Set(['tcp 10.96.0.20:80 10.244.2.2:8080']);
    const leaving = settled(before, new Map(), busy);
    expect(changeText(before, leaving)).toBe(`\
-e -t 10.96.0.20:80 -r 10.244.2.2:8080 -m -w 0
-d -t 10.96.0.20:80 -r 10.244.1.2:8080
`);
    expect([...addressesOf(new Map(), leaving, ['192.0.2.1'])]).toEqual(['10.96.0.20']);
    expect(changeText(leaving, settled(leaving, new Map(), nobody))).toBe('-D -t 10.96.0.20:80\n');
  });

  test("for UDP, deletes a removed pod immediately, after adding the new one", () => {
    const [before, after] = [near, far].map((one) => wanted([web({ protocol: 'udp', targets: [one] })]));
    expect(changeText(before!, settled(before!, after!, nobody))).toBe(`\
-a -u 10.96.0.20:80 -r 10.244.2.2:8080 -m -w 1
-d -u 10.96.0.20:80 -r 10.244.1.2:8080
`);
  });

  test("edits the virtual service in place when the scheduler or affinity timeout changes", () => {
    const before = wanted([web()]);
    expect(changeText(before, wanted([web({ affinitySeconds: 60 })], 'sh'))).toBe(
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
    const { virtuals, busy } = listed(text);
    expect([...virtuals.keys()]).toEqual(['tcp 10.96.0.20:80', 'udp 10.96.0.20:80']);
    expect(virtuals.get('tcp 10.96.0.20:80')).toEqual({
      how: 'sh (sh-fallback) persistent 600',
      targets: new Map([
        ['10.244.1.2:8080', 1],
        ['10.244.2.2:8080', 0],
      ]),
    });
    expect([...busy]).toEqual(['tcp 10.96.0.20:80 10.244.2.2:8080']);
    const same = wanted([web({ affinitySeconds: 600 })], 'sh').get('tcp 10.96.0.20:80');
    expect(virtuals.get('tcp 10.96.0.20:80')!.how).toBe(same!.how);
  });
});

describe("nftables filter for IPVS", () => {
  const options = {
    bridge: 't',
    podNetwork: '10.244.0.0/16',
    own: '10.244.1.0/24',
    seesBridged: true,
  };
  const text = (...routes: PortRoute[]) => {
    const virtuals = wanted(routes);
    const addresses = addressesOf(routesById(routes), virtuals, ['10.244.1.1', '192.0.2.1']);
    return filterText(options, { routes: routesById(routes), virtuals, addresses });
  };
  /** Returns the verdict for each address and node port of the route. */
  const verdicts = (route: PortRoute) => text(route).match(/\S.* : goto \S+(?=,| })/g);

  test.each<[string, Partial<PortRoute>, string[]]>([
    ['everywhere', {}, ['inside', 'bear-own', 'bear-own', 'bear-own']],
    ['nowhere', { targets: [] }, ['refuse', 'refuse', 'refuse', 'refuse']],
    ['on this node', { isOutsideLocal: true }, ['inside', 'local-accept', 'local-accept', 'local-accept']],
    [
      'on other nodes alone',
      { isOutsideLocal: true, isInsideLocal: true, targets: [far] },
      ['refuse', 'local-refuse', 'local-refuse', 'local-refuse'],
    ],
    [
      'for some alone',
      { isRestricted: true, sourceRanges: ['198.51.100.0/24'] },
      ['inside', 'bear-own', 'lb/default/web/tcp/80', 'bear-own'],
    ],
  ])("verdicts for a Service with pods %s", (_where, more, chains) => {
    const at = { externalIPs: ['192.0.2.7'], balancerIPs: ['192.0.2.8'], nodePort: 30_080 };
    const [inside, external, balanced, node] = chains;
    expect(verdicts(web({ ...at, ...more }))).toEqual([
      `10.96.0.20 . tcp . 80 : goto ${inside}`,
      `192.0.2.7 . tcp . 80 : goto ${external}`,
      `192.0.2.8 . tcp . 80 : goto ${balanced}`,
      `tcp . 30080 : goto ${node}`,
    ]);
  });

  test("does not take over a node address that a Service lists as an external IP", () => {
    const written = text(web({ externalIPs: ['192.0.2.1', '192.0.2.7'] }));
    expect(/set addresses \{[^}]+\}/.exec(written)![0].match(/\d+(\.\d+){3}/g)).toEqual([
      '10.96.0.20',
      '192.0.2.7',
    ]);
  });

  test("drops new connections to the address of a deleted Service that is still draining", () => {
    const none = routesById([]);
    const virtuals = wanted([web()]);
    const written = filterText(options, {
      routes: none,
      virtuals,
      addresses: addressesOf(none, virtuals, []),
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
    expect([...ownedFrom(listing)]).toEqual([
      'tcp 192.0.2.1:30080',
      'tcp 10.96.0.20:80',
      'udp 10.96.0.10:53',
    ]);
    expect([...ownedFrom('')]).toEqual([]);
  });
});

test("treats the dummy device's addresses as Service IPs, and other interfaces' as the node's", () => {
  const device = deviceOf('troupe0123456ab');
  expect(device).toBe('trou0123456abvs');
  const link = (ifname: string, ...ips: string[]) => ({ ifname, addr_info: ips.map((local) => ({ local })) });
  const links = [
    link('lo', '127.0.0.1'),
    link('eth0', '192.0.2.1'),
    link('troupe0123456ab', '10.244.1.1'),
    link(device, '10.96.0.20', '10.96.0.21'),
    link('trou999999999vs', '10.96.0.1'),
  ];
  const found = addressesFrom(JSON.stringify(links), device);
  expect(found).toEqual({
    services: new Set(['10.96.0.20', '10.96.0.21']),
    node: ['10.244.1.1', '192.0.2.1'],
  });
  expect(addressText(device, found.services, new Set(['10.96.0.20', '10.96.0.22']))).toBe(`\
address add 10.96.0.22/32 dev trou0123456abvs
address delete 10.96.0.21/32 dev trou0123456abvs
`);
});

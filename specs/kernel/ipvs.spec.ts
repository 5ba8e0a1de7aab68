// The IPVS proxy mode and its nftables table, on a kernel that supports both: routing, mode selection and cleanup.

import { RealFirewall } from '../../drivers/firewall/real.ts';
import { IpvsKernel } from '../../drivers/network/ipvs/kernel.ts';
import { IpvsPacketRules } from '../../drivers/network/ipvs/real-rules.ts';
import { removePacketRules } from '../../drivers/network/nftables/real-rules.ts';
import { selectPacketRules } from '../../drivers/network/packet-rules.ts';
import type { Run } from '../../drivers/network/real-routes.ts';
import { spansOf } from '../../schemas/address-spans.ts';
import {
  all,
  countByResponder,
  describePacketRules,
  IP,
  NODE_PORT,
  route,
  routesOf,
  target,
} from '../support/packet-rules.ts';
import {
  ADDRESS,
  BRIDGE,
  ipvsWorld,
  type NetnsPacketWorld,
  netnsPacketWorld,
  OWN_POD_CIDR,
} from '../support/packet-world.ts';

// Under emulation, each program takes about 0.1 s.
jest.setTimeout(120_000);

// Shared by all specs, because its processes take ten seconds to start.
let world: NetnsPacketWorld;

beforeAll(async () => {
  world = await netnsPacketWorld();
});

afterAll(() => world.close());

describePacketRules('ip_vs', async () => ipvsWorld(world));

const DEVICE = 'trou0123456abvs';
const OTHER = 'troupe999999999';
const SYSCTLS = [
  'vs/conntrack',
  'vs/expire_nodest_conn',
  'vs/expire_quiescent_template',
  'conf/all/arp_ignore',
];

describe('a node in IPVS proxy mode', () => {
  const web = routesOf(
    route({ nodePort: NODE_PORT, balancerIPs: ['10.96.7.1'] }),
    route({ protocol: 'udp', targets: [target('p2')] }),
  );
  const open = (run?: Run) => new IpvsPacketRules({ bridge: BRIDGE, scheduler: 'rr', run: run ?? world.run });
  const respondingPods = async () =>
    Object.keys(countByResponder(await world.send({ from: 'p1', to: IP, port: 80, times: 6 }))).sort();
  const removeRules = async () => {
    await new IpvsKernel(BRIDGE, world.run).remove();
    await removePacketRules(BRIDGE, world.run);
  };
  const sysctls = async () =>
    (
      await world.run(
        'cat',
        SYSCTLS.map((name) => `/proc/sys/net/ipv4/${name}`),
      )
    ).stdout;
  /** Captures all the machine state that a node can change. */
  const machineState = async () => {
    const output = async (program: string, ...args: string[]) => (await world.run(program, args)).stdout;
    return {
      virtuals: await output('ipvsadm', '-S', '-n'),
      tables: await output('nft', 'list', 'ruleset'),
      links: (await output('ip', '-o', 'link')).replace(/(link-netnsid|qlen) \d+/g, ''),
      timeouts: await output('ipvsadm', '-L', '--timeout'),
      switches: await sysctls(),
    };
  };

  beforeEach(removeRules);

  test('applies NetworkPolicies to the client and the backend', async () => {
    await open().reconcile(OWN_POD_CIDR, routesOf(route({ targets: [target('p2')] })));
    const firewall = new RealFirewall(BRIDGE, world.run);
    const addressSets = [spansOf(ADDRESS.p1), spansOf(ADDRESS.p2)];
    const ingress = [{ ip: ADDRESS.p2, ingress: [{ peers: 0 }] }];
    const egress = [
      { ip: ADDRESS.p1, egress: [{ peers: 1 }] },
      { ip: ADDRESS.p3, egress: [] },
    ];
    try {
      for (const pods of [ingress, egress]) {
        await firewall.apply({ pods, addressSets });
        expect(await respondingPods()).toEqual(['p2']);
        expect(await world.send({ from: 'node', to: IP, port: 80 })).toMatchObject([{ responder: 'p2' }]);
        expect(await world.send({ from: 'p3', to: IP, port: 80, expectsNoResponse: true })).toEqual([
          'silent',
        ]);
      }
    } finally {
      await firewall.apply({ pods: [], addressSets: [] });
    }
  });

  test('preserves the rules of other programs, and restores the machine state on removal', async () => {
    await world.run('nft', ['-f', '-'], 'table ip mine { chain mine { ip daddr 10.96.0.1 accept; }; }');
    await world.run(
      'ipvsadm',
      ['-R'],
      '-A -t 192.0.2.1:99 -s wlc\n-a -t 192.0.2.1:99 -r 10.244.1.2:8080 -m -w 3\n',
    );
    const before = await machineState();
    const rules = open();
    await rules.reconcile(OWN_POD_CIDR, web);
    const during = await machineState();
    expect(during.virtuals).toContain(before.virtuals.trim());
    expect(during.tables).toContain(before.tables.trim());
    expect(during.switches).toBe('1\n1\n1\n1\n');
    expect(during.timeouts).toContain(': 432000 ');
    // arp_ignore is needed only while a Service has a load balancer IP.
    await rules.reconcile(OWN_POD_CIDR, routesOf(route()));
    expect(await sysctls()).toBe('1\n1\n1\n0\n');
    await removeRules();
    expect(await machineState()).toEqual(before);
    await world.run('ipvsadm', ['-C']);
    await world.run('nft', ['flush', 'ruleset']);
  });

  test('detects and repairs a deleted device or a changed sysctl', async () => {
    const rules = open();
    await rules.reconcile(OWN_POD_CIDR, web);
    for (const [program, ...args] of [
      ['ip', 'link', 'delete', DEVICE],
      ['sh', '-c', 'echo 0 > /proc/sys/net/ipv4/vs/conntrack'],
    ]) {
      expect([program, args, (await world.run(program!, args)).exitCode]).toEqual([program, args, 0]);
      expect([program, args, await rules.isIntact()]).toEqual([program, args, false]);
      await rules.reconcile(OWN_POD_CIDR, web);
      expect([program, args, await rules.isIntact()]).toEqual([program, args, true]);
    }
    expect(await respondingPods()).toEqual(['p1', 'p2', 'p3']);
  });

  test('recovers from a crash during an update and removes the partial changes', async () => {
    const interrupted = routesOf(route({ targets: [target('p3')], balancerIPs: ['10.96.7.2'] }));
    for (const last of ['ipvsadm', 'ip']) {
      const crashing: Run = async (program, args, input) => {
        if (program !== last || input === undefined) return world.run(program, args, input);
        // Apply only the first two lines.
        await world.run(program, args, input.split('\n').slice(0, 2).join('\n'));
        throw new Error('dead');
      };
      await expect(open(crashing).reconcile(OWN_POD_CIDR, interrupted)).rejects.toThrow('dead');
      const next = open();
      await next.reconcile(OWN_POD_CIDR, web);
      expect(await next.isIntact()).toBe(true);
      expect((await world.run('ipvsadm', ['-S', '-n'])).stdout).not.toContain('10.96.7.2');
    }
    expect(await respondingPods()).toEqual(['p1', 'p2', 'p3']);
  });

  test('uses IPVS for the first node on a machine, and nftables with a reason for the second', async () => {
    const [first, second] = [
      await selectPacketRules({ bridge: BRIDGE, run: world.run }),
      await selectPacketRules({ bridge: OTHER, run: world.run }),
    ];
    expect([first.description, second.description]).toEqual([
      'ip_vs (rr)',
      'nftables (another node on this machine proxies Services with ip_vs, whose table is shared)',
    ]);
    // Move the third pod to the other node. Both clusters have a Service with the same IP.
    const otherPodIP = '10.244.9.4';
    const at = (peer: 'p3' | 'node', ...lines: string[]) =>
      peer === 'node'
        ? world.run('ip', ['-batch', '-'], `${lines.join('\n')}\n`)
        : world.runAt(peer, 'sh', ['-c', lines.map((line) => `ip ${line}`).join(' && ')]);
    await at(
      'node',
      `link add ${OTHER} type bridge`,
      `address add 10.244.9.1/24 dev ${OTHER}`,
      `link set ${OTHER} up`,
    );
    await at('node', `link set p3 master ${OTHER}`, 'link set p3 type bridge_slave hairpin on');
    await at(
      'p3',
      'address flush dev eth0',
      `address add ${otherPodIP}/24 dev eth0`,
      'route add default via 10.244.9.1',
    );
    await first.rules.reconcile(OWN_POD_CIDR, routesOf(route({ targets: all.slice(0, 2) })));
    await second.rules.reconcile(
      '10.244.9.0/24',
      routesOf(route({ targets: [{ ...target('p3'), ip: otherPodIP }] })),
    );
    expect(await respondingPods()).toEqual(['p1', 'p2']);
    expect(
      Object.keys(countByResponder(await world.send({ from: 'p3', to: IP, port: 80, times: 4 }))),
    ).toEqual(['p3']);
    // This cluster's IPVS must not route the other cluster's pods to a Service that they lack.
    await second.rules.reconcile('10.244.9.0/24', routesOf());
    expect(await world.send({ from: 'p3', to: IP, port: 80, expectsNoResponse: true })).toEqual(['silent']);
    expect(await respondingPods()).toEqual(['p1', 'p2']);
    await removePacketRules(OTHER, world.run);
  });
});

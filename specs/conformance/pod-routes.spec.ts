// Conformance spec for the PodRoutes adapters. The real one runs in a private network namespace, so it needs root and
// does not change the machine.

import type { PodRoute, PodRoutes } from '../../actors/node/ports/routes.ts';
import { MemoryPodRoutes } from '../../drivers/network/memory-routes.ts';
import { RealPodRoutes, type Run } from '../../drivers/network/real-routes.ts';
import { vxlanDevice, vxlanIdentifier, vxlanMac } from '../../drivers/network/vxlan.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { describeReal, selectSides } from '../support/sides.ts';

// The specs spawn many programs, which is slow on a busy machine.
jest.setTimeout(60_000);

const OWN = '10.244.0.0/24';
const ADDRESS = '192.0.2.1';
const directRoute = (third: number, last: number): PodRoute => ({
  podCIDR: `10.244.${third}.0/24`,
  via: `192.0.2.${last}`,
  how: 'direct',
});
const vxlanRoute = (third: number, last: number): PodRoute => ({
  podCIDR: `10.244.${third}.0/24`,
  via: `198.51.100.${last}`,
  how: 'vxlan',
});

interface Side {
  readonly routes: PodRoutes;
  /** Adds a route to this CIDR as another program would. */
  addForeignRoute(range: string): Promise<void>;
  close(): Promise<void>;
}

let count = 0;

/** Creates a network namespace with one link, and returns functions that run programs in it. */
async function namespace() {
  count += 1;
  const name = `troupe-spec-${process.pid}-${count}`;
  const written: string[] = [];
  const must = async (program: string, ...args: string[]) => {
    const { exitCode, stderr, stdout } = await runProgram(program, args);
    if (exitCode !== 0) throw new Error(`${program} ${args.join(' ')}: ${stderr}`);
    return stdout;
  };
  await must('ip', 'netns', 'add', name);
  const ip = (...args: string[]) => must('ip', '-n', name, ...args);
  await ip('link', 'set', 'lo', 'up');
  await ip('link', 'add', 'up0', 'type', 'veth', 'peer', 'name', 'far0');
  await ip('address', 'add', `${ADDRESS}/24`, 'dev', 'up0');
  await ip('link', 'set', 'up0', 'up');
  await ip('link', 'set', 'far0', 'up');
  const run: Run = (program, args, input) => {
    if (input !== undefined) written.push(...input.trim().split('\n'));
    return runProgram('nsenter', [`--net=/run/netns/${name}`, program, ...args], input);
  };
  return { name, ip, run, written, close: () => must('ip', 'netns', 'delete', name) };
}

const sides: Record<string, () => Promise<Side>> = {
  memory: async () => {
    const routes = new MemoryPodRoutes(['192.0.2.0/24']);
    const addForeignRoute = async (range: string) => {
      routes.others = [...routes.others, range];
    };
    return { routes, addForeignRoute, close: async () => {} };
  },
  'the kernel': async () => {
    const { run, ip, close } = await namespace();
    const routes = new RealPodRoutes({ cluster: 'dev', bridge: 'troupe0123456ab', address: ADDRESS, run });
    return {
      routes,
      addForeignRoute: async (range) => void (await ip('route', 'add', range, 'via', '192.0.2.77')),
      close: async () => {
        await close();
      },
    };
  },
};

describe.each(selectSides(Object.keys(sides)))('the pod routes port: %s', (name) => {
  let side: Side;

  beforeEach(async () => {
    side = await sides[name]!();
  });

  afterEach(() => side.close());

  test('starts without routes and reports the directly connected subnets', async () => {
    expect(await side.routes.list()).toEqual([]);
    expect(await side.routes.segments()).toEqual(['192.0.2.0/24']);
  });

  test('replaces the installed direct and VXLAN routes', async () => {
    const { routes } = side;
    await routes.reconcile(OWN, [directRoute(1, 2), vxlanRoute(2, 3), vxlanRoute(3, 4)]);
    expect(await routes.list()).toEqual([directRoute(1, 2), vxlanRoute(2, 3), vxlanRoute(3, 4)]);
    await routes.reconcile(OWN, [vxlanRoute(3, 4), directRoute(1, 9)]);
    expect(await routes.list()).toEqual([directRoute(1, 9), vxlanRoute(3, 4)]);
    await routes.reconcile(OWN, [directRoute(3, 4)]);
    expect(await routes.list()).toEqual([directRoute(3, 4)]);
    await routes.reconcile(OWN, [vxlanRoute(3, 4)]);
    expect(await routes.list()).toEqual([vxlanRoute(3, 4)]);
    await routes.reconcile(OWN, []);
    expect(await routes.list()).toEqual([]);
  });

  test('updates a VXLAN route when the address of its peer changes', async () => {
    const { routes } = side;
    await routes.reconcile(OWN, [vxlanRoute(2, 3), vxlanRoute(3, 4)]);
    await routes.reconcile(OWN, [vxlanRoute(2, 4), vxlanRoute(3, 3)]);
    expect(await routes.list()).toEqual([vxlanRoute(2, 4), vxlanRoute(3, 3)]);
  });

  test('reports foreign routes that take precedence and ignores those to other CIDRs', async () => {
    const { routes, addForeignRoute } = side;
    await routes.reconcile(OWN, [directRoute(1, 2), vxlanRoute(2, 3), directRoute(3, 4)]);
    const ranges = [1, 2, 3].map((third) => `10.244.${third}.0/24`);
    expect(await routes.foreign(ranges)).toEqual([]);
    for (const range of ['10.244.1.0/24', '10.244.2.128/25', '10.244.9.0/24', '10.0.0.0/8'])
      await addForeignRoute(range);
    expect((await routes.foreign(ranges)).map((route) => route.split(' ')[0])).toEqual([
      '10.244.1.0/24',
      '10.244.2.128/25',
    ]);
  });

  test('rejects a route with an unreachable gateway and installs the others', async () => {
    const { routes } = side;
    const unreachable: PodRoute = { podCIDR: '10.244.7.0/24', via: '203.0.113.7', how: 'direct' };
    await expect(
      routes.reconcile(OWN, [directRoute(1, 2), unreachable, directRoute(2, 3)]),
    ).rejects.toMatchObject({ code: 'SETUP' });
    expect(await routes.list()).toEqual([directRoute(1, 2), directRoute(2, 3)]);
  });
});

describeReal('in the kernel', () => {
  const bridge = 'troupe0123456ab';
  let space: Awaited<ReturnType<typeof namespace>>;
  const open = (more: object = {}) =>
    new RealPodRoutes({ cluster: 'dev', bridge, address: ADDRESS, run: space.run, ...more });

  beforeEach(async () => {
    space = await namespace();
  });

  afterEach(async () => {
    await space.close();
  });

  test('writes only the differences', async () => {
    const routes = open();
    await routes.reconcile(OWN, [directRoute(1, 2), vxlanRoute(2, 3)]);
    space.written.length = 0;
    await open().reconcile(OWN, [directRoute(1, 2), vxlanRoute(2, 3)]);
    expect(space.written).toEqual([]);
    await routes.reconcile(OWN, [directRoute(1, 2), directRoute(4, 5), vxlanRoute(2, 3)]);
    expect(space.written).toEqual([
      expect.stringMatching(/^route replace 10\.244\.4\.0\/24 via 192\.0\.2\.5 proto 84 metric \d+$/),
    ]);
  });

  test('reports a foreign route with a lower metric or a longer prefix, in the format of ip route', async () => {
    const routes = open();
    await routes.reconcile(OWN, [directRoute(1, 2), directRoute(2, 3)]);
    await space.ip('route', 'add', '10.244.1.0/24', 'via', '192.0.2.77', 'metric', '4000000000');
    expect(await routes.foreign(['10.244.1.0/24', '10.244.2.0/24'])).toEqual([]);
    await space.ip('address', 'add', '10.244.1.9/24', 'dev', 'far0');
    await space.ip('route', 'add', '10.244.2.7', 'via', '192.0.2.77', 'metric', '4000000000');
    expect(await routes.foreign(['10.244.1.0/24', '10.244.2.0/24'])).toEqual([
      '10.244.1.0/24 dev far0 proto kernel',
      '10.244.2.7 via 192.0.2.77 dev up0 metric 4000000000',
    ]);
  });

  test('reports no conflict between two nodes on one machine', async () => {
    const nodes = [open(), open({ bridge: 'troupe999999999' })];
    for (const routes of nodes) await routes.reconcile(OWN, [directRoute(1, 2), directRoute(2, 3)]);
    for (const routes of nodes) expect(await routes.foreign(['10.244.1.0/24', '10.244.2.0/24'])).toEqual([]);
  });

  test('restores deleted routes, neighbour entries, addresses and devices', async () => {
    const routes = open();
    const desired = [directRoute(1, 2), vxlanRoute(2, 3)];
    const device = vxlanDevice(bridge);
    await routes.reconcile(OWN, desired);
    for (const drift of [
      ['route', 'flush', 'proto', '84'],
      ['neigh', 'flush', 'dev', device, 'nud', 'permanent'],
      ['address', 'flush', 'dev', device],
      ['link', 'set', device, 'down'],
      ['link', 'delete', device],
    ]) {
      await space.ip(...drift);
      await routes.reconcile(OWN, desired);
      expect(await routes.list()).toEqual(desired);
    }
    expect(await space.ip('-4', '-br', 'address', 'show', 'dev', device)).toContain('10.244.0.0/32');
  });

  test('never changes routes or devices of other programs and nodes, even on removal', async () => {
    await space.ip('route', 'add', '10.244.1.0/24', 'via', '192.0.2.77');
    await space.ip('route', 'add', '10.99.0.0/16', 'via', '192.0.2.77', 'proto', '84', 'metric', '70');
    const other = open({ bridge: 'troupe999999999', cluster: 'other' });
    await other.reconcile('10.244.9.0/24', [directRoute(5, 6), vxlanRoute(6, 7)]);
    const before = await space.ip('-4', 'route', 'show', 'table', 'all');
    const routes = open();
    await routes.reconcile(OWN, [directRoute(1, 2), vxlanRoute(2, 3)]);
    await routes.reconcile(OWN, []);
    await routes.reconcile(OWN, [directRoute(1, 2), vxlanRoute(2, 3)]);
    await routes.remove();
    await routes.remove();
    expect(await space.ip('-4', 'route', 'show', 'table', 'all')).toBe(before);
    expect(await other.list()).toEqual([directRoute(5, 6), vxlanRoute(6, 7)]);
  });

  test('creates the VXLAN device with the cluster VNI, a reduced MTU and no learning, and removes it when unused', async () => {
    const routes = open();
    const device = vxlanDevice(bridge);
    await routes.reconcile(OWN, [vxlanRoute(2, 3)]);
    const [link] = JSON.parse(await space.ip('-j', '-d', 'link', 'show', 'dev', device));
    expect(link).toMatchObject({
      mtu: 1450,
      address: vxlanMac(ADDRESS),
      linkinfo: { info_data: { id: vxlanIdentifier('dev'), local: ADDRESS, port: 4789, learning: false } },
    });
    await routes.reconcile(OWN, [directRoute(1, 2)]);
    expect(await space.ip('-br', 'link')).not.toContain(device);
    // A device with different settings is recreated.
    await space.ip('link', 'add', device, 'type', 'vxlan', 'id', '5', 'dstport', '4789', 'nolearning');
    await routes.reconcile(OWN, [vxlanRoute(2, 3)]);
    expect(await routes.list()).toEqual([vxlanRoute(2, 3)]);
    expect(await space.ip('-d', 'link', 'show', 'dev', device)).toContain(`id ${vxlanIdentifier('dev')} `);
  });
});

describeReal('on WireGuard', () => {
  test('reads AllowedIPs, opens VXLAN only if a route needs it, and accepts it only from the tunnel', async () => {
    const [a, b] = [await namespace(), await namespace()];
    const [wgA, wgB] = [`wga${process.pid}`, `wgb${process.pid}`];
    const sh = async (space: typeof a, script: string) => {
      const result = await space.run('bash', ['-ec', script]);
      expect(result).toMatchObject({ exitCode: 0 });
      return result.stdout.trim();
    };
    const start = (device: string, last: number) =>
      `wireguard-go ${device} &> /dev/null; wg set ${device} listen-port 51820 private-key <(wg genkey)
       ip address add 10.8.0.${last}/24 dev ${device}; ip link set ${device} up; wg show ${device} public-key`;
    try {
      await b.ip('link', 'delete', 'up0');
      await a.ip('link', 'set', 'far0', 'netns', b.name);
      await sh(b, 'ip address add 192.0.2.2/24 dev far0; ip link set far0 up');
      const [keyA, keyB] = [await sh(a, start(wgA, 1)), await sh(b, start(wgB, 2))];
      await sh(a, `wg set ${wgA} peer ${keyB} allowed-ips 10.8.0.2/32,fd00::/64,10.244.1.0/24`);
      await sh(b, `wg set ${wgB} peer ${keyA} allowed-ips 10.8.0.1/32 endpoint ${ADDRESS}:51820`);
      const routesOf = ({ run }: typeof a, address: string) =>
        new RealPodRoutes({ cluster: 'dev', bridge: 'br0', address, run });
      const routes = routesOf(a, '10.8.0.1');
      expect(await routes.allowedRanges()).toEqual(['10.8.0.2/32', '10.244.1.0/24']);
      expect(await routesOf(a, ADDRESS).allowedRanges()).toBeUndefined();
      const podCIDR = '10.244.1.0/24';
      const reaches = async (from: string, via: string) => {
        await routesOf(b, from).reconcile(podCIDR, [{ podCIDR: OWN, via, how: 'vxlan' }]);
        await sh(
          b,
          `ip neigh replace 10.244.0.0 lladdr ${vxlanMac('10.8.0.1')} dev br0vx
          bridge fdb replace ${vxlanMac('10.8.0.1')} dev br0vx dst ${via}`,
        );
        const received = async () =>
          JSON.parse(await a.ip('-j', '-s', 'link', 'show', 'br0vx'))[0].stats64.rx.packets;
        const before = await received();
        await b.run('timeout', ['2', 'bash', '-c', ': < /dev/tcp/10.244.0.0/53']);
        return (await received()) > before;
      };

      await routes.reconcile(OWN, [{ podCIDR, via: '10.8.0.2', how: 'vxlan' }]);
      expect(await reaches('10.8.0.2', '10.8.0.1')).toBe(true);
      expect(await reaches('192.0.2.2', ADDRESS)).toBe(false);
      await routes.reconcile(OWN, [{ podCIDR, via: '192.0.2.2', how: 'vxlan' }]);
      expect(await reaches('192.0.2.2', ADDRESS)).toBe(true);
      await routes.reconcile(OWN, [{ podCIDR, via: '10.8.0.2', how: 'direct' }]);
      expect(await sh(a, 'ip link show type vxlan; nft list tables')).toBe('');
    } finally {
      // wireguard-go exits when its device is deleted.
      await a.run('ip', ['link', 'delete', wgA]);
      await b.run('ip', ['link', 'delete', wgB]);
      await Promise.all([a.close(), b.close()]);
    }
  });
});

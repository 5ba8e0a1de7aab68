// Conformance spec for the HeldAddresses adapters, which announce load balancer IPs. The real one runs in private
// network namespaces with real sockets, so it needs root and does not change the machine.
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { ADDRESS_LIFETIME_SECONDS } from '../../actors/node/ports/announced-addresses.ts';
import { ipvsDeviceName } from '../../drivers/network/ipvs/device.ts';
import { MemoryAnnouncedAddresses } from '../../drivers/network/memory-announced-addresses.ts';
import { RealAnnouncedAddresses } from '../../drivers/network/real-announced-addresses.ts';
import { routeMetric } from '../../drivers/network/real-routes.ts';
import { probeServer } from '../../drivers/network/server-probe.ts';
import {
  ADDRESS,
  BRIDGE,
  type NetnsPacketWorld,
  netnsPacketWorld,
  OWN_POD_CIDR,
  PORT,
} from '../support/packet-world.ts';
import { portRoute, routesById } from '../support/port-routes.ts';
import { until } from '../support/real-cluster.ts';
import { describeReal, RUNS_REAL, selectSides } from '../support/sides.ts';

// The specs spawn many programs, which is slow on a busy machine.
jest.setTimeout(60_000);

const [ONE, OTHER] = ['192.0.2.50', '192.0.2.51'];
let world: NetnsPacketWorld;

beforeAll(async () => {
  if (RUNS_REAL) world = await netnsPacketWorld();
});
afterAll(() => world?.close());

const real = (bridge = BRIDGE, address: string = ADDRESS.node, run = world.run) =>
  new RealAnnouncedAddresses({ bridge, cluster: 'dev', address, run, natsServers: async () => [] });

/** Whether packets reach the machine, which rejects them even on a port where a local server listens. */
async function isReachable(to: string): Promise<boolean> {
  const [answer] = await world.send({ from: 'outside', to, port: PORT, expectsNoResponse: true });
  return answer === 'refused';
}

/** Retries, because a busy machine can exceed the short timeout of a request that is expected to fail. */
const untilReachable = (to: string) =>
  until(`${to} is answered for`, async () => (await isReachable(to)) || undefined);

describe.each(selectSides(['memory', 'kernel']))('held addresses: %s', (name) => {
  test('announces exactly the requested addresses', async () => {
    const memory = new MemoryAnnouncedAddresses();
    const held = name === 'memory' ? memory : real();
    const announced = async () => {
      const all = [ONE!, OTHER!];
      if (name === 'memory') return all.filter((ip) => memory.announced.includes(ip));
      const found = await Promise.all(all.map(isReachable));
      return all.filter((_, index) => found[index]);
    };
    for (const desired of [[ONE!, OTHER!], [OTHER!], []]) {
      await held.reconcile(desired);
      await until(
        `it answers for [${desired}]`,
        async () => `${await announced()}` === `${desired}` || undefined,
      );
    }
  });
});

test.each(selectSides(['memory', 'kernel']))(
  'held addresses: %s: reports a failure to add an address and still removes stale ones',
  async (name) => {
    const memory = new MemoryAnnouncedAddresses();
    const isMemory = name === 'memory';
    const refuseRules: typeof world.run = async (program, ...more) =>
      program === 'nft' ? { exitCode: 1, stdout: '', stderr: 'refused' } : world.run(program, ...more);
    const held = isMemory ? memory : real();
    const failing = isMemory ? memory : real(BRIDGE, ADDRESS.node, refuseRules);
    const hasAddress = async (ip: string) => {
      if (isMemory) return memory.announced.includes(ip);
      return (await world.run('ip', ['-4', 'address'])).stdout.includes(`${ip}/32`);
    };
    await held.reconcile([ONE!]);
    await held.check();
    expect(await hasAddress(ONE!)).toBe(true);
    memory.failure = 'refused';
    await expect(failing.check()).rejects.toMatchObject({ code: 'SETUP' });
    await expect(failing.reconcile([OTHER!])).rejects.toMatchObject({ code: 'SETUP' });
    expect([await hasAddress(ONE!), await hasAddress(OTHER!)]).toEqual([false, false]);
    memory.failure = undefined;
    await held.reconcile([]);
  },
);

describeReal('the real side', () => {
  test('checks without changing rules, and fails if no interface has the node address', async () => {
    const rules = async () => (await world.run('nft', ['list', 'ruleset'])).stdout;
    const before = await rules();
    await real().check();
    expect(await rules()).toBe(before);
    const withoutUplink = real(BRIDGE, '203.0.113.9');
    await expect(withoutUplink.check()).rejects.toThrow("no network interface has this machine's address");
    await expect(withoutUplink.reconcile([ONE!])).rejects.toThrow(
      "no network interface has this machine's address",
    );
    await withoutUplink.reconcile([]);
  });

  test('exposes the Service but not the servers of the machine on the address, over TCP and UDP', async () => {
    const targets = [{ ip: ADDRESS.p1, port: PORT, isLocal: true }];
    const routes = (['tcp', 'udp'] as const).map((protocol) =>
      portRoute('web', { protocol, targets, balancerIPs: [ONE!], nodePort: 30_080 }),
    );
    await world.rules.reconcile(OWN_POD_CIDR, routesById(routes));
    await real().reconcile([ONE!]);
    for (const protocol of ['tcp', 'udp'] as const) {
      const at = (to: string, port: number) => world.send({ from: 'outside', to, port, protocol });
      expect(await at(ONE!, 80)).toEqual([{ responder: 'p1', preservesSourceIP: false }]);
      expect(await at(ONE!, 30_080)).toEqual([{ responder: 'p1', preservesSourceIP: false }]);
      expect(await at(ONE!, PORT)).toEqual(['refused']);
      expect(await at(ADDRESS.node, PORT)).toEqual([{ responder: 'node', preservesSourceIP: true }]);
    }
    await real().reconcile([]);
  });

  test('announces an address that is also on the IPVS dummy interface', async () => {
    const device = ipvsDeviceName(BRIDGE);
    // An address that is in no neighbour's ARP cache.
    const third = '192.0.2.52';
    await world.run('ip', ['link', 'add', device, 'type', 'bridge']);
    await world.run('ip', ['address', 'add', `${third}/32`, 'dev', device]);
    await world.run('tee', ['/proc/sys/net/ipv4/conf/all/arp_ignore'], '1\n');
    expect(await isReachable(third)).toBe(false);
    await real().reconcile([third]);
    await untilReachable(third);
    await real().reconcile([]);
    await world.run('ip', ['link', 'delete', device]);
    await world.run('tee', ['/proc/sys/net/ipv4/conf/all/arp_ignore'], '0\n');
  });

  test('updates the ARP caches of neighbours when an address moves to this machine', async () => {
    const neighbour = (...words: string[]) => world.runAt('outside', 'ip', ['neigh', ...words]);
    await neighbour('replace', ONE!, 'lladdr', '02:00:00:00:00:01', 'dev', 'eth0', 'nud', 'stale');
    await real().reconcile([ONE!]);
    // The kernel ignores a second ARP update within a second, but the request is sent three times.
    await until('it is known anew', async () =>
      (await neighbour('show', ONE!)).stdout.includes('02:00:00:00:00:01') ? undefined : true,
    );
    await untilReachable(ONE!);
    await real().reconcile([]);
  });

  test('lets the kernel expire an address that is not renewed', async () => {
    const remainingSeconds = async () => {
      const { stdout } = await world.run('ip', ['-j', '-4', 'address', 'show', 'dev', 'up0']);
      return JSON.parse(stdout)[0].addr_info.find((one: any) => one.local === ONE)?.valid_life_time;
    };
    await real().reconcile([ONE!]);
    expect(await remainingSeconds()).toBeLessThanOrEqual(ADDRESS_LIFETIME_SECONDS);
    // Shorten the lifetime to simulate elapsed time.
    const flags = `metric ${routeMetric(BRIDGE)} valid_lft 2 preferred_lft 2`;
    const shorten = () => world.run('ip', `address change ${ONE}/32 dev up0 ${flags}`.split(' '));
    await shorten();
    await real().reconcile([ONE!]);
    expect(await remainingSeconds()).toBeGreaterThan(2);
    await shorten();
    await until('it is gone', async () => ((await remainingSeconds()) === undefined ? true : undefined));
    await real().reconcile([ONE!]);
    await untilReachable(ONE!);
    await real().reconcile([]);
  });

  test('counts a lifetime from the call, and adds nothing if it has passed when the program starts', async () => {
    const lifetime = async () => {
      const { stdout } = await world.run('ip', ['-j', '-4', 'address', 'show', 'dev', 'up0']);
      return JSON.parse(stdout)[0].addr_info.find((one: any) => one.local === ONE)?.valid_life_time;
    };
    const stalled: typeof world.run = async (program, ...more) => {
      if (program === 'sh') await sleep(1_000);
      return world.run(program, ...more);
    };
    const held = real(BRIDGE, ADDRESS.node, stalled);
    await held.reconcile([ONE!], 1_900);
    expect(await lifetime()).toBeUndefined();
    await held.leases!.renew(100_500);
    expect(await lifetime()).toBeLessThan(100);
    expect(await lifetime()).toBeGreaterThan(ADDRESS_LIFETIME_SECONDS);
    await held.reconcile([]);
    await held.leases!.renew(100_000);
    expect(await lifetime()).toBeUndefined();
  });

  test('finds the addresses for which another machine answers now, whatever its ARP cache says', async () => {
    const outside = (verb: string) =>
      world.runAt('outside', 'ip', ['address', verb, `${OTHER}/32`, 'dev', 'eth0']);
    await outside('add');
    await world.run('ip', ['neigh', 'flush', 'all', 'nud', 'all']);
    expect(await real().leases!.answered([ONE!, OTHER!])).toEqual([OTHER]);
    // An agent that restarts keeps what its predecessor has announced.
    await real().reconcile([OTHER!]);
    expect(await real().leases!.answered([OTHER!])).toEqual([]);
    await real().reconcile([]);
    await outside('delete');
    expect(await real().leases!.answered([ONE!, OTHER!])).toEqual([]);
  });

  test('tells a running server from a stalled or stopped one on a reachable machine', async () => {
    let greets = true;
    const server = createServer((socket: Socket) => {
      socket.on('error', () => {}).resume();
      if (greets) socket.write('INFO {}\r\n');
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const url = `tls://127.0.0.1:${(server.address() as AddressInfo).port}`;
    await until('it is running', async () => (await probeServer(url)) === 'running' || undefined);
    greets = false;
    expect(await probeServer(url)).toBe('silent');
    await once(server.close(), 'close');
    expect([await probeServer(url), await probeServer('no url')]).toEqual(['silent', 'unreachable']);
  });

  test('preserves addresses of users and of other nodes on the machine', async () => {
    await world.run('ip', ['address', 'add', `${OTHER}/32`, 'dev', 'up0']);
    const other = real('troupe999999999');
    await other.reconcile([ONE!]);
    // The remaining lifetimes count down.
    const addresses = async () =>
      (await world.run('ip', ['-4', 'address'])).stdout.replace(/\d+sec/g, 'limited');
    const before = await addresses();
    await real().reconcile([OTHER!]);
    const own = { from: 'outside', to: OTHER!, port: PORT } as const;
    expect(await world.send(own)).toEqual([{ responder: 'node', preservesSourceIP: true }]);
    await real().reconcile([]);
    expect(await addresses()).toBe(before);
    await other.reconcile([]);
    expect(await isReachable(ONE!)).toBe(false);
  });
});

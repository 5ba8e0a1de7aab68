// Conformance spec for the PacketRules adapters: how packets are routed for given Service routes. The real one runs in
// private network namespaces with real sockets, so it needs root and does not change the machine.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Masquerade } from '../../drivers/network/masquerade.ts';
import { serviceTableName } from '../../drivers/network/nftables/base-table.ts';
import { RealPacketRules, removePacketRules } from '../../drivers/network/nftables/real-rules.ts';
import { NodeRules } from '../../drivers/network/node-rules.ts';
import type { Run } from '../../drivers/network/real-routes.ts';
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
  GATEWAY,
  memoryWorld,
  type NetnsPacketWorld,
  netnsPacketWorld,
  OWN_POD_CIDR,
  PORT,
} from '../support/packet-world.ts';
import { describeReal, RUNS_MEMORY, RUNS_REAL } from '../support/sides.ts';

// The specs spawn many programs, which is slow on a busy machine.
jest.setTimeout(60_000);

if (RUNS_MEMORY) describePacketRules('memory', async () => memoryWorld());
if (RUNS_REAL) describePacketRules('nftables', netnsPacketWorld);

describeReal('in the kernel', () => {
  const many = (count: number, targets = all): ReturnType<typeof routesOf> =>
    routesOf(
      ...Array.from({ length: count }, (_, index) =>
        route({
          id: `default/s${index}/tcp/80`,
          clusterIP: `10.96.${Math.floor(index / 250)}.${1 + (index % 250)}`,
          targets,
          local: [],
        }),
      ),
    );
  let world: NetnsPacketWorld;
  const open = (bridge = BRIDGE) => new RealPacketRules({ bridge, run: world.run });
  const tables = async () => (await world.run('nft', ['list', 'ruleset'])).stdout;

  beforeAll(async () => {
    world = await netnsPacketWorld();
  });

  afterAll(() => world.close());

  beforeEach(async () => {
    await world.flush();
    world.written.length = 0;
  });

  test('writes nothing after an agent restart with unchanged routes, and preserves session affinity', async () => {
    const installedRoutes = routesOf(
      route({ affinitySeconds: 600, nodePort: NODE_PORT, isOutsideLocal: true, externalIPs: ['10.96.7.1'] }),
      route({ protocol: 'udp', targets: [], nodePort: NODE_PORT }),
      route({
        id: 'default/lb/tcp/17',
        port: 17,
        clusterIP: '10.96.0.21',
        balancerIPs: ['10.96.7.3'],
        isRestricted: true,
      }),
    );
    await open().reconcile(OWN_POD_CIDR, installedRoutes);
    const request = { from: 'p1', to: IP, port: 80, times: 5 } as const;
    const before = countByResponder(await world.send(request));
    world.written.length = 0;
    const next = open();
    await next.reconcile(OWN_POD_CIDR, new Map(installedRoutes));
    expect(world.written).toEqual([]);
    expect(await next.isIntact()).toBe(true);
    expect(countByResponder(await world.send(request))).toEqual(before);
  });

  test('rejects an ongoing UDP flow to a Service that was deleted while the agent was down', async () => {
    const request = { from: 'p3', to: IP, port: 80, protocol: 'udp', socket: 'alone' } as const;
    await open().reconcile(
      OWN_POD_CIDR,
      routesOf(route(), route({ protocol: 'udp', targets: [target('p1')] })),
    );
    expect(countByResponder(await world.send(request))).toEqual({ p1: 1 });
    await open().reconcile(OWN_POD_CIDR, routesOf(route()));
    expect(await world.send(request)).toEqual(['refused']);
  });

  test('writes only the differences from the rules of the previous agent', async () => {
    await open().reconcile(OWN_POD_CIDR, many(3));
    world.written.length = 0;
    await open().reconcile(OWN_POD_CIDR, new Map([...many(3), ...many(1, [target('p2')])]));
    expect(world.written).toHaveLength(1);
    expect(world.written[0]).toMatch(
      /^flush chain ip \S+ svc\/default\/s0\/tcp\/80(\nadd rule ip \S+ svc\/default\/s0\/tcp\/80 [^\n]+){3}\n$/,
    );
    expect(world.written[0]).toContain('mod 1 map { 0 : 10.244.1.3 . 8080 }');
  });

  test('rewrites only the changed Service among 1,000 with 10 endpoints each', async () => {
    const ten = Array.from({ length: 10 }, (_, index) => ({ ...target('p1'), ip: `10.244.2.${1 + index}` }));
    const rules = open();
    const id = 'default/s999/tcp/80';
    const routes = new Map(many(1_000, ten));
    await rules.reconcile(OWN_POD_CIDR, routes);
    world.written.length = 0;
    await rules.reconcile(
      OWN_POD_CIDR,
      new Map([...routes, [id, { ...routes.get(id)!, targets: [target('p2')] }]]),
    );
    expect(world.written).toHaveLength(1);
    expect(new Set(world.written[0]!.match(/svc\/\S+/g))).toEqual(new Set([`svc/${id}`]));
    const answers = await world.send({ from: 'p1', to: routes.get(id)!.clusterIP!, port: 80, times: 5 });
    expect(countByResponder(answers)).toEqual({ p2: 5 });
    expect(await rules.isIntact()).toBe(true);
  });

  test.each([
    ['a rule was deleted', ['flush', 'chain', 'ip', serviceTableName(BRIDGE), 'svc/default/s1/tcp/80']],
    [
      'an element was deleted',
      ['delete', 'element', 'ip', serviceTableName(BRIDGE), 'service-ips', '{ 10.96.0.2 . tcp . 80 }'],
    ],
    [
      'an element was added',
      ['add', 'element', 'ip', serviceTableName(BRIDGE), 'node-ports', '{ tcp . 9 : goto refuse }'],
    ],
    ['a rule was added', ['insert', 'rule', 'ip', serviceTableName(BRIDGE), 'svc/default/s1/tcp/80', 'drop']],
    ['a base chain was flushed', ['flush', 'chain', 'ip', serviceTableName(BRIDGE), 'lead-incoming']],
    ['the table was deleted', ['delete', 'table', 'ip', serviceTableName(BRIDGE)]],
  ])('detects and repairs drift when %s', async (_what, drift) => {
    const rules = open();
    await rules.reconcile(OWN_POD_CIDR, many(3));
    const before = await tables();
    expect(await world.run('nft', drift)).toMatchObject({ exitCode: 0 });
    expect(await rules.isIntact()).toBe(false);
    await rules.reconcile(OWN_POD_CIDR, many(3));
    expect(await rules.isIntact()).toBe(true);
    expect((await tables()).split('\n').sort()).toEqual(before.split('\n').sort());
  });

  test('masquerades outgoing pod traffic, and restores the rule after the ruleset is flushed', async () => {
    const rules = new NodeRules(open(), new Masquerade(BRIDGE, world.run));
    const outside = { from: 'p1', to: ADDRESS.outside, port: PORT } as const;
    await rules.reconcile(OWN_POD_CIDR, many(1));
    for (const drift of [
      ['flush', 'ruleset'],
      ['delete', 'table', 'ip', BRIDGE],
    ]) {
      expect(await rules.isIntact()).toBe(true);
      expect(await world.send(outside)).toEqual([{ responder: 'outside', preservesSourceIP: false }]);
      await world.run('nft', drift);
      expect(await world.send(outside)).toEqual([{ responder: 'outside', preservesSourceIP: true }]);
      expect(await rules.isIntact()).toBe(false);
      await rules.reconcile(OWN_POD_CIDR, many(1));
    }
    // The routes change before the flush is detected.
    await world.flush();
    await expect(rules.reconcile(OWN_POD_CIDR, many(2))).rejects.toMatchObject({ code: 'SETUP' });
    await rules.reconcile(OWN_POD_CIDR, many(2));
    expect(await world.send(outside)).toEqual([{ responder: 'outside', preservesSourceIP: false }]);
  });

  test('keeps the old rules when nftables rejects an update, and succeeds on a later attempt', async () => {
    const failing: string[] = [];
    const rules = new RealPacketRules({
      bridge: BRIDGE,
      run: async (program, args, input) => {
        const text = failing.length > 0 && input !== undefined ? `${input}${failing.pop()}\n` : input;
        return world.run(program, args, text);
      },
    });
    await rules.reconcile(OWN_POD_CIDR, many(2));
    const before = await tables();
    failing.push('add rule ip nowhere nothing accept', 'add rule ip nowhere nothing accept', 'rubbish');
    for (let attempt = 0; attempt < 3; attempt += 1) {
      await expect(rules.reconcile(OWN_POD_CIDR, many(4))).rejects.toMatchObject({
        code: 'SETUP',
        message: expect.stringMatching(/^nftables rejected the Service rules: \S/),
      });
      expect(await tables()).toBe(before);
    }
    await rules.reconcile(OWN_POD_CIDR, many(4));
    expect(await rules.isIntact()).toBe(true);
    expect(await tables()).toContain('s3');
  });

  test.each([
    // Simulates a partial script in a pipe whose writer died.
    ['it passes them to nft', (input?: string) => [input?.slice(0, 65_536)]],
    ['nft reads them', (input?: string) => [input, 'timeout', '-s', 'KILL', '0.02']],
    ['nft writes them', (input?: string) => [input, 'timeout', '-s', 'KILL', '0.2']],
  ])('leaves either the old or the new rules if the agent dies while %s', async (_when, crash) => {
    await open().reconcile(OWN_POD_CIDR, many(3));
    const directory = await mkdtemp(join(tmpdir(), 'troupe-rules-'));
    const run: Run = (program, args, input) => {
      const [piped, ...before] = crash(input);
      const [first, ...rest] = args[0] === '-f' ? [...before, program, ...args] : [program, ...args];
      return world.run(first!, rest as string[], piped);
    };
    await new RealPacketRules({ bridge: BRIDGE, directory, run })
      .reconcile(OWN_POD_CIDR, many(2_000))
      .catch(() => {});
    expect([3, 2_000]).toContain((await tables()).match(/chain svc/g)?.length);
    const next = open();
    await next.reconcile(OWN_POD_CIDR, many(4));
    expect(await next.isIntact()).toBe(true);
    await rm(directory, { recursive: true });
  });

  test('never changes tables of other nodes or users, even on removal', async () => {
    await world.run('nft', ['-f', '-'], 'table ip mine { chain mine { ip daddr 10.96.0.1 accept; }; }');
    const other = open('troupe999999999');
    await other.reconcile('10.244.9.0/24', many(2));
    const before = await tables();
    const rules = open();
    await rules.reconcile(OWN_POD_CIDR, many(3));
    await rules.reconcile(OWN_POD_CIDR, many(1));
    expect(await other.isIntact()).toBe(true);
    for (let times = 0; times < 2; times += 1) await removePacketRules(BRIDGE, world.run);
    expect(await tables()).toBe(before);
  });

  test('returns a warning for UDP Services with pods if conntrack is not installed', async () => {
    const rules = new RealPacketRules({
      bridge: BRIDGE,
      run: async (program, args, input) =>
        program === 'conntrack' ? { exitCode: 127, stdout: '', stderr: '' } : world.run(program, args, input),
    });
    expect(await rules.reconcile(OWN_POD_CIDR, many(1))).toEqual([]);
    const dns = route({ protocol: 'udp', port: 53, targets: [{ ip: GATEWAY, port: 53, isLocal: true }] });
    expect(await rules.reconcile(OWN_POD_CIDR, routesOf(dns))).toEqual([]);
    const warnings = await rules.reconcile(OWN_POD_CIDR, routesOf(route({ protocol: 'udp' })));
    expect(warnings).toEqual([expect.stringMatching(/^conntrack is not installed: /)]);
    expect(await world.send({ from: 'p2', to: IP, port: 80, protocol: 'udp' })).toHaveLength(1);
  });
});

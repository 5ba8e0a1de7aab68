// The faults of a lab as pods see them, alone and overlapping. They are injected as a scenario injects them.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { nodeResourceNames } from '../../daemon/state/state-directory.ts';
import { whileFrozen } from '../../drivers/runtime/cgroups/freezer.ts';
import { readFaults } from '../../lab/machines/faults.ts';
import { machineStates } from '../../lab/machines/lab.ts';
import { labPaths } from '../../lab/machines/plan.ts';
import { CgroupFreezer } from '../../lab/machines/pod-pause.ts';
import { openSockets } from '../../lab/machines/traffic/sockets.ts';
import { systemClock } from '../../messaging/system/index.ts';
import {
  addressOf,
  clients,
  clusterIP,
  createPod,
  deletePod,
  delivered,
  echoes,
  heals,
  inject,
  lab,
  leases,
  NODE_PORT,
  pidOf,
  pingsReceived,
  podOf,
  replacePod,
  roundTripMs,
  sh,
  untilServed,
  useLabOfPods,
  warnings,
  world,
} from '../support/lab-of-pods.ts';
import { until } from '../support/real-cluster.ts';

jest.setTimeout(180_000);

useLabOfPods();

test('partitions of pods hold on one node, across nodes and through a Service, and heal separately', async () => {
  const both = await inject({ type: 'partition' }, ['server'], ['near', 'far']);
  const one = await inject({ type: 'partition' }, ['far'], ['server']);
  const idle = await inject({ type: 'partition' }, ['near'], ['other']);
  expect(await clients()).toEqual(['other']);
  expect((await lab.lab('status')).stdout).toContain('partition between default/far and default/server');
  await both.heal();
  expect(await clients()).toEqual(['near', 'other']);
  await one.heal();
  await idle.heal();
  expect(both.hits['dropped packets']).toBeGreaterThanOrEqual(4);
  expect(one.hits['dropped packets']).toBeGreaterThanOrEqual(4);
  expect(idle.hits).toEqual({});
});

test.each([
  ['server', 'far'],
  ['server', 'n2'],
  ['n1', 'far'],
  ['n1', 'n2'],
  ['n1', 'all'],
])('a one-way partition of %s from %s stays one-way without a neighbor cache', async (target, peer) => {
  for (const direction of ['in', 'out']) {
    const { heal } = await inject(
      { type: 'partition', direction },
      [target],
      peer === 'all' ? undefined : [peer],
    );
    for (const machine of ['n1', 'n2', 'sw']) await lab.on(machine, 'ip', 'neighbor', 'flush', 'all');
    const counts = await Promise.all([
      delivered('far', 'server'),
      delivered('server', 'far'),
      delivered('server', 'near'),
    ]);
    expect(counts).toEqual(direction === 'in' ? [0, 3, 3] : [3, 0, 3]);
    await heal();
  }
});

test.each(['cluster IP', 'NodePort'])(
  'a partition silences an open connection to a %s until it heals',
  async (way) => {
    const address = way === 'NodePort' ? [addressOf('n1'), `${NODE_PORT}`] : [clusterIP, '8080'];
    await using connection = await lab.client.exec('far', ['nc', ...address], { stdin: true });
    let received = '';
    void (async () => {
      for await (const bytes of connection.stdout) received += new TextDecoder().decode(bytes);
    })().catch(() => {});
    await connection.stdin.write('a');
    await until('the first echo', () => received === 'a' || undefined);
    const { heal } = await inject({ type: 'partition', direction: 'out' }, ['server'], ['far']);
    await connection.stdin.write('b');
    expect(await clients()).toEqual(['near', 'other']);
    expect(received).toBe('a');
    await heal();
    await until('the second echo', () => received === 'ab' || undefined);
  },
);

test('a partition of one port spares other ports and protocols', async () => {
  const other = await inject({ type: 'partition', port: 8081 }, ['server']);
  expect(await clients()).toEqual(['near', 'far', 'other']);
  await inject({ type: 'partition', port: 8080 }, ['server'], ['near', 'far']);
  expect(await clients()).toEqual(['other']);
  expect(await delivered('far', 'server')).toBe(3);
  await other.heal();
  expect(other.hits).toEqual({});
});

/** `server`, directly and through each address of its Service. */
const ways = () => [
  `${addressOf('server')} 8080`,
  `${clusterIP} 8080`,
  ...['n1', 'n2'].map((node) => `${addressOf(node)} ${NODE_PORT}`),
];

/** The pod's open connections, except the lab's probes, which come from a gateway address. */
const connectionsOf = async (pod: string) =>
  (await openSockets(await pidOf(pod))).filter(({ remote }) => !/^10\.244\.\d+\.1$/.test(remote.host)).length;

/** Opens idle connections from `near` and `far`, directly and through the Service. */
async function openConnections(): Promise<void> {
  for (const pod of ['near', 'far']) {
    const enter = ['-t', `${await pidOf(pod)}`, '-n', '-m'];
    for (const way of ways().slice(0, 2)) {
      const client = spawn('nsenter', [...enter, '/bin/sh', '-c', `exec nc ${way}`]);
      heals.push(() => void client.kill());
    }
    await until(`${pod} is connected`, async () => (await connectionsOf(pod)) === 2 || undefined);
  }
}

test('a refusal fails each new connection at once, and a reset ends the idle ones of its peers', async () => {
  const open = () => Promise.all(['server', 'near', 'far'].map(connectionsOf));
  const reset = async (step: object, targets: string[], peers?: string[]) =>
    (await inject({ type: 'connection-reset', ...step }, targets, peers)).hits['reset connections'];
  await openConnections();
  const { heal, hits } = await inject(
    { type: 'connection-refusal', port: 8080 },
    ['server'],
    ['near', 'far'],
  );
  for (const pod of ['near', 'far'])
    for (const way of ways())
      expect([pod, way, await sh(pod, `timeout 5 nc ${way} </dev/null`)]).toEqual([
        pod,
        way,
        expect.stringContaining('refused'),
      ]);
  expect(await echoes('other', clusterIP)).toBe(true);
  await heal();
  expect(hits).toEqual({ 'refused connections': 8 });
  expect(await reset({ port: 8081 }, ['server'])).toBeUndefined();
  expect(await reset({ direction: 'out' }, ['server'])).toBeUndefined();
  expect(await open()).toEqual([4, 2, 2]);
  expect(await reset({ port: 8080 }, ['far'], ['server'])).toBe(2);
  expect(await open()).toEqual([2, 2, 0]);
  expect(await reset({}, ['server'])).toBe(2);
  expect(await open()).toEqual([0, 0, 0]);
});

test('delays apply once to each packet, add up, and spare other traffic', async () => {
  const trips = () => Promise.all(['near', 'far', 'other'].map((name) => roundTripMs(name, 'server')));
  const pods = await inject({ type: 'network-delay', delayMs: 100 }, ['server'], ['near', 'far']);
  expect(await trips()).toEqual([200, 200, 0]);
  expect(await clients()).toEqual(['near', 'far', 'other']);
  await inject({ type: 'network-delay', delayMs: 400, direction: 'in' }, ['n1'], ['n2']);
  expect(await trips()).toEqual([200, 600, 400]);
  await pods.heal();
  expect(pods.hits['delayed packets']).toBeGreaterThanOrEqual(32);
  await inject({ type: 'network-delay', delayMs: 100 }, ['server', 'near']);
  expect(await trips()).toEqual([400, 600, 600]);
});

test('a loss drops its share of packets, and counts each', async () => {
  const { heal, hits } = await inject(
    { type: 'network-loss', percent: 30, direction: 'out' },
    ['far'],
    ['server'],
  );
  const lost = 400 - (await delivered('far', 'server', 400));
  expect(await delivered('other', 'server', 50)).toBe(50);
  await heal();
  // More than five standard deviations.
  expect(Math.abs(lost - 120)).toBeLessThan(50);
  expect(hits).toEqual({ 'dropped packets': lost });
});

test('a pod stays paused until its last pause ends, also after a pause of its node', async () => {
  const first = await inject({ type: 'pod-pause' }, ['server']);
  const second = await inject({ type: 'pod-pause' }, ['server']);
  expect([first.hits, second.hits]).toEqual([{ 'default/server': 1 }, { 'default/server': 1 }]);
  const pid = await pidOf('server');
  await first.heal();
  await (await inject({ type: 'node-pause' }, ['n1'])).heal();
  expect(await clients()).toEqual([]);
  expect(world.isAvailable('default/server')).toBe(false);
  expect(await echoes('far', addressOf('near'))).toBe(true);
  await second.heal();
  await untilServed('far');
  expect(await pidOf('server')).toBe(pid);
});

test('a paused pod does not run after a snapshot or a restart of its agent', async () => {
  await inject({ type: 'pod-pause' }, ['server']);
  // The server would take this connection from its queue as soon as it ran.
  expect(await echoes('near', clusterIP)).toBe(false);
  const stat = `/proc/${await pidOf('server')}/schedstat`;
  const before = readFileSync(stat, 'utf8');
  const { cgroupRoot } = nodeResourceNames(labPaths(lab.plan.directory).machine('n1'));
  await whileFrozen([`${cgroupRoot}/pod${podOf('server').metadata.uid}`], 10_000, async () => {});
  await (await inject({ type: 'agent-crash' }, ['n1'])).heal();
  await until('the agent is back', () => lab.inPod('near', 'echo', 'ok').catch(() => undefined), 90_000);
  expect(readFileSync(stat, 'utf8')).toBe(before);
});

test('a Service with a paused pod is available only while another endpoint can be reached', async () => {
  const untilAvailable = (value: boolean) =>
    until(`availability is ${value}`, () => world.isAvailable('default/server') === value || undefined);
  await createPod('standby', 'n2', '', 'server', {
    readinessGates: [{ conditionType: 'example.com/primary' }],
  });
  await untilAvailable(true);
  await inject({ type: 'pod-pause' }, ['server']);
  heals.push(() => deletePod('standby'));
  expect(world.isAvailable('default/server')).toBe(false);
  await deletePod('standby');
  await createPod('standby', 'n2', '', 'server');
  await untilAvailable(true);
  await sh('standby', 'ip link set eth0 down');
  await untilAvailable(false);
});

// Where pods use cgroup v1, v2 is usually mounted beside it.
test('the freezer stops a process on cgroup v2', async () => {
  const root = existsSync('/sys/fs/cgroup/unified') ? '/sys/fs/cgroup/unified' : '/sys/fs/cgroup';
  const group = `troupe-spec-${process.pid}`;
  const freezer = new CgroupFreezer(group, root);
  mkdirSync(`${root}/${group}/main`, { recursive: true });
  const cat = spawn('cat');
  try {
    writeFileSync(`${root}/${group}/main/cgroup.procs`, `${cat.pid}`);
    expect(freezer.holdsProcesses).toBe(false);
    await freezer.freeze(systemClock());
    expect(freezer.holdsProcesses).toBe(true);
    expect(readFileSync(`${root}/${group}/main/cgroup.events`, 'utf8')).toContain('frozen 1');
  } finally {
    freezer.thaw();
    cat.stdin.end();
    await once(cat, 'exit');
    for (const folder of [`${group}/main`, group]) rmdirSync(`${root}/${folder}`);
  }
});

test('a pod that is replaced on another node sends no packet across its partition', async () => {
  const { heal } = await inject({ type: 'partition' }, ['server'], ['far']);
  const before = await pingsReceived('server');
  await replacePod('far', 'n1', addressOf('server'));
  await until('far reaches others', async () => (await echoes('far', addressOf('other'))) || undefined);
  expect(await pingsReceived('server')).toBe(before);
  await heal();
  await until('pings arrive', async () => (await pingsReceived('server')) > before || undefined);
  await replacePod('far', 'n2');
});

test('a later pod that a side selects sends no packet across the partition', async () => {
  const peers = { kind: 'Pod', selector: 'name=far' };
  const { heal } = await inject({ type: 'partition', peers }, ['server'], ['far']);
  const before = await pingsReceived('server');
  await createPod('later', 'n2', addressOf('server'), 'far');
  heals.push(() => deletePod('later'));
  await until('it reaches others', async () => (await echoes('later', addressOf('near'))) || undefined);
  expect(await pingsReceived('server')).toBe(before);
  await heal();
  await until('pings arrive', async () => (await pingsReceived('server')) > before || undefined);
});

test('a step does not end the fault of a command, and hits a machine only while it is on', async () => {
  heals.push(async () => void (await lab.lab('heal')));
  const pause = await inject({ type: 'node-pause' }, ['n2']);
  await lab.lab('pause', 'n2', '--process', 'agent');
  await pause.heal();
  expect(machineStates(lab.plan)[1]).toMatchObject({ power: 'on', paused: ['agent'] });
  await lab.lab('kill', 'n2');
  for (const type of ['node-kill', 'node-pause', 'agent-crash', 'partition']) {
    const { heal, hits } = await inject({ type }, ['n2']);
    await heal();
    expect([type, hits, machineStates(lab.plan)[1]!.power]).toEqual([type, {}, 'off']);
  }
  const cut = await inject({ type: 'partition' }, ['n1', 'n2']);
  await sh('near', `ping -c 1 -W 1 ${addressOf('h1')}`);
  await cut.heal();
  expect(cut.hits).toEqual({ n1: 1 });
});

test.each(['node-pause', 'pod-pause'])('a %s that a command heals gives a warning', async (type) => {
  const { heal } = await inject({ type }, [type === 'pod-pause' ? 'far' : 'n2']);
  await lab.lab('heal');
  await heal();
  expect(warnings.splice(0)).toEqual([expect.stringContaining('was ended early')]);
});

test('partitions, delays and pauses outlast a power cut of all nodes', async () => {
  await inject({ type: 'partition' }, ['server'], ['far']);
  await inject({ type: 'network-delay', delayMs: 100 }, ['server'], ['near']);
  const earlier = await inject({ type: 'partition' }, ['near'], ['far']);
  expect(await delivered('near', 'far')).toBe(0);
  await inject({ type: 'pod-pause' }, ['other']);
  const cut = await inject({ type: 'node-kill' }, ['n1', 'n2']);
  expect(cut.hits).toEqual({ n1: 1, n2: 1 });
  await cut.heal();
  await untilServed('near');
  await earlier.heal();
  expect(earlier.hits).toEqual({ 'dropped packets': 3 });
  await until('far reaches others', async () => (await echoes('far', addressOf('near'))) || undefined);
  expect(await echoes('far', clusterIP)).toBe(false);
  expect(await roundTripMs('near', 'server')).toBe(200);
  expect(await echoes('near', addressOf('other'))).toBe(false);
});

test('concurrent commands and leases keep the faults of each other', async () => {
  const [{ heal }] = await Promise.all([
    inject({ type: 'clock-skew', offsetMs: 1 }, ['n1']),
    lab.lab('cut', 'n1', '--from', 'n2', '--one-way', 'in'),
    lab.lab('slow', 'n1', '--delay', '1'),
    lab.lab('slow', 'n2', '--delay', '2'),
  ]);
  heals.push(async () => void (await lab.lab('heal')));
  await heal();
  expect(machineStates(lab.plan).slice(0, 2)).toMatchObject([
    { cuts: [{ from: 'n2', to: 'n1' }], slow: { delayMs: 1 } },
    { slow: { delayMs: 2 } },
  ]);
  expect([await delivered('far', 'server'), await delivered('server', 'far')]).toEqual([0, 3]);
});

test('a slow link lets no packet through early while another fault of it comes and goes', async () => {
  const slow = (delayMs: number) =>
    leases.acquire([{ type: 'slow', machine: 'n2', delayMs, lossPercent: 0 }], 60_000);
  heals.push(await slow(100));
  const pings = sh('far', `ping -q -c 500 -i 0.01 ${addressOf('server')}`);
  const heal = await slow(200);
  expect(await roundTripMs('other', 'server')).toBe(600);
  await heal();
  expect(await pings).toMatch(/ = 2\d\d\./);
});

test('a change that fails halfway is neither listed nor in force', async () => {
  const before = readFaults(lab.plan);
  // The cut is applied before nftables refuses the address.
  const targets = [{ kind: 'Node', machine: 'n1', addresses: ['10.0.0.0/99'] }] as const;
  const faults = [
    { type: 'cut', machine: 'n2' },
    { type: 'traffic', effect: { lossPercent: 100 }, direction: 'both', targets },
  ] as const;
  await expect(leases.acquire(faults, 60_000)).rejects.toMatchObject({ code: 'SETUP' });
  expect(readFaults(lab.plan)).toEqual({ ...before, leased: [] });
  expect(leases.active.size).toBe(0);
  expect(await clients()).toEqual(['near', 'far', 'other']);
});

test('a write waits for a stalled disk, and fails on a full one', async () => {
  const write = (pod: string) => sh(pod, 'dd if=/dev/zero of=/data bs=1M count=8 conv=fsync && rm /data');
  const stall = await inject({ type: 'disk-stall' }, ['n2']);
  let output: string | undefined;
  const writing = write('far').then((text) => (output = text));
  expect(await write('near')).toContain('8+0 records out');
  await (await inject({ type: 'disk-stall' }, ['n2'])).heal();
  expect(await write('near')).toContain('8+0 records out');
  expect(output).toBeUndefined();
  await stall.heal();
  expect(await writing).toContain('8+0 records out');
  const full = await inject({ type: 'disk-full' }, ['n2']);
  expect(await write('far')).toContain('No space left');
  await full.heal();
  expect(await write('far')).toContain('8+0 records out');
  expect([stall.hits, full.hits]).toEqual([{ n2: 1 }, { n2: 1 }]);
});

// The machine commands of `troupe lab`. Three machines, with three nats-servers, two hosts and two nodes, are
// partitioned, paused, killed and restarted. `lab down` must leave nothing behind, even after an interrupted `lab up`.
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { labPaths, namespaceOf } from '../../lab/machines/plan.ts';
import { initPidOf } from '../../lab/machines/power.ts';
import { listNetworkNamespaces } from '../../lab/machines/tools.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { kubectl } from '../support/kubectl.ts';
import { labLeftovers, type SpecLab, startLab } from '../support/lab.ts';
import { MAIN, troupe, until } from '../support/real-cluster.ts';

// The tests spawn many short processes, which is slow on a busy machine.
jest.setTimeout(60_000);

let lab: SpecLab;
beforeAll(async () => {
  lab = await startLab('--nodes', '2', '--hosts', '2', '--nats', '3', '--shared');
}, 180_000);

afterAll(async () => {
  expect(await lab?.remove()).toEqual([]);
}, 60_000);

const addressOf = (name: string) => lab.plan.machines.find((machine) => machine.name === name)!.address;
const rows = (text: string) =>
  text
    .trimEnd()
    .split('\n')
    .map((line) => line.split(/ {2,}/));

/** Whether a ping from one machine to another succeeds. */
async function canPing(from: string, to: string): Promise<boolean> {
  const ping = await lab.on(from, 'busybox', 'ping', '-c', '1', '-W', '1', addressOf(to));
  return ping.exitCode === 0;
}

/** Retries until a ping succeeds, since a single ping can time out on a busy machine. */
async function untilCanPing(from: string, to: string): Promise<void> {
  await until(`${to} answers ${from}`, async () => ((await canPing(from, to)) ? true : undefined));
}

/** How many echo requests a machine has received. */
async function echoRequestCount(name: string): Promise<number> {
  const { stdout } = await lab.on(name, 'cat', '/proc/net/snmp');
  const [names, values] = stdout
    .split('\n')
    .filter((line) => line.startsWith('Icmp: '))
    .map((line) => line.split(' '));
  return Number(values![names!.indexOf('InEchos')]);
}

test('kubectl reaches the lab with a limited kubeconfig', async () => {
  const file = join(labPaths(lab.plan.directory).machine('n1'), 'viewer.yaml');
  await writeFile(file, (await lab.troupe('kubeconfig', 'create', 'ann', '--clusterrole', 'view')).stdout);
  const get = (path: string) =>
    runProgram(kubectl, ['--kubeconfig', file, 'get', '--raw', `/api/v1/${path}`]);
  expect((await get('namespaces/default/pods')).stdout).toContain('PodList');
  expect((await get('nodes')).stderr).toContain('User "ann" cannot list');
  await rm(file);
});

test('status prints one row per machine, or JSON with -o json', async () => {
  const { stdout } = await lab.lab('status');
  const [first, second, third] = lab.plan.segments.length === 1 ? [11, 12, 83] : [];
  const start = lab.plan.segments[0]!.replace('.0/24', '');
  expect(rows(stdout)).toEqual([
    ['MACHINE', 'RUNS', 'ADDRESS', 'POWER', 'FAULTS'],
    ['n1', 'nats,host,node', `${start}.${first}`, 'on', '<none>'],
    ['n2', 'nats,host,node', `${start}.${second}`, 'on', '<none>'],
    ['s3', 'nats', `${start}.${third}`, 'on', '<none>'],
  ]);
  const json = JSON.parse((await lab.lab('status', '-o', 'json')).stdout);
  expect(json).toMatchObject({ name: lab.name, cluster: lab.name, segments: lab.plan.segments });
  expect(json.machines[2]).toEqual({
    name: 's3',
    parts: ['nats'],
    segment: 0,
    address: `${start}.83`,
    power: 'on',
    cuts: [],
  });
});

test('a machine has its own hostname, processes, mounts and addresses', async () => {
  expect((await lab.on('n1', 'hostname')).stdout).toBe('n1\n');
  expect((await lab.on('n1', 'cat', '/proc/1/cmdline')).stdout).toContain('troupe-lab-machine');
  await lab.on('n1', 'touch', '/run/mine');
  expect((await lab.on('n2', 'ls', '/run/mine')).exitCode).not.toBe(0);
  expect((await lab.on('n2', 'ip', 'route', 'show', 'default')).stdout).toMatch(
    /^default via 192\.168\.\d+\.1 /,
  );
  const exec = ['lab', 'exec', 'n2', '--name', lab.name, '--directory', lab.plan.directory];
  const { code, stdout } = await troupe([...exec, '--', 'sh', '-c', 'hostname; exit 3']);
  expect([code, stdout]).toEqual([3, 'n2\n']);
});

test("a command on a machine does not take the computer's own cluster for its default", async () => {
  const exec = ['lab', 'exec', 'n2', '--name', lab.name, '--directory', lab.plan.directory];
  const list = [process.execPath, MAIN, 'member', 'list', '--cluster', 'absent'];
  expect((await troupe([...exec, '--', ...list])).stderr).toContain('/run/troupe/absent');
});

test('the nats-servers form one cluster, and the bucket has three replicas', async () => {
  const { items } = await lab.client.list('nodes');
  expect(items.map(({ metadata }) => metadata.name)).toEqual(['n1', 'n2']);
  const answer = await lab.nats.bus.request(`$JS.API.STREAM.INFO.KV_troupe_${lab.name}`, new Uint8Array(0), {
    timeoutMs: 5_000,
  });
  const { config, cluster } = JSON.parse(new TextDecoder().decode(answer.data));
  expect([config.num_replicas, cluster.replicas.length]).toEqual([3, 2]);
});

test('cut partitions a machine from some or all others, in one or both directions, until heal', async () => {
  for (const [one, other] of [
    ['n1', 's3'],
    ['s3', 'n1'],
    ['n2', 's3'],
  ] as const) {
    await untilCanPing(one, other);
  }
  expect(rows((await lab.lab('cut', 's3', '--from', 'n1')).stdout)[3]).toContain('cut from n1');
  expect(await canPing('n1', 's3')).toBe(false);
  await untilCanPing('n2', 's3');
  await untilCanPing('n2', 'n1');
  await lab.lab('heal', 's3');
  await untilCanPing('n1', 's3');

  await lab.lab('cut', 's3', '--from', 'n1', '--one-way', 'in');
  const before = [await echoRequestCount('s3'), await echoRequestCount('n1')];
  expect([await canPing('n1', 's3'), await canPing('s3', 'n1')]).toEqual([false, false]);
  expect([await echoRequestCount('s3'), await echoRequestCount('n1')]).toEqual([before[0], before[1]! + 1]);
  await lab.lab('heal');

  await lab.lab('cut', 's3', '--one-way', 'out');
  const since = await echoRequestCount('s3');
  expect([await canPing('n1', 's3'), await canPing('n2', 's3')]).toEqual([false, false]);
  expect(await echoRequestCount('s3')).toBe(since + 2);
  await lab.lab('heal');
  await untilCanPing('n2', 's3');
}, 120_000);

test('slow adds delay or packet loss, which survives a restart and lasts until heal', async () => {
  const minRoundTripMs = async () => {
    const { stdout } = await lab.on('n1', 'busybox', 'ping', '-c', '3', '-W', '2', addressOf('s3'));
    return Number(/min\/avg\/max = ([\d.]+)/.exec(stdout)?.[1] ?? 'NaN');
  };
  expect(rows((await lab.lab('slow', 's3', '--delay', '60')).stdout)[3]).toContain('delay 60 ms');
  // The delay applies in both directions.
  expect(await minRoundTripMs()).toBeGreaterThan(119);
  await lab.lab('kill', 's3');
  await lab.lab('start', 's3');
  await untilCanPing('n1', 's3');
  expect(await minRoundTripMs()).toBeGreaterThan(119);
  expect(rows((await lab.lab('slow', 's3', '--loss', '100')).stdout)[3]).toContain('loss 100 %');
  expect(await canPing('n1', 's3')).toBe(false);
  expect(rows((await lab.lab('heal')).stdout)[3]).toContain('<none>');
  await until('s3 answers quickly', async () => ((await minRoundTripMs()) < 60 ? true : undefined));
}, 120_000);

test('pause freezes all processes of a machine, and resume continues them', async () => {
  // Increments a counter while the machine runs.
  const count = 'i=0; while [ -d /run ]; do i=$((i + 1)); echo $i > /run/count; sleep 0.05; done';
  await lab.on('s3', 'sh', '-c', `setsid sh -c '${count}' > /dev/null 2>&1 &`);
  const path = `/proc/${initPidOf(labPaths(lab.plan.directory).machine('s3'))}/root/run/count`;
  const counted = async () => Number(await readFile(path, 'utf8').catch(() => '0'));
  await until('it counts', async () => ((await counted()) > 0 ? true : undefined));
  expect(rows((await lab.lab('pause', 's3')).stdout)[3]).toContain('paused');
  const before = await counted();
  // A paused machine's kernel still answers pings. Its processes are frozen, and the cluster works without them.
  await untilCanPing('n1', 's3');
  expect((await lab.client.get('nodes', 'n1')).metadata.name).toBe('n1');
  expect(await counted()).toBe(before);
  expect(rows((await lab.lab('resume', 's3')).stdout)[3]).toContain('on');
  await until('it counts on', async () => ((await counted()) > before ? true : undefined));
}, 120_000);

test('kill powers off a machine, and start brings it back with its disk and its partitions', async () => {
  await writeFile(join(labPaths(lab.plan.directory).machine('s3'), 'mine'), 'kept');
  await lab.lab('cut', 's3', '--from', 'n1');
  expect(rows((await lab.lab('kill', 's3')).stdout)[3]).toContain('off');
  expect(await listNetworkNamespaces()).not.toContain(namespaceOf(lab.name, 's3'));
  expect(await canPing('n2', 's3')).toBe(false);
  // `kill` and `start` are idempotent.
  await lab.lab('kill', 's3');
  for (let attempt = 0; attempt < 2; attempt += 1) {
    expect(rows((await lab.lab('start', 's3')).stdout)[3]).toContain('on');
  }
  await untilCanPing('n2', 's3');
  expect(await canPing('n1', 's3')).toBe(false);
  expect((await lab.on('s3', 'cat', `${labPaths(lab.plan.directory).machine('s3')}/mine`)).stdout).toBe(
    'kept',
  );
  await lab.lab('heal');
}, 120_000);

test("doctor reports a running lab's machines as running, not as leftovers", async () => {
  const { directory } = lab.plan;
  const { stdout } = await troupe(['doctor', '-o', 'json', '--directory', labPaths(directory).machine('n1')]);
  const { checks } = JSON.parse(stdout) as { checks: { name: string; found: string }[] };
  const own = checks.filter(({ name, found }) => {
    return ['running', 'leftovers'].includes(name) && (found.includes(directory) || found.includes(lab.name));
  });
  expect(own).toEqual([{ name: 'running', verdict: 'ok', found: `lab "${lab.name}"` }]);
});

test('reports invalid commands, and rejects a second lab with the same name', async () => {
  const own = ['--name', lab.name, '--directory', lab.plan.directory];
  const unknown = await troupe(['lab', 'cut', 'n7', ...own]);
  expect([unknown.code, unknown.stderr]).toEqual([
    1,
    `error: machines "n7" not found in lab "${lab.name}": it has n1, n2, s3\n`,
  ]);
  const none = await troupe(['lab', 'kill', ...own]);
  expect(none.stderr).toContain('error: lab kill needs at least one machine');
  const again = await troupe(['lab', 'up', ...own]);
  expect([again.code, again.stdout.split('\n')[0]]).toEqual([
    0,
    `lab "${lab.name}" is already up: ${lab.plan.directory}`,
  ]);
  const larger = await troupe(['lab', 'up', '--nodes', '5', ...own]);
  expect([larger.code, larger.stdout, larger.stderr]).toEqual([
    1,
    '',
    expect.stringContaining(
      `error: lab "${lab.name}" has 2 nodes and not 5: remove it first (troupe lab down `,
    ),
  ]);
  const elsewhere = await mkdtemp('/tmp/tlab-');
  const other = await troupe(['lab', 'up', '--name', lab.name, '--directory', elsewhere]);
  expect([other.code, other.stderr]).toEqual([
    1,
    expect.stringContaining(`lab "${lab.name}" already exists on this machine`),
  ]);
  expect(await readdir(elsewhere)).toEqual([]);
  await rm(elsewhere, { recursive: true });
}, 120_000);

test('down removes a lab whose creation was killed, and leaves other labs running', async () => {
  const directory = await mkdtemp('/tmp/tlab-');
  const own = ['--name', `${lab.name}-b`, '--directory', directory];
  let kill: (signal: NodeJS.Signals) => void = () => {};
  const exited = troupe(['lab', 'up', '--image', 'busybox', ...own], (killing) => {
    kill = killing;
  });
  const namespace = namespaceOf(`${lab.name}-b`, 's1');
  await until('a machine is there', async () =>
    (await listNetworkNamespaces()).includes(namespace) ? true : undefined,
  );
  kill('SIGKILL');
  await exited;
  const machines = ['n1', 's1', 'sw'].map((name) => labPaths(directory).machine(name));
  expect(await labLeftovers(`${lab.name}-b`, directory, machines)).not.toEqual([]);
  for (const command of ['up', 'heal']) {
    const { code, stdout, stderr } = await troupe(['lab', command, ...own]);
    expect([command, code, stdout, stderr]).toEqual([
      command,
      1,
      '',
      `error: lab "${lab.name}-b" is incomplete or still being created: remove it first (troupe lab down ${own.join(' ')})\n`,
    ]);
  }
  // Without --directory, `down` finds the lab's directory from its machines.
  const down = await troupe(['lab', 'down', '--name', `${lab.name}-b`]);
  expect([down.code, down.stdout, down.stderr]).toEqual([
    0,
    `lab "${lab.name}-b" is down\n`,
    expect.not.stringContaining('error'),
  ]);
  expect(await labLeftovers(`${lab.name}-b`, directory, machines)).toEqual([]);
  const again = await troupe(['lab', 'down', ...own]);
  expect([again.code, again.stdout]).toEqual([0, `lab "${lab.name}-b" is not up\n`]);
  await untilCanPing('n1', 'n2');
}, 120_000);

test('down does not modify a directory that is not a lab', async () => {
  const directory = await mkdtemp('/tmp/tlab-');
  await writeFile(join(directory, 'mine'), 'kept');
  const { code, stdout } = await troupe(['lab', 'down', '--name', 'nosuchlab', '--directory', directory]);
  expect([code, stdout]).toEqual([0, 'lab "nosuchlab" is not up\n']);
  expect(await readdir(directory)).toEqual(['mine']);
  await rm(directory, { recursive: true });
});

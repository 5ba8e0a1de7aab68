// `troupe up` and `troupe down` with a real pod on a real containerd. `down` must leave nothing behind, however the
// processes exited.
import { mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises';
import path from 'node:path';
import { fetchPage } from '../../cli/demo/page.ts';
import { loadContext } from '../../daemon/context.ts';
import { startNatsServer } from '../../daemon/nats-server/index.ts';
import { nodeResourceNames, statePaths } from '../../daemon/state/state-directory.ts';
import { commandLineOf, roleProcesses, serverProcesses } from '../../daemon/supervision/roles.ts';
import { encode } from '../../messaging/envelope.ts';
import type { Bus } from '../../messaging/ports.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { systemClock } from '../../messaging/system/index.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { waitLimit } from '../support/load.ts';
import { busybox, leftovers, startRealCluster, troupe, until } from '../support/real-cluster.ts';

const SERVER = [
  'sh',
  '-c',
  'mkdir /www; echo "<title>hello</title>" > /www/index.html; exec httpd -f -p 80 -h /www',
];
const running = ({ status }: Pod) => status?.phase === 'Running' && Boolean(status.podIP);

test('up runs a pod that serves a page, a second up changes nothing, and down leaves nothing behind', async () => {
  const cluster = await startRealCluster({ runtime: 'containerd' });
  try {
    await cluster.client.create(busybox('web', SERVER));
    const pod = await cluster.client.pod('web').until(running, waitLimit(30_000));
    const page = await fetchPage(`http://${pod.status!.podIP}/`, systemClock(), new AbortController().signal);
    expect([page.status, page.body.trim()]).toEqual([200, '<title>hello</title>']);

    const table = await cluster.troupe('get', 'pods', '-o', 'wide');
    const [header, row] = table.stdout.split('\n').map((line) => line.trim().split(/ {2,}/));
    expect(header).toEqual([
      'NAME',
      'READY',
      'STATUS',
      'RESTARTS',
      'AGE',
      'IP',
      'NODE',
      'NOMINATED NODE',
      'READINESS GATES',
    ]);
    expect(row!.toSpliced(4, 1)).toEqual([
      'web',
      '1/1',
      'Running',
      '0',
      pod.status!.podIP,
      'n1',
      '<none>',
      '<none>',
    ]);

    const again = await cluster.up();
    expect([again.code, again.stdout.split('\n')[0]]).toEqual([
      0,
      `cluster "spec" is already up: ${cluster.directory}`,
    ]);
    const modes = await Promise.all(
      ['', 'context.json', 'up.json', 'up.log', 'node'].map(async (name) =>
        ((await stat(path.join(cluster.directory, name))).mode & 0o777).toString(8),
      ),
    );
    expect(modes).toEqual(['700', '600', '600', '600', '700']);
  } finally {
    expect(await cluster.remove()).toEqual([]);
  }
}, 120_000);

test('down cleans up after all processes were killed, and is idempotent', async () => {
  const cluster = await startRealCluster({ runtime: 'containerd' });
  let left: string[] | undefined;
  try {
    await cluster.client.create(busybox('web', ['sleep', '3600']));
    await cluster.client.pod('web').until(running, waitLimit(30_000));
    // Kills the supervisor first, or it would restart the others.
    for (const part of ['up', 'node', 'host', 'containerd', 'nats-server'] as const) await cluster.kill(part);
    expect(await leftovers(cluster.directory)).not.toEqual([]);
  } finally {
    left = await cluster.remove();
  }
  expect(left).toEqual([]);
  const again = await troupe(['down', '--yes', '--directory', cluster.directory]);
  expect([again.code, again.stdout]).toEqual([0, 'cluster "dev" is not up\n']);
}, 120_000);

test("clusters on one machine get separate pod CIDRs, and one can share another's containerd without harming it", async () => {
  const clusters = [await startRealCluster({ runtime: 'containerd' })];
  const left: string[][] = [];
  try {
    clusters.push(await startRealCluster({ runtime: 'containerd' }));
    const socket = path.join(clusters[0]!.directory, 'node', 'containerd', 'containerd.sock');
    const guest = { runtime: 'containerd', cluster: 'guest', flags: ['--cri-socket', socket] } as const;
    clusters.push(await startRealCluster(guest));
    const pods = await Promise.all(
      clusters.map(async ({ client }): Promise<Pod> => {
        await client.create(busybox('web', SERVER));
        return client.pod('web').until(running, waitLimit(60_000));
      }),
    );
    const [first, second, third] = pods.map((pod) => pod.status!.podIP!.split('.').slice(0, 3).join('.'));
    expect(second).not.toBe(first);
    expect(third).toBe(first);
    await untilDrained(clusters[2]!.nats.bus, 'guest');
    left.push(await clusters.pop()!.remove());
    const survivor = await clusters[0]!.client.pod('web').get();
    expect([survivor.status?.phase, survivor.status?.containerStatuses?.[0]?.restartCount]).toEqual([
      'Running',
      0,
    ]);
    const page = await fetchPage(
      `http://${survivor.status!.podIP}/`,
      systemClock(),
      new AbortController().signal,
    );
    expect(page.status).toBe(200);
  } finally {
    for (const cluster of clusters.reverse()) left.push(await cluster.remove());
  }
  expect(left).toEqual([[], [], []]);
}, 120_000);

/** A node that does not route Services must still acknowledge the drain requests of other nodes. */
async function untilDrained(bus: Bus, cluster: string): Promise<void> {
  const subjects = subjectsOf(cluster);
  let isDrained: true | undefined;
  bus.subscribe(subjects.fromNode('n1').drained('n2', 'u1'), () => {
    isDrained = true;
  });
  await until('n1 acknowledges the drain request of n2', () => {
    bus.publish(subjects.fromNode('n2').drain('u1'), encode({ services: [] }));
    return isDrained;
  });
}

test("with the user's own NATS, data stays there and no password is in a command line, environment or log", async () => {
  const directory = await mkdtemp('/tmp/troupe-nats-');
  const system = { user: 'sys', pass: 'another secret' };
  const server = await startNatsServer({ directory, system });
  const { user = '', pass = '' } = server.credentials;
  const env = {
    TROUPE_PASSWORD: pass,
    TROUPE_SYSTEM_USER: system.user,
    TROUPE_SYSTEM_PASSWORD: system.pass,
  };
  try {
    const cluster = await startRealCluster({
      runtime: 'simulated',
      flags: ['--server', server.url, '--user', user],
      env,
    });
    try {
      expect(serverProcesses(statePaths(cluster.directory).nats)).toEqual([]);
      await cluster.client.create(busybox('web', ['sleep', '3600']));
      await cluster.client.pod('web').until(running);
      const pids = roleProcesses(cluster.directory).map(({ pid }) => pid);
      const environments = pids.map((pid) => readFile(`/proc/${pid}/environ`, 'utf8'));
      const lines = [...pids.flatMap(commandLineOf), ...(await Promise.all(environments))];
      const isSecret = (text: string) => text.includes(pass) || text.includes(system.pass);
      expect(lines.filter(isSecret)).toEqual([]);
      expect((await loadContext(statePaths(cluster.directory).context))?.system).toEqual(system);
      for (const name of await readdir(cluster.directory)) {
        if (!name.endsWith('.log') && name !== 'up.json') continue;
        expect([name, isSecret(await readFile(path.join(cluster.directory, name), 'utf8'))]).toEqual([
          name,
          false,
        ]);
      }
    } finally {
      expect(await cluster.remove()).toEqual([]);
    }
    const again = await startRealCluster({
      runtime: 'simulated',
      flags: ['--server', server.url, '--user', user],
      env,
    });
    try {
      expect((await again.client.pod('web').get()).metadata.name).toBe('web');
    } finally {
      expect(await again.remove()).toEqual([]);
    }
  } finally {
    await server.stop();
    await rm(directory, { recursive: true, force: true });
  }
}, 120_000);

test('a new supervisor adopts the processes of a killed one, and down --keep-data keeps only the store', async () => {
  const cluster = await startRealCluster({ runtime: 'simulated' });
  try {
    const before = [
      await cluster.pidOf('host'),
      await cluster.pidOf('node'),
      await cluster.pidOf('nats-server'),
    ];
    const former = await cluster.kill('up');
    const again = await cluster.up();
    expect(again.stdout).toContain('cluster "spec" is up: ');
    expect(await cluster.pidOf('up')).not.toBe(former);
    const after = [
      await cluster.pidOf('host'),
      await cluster.pidOf('node'),
      await cluster.pidOf('nats-server'),
    ];
    expect(after).toEqual(before);
    const host = await cluster.kill('host');
    expect(await cluster.restarted('host', host)).not.toBe(host);

    const created = await cluster.client.create(busybox('web', ['sleep', '3600']));
    await cluster.client.pod('web').until(running);
    const down = await troupe(['down', '--directory', cluster.directory, '--keep-data']);
    expect(down.code).toBe(0);
    expect(roleProcesses(cluster.directory)).toEqual([]);
    expect(serverProcesses(statePaths(cluster.directory).nats)).toEqual([]);
    const { code, stderr } = await cluster.up();
    expect(code === 0 || stderr).toBe(true);
    const got = await cluster.troupe('get', 'pod', 'web', '-o', 'json');
    expect(JSON.parse(got.stdout).metadata.uid).toBe(created.metadata.uid);
  } finally {
    expect(await cluster.remove()).toEqual([]);
  }
}, 60_000);

test('Ctrl-C stops all processes of a foreground up and keeps the data', async () => {
  const directory = await mkdtemp('/tmp/troupe-spec-');
  try {
    let interrupt: (signal: NodeJS.Signals) => void = () => {};
    const exited = troupe(['up', '--directory', directory, '--runtime', 'simulated'], (kill) => {
      interrupt = kill;
    });
    await until('a node process runs', () => roleProcesses(directory).find(({ role }) => role === 'node'));
    interrupt('SIGINT');
    const { code } = await exited;
    expect([0, 130]).toContain(code);
    expect(roleProcesses(directory)).toEqual([]);
    expect(serverProcesses(statePaths(directory).nats)).toEqual([]);
  } finally {
    await troupe(['down', '--yes', '--directory', directory]);
    await rm(directory, { recursive: true, force: true });
  }
}, 60_000);

test('up reports invalid options with a fix, and leaves nothing behind', async () => {
  const long = `/tmp/troupe-spec-${'x'.repeat(80)}`;
  const tooLong = await troupe(['up', '--detach', '--directory', long, '--runtime', 'simulated']);
  expect([tooLong.code, tooLong.stderr.trim()]).toEqual([
    1,
    `error: ${long}: the path is too long for sockets by 31 bytes. Choose a shorter --directory.`,
  ]);
  const unknown = await troupe(['up', '--runtime', 'docker']);
  expect([unknown.code, unknown.stderr.split('\n')[0]]).toEqual([
    1,
    'error: unknown runtime "docker": use containerd or simulated',
  ]);
  const mirror = await troupe(['up', '--runtime', 'simulated', '--registry-mirror', 'docker.io=ftp://x']);
  expect([mirror.code, mirror.stderr.split('\n')[0]]).toEqual([
    1,
    'error: invalid argument "docker.io=ftp://x" for "--registry-mirror" flag: use NAME=URL, such as docker.io=http://127.0.0.1:5000',
  ]);
  const emptyDirectory = await mkdtemp('/tmp/troupe-spec-');
  const args = ['up', '--detach', '--directory', emptyDirectory, '--runtime', 'simulated', '--wait', '2s'];
  const unreachable = await troupe([...args, '--server', 'nats://127.0.0.1:1', '--cluster', 'spec']);
  expect(unreachable.code).toBe(1);
  expect(unreachable.stderr).toContain('not ready within 2 s, still waiting for nats-server');
  expect(await leftovers(emptyDirectory)).toEqual([]);
  expect(nodeResourceNames(emptyDirectory).bridge).toMatch(/^troupe[0-9a-f]{9}$/);
}, 120_000);

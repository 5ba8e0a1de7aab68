// Starting, stopping and erasing clusters in directories that also hold the user's files.
import * as fs from 'node:fs';
import { join } from 'node:path';
import { startNatsServer } from '../../daemon/nats-server/index.ts';
import { readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { roleProcesses } from '../../daemon/supervision/roles.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { addProgram } from '../support/image-programs.ts';
import { waitLimit } from '../support/load.ts';
import { busybox, leftovers, startRealCluster, troupe, until } from '../support/real-cluster.ts';

jest.setTimeout(180_000);
let directory: string;
beforeEach(() => {
  directory = fs.mkdtempSync('/tmp/troupe-life-');
  fs.writeFileSync(join(directory, 'notes'), 'mine');
});
afterEach(async () => {
  await run('down --yes');
  const left = [fs.readdirSync(directory), await leftovers(directory)];
  fs.rmSync(directory, { recursive: true });
  expect(left).toEqual([['notes'], [`directory ${directory}`]]);
});

async function run(line: string, code = 0, env = {}): Promise<string> {
  const result = await troupe([...line.split(' '), '--directory', directory], undefined, env);
  if (result.code !== code) throw new Error(`${line}: ${JSON.stringify(result)}`);
  return result.stdout + result.stderr;
}

const client = (line: string) =>
  troupe(['--context-file', statePaths(directory).context, ...line.split(' ')]);

test('a failed or interrupted first start removes only its own files', async () => {
  expect(await run('up -d --runtime simulated --wait 1ms', 1)).toContain('not ready within');
  expect(fs.readdirSync(directory)).toEqual(['notes']);
  const interrupted = await troupe(['up', '--runtime', 'simulated', '--directory', directory], (kill) => {
    void until('the supervisor runs', () => roleProcesses(directory)[0]).then(() => kill('SIGINT'));
  });
  expect([interrupted.code, fs.readdirSync(directory)]).toEqual([130, ['notes']]);
});

test('a second up leaves the cluster running, and flags and objects survive stop', async () => {
  expect(await run('up -d --runtime simulated --cluster a --node b --max-replicas 3')).toContain(
    ' stop --directory',
  );
  await client('create configmap kept');
  const [plan, processes] = [readPlan(statePaths(directory)), roleProcesses(directory)];
  expect(await run('up -d --node c', 1)).toContain('--node cannot change while the cluster runs');
  expect(await run('up -d', 0, { NATS_CONTEXT: 'other' })).toContain('NATS_CONTEXT do not apply');
  expect(await run('up -d', 0, { NATS_CONTEXT: 'troupe-a' })).not.toContain('NATS_CONTEXT');
  fs.rmSync(statePaths(directory).ready);
  await run('up -d --wait 1ms', 1);
  expect(roleProcesses(directory)).toEqual(processes);
  process.kill(processes.find(({ role }) => role === 'up')!.pid, 'SIGKILL');
  await run('up -d --wait 1ms', 1);
  expect(roleProcesses(directory)).toEqual(
    expect.arrayContaining(processes.filter(({ role }) => role !== 'up')),
  );
  await run('stop');
  expect(await run('kubeconfig --path', 1)).toContain('the cluster is not up');
  await run('up -d --node c --wait 1ms', 1);
  expect(await leftovers(directory)).toEqual([`directory ${directory}`]);
  await run('up -d');
  expect(readPlan(statePaths(directory))).toEqual(plan);
  expect((await client('get configmap kept -o name')).stdout).toBe('configmap/kept\n');
  expect((await client('create deployment web --image a --replicas 4')).stderr).toContain('spec.replicas');
});

test("the user's NATS server is remembered", async () => {
  const store = fs.mkdtempSync('/tmp/troupe-nats-');
  const server = await startNatsServer({ directory: store });
  try {
    const { user, pass } = server.credentials;
    await run(`up -d --runtime simulated --server ${server.url} --user ${user}`, 0, {
      TROUPE_PASSWORD: pass,
    });
    await client('create configmap kept');
    await run('stop');
    await run('up -d');
    expect((await client('get configmap kept -o name')).stdout).toBe('configmap/kept\n');
    await run('stop');
  } finally {
    await server.stop();
    fs.rmSync(store, { recursive: true });
  }
});

test('a joined node remembers its flags', async () => {
  const cluster = await startRealCluster({ runtime: 'simulated' });
  try {
    const { stdout } = await cluster.troupe('token', 'create', '--directory', cluster.directory);
    await run('node join --name n2 --runtime simulated --pod-max-pids 9', 0, { TROUPE_TOKEN: stdout.trim() });
    await run('stop');
    expect(await run('up -d', 1)).toContain(`start it with "troupe node join --directory ${directory}"`);
    await run('node join --container-log-max-files 3');
    expect(readPlan(statePaths(directory))?.limits).toEqual({ podProcesses: 9, logFiles: 3 });
    await run('stop');
  } finally {
    expect(await cluster.remove()).toEqual([]);
  }
});

test("stop keeps images, logs and emptyDirs; a Job's pod fails, and other pods start again", async () => {
  const cluster = await startRealCluster({ runtime: 'containerd' });
  const runPod = async (name: string, spec = {}) => {
    await cluster.client.create(busybox(name, ['sleep', '3600'], spec));
    await cluster.client.pod(name).until(({ status }) => status?.phase === 'Running', waitLimit(60_000));
  };
  try {
    const script = 'trap exit TERM; echo run >>/spool/runs; cat /spool/runs; sleep 3600 & wait';
    const volumeMounts = [{ name: 'spool', mountPath: '/spool' }];
    const containers = [{ name: 'main', image: 'busybox', command: ['sh', '-c', script], volumeMounts }];
    const spool = { containers, volumes: [{ name: 'spool', emptyDir: {} }] };
    const logs = async (...args: string[]) => (await cluster.troupe('logs', ...args)).stdout;
    await cluster.client.resource('pods').create({ metadata: { name: 'before' }, spec: spool });
    await runPod('once', { restartPolicy: 'Never' });
    await cluster.client.create(busybox('done', ['echo', 'result'], { restartPolicy: 'Never' }));
    await cluster.client.resource('jobs').create({
      metadata: { name: 'migrate' },
      spec: { backoffLimit: 0, template: { spec: { ...spool, restartPolicy: 'Never' } } },
    });
    await cluster.client.pod('done').until(({ status }) => status?.phase === 'Succeeded', waitLimit(60_000));
    for (const name of ['before', 'job/migrate'])
      await until(`${name} runs`, async () => (await logs(name)) === 'run\n' || undefined);
    await troupe(['stop', '--directory', cluster.directory]);
    expect(await leftovers(cluster.directory)).toEqual([`directory ${cluster.directory}`]);
    expect((await troupe(['up', '-d', '--directory', cluster.directory])).code).toBe(0);
    await runPod('after');
    await until(
      'the pod runs again',
      async () => (await cluster.troupe('exec', 'before', '--', 'true')).code === 0 || undefined,
    );
    const once = await cluster.client.pod('once').until(({ status }) => status?.phase !== 'Running');
    expect(once.status).toMatchObject({
      phase: 'Failed',
      reason: 'Terminated',
      containerStatuses: [{ restartCount: 0 }],
    });
    await until(
      'the Job fails',
      async () => (await cluster.client.resource('jobs').get('migrate')).status?.failed,
    );
    await until(
      'the emptyDir has both runs',
      async () => (await logs('before')) === 'run\nrun\n' || undefined,
    );
    expect([await logs('before', '--previous'), await logs('done'), await logs('job/migrate')]).toEqual([
      'run\n',
      'result\n',
      'run\n',
    ]);
    await troupe(['stop', '--directory', cluster.directory]);
    const blobs = join(
      cluster.directory,
      'node/containerd/root/io.containerd.content.v1.content/blobs/sha256',
    );
    expect(fs.readdirSync(blobs)).not.toEqual([]);
  } finally {
    expect(await cluster.remove()).toEqual([]);
  }
});

test('a copy of a directory with a volume is refused, and its removal leaves the original running', async () => {
  const cluster = await startRealCluster({ runtime: 'containerd' });
  try {
    await cluster.client.resource('persistentvolumeclaims').create({
      metadata: { name: 'data' },
      spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '16Mi' } } },
    });
    const volumeMounts = [{ name: 'data', mountPath: '/data' }];
    await cluster.client.resource('pods').create({
      metadata: { name: 'user' },
      spec: {
        terminationGracePeriodSeconds: 1,
        containers: [{ name: 'main', image: 'busybox', command: ['sleep', '3600'], volumeMounts }],
        volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }],
      },
    });
    const pod = cluster.client.pod('user');
    await pod.until(({ status }) => status?.phase === 'Running', waitLimit(60_000));
    await pod.writeFile('/data/file', 'kept');
    await runProgram('cp', ['-axT', cluster.directory, directory]);
    expect(await run('up -d', 1)).toContain(
      `is a copy of ${cluster.directory}, and would use the original's volumes`,
    );
    await run('down --volumes --yes');
    expect(String(await pod.readFile('/data/file'))).toBe('kept');
  } finally {
    await troupe(['down', '--volumes', '--yes', '--directory', cluster.directory]);
    expect(await cluster.remove()).toEqual([]);
  }
});

test('a lab refuses to overwrite existing files, and removes only its own files', async () => {
  const name = `--name life${process.pid}`;
  fs.writeFileSync(join(directory, 'n1'), 'mine');
  expect(await run(`lab up ${name}`, 1)).toContain('would overwrite: n1');
  fs.rmSync(join(directory, 'n1'));
  await run(`lab up ${name} --nodes 1 --hosts 1 --image busybox`);
  await run(`lab down ${name}`);
});

test('a simulated cluster runs without root and without /proc', async () => {
  const home = fs.mkdtempSync('/tmp/troupe-home-');
  fs.chownSync(home, 65534, 65534);
  // The checkout and node may be in a directory that only root can read.
  addProgram(home, 'node', process.execPath);
  const script = `home=$1; shift; mkdir -p $home/app
    mount --rbind . $home/app; mount -t tmpfs none /proc; cd $home/app
    exec setpriv --reuid 65534 --regid 65534 --clear-groups \
      env -i HOME=$home PATH="$PATH" NATS_SERVER="$NATS_SERVER" LD_LIBRARY_PATH=$home/usr/lib \
      $home/usr/bin/node dist/bin/main.js "$@"`;
  const asUser = async (line: string) => {
    const args = ['--mount', 'sh', '-ec', script, 'sh', home, ...line.split(' ')];
    const { stdout, stderr } = await runProgram('unshare', args, '', 90_000);
    return stdout + stderr;
  };
  const state = join(home, '.local/state/troupe/dev');
  try {
    expect(await asUser('up -d --runtime simulated')).toContain(`is up: ${state}`);
    expect(await asUser('up -d')).toContain('is already up');
    await asUser('apply -f examples/nginx-pod.yaml');
    const spec = { restartPolicy: 'Never', containers: [{ name: 'main', image: 'busybox' }] };
    const once = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'once' }, spec };
    fs.writeFileSync(join(home, 'once.json'), JSON.stringify(once), { mode: 0o644 });
    await asUser('apply -f ../once.json');
    await until('the pods run', async () => /Running.*Running/s.test(await asUser('get pods')) || undefined);
    await asUser('stop');
    expect(await leftovers(state)).toEqual([`directory ${state}`]);
    expect(await asUser('up -d')).toContain(`is up: ${state}`);
    const { status } = await until('the pod has failed', async () => {
      const pod = JSON.parse(await asUser('get pod once -o json'));
      return pod.status.phase === 'Failed' ? pod : undefined;
    });
    expect([status.reason, status.containerStatuses[0].state.terminated.exitCode]).toEqual([
      'Terminated',
      143,
    ]);
    await asUser('down --yes');
    expect(await leftovers(state)).toEqual([]);
  } finally {
    await troupe(['down', '--yes', '--directory', state]);
    fs.rmSync(home, { recursive: true });
  }
});

// The real kubectl streams to and from pods on a real containerd. Covers WebSockets, its default, and SPDY, which older
// versions use and newer ones can be configured to use.
import { type ChildProcess, spawn } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { openAdminSocket } from '../support/kubeconfig-socket.ts';
import { kubectl } from '../support/kubectl.ts';
import { busybox, type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

const SPDY = { KUBECTL_REMOTE_COMMAND_WEBSOCKETS: 'false', KUBECTL_PORT_FORWARD_WEBSOCKETS: 'false' };
const TRANSPORTS: readonly [string, object][] = [
  ['WebSockets', {}],
  ['SPDY', SPDY],
];
const sha = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex');

let cluster: RealCluster;
let tempDirectory: string;

const SERVER = 'mkdir /www; echo hello > /www/index.html; httpd -p 80 -h /www';

beforeAll(async () => {
  tempDirectory = mkdtempSync(join(tmpdir(), 'troupe-kubectl-'));
  cluster = await startRealCluster({ runtime: 'containerd' });
  const { client } = cluster;
  const web = busybox('web', [
    'sh',
    '-c',
    `${SERVER}; for i in 1 2 3; do echo line $i; done; exec sleep 3600`,
  ]);
  const labels = { app: 'web' };
  await client.create({ ...web, metadata: { ...web.metadata, labels } });
  await client.create(busybox('failing', ['sh', '-c', 'echo run; exit 1']));
  const spec = { selector: labels, ports: [{ port: 80 }] };
  await client.create({ apiVersion: 'v1', kind: 'Service', metadata: { name: 'web' }, spec } as never);
  await client.pod('web').until(({ status }) => status?.phase === 'Running');
}, 90_000);

afterAll(async () => {
  rmSync(tempDirectory, { recursive: true, force: true });
  expect(await cluster?.remove()).toEqual([]);
}, 60_000);

interface RunningProcess {
  readonly child: ChildProcess;
  readonly code: Promise<number>;
  out: string;
  err: string;
}

/** Global flags for every kubectl command. */
const globalFlags = () => [
  '--kubeconfig',
  statePaths(cluster.directory).kubeconfig,
  '--cache-dir',
  join(tempDirectory, 'cache'),
];

function startProcess(program: string, args: readonly string[], extraEnv: object = {}): RunningProcess {
  const env = { PATH: process.env.PATH, HOME: tempDirectory, ...extraEnv };
  const child = spawn(program, args, { env, timeout: 30_000 });
  const running: RunningProcess = {
    child,
    out: '',
    err: '',
    code: new Promise((resolve) => child.once('close', (code) => resolve(code ?? 128))),
  };
  child.stdout.on('data', (piece: Buffer) => {
    running.out += piece;
  });
  child.stderr.on('data', (piece: Buffer) => {
    running.err += piece;
  });
  return running;
}

async function run(line: string | readonly string[], extraEnv: object = {}, input = '') {
  const running = startProcess(
    kubectl,
    [...globalFlags(), ...(typeof line === 'string' ? line.split(' ') : line)],
    extraEnv,
  );
  running.child.stdin!.on('error', () => {}).end(input);
  const code = await running.code;
  return { code, out: running.out, err: running.err };
}

test('logs supports tail, selector, prefix, timestamps, byte limit, since and previous', async () => {
  const logs = async (line: string) => (await run(`logs ${line}`)).out;
  expect(await logs('web')).toBe('line 1\nline 2\nline 3\n');
  const [tail, one, stamped, bytes] = await Promise.all(
    ['web --tail=2', '-l app=web --tail=1 --prefix', 'web --tail=1 --timestamps', 'web --limit-bytes=6'].map(
      logs,
    ),
  );
  expect([tail, one, bytes]).toEqual(['line 2\nline 3\n', '[pod/web/main] line 3\n', 'line 1']);
  const [time, ...line] = stamped!.split(' ');
  expect([Date.parse(time!) > 0, line.join(' ')]).toEqual([true, 'line 3\n']);
  // kubectl sends --since-time in whole seconds.
  const later = new Date(Date.parse(time!) + 2_000).toISOString();
  expect(await logs(`web -c main --since-time=${later}`)).toBe('');
  expect(await logs(`web --since=1h`)).toBe('line 1\nline 2\nline 3\n');
  expect(
    await until('there is a former run', async () => (await logs('failing --previous')) || undefined),
  ).toBe('run\n');
});

test('logs -f streams new lines', async () => {
  const followed = startProcess(kubectl, [...globalFlags(), 'logs', '-f', 'web', '--tail=1']);
  await until('what there is', () => followed.out === 'line 3\n' || undefined);
  expect(await run(['exec', 'web', '--', 'sh', '-c', 'echo more > /proc/1/fd/1'])).toMatchObject({ code: 0 });
  await until('what comes', () => followed.out === 'line 3\nmore\n' || undefined);
  followed.child.kill('SIGINT');
  await followed.code;
});

describe.each(TRANSPORTS)('over %s', (transport, extraEnv) => {
  test('exec forwards stdin, stdout, stderr and the exit code', async () => {
    const command = ['exec', '-i', 'web', '--', 'sh', '-c', 'wc -c; echo err >&2; exit 7'];
    const err = 'err\ncommand terminated with exit code 7\n';
    expect(await run(command, extraEnv, 'abc\n')).toEqual({ code: 7, out: '4\n', err });
    const missing = await run('exec nobody -- true', extraEnv);
    expect([missing.code, missing.err]).toEqual([
      1,
      expect.stringMatching(/NotFound\): pods "nobody" not found/),
    ]);
  });

  test("exec -it forwards the terminal's size and later resizes", async () => {
    const sized = (size: string) => `until stty size | grep '${size}'; do sleep 0.05; done`;
    const line = [
      kubectl,
      ...globalFlags(),
      'exec -it web -- sh -c',
      `"${sized('40 100')}; ${sized('31 91')}; exit 5"`,
    ];
    const resized = '(sleep 1; stty -F /dev/tty rows 31 cols 91) &';
    // script(1) gives the command a terminal and forwards its exit code.
    const script = ['stty rows 40 cols 100', resized, `exec ${line.join(' ')}`].join('\n');
    const running = startProcess('script', ['-qec', script, '/dev/null'], extraEnv);
    expect([await running.code, running.out]).toEqual([5, expect.stringMatching(/40 100\s+31 91/)]);
  });

  test("attach streams the container's new output", async () => {
    const attached = startProcess(kubectl, [...globalFlags(), 'attach', 'web'], extraEnv);
    await until('it is heard', async () => {
      await run(['exec', 'web', '--', 'sh', '-c', 'echo heard > /proc/1/fd/1'], extraEnv);
      return attached.out.includes('heard') || undefined;
    });
    attached.child.kill('SIGINT');
    await attached.code;
  });

  test('exec delivers all input to a command without stdout, and ends if input is left unread', async () => {
    const exec = (script: string, input: string) =>
      run(['exec', '-i', 'web', '--', 'sh', '-c', script], extraEnv, input);
    const input = 'x'.repeat(20_000_000);
    expect(await exec('exec cat >/tmp/whole', input)).toMatchObject({ code: 0 });
    expect(await exec('wc -c </tmp/whole; sleep 1; exit 3', input)).toMatchObject({
      code: 3,
      out: '20000000\n',
    });
  });

  test('cp copies 5 MB to a pod and back unchanged', async () => {
    const [uploaded, downloaded] = [
      join(tempDirectory, `there-${transport}`),
      join(tempDirectory, `back-${transport}`),
    ];
    writeFileSync(uploaded, randomBytes(5_000_000));
    expect(await run(['cp', uploaded, `web:/tmp/${transport}`], extraEnv)).toMatchObject({ code: 0 });
    expect(await run(['cp', `web:/tmp/${transport}`, downloaded], extraEnv)).toMatchObject({ code: 0 });
    expect(sha(readFileSync(downloaded))).toBe(sha(readFileSync(uploaded)));
  });

  test('port-forward handles concurrent connections, and reports a closed port', async () => {
    const forward = async (...args: string[]) => {
      const running = startProcess(kubectl, [...globalFlags(), 'port-forward', ...args], extraEnv);
      const port = await until('it listens', () => /127\.0\.0\.1:(\d+) ->/.exec(running.out)?.[1]);
      return { running, url: `http://127.0.0.1:${port}/` };
    };
    const { running, url } = await forward('svc/web', ':80');
    const pages = Array.from({ length: 10 }, async () => (await fetch(url)).text());
    expect(await Promise.all(pages)).toEqual(Array(10).fill('hello\n'));
    running.child.kill('SIGINT');
    await running.code;
    const closed = await forward('pod/web', ':81');
    await expect(fetch(closed.url)).rejects.toThrow();
    expect([await closed.running.code, closed.running.err]).toEqual([
      1,
      expect.stringContaining('connection refused'),
    ]);
  });
});

describe('a client of protocol v4 that closes its WebSocket to end the input', () => {
  const open = (path: string) =>
    openAdminSocket(cluster.directory, `/api/v1/namespaces/default/pods/${path}&stdin=true&stdout=true`, [
      'v4.channel.k8s.io',
    ]);
  const exec = (script: string) => `web/exec?command=sh&command=-c&command=${encodeURIComponent(script)}`;
  const outputOf = async (script: string) =>
    (await cluster.client.pod('web').run(['sh', '-c', script])).stdout;

  /** Like Python's client, it waits three seconds for the server's close frame. */
  async function send(path: string, input: Buffer): Promise<void> {
    const socket = await open(path);
    for (let at = 0; at < input.length; at += 2 ** 20) {
      const message = Buffer.concat([Buffer.of(0), input.subarray(at, at + 2 ** 20)]);
      await new Promise((resolve) => socket.send(message, resolve));
    }
    socket.close(1_000);
    const timer = setTimeout(() => socket.terminate(), 3_000);
    await new Promise((resolve) => socket.once('close', resolve));
    clearTimeout(timer);
  }

  test.each([
    [1_000, 0],
    [20_000_000, 0],
    // The close frame is still behind the input when the client leaves, and when a ping is due.
    [5_000_000, 12],
  ])(
    '%i bytes reach a command that starts reading after %i s',
    async (size, seconds) => {
      const input = randomBytes(size);
      const file = `/tmp/sum-${size}`;
      await send(
        exec(`sleep ${seconds}; sum=$(sha256sum); yes | head -c 3000000; echo $sum >${file}`),
        input,
      );
      const sum = await until(
        'the command has finished',
        async () => (await outputOf(`cat ${file}`)) || undefined,
        60_000,
      );
      expect(sum).toBe(`${sha(input)} -\n`);
    },
    90_000,
  );

  test('an attached container gets all of it', async () => {
    const pod: any = busybox('reader', ['sha256sum']);
    Object.assign(pod.spec.containers[0], { stdin: true, stdinOnce: true });
    await cluster.client.create({ ...pod, spec: { ...pod.spec, restartPolicy: 'Never' } });
    const reader = cluster.client.pod('reader');
    await reader.until(({ status }) => status?.phase === 'Running');
    const input = randomBytes(5_000_000);
    await send('reader/attach?', input);
    await reader.until(({ status }) => status?.phase === 'Succeeded');
    expect((await run('logs reader')).out).toBe(`${sha(input)}  -\n`);
  }, 90_000);

  test('a lost connection kills the command before its input ends', async () => {
    const socket = await open(exec('cat >/dev/null; touch /tmp/ended-4321'));
    const isRunning = async () => (await outputOf('ps')).includes('ended-4321');
    await until('it runs', async () => (await isRunning()) || undefined);
    socket.terminate();
    await until('it is gone', async () => !(await isRunning()) || undefined);
    expect(await outputOf('ls /tmp')).not.toContain('ended-4321');
  });
});

test('kubectl debug runs a container in the namespaces of its target', async () => {
  const script = 'read word; echo got $word; wget -qO- 127.0.0.1; tr "\\0" " " < /proc/1/cmdline';
  const debug = 'debug web --image=busybox --quiet -i'.split(' ');
  const flags = ['--profile=general', '--target=main', '-c', 'first', '--', 'sh', '-c', script];
  expect(await run([...debug, ...flags], {}, 'input\n')).toMatchObject({ code: 0 });
  await cluster.client
    .pod('web')
    .until(({ status }) => !!status?.ephemeralContainerStatuses?.[0]?.state?.terminated);
  expect((await run('logs web -c first')).out).toMatch(/^got input\nhello\nsleep 3600/);

  expect((await run('debug web --image=busybox --profile=sysadmin -c admin -- sleep 600')).code).toBe(0);
  await cluster.client
    .pod('web')
    .until(({ status }) => !!status?.ephemeralContainerStatuses?.some(({ state }) => state?.running));
  expect(await run('exec web -c admin -- ls /dev/kmsg')).toMatchObject({ code: 0, out: '/dev/kmsg\n' });
});

test('a pod of another scheduler runs once it is bound, and restarts with a new image', async () => {
  const pod = busybox('bound', ['sleep', '600']);
  await cluster.client.create({
    ...pod,
    spec: { ...pod.spec, schedulerName: 'other', terminationGracePeriodSeconds: 0 },
  });
  const target = { name: (await run('get nodes -o jsonpath={.items[0].metadata.name}')).out };
  const binding = JSON.stringify({ apiVersion: 'v1', kind: 'Binding', metadata: { name: 'bound' }, target });
  const bind = () => run('create --raw /api/v1/namespaces/default/pods/bound/binding -f -', {}, binding);
  expect(await bind()).toMatchObject({ code: 0 });
  await cluster.client.pod('bound').until(({ status }) => status?.phase === 'Running');
  expect((await bind()).err).toMatch(/Conflict.*is already assigned/);
  await run('set image pod/bound main=docker.io/library/busybox:latest');
  await cluster.client
    .pod('bound')
    .until(
      ({ status }) =>
        !!status?.containerStatuses?.some(({ ready, restartCount }) => ready && restartCount === 1),
    );
});

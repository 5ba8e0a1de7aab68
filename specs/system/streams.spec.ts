// exec, cp, port-forward and logs with the compiled CLI, on a real containerd and a real nats-server.
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { get } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { statePaths } from '../../daemon/state-directory.ts';
import { busybox, MAIN, type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

const sha = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex');

let cluster: RealCluster;
let tempDirectory: string;

const SERVER = 'mkdir /www; echo hello > /www/index.html; httpd -p 80 -h /www; echo serving';

beforeAll(async () => {
  tempDirectory = mkdtempSync(join(tmpdir(), 'troupe-streams-'));
  cluster = await startRealCluster({ runtime: 'containerd' });
  await cluster.client.create(busybox('web', ['sh', '-c', `${SERVER}; exec sleep 3600`]));
  await cluster.client.pod('web').until(({ status }) => status?.phase === 'Running', { withinMs: 40_000 });
  // Kills a client without notifying the node. A later test checks that its command was terminated.
  const running = startCli('exec', 'web', '--', 'sleep', '1234');
  await until('the command runs', async () => (await isOrphanRunning()) || undefined);
  running.child.kill('SIGKILL');
}, 90_000);

afterAll(async () => {
  rmSync(tempDirectory, { recursive: true, force: true });
  expect(await cluster.remove()).toEqual([]);
}, 60_000);

interface RunningProcess {
  readonly child: ChildProcessByStdio<Writable, Readable, Readable>;
  readonly out: Promise<Buffer>;
  readonly code: Promise<number>;
  err: string;
  stdoutText: string;
}

/** Starts the CLI and leaves its stdin open. */
function startCli(...args: string[]): RunningProcess {
  const child = spawn(
    process.execPath,
    [MAIN, '--context-file', statePaths(cluster.directory).context, ...args],
    {
      stdio: ['pipe', 'pipe', 'pipe'],
    },
  );
  child.stdin.on('error', () => {});
  const pieces: Buffer[] = [];
  const running: RunningProcess = {
    child,
    err: '',
    stdoutText: '',
    out: new Promise((resolve) => child.stdout.on('close', () => resolve(Buffer.concat(pieces)))),
    code: new Promise((resolve) => child.once('close', (code) => resolve(code ?? 128))),
  };
  child.stderr.on('data', (piece: Buffer) => {
    running.err += piece;
  });
  child.stdout.on('data', (piece: Buffer) => {
    pieces.push(piece);
    if (running.stdoutText.length < 100_000) running.stdoutText += piece.toString();
  });
  return running;
}

async function exec(args: readonly string[], input: Uint8Array | string = '') {
  const running = startCli('exec', ...args);
  running.child.stdin.end(input);
  return { out: await running.out, code: await running.code, err: running.err };
}

/** Whether the command of the killed client is still running. */
async function isOrphanRunning(): Promise<boolean> {
  const check = 'cat /proc/[0-9]*/cmdline | tr "\\0" " " | grep -q "[s]leep 1234"';
  return (await exec(['web', '--', 'sh', '-c', check])).code === 0;
}

test("exec exits with the command's exit code", async () => {
  const { out, code, err } = await exec(['web', '--', 'sh', '-c', 'echo out; echo err >&2; exit 7']);
  expect([out.toString(), code, err]).toEqual(['out\n', 7, 'err\ncommand terminated with exit code 7\n']);
  expect(await exec(['web', '--', 'ls', '-d', '/'])).toMatchObject({ code: 0, err: '' });
});

test('exec forwards the end of stdin', async () => {
  const { out, code } = await exec(['-i', 'web', '--', 'wc', '-c'], 'abc\n');
  expect([out.toString(), code]).toEqual(['4\n', 0]);
});

test('20 MiB pass through a command unchanged', async () => {
  const payload = randomBytes(20 * 1024 * 1024);
  const { out, code } = await exec(['-i', 'web', '--', 'cat'], payload);
  expect([out.length, sha(out), code]).toEqual([payload.length, sha(payload), 0]);
}, 60_000);

/** Polls for a terminal size, since a resize arrives asynchronously and separately from stdin. */
const waitForSize = (size: string) => `until stty size 2> /dev/null | grep '${size}'; do sleep 0.05; done`;

test('a TTY gets its initial size and later resizes', async () => {
  const command = ['sh', '-c', `${waitForSize('41 101')}; ${waitForSize('33 99')}`];
  const remote = await cluster.client.exec('web', command, { stdin: true, tty: true });
  let output = '';
  const reading = (async () => {
    for await (const bytes of remote.stdout) output += Buffer.from(bytes).toString();
  })();
  await remote.resize({ columns: 101, rows: 41 });
  await until('the first size', () => output.includes('41 101') || undefined);
  await remote.resize({ columns: 99, rows: 33 });
  await reading;
  expect([/33 99/.test(output), await remote.exit]).toEqual([true, 0]);
});

test("exec -it forwards the local terminal's size and resizes, and returns the exit code", async () => {
  const flag = join(tempDirectory, 'narrower');
  const remote = `${waitForSize('40 100')}; ${waitForSize('31 91')}; exit 5`;
  const lines = [
    'stty rows 40 cols 100',
    `(until [ -e ${flag} ]; do sleep 0.05; done; stty -F /dev/tty rows 31 cols 91) &`,
    `exec ${process.execPath} ${MAIN} --context-file ${statePaths(cluster.directory).context} exec -it web -- sh -c "${remote}"`,
  ];
  // script(1) gives the command a terminal and forwards its exit code.
  const child = spawn('script', ['-qec', lines.join('\n'), '/dev/null'], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  let output = '';
  child.stdout.on('data', (piece: Buffer) => {
    output += piece;
  });
  const exited = new Promise((resolve) => child.once('close', resolve));
  await until('the first size', () => /40 100/.test(output) || undefined);
  writeFileSync(flag, '');
  expect([await exited, /31 91/.test(output)]).toEqual([5, true]);
}, 60_000);

test('exec reports an unknown pod, container or program, and a missing command', async () => {
  const failures = await Promise.all([
    exec(['nosuch', '--', 'true']),
    exec(['web', '-c', 'nosuch', '--', 'true']),
    exec(['web', '--', '/no/such/program']),
    exec(['web']),
  ]);
  expect(failures.map(({ code }) => code)).toEqual([1, 1, 1, 1]);
  const [pod, container, program, none] = failures.map(({ err }) => err);
  expect(pod).toBe('Error from server (NotFound): pods "nosuch" not found\n');
  expect(container).toBe('error: container nosuch is not valid for pod web\n');
  expect(program).toContain('/no/such/program');
  expect(none).toBe('error: you must specify at least one command for the container\n');
}, 60_000);

test('cp copies files and directories in both directions', async () => {
  const source = join(tempDirectory, 'tree');
  mkdirSync(join(source, 'deep'), { recursive: true });
  const payload = randomBytes(5_000_000);
  writeFileSync(join(source, 'deep', 'much'), payload, { mode: 0o750 });
  symlinkSync('deep/much', join(source, 'link'));
  expect(await cluster.troupe('cp', source, 'web:/tmp/copied')).toMatchObject({ code: 0, stderr: '' });
  const seen = await exec([
    'web',
    '--',
    'sh',
    '-c',
    'cd /tmp/copied; sha256sum < link; readlink link; ls -l deep/much | cut -c 1-10',
  ]);
  expect(seen.out.toString()).toBe(`${sha(payload)}  -\ndeep/much\n-rwxr-x---\n`);
  expect(await cluster.troupe('cp', 'default/web:/tmp/copied', join(tempDirectory, 'back'))).toMatchObject({
    code: 0,
    stderr: '',
  });
  expect(sha(readFileSync(join(tempDirectory, 'back/deep/much')))).toBe(sha(payload));
  expect(readlinkSync(join(tempDirectory, 'back/link'))).toBe('deep/much');
  expect(await cluster.troupe('cp', 'web:/www/index.html', tempDirectory)).toMatchObject({ code: 0 });
  expect(readFileSync(join(tempDirectory, 'index.html'), 'utf8')).toBe('hello\n');
  const absent = await cluster.troupe('cp', 'web:/nosuch', join(tempDirectory, 'x'));
  expect([absent.code, absent.stderr]).toEqual([1, expect.stringContaining('nosuch')]);
}, 60_000);

test('cp skips a symlink that points outside the copied tree', async () => {
  await exec([
    'web',
    '--',
    'sh',
    '-c',
    'mkdir -p /tmp/trap; echo x > /tmp/trap/x; ln -s /etc/passwd /tmp/trap/link',
  ]);
  const { code, stderr } = await cluster.troupe('cp', 'web:/tmp/trap', join(tempDirectory, 'trap'));
  expect([code, stderr]).toEqual([0, expect.stringContaining('warning: skipping "./trap/link"')]);
  expect(readFileSync(join(tempDirectory, 'trap/x'), 'utf8')).toBe('x\n');
  expect(() => readlinkSync(join(tempDirectory, 'trap/link'))).toThrow('ENOENT');
});

function fetchPage(port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = get({ host: '127.0.0.1', port, path: '/', timeout: 10_000, agent: false }, (response) => {
      let text = '';
      response.on('data', (piece) => {
        text += piece;
      });
      response.on('end', () => resolve(text));
    });
    request.on('timeout', () => request.destroy(new Error('no answer')));
    request.on('error', reject);
  });
}

async function forward(pod: string, remote: number) {
  const running = startCli('port-forward', pod, `:${remote}`);
  const port = await until('port-forward listens', () => {
    const found = /Forwarding from 127\.0\.0\.1:(\d+) -> /.exec(running.stdoutText);
    return found ? Number(found[1]) : undefined;
  });
  return { running, port };
}

test('port-forward handles ten concurrent connections, and reports a closed port', async () => {
  const { running, port } = await forward('pod/web', 80);
  expect(await Promise.all(Array.from({ length: 10 }, () => fetchPage(port)))).toEqual(
    Array(10).fill('hello\n'),
  );
  running.child.kill('SIGINT');
  expect(await running.code).toBe(130);
  const closed = await forward('web', 81);
  await expect(fetchPage(closed.port)).rejects.toThrow();
  await until(
    'the refused connection is reported',
    () => /forwarding .* -> 81: .*connection refused/.test(closed.running.err) || undefined,
  );
  closed.running.child.kill('SIGINT');
  await closed.running.code;
});

test('port-forward exits with an error when the pod is deleted', async () => {
  await cluster.client.create(busybox('brief', ['sh', '-c', `${SERVER}; exec sleep 3600`]));
  await cluster.client.pod('brief').until(({ status }) => status?.phase === 'Running', { withinMs: 30_000 });
  const { running } = await forward('brief', 80);
  await cluster.client.delete('pods', 'brief', { gracePeriodSeconds: 0 });
  expect(await running.code).toBe(1);
  expect(running.err).toBe('error: lost connection to pod "brief": it was deleted\n');
});

test('a command is terminated when its client is killed with -9', async () => {
  await until('the command is gone', async () => !(await isOrphanRunning()) || undefined, 25_000);
}, 60_000);

function rssBytes(pid: number): number {
  return Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1]) * 1024;
}

test("a slow reader of a large log neither grows the agent's memory nor blocks other readers", async () => {
  const loud = 'yes "a line of some length, well, of quite some length" | head -c 80000000; exec sleep 3600';
  await cluster.client.create(busybox('loud', ['sh', '-c', loud]));
  await cluster.client.pod('loud').until(({ status }) => status?.phase === 'Running', { withinMs: 30_000 });
  const agent = await cluster.pidOf('node');
  const slow = cluster.client.logs('loud', { follow: true })[Symbol.asyncIterator]();
  await slow.next();
  const before = rssBytes(agent);
  let readBytes = 0;
  for await (const bytes of cluster.client.logs('loud', { follow: true })) {
    readBytes += bytes.length;
    if (readBytes > 40 * 1024 * 1024) break;
  }
  expect(rssBytes(agent) - before).toBeLessThan(80 * 1024 * 1024);
  expect((await slow.next()).done).toBe(false);
  await slow.return?.(undefined);
  await cluster.client.delete('pods', 'loud', { gracePeriodSeconds: 0 });
}, 60_000);

test('exec and logs exit with an error when the agent is killed', async () => {
  const logs = startCli('logs', '-f', 'web');
  const command = startCli('exec', 'web', '--', 'sh', '-c', 'echo begun; sleep 1235');
  await until('the command runs', () => /begun/.test(command.stdoutText) || undefined);
  await until('the log is followed', () => /serving/.test(logs.stdoutText) || undefined);
  const former = await cluster.kill('node');
  expect([await command.code, await logs.code]).toEqual([1, 1]);
  const text = /^error: the node of the pod stopped responding: no message for \d+ ms\n$/;
  expect(command.err).toMatch(text);
  expect(logs.err).toMatch(text);
  await cluster.restarted('node', former);
}, 60_000);

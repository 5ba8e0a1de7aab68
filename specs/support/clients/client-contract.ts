// What every Kubernetes client must be able to do on a real node, with the kubeconfig that `troupe up` wrote.
// A client's program has these functions, in the namespace `default`:
// - `watch(secret)` relabels and deletes the Secret while it watches, and returns the events up to the next bookmark.
// - `resume(version)` returns the type of the first change of a Secret after that version, or the code of the refusal.
// - `run(pod, script, tty)` returns both outputs and the exit code.
// - `converse(pod, script, lines)` writes each line, and then reads one line from each output.
// - `upload(pod, local, remote)` and `download(pod, remote, local)` copy a file.
// - `log(pod, previous, timestamps)` returns a log. `follow(pod, script)` runs the script after the log's first line.
// - `forward(pod, port, path, local)` saves the body of a GET, and returns the error of the forwarding, if any.
import { createHash, randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { statePaths } from '../../../daemon/state/state-directory.ts';
import { waitLimit } from '../load.ts';
import { busybox, type RealCluster, startRealCluster, troupe, until } from '../real-cluster.ts';
import { type ClientProgram, clientProgram } from './client-program.ts';

/** It fails once, and so has a previous log. */
const WEB =
  'mkdir /data/ran 2>/dev/null || { httpd -p 80 -h /data; echo second; exec sleep 3600; }; echo first; exit 1';
const TICKER = 'echo one; mkfifo /go; cat /go; sleep 1';
const SIZES = [1_000, 5_000_000];

const sha = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex');

export interface ClientFixture {
  cluster: RealCluster;
  program: ClientProgram;
  /** A temporary directory, which is also the program's home. */
  local: string;
  /** A version of the Secrets that an update has replaced. */
  outdated: string;
}

/** Defines the specs for the program that `command` starts. The result is filled before the first spec. */
export function describeClient(command: readonly string[]): ClientFixture {
  const fixture = {} as ClientFixture;
  beforeAll(() => start(fixture, command));
  afterAll(async () => {
    fixture.program?.stop();
    rmSync(fixture.local, { recursive: true });
    await troupe(['down', '--yes', '--volumes', '--directory', fixture.cluster.directory]);
    expect(await fixture.cluster.remove()).toEqual([]);
  });
  describe('exec', () => describeCommands(fixture));
  describe.each(SIZES)('a file of %d bytes', (size) => describeTransfers(fixture, size));
  describe('logs', () => describeLogs(fixture));
  describe('a watch', () => describeWatches(fixture));
  return fixture;
}

function secret(name: string) {
  return { apiVersion: 'v1', kind: 'Secret', metadata: { name, labels: { step: 'one' } } };
}

async function start(fixture: ClientFixture, command: readonly string[]) {
  fixture.local = mkdtempSync('/tmp/troupe-client-');
  fixture.cluster = await startRealCluster({ runtime: 'containerd' });
  const { client, directory } = fixture.cluster;
  fixture.program = clientProgram(command, {
    HOME: fixture.local,
    KUBECONFIG: statePaths(directory).kubeconfig,
  });
  const created = await client.create(secret('updated'));
  fixture.outdated = created.metadata.resourceVersion!;
  await client.apply({ ...secret('updated'), data: { key: 'dHdv' } } as never);
  const container = { name: 'main', image: 'busybox', command: ['sh', '-c', WEB] };
  const containers = [{ ...container, volumeMounts: [{ name: 'data', mountPath: '/data' }] }];
  const spec = { terminationGracePeriodSeconds: 1, containers, volumes: [{ name: 'data', emptyDir: {} }] };
  await client.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec });
  await client.create(busybox('ticker', ['sh', '-c', TICKER], { restartPolicy: 'Never' }));
  const limit = waitLimit(60_000);
  await client.pod('ticker').until(({ status }) => status?.phase === 'Running', limit);
  await client
    .pod('web')
    .until(
      ({ status }) => !!status?.containerStatuses?.some((one) => one.ready && one.restartCount === 1),
      limit,
    );
}

function describeCommands(fixture: ClientFixture) {
  test.each([0, 3])('without a terminal keeps the outputs apart, and ends with code %d', async (code) => {
    const result = await fixture.program.call('run', 'web', `echo out; echo err >&2; exit ${code}`, false);
    expect(result).toEqual({ stdout: 'out\n', stderr: 'err\n', code });
  });

  test('with a terminal joins the outputs', async () => {
    const result = await fixture.program.call('run', 'web', 'echo out; echo err >&2; exit 4', true);
    expect(result).toEqual({ stdout: 'out\r\nerr\r\n', stderr: '', code: 4 });
  });

  test('delivers each answer of a running command before the next input', async () => {
    const lines = Array.from({ length: 50 }, (_, index) => `line ${index}`);
    const script = 'while read line; do echo "out $line"; echo "err $line" >&2; done';
    const answers = await fixture.program.call('converse', 'web', script, lines);
    expect(answers).toEqual(lines.flatMap((line) => [`out ${line}`, `err ${line}`]));
  });
}

function describeTransfers(fixture: ClientFixture, size: number) {
  const bytes = randomBytes(size);
  const shell = (script: string, input?: Uint8Array) =>
    fixture.cluster.client.pod('web').run(['sh', '-c', script], { input });
  beforeAll(() => shell(`cat >/data/${size}`, bytes));

  test('is copied to a pod', async () => {
    const [local, remote] = [`${fixture.local}/sent-${size}`, `/data/sent-${size}`];
    writeFileSync(local, bytes);
    await fixture.program.call('upload', 'web', local, remote);
    // The command may still be writing when the client has left.
    await until(`${remote} is whole`, async () =>
      (await shell(`sha256sum ${remote}`)).stdout.startsWith(sha(bytes)) ? true : undefined,
    );
  });

  test('is copied from a pod', async () => {
    const local = `${fixture.local}/copied-${size}`;
    await fixture.program.call('download', 'web', `/data/${size}`, local);
    expect(sha(readFileSync(local))).toBe(sha(bytes));
  });

  test('arrives through a forwarded port', async () => {
    const local = `${fixture.local}/forwarded-${size}`;
    expect(await fixture.program.call('forward', 'web', 80, `/${size}`, local)).toBeNull();
    expect(sha(readFileSync(local))).toBe(sha(bytes));
  });
}

function describeLogs(fixture: ClientFixture) {
  test.each([
    [false, false, /^second\n$/],
    [true, false, /^first\n$/],
    [false, true, /^\d{4}-\d\d-\d\dT[\d:.]+Z second\n$/],
  ])('end without follow: previous %s, timestamps %s', async (previous, timestamps, expected) => {
    expect(await fixture.program.call('log', 'web', previous, timestamps)).toMatch(expected);
  });

  test('are followed until the container ends', async () => {
    expect(await fixture.program.call('follow', 'ticker', 'echo two >/go')).toEqual(['one', 'two']);
  });
}

function describeWatches(fixture: ClientFixture) {
  test('delivers each change, and then a bookmark', async () => {
    await fixture.cluster.client.create(secret('watched'));
    const events = await fixture.program.call('watch', 'watched');
    expect(events).toEqual(['ADDED one', 'MODIFIED two', 'DELETED two', 'BOOKMARK']);
  });

  test('gets 410 for an expired version', async () => {
    // A version of the Secrets expires 10 s after an update.
    const code = await until('the watch is refused', async () => {
      const first = await fixture.program.call('resume', fixture.outdated);
      return typeof first === 'number' ? first : undefined;
    });
    expect(code).toBe(410);
  });
}

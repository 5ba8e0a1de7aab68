// Commands, copies, image imports, local ports and logs on real containers, through `startCluster` and a client of `troupe up`.
import { execFileSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import {
  createReadStream,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { realNodePaths } from '../../drivers/computer/real-paths.ts';
import { containerdPaths } from '../../drivers/runtime/containerd/containerd-config.ts';
import type { Cluster } from '../../index.ts';
import { buildBusybox } from '../../lab/registry/images.ts';
import { guideSuite, runGuideSuite, suiteImages } from '../support/guide-suite.ts';
import { dockerArchive } from '../support/image-archives.ts';
import { waitLimit } from '../support/load.ts';
import { MAIN, startRealCluster, until } from '../support/real-cluster.ts';
import { testedLibrary } from '../support/tested-package.ts';
import { startWithLibrary } from '../support/whole-cluster.ts';

jest.setTimeout(180_000);

const input = randomBytes(5_000_000);
const sum = `${createHash('sha256').update(input).digest('hex')}  -\n`;
const sh = (script: string) => ['sh', '-c', script];

async function startWithConnect() {
  const cluster = await startRealCluster({ runtime: 'containerd' });
  const { connect } = await testedLibrary();
  const client = await connect({ contextFile: `${cluster.directory}/context.json` });
  return { client, directory: cluster.directory, remove: () => client.close().then(() => cluster.remove()) };
}

describe.each(['startCluster', 'connect'])('%s', (way) => {
  let started: { client: unknown; directory?: string; remove(): Promise<string[]> };
  let client: Cluster;
  let pod: ReturnType<Cluster['pod']>;
  let local: string;

  async function create(name: string, container: object = {}) {
    const containers = [{ name: 'main', image: 'own:v1', command: ['sleep', '999'], ...container }];
    const spec = { restartPolicy: 'Never', terminationGracePeriodSeconds: 1, containers };
    await client.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec });
    return client.pod(name);
  }

  async function running(name: string, container?: object) {
    const created = await create(name, container);
    await created.until(({ status }) => status?.phase === 'Running', waitLimit(60_000));
    return created;
  }

  beforeAll(async () => {
    local = mkdtempSync('/tmp/troupe-files-');
    started = await (way === 'connect' ? startWithConnect() : startWithLibrary('containerd'));
    client = started.client as Cluster;
    writeFileSync(`${local}/image.tar`, await dockerArchive(await buildBusybox(local), null));
    const images = await client.importImage(createReadStream(`${local}/image.tar`), { tag: 'own:v1' });
    expect(images).toEqual(['docker.io/library/own:v1']);
    pod = await running('box');
  });
  afterAll(async () => {
    rmSync(local, { recursive: true });
    expect(await started.remove()).toEqual([]);
  });

  test.each(['exec cat >/f', 'exec dd of=/f 2>&-', 'sleep 1; exec cat >/f 2>&1'])(
    'input arrives whole: %s',
    async (script) => {
      expect(await pod.run(sh(script), { input })).toMatchObject({ exitCode: 0 });
      expect((await pod.run(sh('sha256sum </f; rm /f'))).stdout).toBe(sum);
    },
  );

  test.each([
    ['', false],
    ['sleep 1;', false],
    ['exec <&-; sleep 1;', false],
    ['stty -echo; sleep 1;', true],
  ])('a command that leaves input unread ends with its exit code: "%s", terminal %s', async (script, tty) => {
    await using command = await client.exec('box', sh(`${script} echo bye; exit 3`), { stdin: true, tty });
    const writing = command.stdin.write('line\n'.repeat(1_000_000));
    expect(await Promise.all([text(command.stdout), command.exit])).toEqual([
      expect.stringContaining('bye'),
      3,
    ]);
    await writing;
  });

  test.each([
    ['closed', 'exec >/f; cat; sha256sum </f >&2', sum],
    ['closing', 'dd bs=1 count=1 of=/f 2>/dev/null; exec >>/f; cat; sha256sum </f >&2', sum],
    ['unread', 'read line; sleep 1; echo bye >&2', 'bye\n'],
  ])('attach delivers the input that a container reads, and ends: %s', async (name, script, log) => {
    const reader = await running(name, { command: sh(script), stdin: true, stdinOnce: true });
    await using attached = await client.attach(name, { stdin: true });
    await attached.stdin.write(input).then(attached.stdin.end);
    expect(await attached.exit).toBe(0);
    expect(await text(reader.logs({ follow: true }))).toBe(log);
  });

  test('run bounds each output, and says so', async () => {
    const result = await pod.run(sh('yes | head -c 3000000 >&2; echo out; exit 7'), { maxOutputBytes: 6 });
    expect(result).toEqual({ exitCode: 7, stdout: 'out\n', stderr: 'y\ny\ny\n', truncated: true });
  });

  test('arguments, variables and paths stay text', async () => {
    const odd = `-a 'b' "$(id)"\n*é;`;
    await pod.writeFile(`/tmp/${odd}/${odd}`, 'cat; printf "%s|" "$1" "$ODD" "$PWD"', { mode: 0o755 });
    const result = await pod.run([`./${odd}`, odd], { cwd: `/tmp/${odd}`, env: { ODD: odd }, input: 'in|' });
    expect(result).toEqual({
      exitCode: 0,
      stdout: `in|${odd}|${odd}|/tmp/${odd}|`,
      stderr: '',
      truncated: false,
    });
  });

  test("a command has its container's user and restrictions", async () => {
    const securityContext = {
      runAsUser: 1234,
      allowPrivilegeEscalation: false,
      capabilities: { drop: ['ALL'] },
      seccompProfile: { type: 'RuntimeDefault' },
    };
    const limited = await running('limited', { securityContext });
    const statusOf = async (pid: string) =>
      (await limited.run(['grep', '-E', '^(Uid|Gid|Groups|Cap|NoNewPrivs|Seccomp:)', `/proc/${pid}/status`]))
        .stdout;
    expect(await statusOf('self')).toBe(await statusOf('1'));
    expect(await statusOf('self')).toContain('Uid:\t1234');
    await expect(limited.writeFile('/bin/f', input)).rejects.toThrow('Permission denied');
    await expect(limited.copyIn(`${local}/image.tar`, '/bin')).rejects.toThrow('Permission denied');
    mkdirSync(`${local}/denied/sub`, { recursive: true });
    writeFileSync(`${local}/denied/sub/f`, '');
    await expect(limited.copyIn(`${local}/denied`, '/bin')).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  });

  test.each(['/etc/hosts', '/etc'])('%s is not executable, and gives the exit code 126', async (path) => {
    for (const options of [{}, { cwd: '/' }])
      expect(await pod.run([path], options)).toMatchObject({ exitCode: 126 });
  });

  test.each(['""', ':'])('a timeout kills the command and its children, with the trap %s', async (trap) => {
    const error = await pod
      .run(sh(`trap ${trap} HUP; echo begun; sleep 4321; sleep 4321; true`), { timeoutMs: 5_000 })
      .catch((one) => one);
    expect(error).toBeInstanceOf((await testedLibrary()).CommandTimeoutError);
    expect(error.stdout).toBe('begun\n');
    await until(
      'the command is gone',
      async () => !(await pod.run(['ps'])).stdout.includes('sleep 4321') || undefined,
    );
  });

  test('run passes output on while the command runs', async () => {
    const answers = new PassThrough();
    const onStderr = (part: string) => answers.end(part);
    const options = { cwd: '/tmp', env: { A: 'a' }, input: answers, onStderr };
    expect((await pod.run(sh('echo "$A $PWD" >&2; cat'), options)).stdout).toBe('a /tmp\n');
  });

  test('writes 100 files at once [long]', async () => {
    await Promise.all(Array.from({ length: 100 }, (_, at) => pod.writeFile(`/tmp/many-${at}`, 'x')));
    expect((await pod.run(sh('cat /tmp/many-*'))).stdout).toBe('x'.repeat(100));
  });

  test('copies a directory in and out, without a link that leads outside', async () => {
    mkdirSync(`${local}/tree/sub`, { recursive: true });
    writeFileSync(`${local}/tree/sub/data`, input);
    await pod.copyIn(`${local}/tree`, '/new/parent/tree');
    await pod.run(['ln', '-s', local, '/new/parent/tree/link']);
    await pod.copyOut('/new/parent/tree', `${local}/back`);
    expect(readFileSync(`${local}/back/sub/data`).equals(input)).toBe(true);
    expect(existsSync(`${local}/back/link`)).toBe(false);
    expect((await pod.readFile('/new/parent/tree/sub/data')).equals(input)).toBe(true);
    await expect(pod.copyOut('/new', local, { maxBytes: 9 })).rejects.toMatchObject({ code: 'TOO_LARGE' });
    await expect(pod.readFile('/dev/zero', { maxBytes: 9 })).rejects.toMatchObject({ code: 'TOO_LARGE' });
    await expect(pod.copyOut('/nosuch', local)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(pod.readFile('/nosuch')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  test('a destination that ends with a slash is a directory', async () => {
    for (const name of ['a', 'b']) {
      writeFileSync(`${local}/${name}`, name);
      await pod.copyIn(`${local}/${name}`, '/slash/in/');
      await pod.copyOut(`/slash/in/${name}`, `${local}/slash/out/`);
    }
    for (const name of ['a', 'b']) expect(readFileSync(`${local}/slash/out/${name}`, 'utf8')).toBe(name);
  });

  test('copyOut fails if it skips its source, or would follow a link of an earlier copy', async () => {
    await pod.run(sh('mkdir -p /t/a /t/b /x; touch /x/f; ln -s ../b /t/a/x; mkfifo /t/pipe'));
    for (const path of ['/t/a/x', '/t/pipe'])
      await expect(pod.copyOut(path, local)).rejects.toThrow('cannot copy');
    await pod.copyOut('/t', local);
    await expect(pod.copyOut('/x', `${local}/t/a`)).rejects.toThrow('is a symlink');
    expect(existsSync(`${local}/t/b/f`)).toBe(false);
  });

  test('names a program that the image lacks', async () => {
    const bare = await running('bare');
    for (const options of [{}, { cwd: '/' }])
      expect(await bare.run(['nosuch'], options)).toMatchObject({
        exitCode: 127,
        stderr: expect.stringContaining('nosuch'),
      });
    await bare.run(['rm', '/bin/tar', '/bin/cat', '/bin/sh', '/bin/test']);
    await expect(bare.writeFile('/f', input)).rejects.toThrow("no 'tar'");
    await expect(bare.copyIn(`${local}/image.tar`, '/f')).rejects.toThrow("no 'tar'");
    await expect(bare.copyOut('/etc', local)).rejects.toThrow("no 'tar'");
    await expect(bare.readFile('/etc/hosts')).rejects.toThrow("no 'cat'");
    await expect(bare.run(['id'], { cwd: '/' })).rejects.toThrow("no 'sh'");
  });

  test('follows a log from before the start', async () => {
    const early = await create('early', { command: sh('echo one; sleep 1; echo two') });
    expect(await text(early.logs({ follow: true, waitForStart: true }))).toBe('one\ntwo\n');
  });

  test('a local port leads to the ready pods of a Service, also after they are replaced', async () => {
    const serve = async (name: string) => {
      const command = sh('hostname >/tmp/index.html; exec httpd -f -p 8080 -h /tmp');
      const readinessProbe = { tcpSocket: { port: 8080 }, periodSeconds: 1 };
      const web = await create(name, {
        command,
        readinessProbe,
        ports: [{ name: 'http', containerPort: 8080 }],
      });
      await web.patch({ metadata: { labels: { app: 'web' } } });
      await web.until(({ status }) => status?.containerStatuses?.[0]?.ready, waitLimit(60_000));
      return web;
    };
    const spec = { selector: { app: 'web' }, ports: [{ port: 80, targetPort: 'http' }] };
    await client.resource('services').create({ metadata: { name: 'web' }, spec });
    const get = async ({ host, port }: { host: string; port: number }) =>
      (await fetch(`http://${host}:${port}/`)).text();
    const service = await client.forward('service/web');
    await expect(get(service)).rejects.toThrow('fetch failed');
    const first = await serve('web-1');
    expect(await get(service)).toBe('web-1\n');
    await serve('web-2');
    await first.delete();
    expect([await get(service), await get(service)]).toEqual(['web-2\n', 'web-2\n']);
    expect(await get(await client.forward('pod/default/web-2'))).toBe('web-2\n');
    await service.close();
    await expect(get(service)).rejects.toMatchObject({ cause: { code: 'ECONNREFUSED' } });
    await expect(client.forward('service/web', { port: 81 })).rejects.toThrow('which declares 80');
    await expect(client.forward('service/nosuch')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  if (way !== 'connect') return;

  function ctr(...args: string[]): string {
    const { socket } = containerdPaths(realNodePaths(statePaths(started.directory!).node).containerd);
    return String(execFileSync('ctr', ['-a', socket, '-n', 'k8s.io', ...args]));
  }

  test('the node generates its pause image, and again when it is lost', async () => {
    const pauseImages = () => ctr('images', 'list', '-q').match(/.*pause.*/g);
    expect(pauseImages()).toEqual(['localhost/troupe/pause:1']);
    ctr('images', 'remove', 'localhost/troupe/pause:1');
    await running('after-loss');
    expect(pauseImages()).toEqual(['localhost/troupe/pause:1']);
  });

  test('the suite of the embedding guide passes, with at most 20 lines of set-up', async () => {
    expect(guideSuite().split('\ntest(')[0]!.match(/.+/g)!.length).toBeLessThanOrEqual(20);
    await client.importImage(await suiteImages(mkdtempSync(`${local}/suite-`)));
    expect(await runGuideSuite(`${started.directory}/context.json`)).toMatch(/Tests +1 passed/);
  });

  test('troupe exec and troupe cp carry whole files, and end if input is left unread', () => {
    const troupe = (verb: string) =>
      `'${process.execPath}' '${MAIN}' ${verb} --context-file ${started.directory}/context.json`;
    const script = `${troupe('exec')} -i box -- sh -c 'exec cat >/cli'; ${troupe('cp')} box:/cli cli
        sha256sum <cli
        ${troupe('exec')} -i box -- sh -c 'sleep 1; exit 3' <cli; echo $?
        ${troupe('cp')} cli box:/nosuch/f; echo $?`;
    const options = { input, cwd: local, timeout: 150_000, stdio: 'pipe' } as const;
    expect(String(execFileSync('sh', ['-c', script], options))).toBe(`${sum}3\n1\n`);
  });
});

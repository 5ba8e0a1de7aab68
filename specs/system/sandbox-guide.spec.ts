// Runs the programs and commands of docs/guides/sandbox.md on real containers. SANDBOXES sets the number of tenants.
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { Agent, request } from 'node:http';
import { connect } from 'node:net';
import { promisify } from 'node:util';
import { buildImage } from '../../lab/registry/image.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { dockerArchive } from '../support/image-archives.ts';
import { leftovers, MAIN, startMirror, troupe, until } from '../support/real-cluster.ts';
import { block, CURL_OUTPUT, writeProject } from '../support/sandbox-guide.ts';

const TENANTS = Array.from({ length: Number(process.env.SANDBOXES ?? 20) }, (_, at) =>
  at === 0 ? 'ada' : `User${at}@example.com`,
);

let mirror: Awaited<ReturnType<typeof startMirror>>;
let project: string;
let directory: string;
let port: number;
let service: ChildProcess | undefined;

beforeAll(async () => {
  mirror = await startMirror();
  project = await mkdtemp('/tmp/troupe-spec-');
  directory = `${project}/state`;
  port = await freePort('127.0.0.1');
  await writeProject(project);
  await addTools();
  await start();
}, 180_000);

afterAll(async () => {
  await stop('SIGKILL');
  await troupe(['down', '--yes', '--volumes', '--directory', directory]);
  await mirror.stop();
  expect(await leftovers(directory)).toEqual([]);
  await rm(project, { recursive: true });
}, 180_000);

/** Adds this machine's git, and GNU's tar and cp, to the image. BusyBox ignores some of the errors that they report. */
async function addTools(): Promise<void> {
  await shell(`mkdir -p image root/opt; tar -C image -xf sandbox.tar
    tar -C root -xf "image/$(sed 's/.*"Layers":\\["\\([^"]*\\).*/\\1/' image/manifest.json)"
    for tool in /usr/bin/git /bin/tar /bin/cp; do
      cp $tool root/opt; cp -L --parents $(ldd $tool | grep -o '/[^ ]*') root
    done`);
  const image = await buildImage(`${project}/root`, { Env: ['PATH=/usr/sbin:/usr/bin:/sbin:/bin'] });
  await writeFile(`${project}/sandbox.tar`, await dockerArchive(image, ['sandbox:1']));
}

async function start(): Promise<void> {
  const env = { ...process.env, DIRECTORY: directory, PORT: String(port), MIRROR: mirror.url };
  service = spawn(process.execPath, ['service.mjs'], {
    cwd: project,
    env,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  expect(String(await Promise.race([once(service.stdout!, 'data'), once(service, 'exit')]))).toContain(
    'listening',
  );
}

/** Signals only the main process, as the guide's unit does. Resolves to its exit code. */
async function stop(signal: NodeJS.Signals): Promise<number | null | undefined> {
  if (service?.kill(signal)) await once(service, 'exit');
  return service?.exitCode;
}

async function shell(script: string): Promise<string> {
  const local = script
    .replaceAll('npx troupe', `'${process.execPath}' '${MAIN}'`)
    .replaceAll('/var/lib/sandboxes', directory)
    .replaceAll(':8080', `:${port}`);
  return (await promisify(execFile)('sh', ['-ec', local], { cwd: project })).stdout;
}

async function call(method: string, path: string, body?: Buffer | string): Promise<Buffer> {
  const response = await fetch(`http://127.0.0.1:${port}/${path}`, {
    method,
    body: body as string | undefined,
  });
  if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`);
  return Buffer.from(await response.arrayBuffer());
}

const run = async (tenant: string, script: string) => JSON.parse(String(await call('POST', tenant, script)));
const checksum = (bytes: Buffer) => createHash('sha256').update(bytes).digest('hex');
const pods = async (): Promise<Pod[]> =>
  JSON.parse((await troupe(['get', 'pods', '-o', 'json', '--directory', directory])).stdout).items;

const cli = (args: string) => shell(`npx troupe ${args} --context-file /var/lib/sandboxes`);

async function volumeOf(tenant: string): Promise<string> {
  const { stdout: claim } = await run(tenant, 'hostname');
  return JSON.parse(await cli(`get pvc ${claim.trim()} -o json`)).spec.volumeName;
}

/** The service answers 503 between the end of a container and its replacement. */
const eventually = (tenant: string, script: string) =>
  until(
    `${tenant}: ${script}`,
    async () => (await run(tenant, script).catch(() => undefined))?.stdout || undefined,
    120_000,
  );

/** One client sends nothing, and one always has a request in progress on the same connection. */
async function stopBesideClients(): Promise<void> {
  const silent = connect(port, '127.0.0.1').resume();
  const options = {
    host: '127.0.0.1',
    port,
    method: 'POST',
    path: '/ada',
    agent: new Agent({ keepAlive: true }),
  };
  const statuses = new Set<number>();
  const busy = (async () => {
    for (;;) {
      const [response] = await once(request(options).end('touch /tmp/busy; sleep 1'), 'response');
      await once(response.resume(), 'end');
      statuses.add(response.statusCode);
    }
  })().catch(() => statuses);
  await eventually('ada', 'ls /tmp/busy');
  expect(await stop('SIGTERM')).toBe(0);
  expect([...(await busy)]).toEqual([200]);
  silent.destroy();
}

test('the requests print what their comments say', async () => {
  expect(await shell(block('curl'))).toBe(`${CURL_OUTPUT}\n`);
  await expect(call('GET', 'ada/missing')).rejects.toThrow(': 404 ');
  await expect(call('GET', 'ada/%')).rejects.toThrow(': 400 ');
  expect(String(await call('GET', 'ada/answer.txt?v=1'))).toBe('42\n');
}, 180_000);

test('git, tar -x and cp -a work in /work', async () => {
  const script = `set -e; mkdir /tmp/source; echo one >/tmp/source/file
    /opt/tar -C /tmp/source -c . | /opt/tar -x; /opt/cp -a /tmp/source/. .
    /opt/git init -q -b main --template=; /opt/git add file
    /opt/git config maintenance.auto false
    /opt/git -c user.name=test -c user.email=test@example.com commit -qm first; /opt/git ls-tree --name-only main`;
  expect(await run('ada', script)).toMatchObject({ exitCode: 0, stdout: 'file\n', stderr: '' });
}, 180_000);

test('an invalid request creates no sandbox', async () => {
  for (const request of ['POST ', 'PUT /file', 'GET favicon.ico', 'DELETE bob/file'])
    await expect(call(...(request.split(' ') as [string, string]))).rejects.toThrow(': 400 ');
  expect(await cli('get sandboxes -o name')).toMatch(/^(\S+\/ada\n)?$/);
}, 180_000);

test('the download of a named pipe ends [long]', async () => {
  await run('ada', 'mkfifo pipe');
  await expect(call('GET', 'ada/pipe')).rejects.toThrow(/: 504 .*timeout/);
}, 180_000);

test('the troupe command imports a further image', async () => {
  const command = 'npx troupe image import sandbox.tar --tag tools:2 --directory /var/lib/sandboxes';
  expect(await shell(command)).toContain('node/n1 imported docker.io/library/tools:2');
}, 120_000);

test('containers and files outlast a deploy, a SIGKILL, a backup and its restore', async () => {
  const checksums = new Map<string, string>();
  const addAndCheckFiles = (name: string) =>
    Promise.all(
      TENANTS.map(async (tenant) => {
        const bytes = randomBytes(1_000_000);
        await call('PUT', `${tenant}/${name}.bin`, bytes);
        checksums.set(tenant, `${checksums.get(tenant) ?? ''}${checksum(bytes)}  ${name}.bin\n`);
        expect((await run(tenant, 'sha256sum *.bin')).stdout).toBe(checksums.get(tenant));
        expect(checksum(await call('GET', `${tenant}/${name}.bin`))).toBe(checksum(bytes));
      }),
    );
  const containers = async () =>
    (await pods())
      .flatMap(({ status }) => status!.containerStatuses!)
      .map(({ containerID, restartCount, state }) => ({ containerID, restartCount, state }));
  // With a fifth of a core, as in a busy queue, 20 starts at once take longer than the guide's service waits.
  for (let at = 0; at < TENANTS.length; at += 4)
    await Promise.all(TENANTS.slice(at, at + 4).map((tenant) => run(tenant, 'true')));
  await addAndCheckFiles('1-start');
  const first = await containers();
  expect(first.map(({ restartCount }) => restartCount)).toEqual(TENANTS.map(() => 0));

  await stopBesideClients();
  await start();
  await addAndCheckFiles('2-deploy');

  await stop('SIGKILL');
  await start();
  await Promise.all([addAndCheckFiles('3-kill'), shell(block('troupe backup'))]);

  expect(await stop('SIGTERM')).toBe(0);
  await shell(block('troupe backup').replace('backup', 'restore --yes'));
  await start();
  await addAndCheckFiles('4-restore');
  expect(await containers()).toEqual(first);
}, 600_000);

test('a sandbox has no token and no network', async () => {
  const other = TENANTS[1]!;
  expect(await run('ada', 'id -u; ls /var/run/secrets')).toMatchObject({ exitCode: 1, stdout: '1000\n' });
  const { stdout: address } = await run(other, 'echo hello >index.html; httpd -p 8000; hostname -i');
  const download = `timeout 3 wget -qO- ${address.trim()}:8000`;
  expect((await run(other, download)).stdout).toBe('hello\n');
  expect((await run('ada', download)).stdout).toBe('');
  expect((await run('ada', 'nslookup -timeout=1 kubernetes.default.svc.cluster.local')).stdout).toContain(
    'timed out',
  );
  expect(await run('ada', 'yes | head -c 3000000 >&2')).toMatchObject({ exitCode: 0, truncated: true });
}, 400_000);

test('a script can write only to its own volume and to memory', async () => {
  const { stdout } = await run(
    'ada',
    `while read device path type options rest; do
      case $type,$options in proc,*|tmpfs,*|mqueue,*|*,ro,*) continue;; esac
      [ -w $path ] && [ ! -c $path ] && echo $path $device
    done </proc/mounts | tr -d 0-9 | sort; echo ~; readlink /proc/1/fd/1; touch /var/tmp/file 2>&1`,
  );
  expect(stdout.trim().split('\n')).toEqual([
    '/tmp /dev/loop',
    '/work /dev/loop',
    '/work',
    '/dev/null',
    'touch: /var/tmp/file: Read-only file system',
  ]);
}, 180_000);

describe('another tenant keeps its files and processes, and a third starts, while one', () => {
  const BACKGROUND = '>/dev/null 2>&1 &';
  let count = 0;
  let careless: string;
  let pid: string;

  async function expectOthersUnharmed(): Promise<void> {
    const results = await Promise.all([
      run('ada', `cat thesis; kill -0 ${pid}`),
      run(`new-${count}`, 'ls; echo new >file; cat file'),
    ]);
    expect(results).toMatchObject([
      { exitCode: 0, stdout: 'kept' },
      { exitCode: 0, stdout: 'new\n' },
    ]);
  }
  const accident = (title: string, body: () => Promise<void>) =>
    test(title, async () => {
      careless = `careless-${++count}`;
      await run(careless, 'printf mine >own; chmod 600 own');
      await body();
    }, 400_000);
  const expectOwnFile = async () =>
    expect(await eventually(careless, 'echo $(stat -c %a own; cat own)')).toBe('600 mine\n');

  beforeAll(async () => {
    pid = (await run('ada', `printf kept >thesis; sleep 9999 ${BACKGROUND} printf $!`)).stdout;
  }, 180_000);

  accident('fills its disk through a deleted file', async () => {
    const fill = `fallocate -l 200M /tmp/large; rm /tmp/large
      exec 3>log; rm log; dd if=/dev/zero bs=1M count=200 >&3; sleep 600 ${BACKGROUND}`;
    expect((await run(careless, fill)).stderr).toMatch(/^fallocate.*No space left.*\ndd.*No space left/);
    await expect(call('PUT', `${careless}/own`, randomBytes(8_000_000))).rejects.toThrow('No space left');
    await expectOthersUnharmed();
    await expectOwnFile();
  });

  accident('runs out of memory, and loses its container', async () => {
    expect(
      (await run(careless, 'touch /dev/shm/old; dd if=/dev/zero of=/dev/null bs=400M count=1')).exitCode,
    ).toBe(137);
    // On cgroup v1, the kernel kills only the largest process.
    await run(careless, 'kill -9 -1').catch(() => undefined);
    await Promise.all([expectOthersUnharmed(), eventually(careless, '[ -e /dev/shm/old ] || echo replaced')]);
    await expectOwnFile();
  });

  accident('forks without end', async () => {
    expect((await run(careless, `for i in $(seq 200); do sleep 600 ${BACKGROUND} done`)).stderr).toContain(
      "can't fork",
    );
    await expectOthersUnharmed();
  });

  accident('sends 100 commands at once [long]', async () => {
    await run(careless, `mkfifo gate; sleep 600 <>gate ${BACKGROUND}`);
    const volume = await volumeOf(careless);
    const results = Promise.all(Array.from({ length: 100 }, () => run(careless, 'read line <gate')));
    await expectOthersUnharmed();
    // The tenant has no place for a further command, so the gate is opened from the node.
    await shell(`seq 100 >"$(findmnt -rno TARGET | grep -m1 ${volume})/work/gate"`);
    expect(await results).toMatchObject(Array(100).fill({ exitCode: 0 }));
  });

  accident('uses up its inodes and its shared memory [long]', async () => {
    const fill =
      'dd if=/dev/zero of=/dev/shm/large bs=1M count=100; for i in $(seq 99999); do : >/tmp/$i; done';
    expect((await run(careless, fill)).stderr.match(/No space left/g)).toHaveLength(2);
    await expectOthersUnharmed();
    await expectOwnFile();
  });

  accident('exceeds its timeout with a fork loop, beside its server [long]', async () => {
    await run(careless, `mkfifo gate; setsid sleep 888 ${BACKGROUND}`);
    // The script itself exits at once. Each process of the loop tries again when it cannot fork.
    const loop = 'f() { while :; do command eval "f &" || read -t 1 line <>gate; done; }';
    const script = `echo line; trap '' HUP; ${loop}; f 2>/dev/null &`;
    await Promise.all([
      expect(run(careless, script)).rejects.toThrow(/: 504 .*\nline/),
      expectOthersUnharmed(),
    ]);
    await eventually(careless, 'ps | grep -q "[r]ead -t" || echo killed');
    expect((await run(careless, 'ps -o args | grep -x "sleep 888"')).stdout).toBe('sleep 888\n');
  });

  accident('prints without end [long]', async () => {
    const endless = run(careless, 'touch started; exec /bin/yes');
    await eventually(careless, 'ls started');
    await expectOthersUnharmed();
    await run(careless, 'killall yes');
    expect(await endless).toMatchObject({ truncated: true });
  });

  accident('abandons a script, and runs killall sleep [long]', async () => {
    const left = request({ host: '127.0.0.1', port, method: 'POST', path: `/${careless}` });
    left.on('error', () => {}).end('touch /dev/shm/old; /bin/sleep 40; touch finished');
    await eventually(careless, 'ps | grep "[s]leep 40$"');
    left.destroy();
    await eventually(careless, 'ps | grep -q "[s]leep 40" || echo killed');
    const { stdout } = await run(careless, 'killall sleep; sleep 1; ls; ls /dev/shm');
    expect(stdout).toBe('own\nold\n');
    await expectOthersUnharmed();
  });

  accident('stalls an upload during a deploy [long]', async () => {
    const stalled = connect(port, '127.0.0.1').resume();
    stalled.write(`PUT /${careless}/own HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\nne`);
    await expectOwnFile();
    expect(await stop('SIGTERM')).toBe(0);
    await start();
    await expectOthersUnharmed();
    await expectOwnFile();
  });

  accident('has a script running when the service crashes [long]', async () => {
    const endless = run(careless, '/bin/sleep 777; true').catch(() => undefined);
    await eventually(careless, 'ps | grep "[s]leep 777"');
    await stop('SIGKILL');
    await endless;
    await start();
    await eventually(careless, 'ps | grep -q "[s]leep 777" || echo killed');
    await expectOthersUnharmed();
  });
});

test('a tenant that does not fit is told why, and starts once there is room [long]', async () => {
  const image = JSON.parse(await cli(`get pv ${await volumeOf('ada')} -o json`)).spec.local.path;
  // A sparse image reserves the whole disk, and uses none of it.
  await shell(`truncate -s 8T ${image}-sparse`);
  await expect(run('late', 'true')).rejects.toThrow(/: 503 .*persistent volumes/);
  expect(await cli('get events')).toContain('bytes free');
  await rm(`${image}-sparse`);
  await eventually('late', 'echo started');

  await cli('cordon n1');
  await expect(run('later', 'true')).rejects.toThrow(/: 503 .*unschedulable/);
  await cli('uncordon n1');
  await eventually('later', 'echo started');
}, 400_000);

test("deleting a tenant's actor removes its files [long]", async () => {
  await run('leaver', 'touch file');
  const volume = await volumeOf('leaver');
  const images = () => shell(`find /var/lib/sandboxes/node/persistent -name '*${volume}*'`);
  expect(await images()).not.toBe('');
  await cli('delete sandbox leaver');
  await until('the image is removed', async () => (await images()) === '' || undefined, 120_000);
  expect((await run('leaver', 'ls')).stdout).toBe('');
}, 400_000);

// Runs the programs and commands of docs/guides/sandbox.md on real containers. SANDBOXES sets the number of tenants.
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { buildBusybox } from '../../lab/registry/images.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { dockerArchive } from '../support/image-archives.ts';
import { leftovers, MAIN, startMirror, troupe, until } from '../support/real-cluster.ts';
import { MODULES, PACKAGE } from '../support/tested-package.ts';

const GUIDE = readFileSync('docs/guides/sandbox.md', 'utf8');
const TENANTS = Array.from({ length: Number(process.env.SANDBOXES ?? 20) }, (_, at) =>
  at === 0 ? 'ada' : `User${at}@example.com`,
);

let mirror: Awaited<ReturnType<typeof startMirror>>;
let project: string;
let directory: string;
let port: number;
let service: ChildProcess | undefined;

/** The first code block that has this text. */
function block(text: string): string {
  return [...GUIDE.matchAll(/```\w+\n(.*?)```/gs)].find(([, code]) => code!.includes(text))![1]!;
}

beforeAll(async () => {
  mirror = await startMirror();
  project = await mkdtemp('/tmp/troupe-spec-');
  directory = `${project}/state`;
  port = await freePort('127.0.0.1');
  await mkdir(`${project}/node_modules`);
  await symlink(PACKAGE, `${project}/node_modules/troupe`);
  await symlink(`${MODULES}/xstate`, `${project}/node_modules/xstate`);
  await writeFile(`${project}/sandbox.tar`, await dockerArchive(await buildBusybox(project), ['sandbox:1']));
  await writeFile(`${project}/sandbox.ts`, block('defineKind'));
  await build({
    stdin: { contents: block('createServer'), loader: 'ts', resolveDir: project },
    outfile: `${project}/service.mjs`,
    bundle: true,
    packages: 'external',
    format: 'esm',
  });
  await start();
}, 180_000);

afterAll(async () => {
  await stop('SIGKILL');
  await troupe(['down', '--directory', directory]);
  await mirror.stop();
  expect(await leftovers(directory)).toEqual([]);
  await rm(project, { recursive: true });
}, 180_000);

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

test('the requests print what their comments say', async () => {
  const comments = [...block('curl').matchAll(/ # (.*)/g)].map(([, comment]) => comment);
  expect(await shell(block('curl'))).toBe(`${comments.join('')}\n`);
}, 180_000);

test('the download of a named pipe ends [long]', async () => {
  await run('ada', 'mkfifo pipe');
  await expect(call('GET', 'ada/pipe')).rejects.toThrow('timeout');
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
  await addAndCheckFiles('1-start');
  const first = await containers();
  expect(first.map(({ restartCount }) => restartCount)).toEqual(TENANTS.map(() => 0));

  expect(await stop('SIGTERM')).toBe(0);
  await start();
  await addAndCheckFiles('2-deploy');

  await stop('SIGKILL');
  await start();
  await Promise.all([addAndCheckFiles('3-kill'), shell(block('troupe backup'))]);

  expect(await stop('SIGTERM')).toBe(0);
  await shell(block('troupe backup').replace('backup', 'restore'));
  await start();
  await addAndCheckFiles('4-restore');
  expect(await containers()).toEqual(first);
}, 600_000);

test('a sandbox has no token and no network, and its limits end only that sandbox', async () => {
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

  const forks = await run('forks', 'for i in $(seq 200); do sleep 600 >/dev/null 2>&1 & done');
  expect(forks.stderr).toContain("can't fork");
  expect((await run('memory', 'dd if=/dev/zero of=/dev/null bs=400M count=1')).exitCode).toBe(137);
  await run('ada', 'dd if=/dev/zero of=large bs=1M count=110');
  const isEmpty = async () => (await run('ada', 'ls').catch(() => undefined))?.stdout === '' || undefined;
  await until('the full sandbox is replaced', isEmpty, 90_000);
  expect((await run(other, download)).stdout).toBe('hello\n');
}, 400_000);

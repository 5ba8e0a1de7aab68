// Imported images on real containerd: two nodes on one computer, a developer's credential, and the last release.
import { execFileSync } from 'node:child_process';
import { randomBytes, randomUUID } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { ImageStore } from '../../daemon/images/store.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { realNodePaths } from '../../drivers/computer/real-paths.ts';
import { containerdPaths } from '../../drivers/runtime/containerd/containerd-config.ts';
import { digestOf } from '../../lab/registry/image.ts';
import { buildBusybox } from '../../lab/registry/images.ts';
import { tarOfFiles } from '../../lab/registry/tar.ts';
import { type LayeredOptions, layeredArchive } from '../support/image-archives.ts';
import { holds } from '../support/image-cluster.ts';
import { npmEnvironment } from '../support/installed-package.ts';
import { MAIN, type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';

jest.setTimeout(180_000);
const MB = 1_000_000;
const work = mkdtempSync('/tmp/troupe-images-');
const second = join(work, 'n2');
const auditLog = join(work, 'audit.log');
let cluster: RealCluster;
let base: Buffer[];
let lastRelease: string;

const run = (main: string, args: string[], options = {}) =>
  String(execFileSync(process.execPath, [main, ...args], { stdio: 'pipe', ...options }));
const context = () => ['--context-file', statePaths(cluster.directory).context];

async function joinSecond(name = 'n2', main = MAIN, ...more: string[]) {
  const TROUPE_TOKEN = run(MAIN, ['token', 'create', '--directory', cluster.directory]).trim();
  const flags = ['--name', name, '--metrics-port', '0', '--directory', second];
  run(main, ['node', 'join', ...flags, ...more], { env: { ...process.env, TROUPE_TOKEN } });
}

const eraseSecond = () => troupe(['down', '--yes', '--directory', second]);

async function replaceSecond(former: string, ...args: Parameters<typeof joinSecond>) {
  await eraseSecond();
  await cluster.client.delete('nodes', former);
  await joinSecond(...args);
}

function ctr(directory: string, ...args: string[]) {
  const { socket } = containerdPaths(realNodePaths(statePaths(directory).node).containerd);
  return String(execFileSync('ctr', ['-a', socket, '-n', 'k8s.io', ...args], { stdio: 'pipe' }));
}

/** Each image has the shared layers, and a file with its own name. */
async function releaseOf(names: string[], format: LayeredOptions['format'] = 'docker') {
  const own = (name: string) => tarOfFiles([{ name: 'release', body: Buffer.from(name) }]);
  const images = await Promise.all(names.map(async (name) => [name, [...base, await own(name)]]));
  const file = join(work, randomUUID());
  writeFileSync(file, await layeredArchive(Object.fromEntries(images), { format }));
  return file;
}

/** Resolves when a pod of the image has found its own name in it. */
async function runs(image: string, nodeName: string) {
  const name = `p${randomUUID()}`;
  const command = ['/bin/sh', '-c', `[ "$(/bin/cat /release)" = ${image} ] && [ -s /data ]`];
  const containers = [{ name: 'main', image, command, imagePullPolicy: 'Never' }];
  const pods = cluster.client.resource('pods');
  await pods.create({ metadata: { name }, spec: { nodeName, containers, restartPolicy: 'Never' } });
  await holds(
    `${image} runs on ${nodeName}`,
    async () => (await pods.get(name)).status?.phase === 'Succeeded',
  );
  await pods.delete(name);
}

const bob = (...args: string[]) =>
  troupe(['--context-file', join(work, 'bob/context.json'), 'image', ...args]);
const store = () => new ImageStore(cluster.client.raw.requester, 'spec');

beforeAll(async () => {
  const release = execFileSync(process.execPath, ['setup/last-release.mjs'], { env: npmEnvironment() });
  lastRelease = join(String(release).trim(), 'dist/bin/main.js');
  const data = await tarOfFiles([{ name: 'data', body: randomBytes(8 * MB) }]);
  base = [gunzipSync((await buildBusybox(work)).layer), data];
  cluster = await startRealCluster({
    runtime: 'containerd',
    flags: ['--audit-log-path', auditLog, '--node-monitor-grace-period', '12s'],
  });
  await joinSecond();
});

afterAll(async () => {
  await eraseSecond();
  expect(await cluster?.remove()).toEqual([]);
  rmSync(work, { recursive: true });
});

test.each(['docker', 'docker-oci', 'oci'] as const)(
  'a new release in a %s archive runs on both nodes, which get only its new layer',
  async (format) => {
    const names = [1, 2].map((at) => `localhost/shop/${format}:v${at}`) as [string, string];
    expect(await cluster.troupe('image', 'import', await releaseOf([names[0]], format))).toMatchObject({
      code: 0,
      stderr: '',
    });
    const input = gzipSync(readFileSync(await releaseOf([names[1]], format)), { level: 1 });
    const before = (await store().info())!.state.bytes;
    let sent = 0;
    const { bus } = cluster.nats;
    const frames = bus.subscribe('troupe.spec.node.*.in.*', ({ data }) => {
      sent += data.length;
    });
    await bus.flush();
    const lines = run(MAIN, ['image', 'import', '-', ...context()], { input })
      .trim()
      .split('\n');
    expect(lines.sort()).toEqual(['n1', 'n2'].map((node) => `node/${node} imported ${names[1]}`));
    await bus.flush();
    frames.unsubscribe();
    expect(sent).toBeGreaterThan(0);
    expect(Math.max(sent, (await store().info())!.state.bytes - before)).toBeLessThan(50_000);
    // The layers stay when the image that brought them goes.
    expect((await cluster.troupe('image', 'remove', names[0])).code).toBe(0);
    await Promise.all(['n1', 'n2'].map((node) => runs(names[1], node)));
  },
);

test('a node gets back a layer and an image that it has lost', async () => {
  const name = 'localhost/shop/docker:v2';
  ctr(second, 'content', 'remove', digestOf(base[1]!));
  expect((await cluster.troupe('image', 'import', await releaseOf([name]))).code).toBe(0);
  expect(ctr(second, 'content', 'list', '--quiet')).toContain(digestOf(base[1]!));
  ctr(second, 'images', 'remove', name);
  await runs(name, 'n2');
});

test('a developer imports the names of the team, with no right on nodes, and the audit log has each request', async () => {
  const rules = [
    {
      apiGroups: ['nats.troupe.dev'],
      resources: ['images'],
      verbs: ['import'],
      resourceNames: ['localhost/bank'],
    },
  ];
  const apiVersion = 'rbac.authorization.k8s.io/v1';
  const metadata = { name: 'images', namespace: 'default' };
  const roleRef = { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', name: 'images' };
  await cluster.client.apply({ apiVersion, kind: 'Role', metadata, rules });
  await cluster.client.apply({
    apiVersion,
    kind: 'RoleBinding',
    metadata,
    roleRef,
    subjects: [{ kind: 'User', name: 'bob' }],
  });
  run(MAIN, ['kubeconfig', 'create', 'bob', '--nats', join(work, 'bob'), '--directory', cluster.directory]);
  const own = await releaseOf(['localhost/bank/api:v1'], 'oci');
  expect(await bob('import', own)).toMatchObject({ code: 0, stderr: '' });
  await runs('localhost/bank/api:v1', 'n2');
  expect((await bob('list')).stdout.match(/^localhost\S+/gm)).toEqual(['localhost/bank/api:v1']);
  expect(await bob('import', own, '--tag', 'localhost/shop/oci:v2')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('user "bob" lacks the rule'),
  });
  expect((await bob('import', own, '--node', 'n2')).code).toBe(1);
  await runs('localhost/shop/oci:v2', 'n2');
  const events = readFileSync(auditLog, 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const imports = events.filter(
    ({ user, verb, stage }) => user.username === 'bob' && verb === 'import' && stage === 'ResponseComplete',
  );
  expect(
    imports.map(({ requestURI, responseStatus }) => [decodeURIComponent(requestURI), responseStatus.code]),
  ).toEqual([
    ['/apis/nats.troupe.dev/v1/images?image=localhost/bank/api:v1', 101],
    ['/apis/nats.troupe.dev/v1/images?image=localhost/shop/oci:v2', 403],
  ]);
});

test('neither the command, the host nor an agent holds a large layer in memory', async () => {
  const file = join(work, 'large.tar');
  const layer = await tarOfFiles([{ name: 'large', body: Buffer.alloc(300 * MB, 'large') }]);
  writeFileSync(file, await layeredArchive({ 'large:v1': [layer] }));
  const pids = [await cluster.pidOf('host'), await cluster.pidOf('node')];
  const peaks = () =>
    pids.map((pid) => Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1]));
  const onExit = 'process.on("exit",()=>console.log(process.resourceUsage().maxRSS))';
  const peakOf = (...args: string[]) =>
    Number(
      /\d+\n$/.exec(run(`--import=data:text/javascript,${onExit}`, [MAIN, 'image', ...args, ...context()])),
    );
  const before = [peakOf('list'), ...peaks()];
  const after = [peakOf('import', file), ...peaks()];
  expect(
    after.map((kilobytes, at) => (kilobytes - before[at]!) / 1_000).filter((megabytes) => !(megabytes < 150)),
  ).toEqual([]);
  expect((await cluster.troupe('image', 'remove', 'large:v1')).code).toBe(0);
});

test('an erased node gets the kept images again, also those that the last release has stored', async () => {
  run(lastRelease, ['image', 'import', await releaseOf(['old:a', 'old:b']), ...context()]);
  run(lastRelease, ['image', 'import', await releaseOf(['old:c', 'old:d'], 'oci'), ...context()]);
  expect((await cluster.troupe('image', 'remove', 'old:b', 'old:d')).code).toBe(0);
  await eraseSecond();
  const isJoined = () =>
    joinSecond().then(
      () => true,
      (error) => expect(error.message).toContain('already exists'),
    );
  await until('the name n2 is free', isJoined, 90_000);
  await Promise.all(['old:a', 'old:c'].map((image) => runs(image, 'n2')));
  const kept = (await store().catalog()).images.map(({ name }) => name).sort();
  const imported = () =>
    ctr(second, 'images', 'list', '--quiet')
      .match(/^.*(shop|bank|old).*$/gm)!
      .sort();
  await holds('n2 has all images', () => imported().length >= kept.length);
  expect(imported()).toEqual(kept);
});

test('a node of the last release gets kept and new images, and a lost one for a pod', async () => {
  await replaceSecond('n2', 'n3', lastRelease);
  await runs('localhost/shop/oci:v2', 'n3');
  const name = 'localhost/shop/docker:v3';
  expect(await cluster.troupe('image', 'import', await releaseOf([name]))).toMatchObject({
    code: 0,
    stderr: '',
  });
  ctr(second, 'images', 'remove', name);
  await runs(name, 'n3');
});

test("a developer cannot import the name of a node's own pause image", async () => {
  const name = 'localhost/bank/pause:1';
  await replaceSecond('n3', 'n4', MAIN, '--pause-image', name);
  const { code, stderr } = await bob('import', await releaseOf([name]));
  expect([code, stderr]).toEqual([1, expect.stringContaining('node/n4: only an administrator')]);
  expect((await bob('list')).stdout).not.toContain(name);
});

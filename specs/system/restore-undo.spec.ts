// A whole restore says what it loses, and can be undone. Each command that it or `doctor` advises is run as printed.
import * as fs from 'node:fs';
import { join } from 'node:path';
import { run } from '../../cli/run.ts';
import { processWorld } from '../../cli/world.ts';
import { readKeyFile } from '../../daemon/nats-server/encryption.ts';
import { readBackup } from '../../daemon/store/backup-file.ts';
import { readCheckpoint, writeCheckpoint } from '../../daemon/store/checkpoint.ts';
import { streamFolder } from '../../daemon/store/maintenance.ts';
import { buildBusybox } from '../../lab/registry/images.ts';
import { type AccountClient, accountClient } from '../support/application-client.ts';
import { ociArchive } from '../support/image-archives.ts';
import { busybox, type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';
import { shell } from '../support/restic.ts';
import { claim, snapshot, snapshotClass } from '../support/storage-world.ts';

jest.setTimeout(300_000);
const root = fs.mkdtempSync('/tmp/troupe-undo-');
const file = join(root, 'before.backup');
const archive = join(root, 'app.tar');
let cluster: RealCluster;

async function must(line: string, env = {}) {
  const result = await troupe(line.split(' '), undefined, env);
  expect(result.code === 0 ? '' : `${line}: ${result.stdout}${result.stderr}`).toBe('');
  return result;
}

const here = (line: string) => must(`${line} --directory ${cluster.directory}`);
const client = (line: string) => must(`${line} --context-file ${cluster.directory}/context.json`);
const doctor = async () => (await troupe(['doctor', '--directory', cluster.directory])).stdout;
const read = (plural: string, name: string): Promise<any> =>
  cluster.client.get(plural, name).catch(() => undefined);
const advised = (text: string, start: string) =>
  new RegExp(`(?:  |")troupe (${start}[^"\n]*)`).exec(text)?.[1] ?? text;
const savedFile = (text: string) => advised(text, 'restore').split(' ')[1]!;
const volumeOf = async (name: string) => (await read('persistentvolumeclaims', name)).spec.volumeName;
const write = (name: string, text: string) =>
  cluster.troupe('exec', `${name}-0`, '--', 'sh', '-c', `echo ${text} > /data/rows`);
const untilRows = (name: string, text: string) =>
  until(
    `${name} has "${text}"`,
    async () => {
      if ((await read('pods', `${name}-0`))?.status.phase !== 'Running') return undefined;
      return (
        (await cluster.troupe('exec', `${name}-0`, '--', 'cat', '/data/rows')).stdout === `${text}\n` ||
        undefined
      );
    },
    90_000,
  );
const untilSnapshot = (name: string, field: string) =>
  until(
    `snapshot ${name}`,
    async () => (await read('volumesnapshots', name)).status?.[field] || undefined,
    90_000,
  );

async function startDatabase(name: string): Promise<void> {
  const labels = { app: name };
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: name } }];
  const script = 'test -e /data/rows || echo empty > /data/rows; sleep 1000';
  const { spec }: any = busybox('', ['sh', '-c', script], { volumes, terminationGracePeriodSeconds: 1 });
  Object.assign(spec.containers[0], {
    image: 'app:v1',
    volumeMounts: [{ name: 'data', mountPath: '/data' }],
  });
  const set = { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } };
  await cluster.client.create({ apiVersion: 'apps/v1', kind: 'StatefulSet', metadata: { name }, spec: set });
}

async function createDatabase(name: string, text: string): Promise<void> {
  const object = claim(name, '1Gi', { storageClassName: 'troupe-local-path' });
  await cluster.client.create({ ...object, metadata: { name, labels: { app: name } } });
  await startDatabase(name);
  await untilRows(name, 'empty');
  await write(name, text);
}

async function withStreams<T>(work: (apps: AccountClient) => Promise<T>): Promise<T> {
  const { server } = JSON.parse(fs.readFileSync(join(cluster.directory, 'context.json'), 'utf8'));
  await using apps = await accountClient(join(cluster.directory, 'nats'), [server]);
  return await work(apps);
}

async function restoreInTerminal(answer: string) {
  const world = processWorld();
  const chunks: unknown[] = [];
  const output = { isTty: true, write: (chunk: unknown) => void chunks.push(chunk), drained: async () => {} };
  async function* read() {
    yield Buffer.from(`${answer}\n`);
  }
  const io = { ...world.io, stdin: { ...world.io.stdin, isTty: true, read }, stdout: output, stderr: output };
  const code = await run(['restore', file, '--directory', cluster.directory], { ...world, io });
  return { code, text: chunks.join('') };
}

async function removeCluster(): Promise<void> {
  await here('down --volumes --yes');
  expect(await cluster.remove()).toEqual([]);
}

beforeAll(async () => {
  shell(root, 'RESTIC_PASSWORD=password restic init --no-cache --repo repository');
  fs.writeFileSync(archive, await ociArchive(await buildBusybox(root), 'app:v1'));
  cluster = await startRealCluster({ runtime: 'containerd', flags: ['--wait', '240s'] });
  await client(`image import ${archive}`);
  await client('create secret generic restic --from-literal=RESTIC_PASSWORD=password');
  const parameters = { repository: join(root, 'repository'), secret: 'default/restic' };
  await cluster.client.create(
    snapshotClass('offsite', { driver: 'troupe.dev/local-path', parameters }, true),
  );
  await createDatabase('ledger', 'good');
  await cluster.client.create(snapshot('before', 'ledger'));
  await untilSnapshot('before', 'readyToUse');
  await withStreams((apps) => apps.create('ORDERS', 'a'));
  await here(`backup ${file}`);
});

afterAll(async () => {
  await removeCluster();
  fs.rmSync(root, { recursive: true });
});

test('a restore names its losses and asks, and each newer volume comes back with one command', async () => {
  const damaged = await volumeOf('ledger');
  await write('ledger', 'damaged');
  await client('volume restore ledger --snapshot before --yes');
  await untilRows('ledger', 'good');
  await createDatabase('later', 'new');
  const change = `Claim default/ledger goes back from volume ${await volumeOf('ledger')} to volume ${damaged}.`;
  const newer = `Volume ${await volumeOf('later')} of claim default/later is newer than the backup`;
  await here('stop');

  const scripted = await troupe(['restore', file, '--directory', cluster.directory]);
  expect(scripted).toMatchObject({ code: 1, stderr: expect.stringMatching(/default\/later.*pass --yes/s) });
  const refused = await restoreInTerminal('n');
  for (const part of ['StatefulSet: default/later', change, newer])
    expect(refused.text.split('[y/N]')[0]).toContain(part);
  expect([refused.code, fs.existsSync(join(cluster.directory, 'replaced-stores'))]).toEqual([1, false]);
  const { text } = await restoreInTerminal('y');
  expect(text.split('[y/N]')[1]).toContain(change);
  expect(text).not.toContain('image import');
  await here('up --detach');
  await untilRows('ledger', 'damaged');

  await must(`${advised(text, 'volume restore ledger')} --yes`);
  await must(`${advised(text, 'volume restore later')} --yes`);
  await startDatabase('later');
  await untilRows('ledger', 'good');
  await untilRows('later', 'new');
  expect((await read('persistentvolumeclaims', 'later')).metadata.labels).toEqual({ app: 'later' });
});

test('the way back of a killed and repeated restore has the objects, volumes and streams', async () => {
  await withStreams((apps) => apps.publish('ORDERS', 'b'));
  await here('stop');
  const line = `restore ${file} --replace-streams --yes --directory ${cluster.directory}`;
  const kill = { NODE_OPTIONS: '--require ./specs/support/kill-at-step.cjs', KILL_AT: 'checkpoint.json' };
  expect((await troupe(line.split(' '), undefined, kill)).stderr).toContain('killed before');
  const { stdout, stderr } = await must(line);
  expect(stdout).toMatch(/^restored \d+ records .*\nrestored 1 stream with 1 message .*\n$/);
  expect(stderr).not.toContain('WARNING');
  await must(`${advised(stderr, 'restore')} --yes`);
  await here('up --detach');
  expect(await withStreams((apps) => apps.read('ORDERS'))).toBe('ab');
  await untilRows('ledger', 'good');
  await untilRows('later', 'new');
});

test('enabling encryption also encrypts the saved stores', async () => {
  const key = join(root, 'key');
  fs.writeFileSync(key, 'k'.repeat(32), { mode: 0o600 });
  await here('stop');
  await here(`up --detach --encryption-key-file ${key}`);
  await here('stop');
  await here(`restore ${file} --yes`);
  const folder = join(cluster.directory, 'replaced-stores');
  expect(fs.readdirSync(folder)).toHaveLength(4);
  for (const name of fs.readdirSync(folder)) {
    await expect(readBackup(join(folder, name))).rejects.toThrow('it is encrypted');
    expect((await readBackup(join(folder, name), readKeyFile(key))).cluster).toBe('spec');
  }
});

test('a damaged store is saved as far as it can be read, and blocks no restore', async () => {
  const store = { directory: join(cluster.directory, 'nats'), cluster: 'spec' };
  const checkpoint: any = await readCheckpoint(store.directory, 'spec');
  checkpoint.keys.push(['secrets.default.lost', checkpoint.revision - 1]);
  await writeCheckpoint(store.directory, checkpoint);
  const { stderr } = await here(`restore ${file} --yes`);
  expect(stderr).toContain('may lack records');
  await here(`backup verify ${savedFile(stderr)}`);
  fs.rmSync((await streamFolder(store))!, { recursive: true });
  expect(await restoreInTerminal('y')).toEqual({
    code: 0,
    text: expect.stringMatching(/cannot be read or saved.*\[y\/N].*cannot be undone.*restored \d+ records/s),
  });
});

test('if an intact store cannot be saved, nothing is restored', async () => {
  const folder = join(cluster.directory, 'replaced-stores');
  fs.rmSync(folder, { recursive: true });
  fs.writeFileSync(folder, '');
  const refusal = expect.stringContaining(
    'nothing was restored, because the current store could not be saved',
  );
  expect(await restoreInTerminal('y')).toEqual({ code: 1, text: refusal });
  const scripted = await troupe(['restore', file, '--yes', '--directory', cluster.directory]);
  expect(scripted).toMatchObject({ code: 1, stderr: refusal });
  fs.rmSync(folder);
});

test('on a new machine, restore and doctor name the images and the failing snapshots', async () => {
  await removeCluster();
  let said = '';
  const prepare = async (directory: string) => {
    said = (await must(`restore ${file} --cluster spec --directory ${directory}`)).stderr;
  };
  cluster = await startRealCluster({ runtime: 'containerd', flags: ['--wait', '240s'], prepare });
  expect(said).toMatch(/snapshots of local volumes fail.*imported images: docker.io\/library\/app:v1/is);
  expect(said).not.toContain('undo');
  const pod: any = busybox('web', ['sleep', '1000']);
  Object.assign(pod.spec.containers[0], { image: 'app:v1', imagePullPolicy: 'Never' });
  await cluster.client.create(pod);
  await cluster.client.create(snapshot('refused', 'ledger'));
  await untilSnapshot('refused', 'error');
  const found = await until(
    'the warning',
    async () => /.*app:v1 is missing for pod default\/web.*/s.exec(await doctor())?.[0],
    60_000,
  );
  expect((await must(advised(found, 'describe'))).stdout).toContain('read-only');
  expect(advised(said, 'image')).toBe(advised(found, 'image'));
  await must(advised(said, 'image').replace('FILE', archive));
  await must(`${advised(said, 'volume restore')} --yes`);
  await untilRows('ledger', 'good');
  await must(advised(found, 'annotate'));
  await cluster.client.create(snapshot('allowed', 'ledger'));
  await untilSnapshot('allowed', 'readyToUse');
  await until(
    'no warning',
    async () => !/WARNING +(images|volume snapshots)/.test(await doctor()) || undefined,
    90_000,
  );
});

test('a restore of an earlier backup does not resume the deletions that wait for a second writer', async () => {
  await client('annotate volumesnapshotclasses --all troupe.dev/two-writers=now');
  await here('stop');
  // The second restore finds what the first has stored.
  for (const _restore of [1, 2])
    expect((await here(`restore ${file} --yes`)).stderr).toContain('two writers');
});

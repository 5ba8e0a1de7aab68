// `troupe backup`, `troupe restore` and the store flags of `troupe up`, as an operator runs them.
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { startNatsCluster } from '../../daemon/nats-server/index.ts';
import { streamFolder } from '../../daemon/store/maintenance.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { type AccountClient, accountClient } from '../support/application-client.ts';
import { kubectl } from '../support/kubectl.ts';
import { waitLimit } from '../support/load.ts';
import { newerServer } from '../support/newer-server.ts';
import {
  busybox,
  type CommandResult,
  type RealCluster,
  startRealCluster,
  troupe,
  until,
} from '../support/real-cluster.ts';

jest.setTimeout(180_000);
const root = fs.mkdtempSync('/tmp/troupe-backup-');
const file = join(root, 'spec.backup');
afterAll(() => fs.rmSync(root, { recursive: true }));

async function succeeds(command: Promise<CommandResult>): Promise<string> {
  const { code, stdout, stderr } = await command;
  if (code !== 0) throw new Error(`exit code ${code}: ${stdout}${stderr}`);
  return stdout + stderr;
}

async function fails(command: Promise<CommandResult>, text: string): Promise<void> {
  await expect(succeeds(command)).rejects.toThrow(text);
}

const createSecret = (cluster: RealCluster, name: string) =>
  succeeds(cluster.troupe('create', 'secret', 'generic', name, '--from-literal=a=b'));
const secrets = (cluster: RealCluster) => succeeds(cluster.troupe('get', 'secrets', '-o', 'name'));
const UP = ['up', '-d', '--cluster', 'spec', '--node', 'n1', '--runtime', 'simulated'];

test('a restore brings deleted objects back, keeps live streams, expires watches and runs pods', async () => {
  const cluster = await startRealCluster({ runtime: 'simulated' });
  const { client, directory } = cluster;
  const run = (...args: string[]) => troupe([...args, '--directory', directory]);
  const running = (name: string) =>
    client.pod(name).until(({ status }) => status?.phase === 'Running', waitLimit(60_000));
  const withStreams = async <T>(work: (apps: AccountClient) => Promise<T>) => {
    const { server } = JSON.parse(fs.readFileSync(join(directory, 'context.json'), 'utf8'));
    await using apps = await accountClient(join(directory, 'nats'), [server]);
    return await work(apps);
  };
  try {
    await createSecret(cluster, 'kept');
    await client.create(busybox('web', ['sleep', '1000']));
    const { uid, resourceVersion } = (await running('web')).metadata;
    await withStreams((apps) => apps.create('ORDERS', 'a'));
    await succeeds(run('backup', file));
    await withStreams((apps) => apps.publish('ORDERS', 'b'));
    await succeeds(cluster.troupe('delete', 'secret', 'kept'));
    await createSecret(cluster, 'later');
    await fails(run('restore', file), 'troupe stop');
    await succeeds(run('down', '--keep-data'));
    fs.writeFileSync(`${file}.cut`, fs.readFileSync(file).subarray(0, -1));
    await fails(run('restore', `${file}.cut`), 'checksum');
    await fails(run('restore', file, '--replace-streams', '--no-streams'), 'cannot be used with');
    await succeeds(run('restore', file, '--dry-run'));
    await succeeds(cluster.up());
    expect(await secrets(cluster)).toBe('secret/later\n');

    await succeeds(run('down', '--keep-data'));
    await fails(run('restore', file), 'pass --yes');
    await succeeds(run('restore', file, '--yes'));
    await succeeds(cluster.up());
    expect(await secrets(cluster)).toBe('secret/kept\n');
    expect(await withStreams((apps) => apps.read('ORDERS'))).toBe('ab');
    await until('the client reconnects', async () => cluster.nats.bus.status === 'connected' || undefined);
    expect((await running('web')).metadata.uid).toBe(uid);
    const path = `/api/v1/secrets?watch=1&timeoutSeconds=5&resourceVersion=${resourceVersion}`;
    const args = ['--kubeconfig', join(directory, 'kubeconfig'), 'get', '--raw', path];
    const watch = spawnSync(kubectl, args, { encoding: 'utf8' });
    expect(watch.stdout + watch.stderr).toMatch(/"code":410|\(Expired\)/);
    await client.create(busybox('new', ['sleep', '1000']));
    await running('new');
    await succeeds(cluster.troupe('delete', 'pod', 'web', '--grace-period=1'));
  } finally {
    await cluster.remove();
  }
});

test('up encrypts a store, refuses a damaged one, and starts from a backup in a new directory', async () => {
  const cluster = await startRealCluster({ runtime: 'simulated' });
  const run = (...args: string[]) => troupe([...args, '--directory', cluster.directory]);
  const store = { directory: join(cluster.directory, 'nats'), cluster: 'spec', clock: systemClock() };
  const [key, wrong] = ['key', 'wrong'].map((name) => {
    fs.writeFileSync(join(root, name), randomBytes(32).toString('hex'), { mode: 0o600 });
    return `--encryption-key-file=${join(root, name)}`;
  }) as [string, string];
  try {
    await createSecret(cluster, 'kept');
    await fails(run(...UP, key), 'troupe stop');
    expect(await secrets(cluster)).toBe('secret/kept\n');
    await succeeds(run('down', '--keep-data'));
    await succeeds(run(...UP, key));
    await cluster.restarted('nats-server', await cluster.kill('nats-server'));
    await until('the API is back', () => secrets(cluster).catch(() => undefined));
    expect(await succeeds(run('backup', file))).toContain('is encrypted');
    await succeeds(run('down', '--keep-data'));
    await fails(run(...UP, wrong), 'different key');

    fs.rmSync((await streamFolder(store))!, { recursive: true });
    await fails(cluster.up(), 'is damaged: stream KV_troupe_spec');
    await fails(run('up', '--supervise'), 'is damaged');
    expect(await succeeds(run(...UP, '--accept-data-loss'))).toContain('data loss in the store was accepted');
    expect(await secrets(cluster)).not.toContain('kept');
    await succeeds(run('down', '--keep-data'));
    fs.rmSync((await streamFolder(store))!, { recursive: true });
    // The flag is not remembered.
    await fails(cluster.up(), 'is damaged');

    await succeeds(run('down', '--yes'));
    await fails(run('restore', file, '--cluster=spec'), 'it is encrypted');
    await fails(run('restore', file, '--cluster=other', key), 'not "other"');
    await succeeds(run('restore', file, '--cluster=spec', key));
    await fails(run(...UP, wrong), 'different key');
    await succeeds(cluster.up());
    expect(await secrets(cluster)).toBe('secret/kept\n');
  } finally {
    await cluster.remove();
  }
});

test.each([
  ['installed', false, {}],
  ['installed', true, {}],
  ['newer', true, newerServer],
])(
  'kill -9 after Secrets were erased causes no data loss warning (%s server, encrypted: %s)',
  async (name, isEncrypted, env) => {
    const key = join(root, `${name}-${isEncrypted}.key`);
    fs.writeFileSync(key, randomBytes(32).toString('hex'), { mode: 0o600 });
    const flags = isEncrypted ? [`--encryption-key-file=${key}`] : [];
    const cluster = await startRealCluster({ runtime: 'simulated', flags, env });
    try {
      for (let n = 0; n < 40; n += 1) {
        const secret = {
          apiVersion: 'v1',
          kind: 'Secret',
          metadata: { name: `s${n}` },
          stringData: { a: 'x'.repeat(200_000) },
        };
        await cluster.client.create(secret);
        if (n % 20 !== 0) await cluster.client.delete('secrets', `s${n}`);
      }
      const bucket = await cluster.nats.store.bucket('troupe_spec');
      await until(
        'the deleted values are erased',
        async () =>
          (await bucket.history('secrets.default.s39')).every(({ operation }) => operation === 'delete') ||
          undefined,
        60_000,
      );
      await createSecret(cluster, 'z');
      for (const role of ['up', 'nats-server', 'host', 'node'] as const) await cluster.kill(role);
      expect(await succeeds(cluster.up())).not.toContain('unsynced');
      expect(await secrets(cluster)).toBe('secret/s0\nsecret/s20\nsecret/z\n');
    } finally {
      await cluster.remove();
    }
  },
);

test("backup and restore work on the user's replicated NATS", async () => {
  const nats = await startNatsCluster({ directory: join(root, 'servers'), environment: newerServer });
  const { url, credentials } = nats.servers[0]!;
  const env = {
    TROUPE_SERVER: url,
    TROUPE_USER: credentials.user!,
    TROUPE_PASSWORD: credentials.pass!,
    TROUPE_CLUSTER: 'spec',
    XDG_STATE_HOME: root,
  };
  const run = (...args: string[]) => troupe([...args, '--directory', join(root, 'state')], undefined, env);
  const remote = (...args: string[]) => troupe(args, undefined, env);
  try {
    await fails(run(...UP, '--accept-data-loss'), 'private nats-server');
    await succeeds(run(...UP));
    await succeeds(remote('create', 'secret', 'generic', 'kept', '--from-literal=a=b'));
    await succeeds(remote('backup', file));
    await succeeds(remote('delete', 'secret', 'kept'));
    await fails(remote('restore', file), 'a host of cluster "spec" is running');
    await succeeds(run('down', '--keep-data'));
    const said = await succeeds(remote('restore', file, '--yes'));
    await succeeds(run(...UP));
    expect(await succeeds(remote('get', 'secrets', '-o', 'name'))).toBe('secret/kept\n');
    await succeeds(run('down', '--keep-data'));
    await succeeds(remote(.../^ {2}troupe (restore .*)/m.exec(said)![1]!.split(' '), '--yes'));
    await succeeds(run(...UP));
    expect(await succeeds(remote('get', 'secrets', '-o', 'name'))).not.toContain('kept');
  } finally {
    await run('down', '--yes');
    await nats.stop();
  }
});

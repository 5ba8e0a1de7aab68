// Streams, buckets and consumers in backups, on real nats-servers without hosts: one of each version, and three members.
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { Kvm } from '@nats-io/kv';
import { connectAdmin, readList } from '../../daemon/members/list-store.ts';
import { restoreMembers } from '../../daemon/members/restore.ts';
import { readKeyFile } from '../../daemon/nats-server/encryption.ts';
import { type NatsServer, startNatsServer } from '../../daemon/nats-server/index.ts';
import { BackupAccounts } from '../../daemon/store/backup-accounts.ts';
import { BackupCommits } from '../../daemon/store/backup-commits.ts';
import { type Backup, readBackup, writeFramedBackup } from '../../daemon/store/backup-file.ts';
import { leavingRoom } from '../../daemon/store/backup-room.ts';
import { saveStreams, streamsToSave } from '../../daemon/store/backup-streams.ts';
import { type PrivateStore, streamFolder, withConnection } from '../../daemon/store/maintenance.ts';
import { clusterKey } from '../../daemon/store/object-stream.ts';
import { journalPath, prepareStore, restoreStore } from '../../daemon/store/private-store.ts';
import { restoreMissingStreams } from '../../daemon/store/restore-streams.ts';
import { takeBackup } from '../../daemon/store/take-backup.ts';
import { encode } from '../../messaging/envelope.ts';
import { pausedSubjects } from '../../messaging/paused-subjects.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { type AccountClient, accountClient } from '../support/application-client.ts';
import { BareMembers, CLUSTER as cluster, eventually } from '../support/members/bare-members.ts';
import { newerServer } from '../support/newer-server.ts';

jest.setTimeout(180_000);
const clock = systemClock();
const root = fs.mkdtempSync('/tmp/troupe-streams-');
afterAll(() => fs.rmSync(root, { recursive: true }));
const newPath = () => join(root, randomBytes(6).toString('hex'));
const encryptionKeyFile = newPath();
fs.writeFileSync(encryptionKeyFile, 'k'.repeat(32), { mode: 0o600 });
const encryptionKey = readKeyFile(encryptionKeyFile);
const FACTS = 'troupe_spec_facts';
const LARGE = randomBytes(600_000);
const warnings: string[] = [];
const transfer = { clock, warn: (text: string) => void warnings.push(text) };
beforeEach(() => void warnings.splice(0));

type Servers = Pick<NatsServer, 'url' | 'credentials'>;
type Work<T> = (apps: AccountClient, own: AccountClient, servers: Servers) => Promise<T>;

async function on<T>({ directory }: PrivateStore, servers: Servers, work: Work<T>): Promise<T> {
  await using apps = await accountClient(directory, servers.url.split(','));
  await using own = await accountClient(directory, servers.url.split(','), 'Cluster');
  return await work(apps, own, servers);
}

async function serve<T>(store: PrivateStore, work: Work<T>): Promise<T> {
  const server = await startNatsServer({ ...store, cluster: undefined, trust: { cluster, members: [] } });
  return on(store, server, work).finally(() => server.stop());
}

async function backUp(servers: Servers, options = {}): Promise<Backup> {
  const file = newPath();
  await takeBackup(file, { cluster, servers, withStreams: true, encryptionKey, ...transfer, ...options });
  return readBackup(file, encryptionKey);
}

const createCluster = (servers: Servers) =>
  withConnection({ cluster, clock }, servers, async ({ store }) =>
    (await store.bucket('troupe_spec')).put(clusterKey(cluster), encode({ object: { spec: {} }, actor: {} })),
  );

const fill =
  (num_replicas: number): Work<void> =>
  async (apps, own, servers) => {
    await createCluster(servers);
    await apps.create('ORDERS', 'abcd', { num_replicas }, { billing: {} });
    await apps.streams.deleteMessage('ORDERS', 3);
    await apps.create('NEWS', 'abc', { num_replicas, retention: 'interest' }, { reader: { num_replicas } });
    await own.create('ORDERS', 'xyz', { num_replicas, retention: 'workqueue' }, { worker: {} });
    await own.create(FACTS, 'f', { num_replicas });
    await apps.create('EMPTY', 'ab', { num_replicas });
    await apps.streams.purge('EMPTY');
    await apps.create('SEALED', 's', { num_replicas });
    await apps.streams.update('SEALED', { sealed: true } as object);
    await apps.streams.add({ name: 'MIRROR', num_replicas, mirror: { name: 'ORDERS' } });
    await apps.buckets.create('carts', { replicas: num_replicas });
    const carts = await new Kvm(apps.js).open('carts');
    await carts.put('small', 'plaintext');
    await carts.put('large', LARGE);
    expect(await takeEach(apps, own)).toBe('aax');
  };

const takeEach = async (apps: AccountClient, own: AccountClient) =>
  [
    await apps.take('ORDERS', 'billing'),
    await apps.take('NEWS', 'reader'),
    await own.take('ORDERS', 'worker'),
  ].join('');

/** Checks the contents of `fill`, and then changes them. */
const checkAndChange: Work<void> = async (apps, own) => {
  const streams = ['ORDERS', 'NEWS', 'EMPTY', 'SEALED'].map(apps.read);
  expect(await Promise.all([...streams, own.read('ORDERS'), own.read(FACTS)])).toEqual([
    'ab-d',
    '-bc',
    '--',
    's',
    '-yz',
    'f',
  ]);
  await eventually('the mirror has the same messages', async () => (await apps.read('MIRROR')) === 'ab-d');
  expect((await apps.streams.info('NEWS')).config.retention).toBe('interest');
  const carts = await new Kvm(apps.js).open('carts');
  expect(LARGE.equals((await carts.get('large'))!.value)).toBe(true);
  expect(await takeEach(apps, own)).toBe('bby');
  await apps.publish('ORDERS', 'e');
  await apps.streams.delete('KV_carts');
};

/** A valid file whose first snapshot NATS cannot read. */
const unreadable = ({ streams: [first, ...others] = [], ...backup }: Backup): Backup => ({
  ...backup,
  streams: [{ ...first!, chunks: () => [Buffer.alloc(100, 7)] }, ...others],
});

describe.each([
  ['installed', process.env],
  ['newer', newerServer],
])('one %s server', (_, environment) => {
  const newStore = () => ({ directory: newPath(), cluster, clock, environment });
  const store = newStore();
  const orders = () => serve(store, (apps) => apps.read('ORDERS'));
  let backup: Backup;

  test('a restore replaces the streams of both accounts, and leaves later ones alone', async () => {
    const progress: string[] = [];
    await serve(store, async (apps, own, servers) => {
      await fill(1)(apps, own, servers);
      await apps.create('CACHE', 'c', { storage: 'memory' });
      backup = await backUp(servers, { step: { update: (text: string) => progress.push(text) } });
      await checkAndChange(apps, own, servers);
      await apps.create('LATER', 'l');
    });
    expect(warnings).toEqual(['the backup lacks these streams, because they are stored in memory: "CACHE"']);
    expect(progress).toContain('saving stream "KV_carts" of the Application account: 1 MiB');
    await restoreStore(store, backup, transfer);
    expect(warnings.join()).not.toContain('incomplete');
    expect(await serve(store, (apps) => apps.read('LATER'))).toBe('l');
  });

  test('a backup without streams warns, and its restore leaves them alone', async () => {
    const objects = await serve(store, async (apps, _own, servers) => {
      const saved = await backUp(servers, { withStreams: false });
      await apps.publish('ORDERS', 'e');
      return saved;
    });
    expect(warnings).toEqual([expect.stringMatching(/only objects, and lacks .*"KV_carts"/)]);
    await restoreStore(store, objects);
    expect(await orders()).toBe('ab-de');
  });

  test('a restore that keeps live streams brings back those that are missing or were created again', async () => {
    await serve(store, async (apps) => {
      for (const name of ['KV_carts', 'NEWS', 'EMPTY']) await apps.streams.delete(name);
      await apps.create('NEWS', '');
      await apps.streams.update('LATER', { subjects: pausedSubjects(['EMPTY.y'], 's') });
    });
    const restored = await restoreStore(store, backup, { ...transfer, keepsLiveStreams: true });
    expect(restored.map(({ name }) => name).sort()).toEqual(['KV_carts', 'NEWS']);
    expect([await orders(), await serve(store, (apps) => apps.read('NEWS'))]).toEqual(['ab-de', '-bc']);
    expect(warnings).toEqual([
      expect.stringMatching(/kept the live streams .*"ORDERS".*--replace-streams/),
      expect.stringMatching(/"EMPTY".* overlap those of stream "LATER"/),
    ]);
    await serve(store, async (apps) => {
      await apps.streams.update('LATER', { subjects: ['LATER.>'] });
      await apps.create('EMPTY', '');
    });
  });

  test('a stream that is larger than the free space is refused before it is copied', async () => {
    const streams = backup.streams!.map((one) => ({ ...one, state: { ...one.state, bytes: 2 ** 52 } }));
    await expect(restoreStore(store, { ...backup, streams })).rejects.toThrow(/the disk has \d+ MiB free/);
  });

  test('the next start removes the copies of a restore that was killed', async () => {
    const other = newStore();
    fs.mkdirSync(join(other.directory, 'check-99999999'), { recursive: true });
    fs.writeFileSync(`${journalPath(other.directory)}.99999999.new`, '');
    await prepareStore(other);
    expect(fs.readdirSync(other.directory)).toEqual(['checked']);
  });

  test('nothing is deleted if a snapshot is unreadable or incomplete, or its subjects are taken', async () => {
    await expect(restoreStore(store, unreadable(backup))).rejects.toThrow(/cannot restore stream "MIRROR"/);
    const streams = backup.streams!.map((stream) => ({ ...stream, minMessages: 9 }));
    await expect(restoreStore(store, { ...backup, streams })).rejects.toThrow('but its snapshot has');
    await serve(store, async (apps) => {
      await apps.streams.delete('EMPTY');
      await apps.streams.update('LATER', { subjects: ['EMPTY.y'] });
    });
    await expect(restoreStore(store, backup)).rejects.toThrow('overlap those of stream "LATER"');
    expect([await orders(), fs.existsSync(journalPath(store.directory))]).toEqual(['ab-de', false]);
  });

  test('the next start completes an interrupted restore into a new, encrypted store', async () => {
    const other = newStore();
    await prepareStore(other, { encryptionKeyFile });
    const stop = new AbortController();
    const step = { update: (text: string) => text.startsWith('restoring stream "KV_carts"') && stop.abort() };
    await expect(restoreStore(other, backup, { ...transfer, step, signal: stop.signal })).rejects.toThrow(
      'interrupted',
    );
    expect((await prepareStore(other)).at(-1)).toContain('was completed');
    const files = fs
      .readdirSync(other.directory, { recursive: true })
      .map((name) => join(other.directory, `${name}`));
    const inClear = (file: string) =>
      fs.statSync(file).isFile() && fs.readFileSync(file).includes(LARGE.subarray(0, 64));
    expect(files.filter(inClear)).toEqual([]);
    await serve(other, checkAndChange);
  });

  test("a stream that would fill the store's disk is named, and the rest is saved", async () => {
    const file = newPath();
    const measure = () => ({ freeBytes: 64 * 2 ** 20 + 50_000, totalBytes: 1e10 });
    await serve(store, async (_apps, _own, servers) => {
      await using accounts = new BackupAccounts(store, servers);
      const streams = await streamsToSave(accounts, transfer);
      await withConnection(store, servers, async (access) => {
        using commits = new BackupCommits(access, streams);
        await writeFramedBackup(file, undefined, (unlimited) => {
          const append = leavingRoom(unlimited, root, store.directory, measure);
          return saveStreams(
            { ...transfer, cluster, accounts, append, commits, takeRecords: async () => backup },
            streams,
          );
        });
      });
    });
    expect(warnings).toEqual([expect.stringMatching(/lacks stream "KV_carts".*fill the store's disk/)]);
    expect((await readBackup(file)).streams!.map(({ name }) => name)).toContain('ORDERS');
  });

  test('a stream with a missing block is named, and the rest is saved', async () => {
    const damaged = newStore();
    await serve(damaged, async (apps, _own, servers) => {
      await createCluster(servers);
      await apps.create('GOOD', 'g');
      await apps.create('BAD', '', { max_bytes: 120_000 });
      for (let count = 0; count < 100; count += 1) await apps.js.publish('BAD.x', 'x'.repeat(1_000));
    });
    await serve(damaged, async (_apps, _own, servers) => {
      const block = join((await streamFolder(damaged, 'BAD'))!, 'msgs/2.blk');
      fs.rmSync(block);
      expect((await backUp(servers)).streams!.map(({ name }) => name)).toContain('GOOD');
    });
    expect(warnings).toEqual([expect.stringContaining('stream "BAD"')]);
  });

  test("a failed request does not show the private prefix of the application account's API", async () => {
    await serve(store, async (_apps, _own, servers) => {
      await using accounts = new BackupAccounts(store, servers);
      const admin = await accounts.admin('Application');
      // No handler has a subject with this many tokens.
      await expect(admin.info('a.b')).rejects.toThrow(/^\$JS\.API\.STREAM\.INFO\.a\.b: no respon/);
    });
  });

  test("without the keys, only Troupe's streams are saved, and live ones are kept", async () => {
    await serve(store, async (_apps, own, { url, credentials }) => {
      const servers = { url, credentials: { creds: newPath() } };
      fs.copyFileSync(credentials.creds!, servers.credentials.creds);
      await own.create(
        'DECLARED',
        'de',
        { description: '[managed by Troupe: spec natsstreams.default.d]' },
        { volatile: { mem_storage: true } },
      );
      await own.take('DECLARED', 'volatile');
      await own.create('FEED', '', { subjects: pausedSubjects(['FEED.>'], 's') }, { troupe_spec_orders: {} });
      const saved = await backUp(servers);
      for (const name of ['DECLARED', 'FEED']) await own.streams.delete(name);
      await own.publish(FACTS, 'g');
      await using accounts = new BackupAccounts(store, servers);
      await restoreMissingStreams(accounts, saved, transfer);
      expect([await own.take('DECLARED', 'volatile'), await own.read(FACTS)]).toEqual(['e', 'fg']);
      expect((await own.streams.info('FEED')).config.subjects).toEqual(['FEED.>']);
    });
    expect(warnings.slice(0, 3)).toEqual([
      expect.stringMatching(/no key of the application account: .*"KV_carts"/),
      expect.stringMatching(/feed no actors: "ORDERS"$/),
      expect.stringContaining(`kept the live stream "${FACTS}"`),
    ]);
  });
});

test('a backup of three members restores on them, also with one down, and on a single server', async () => {
  process.env.NATS_SERVER = newerServer.NATS_SERVER;
  await using members = new BareMembers();
  await members.start();
  const [m1, , m3] = members.all;
  const store = { ...m1!.store, signal: new AbortController().signal };
  const servers = { url: members.urls.join(','), credentials: members.credentials };
  await on(store, servers, fill(3));
  const backup = await backUp(servers);
  await expect(restoreMembers(store, m1!.membership, unreadable(backup))).rejects.toThrow(
    'Nothing was restored',
  );
  await using admin = await connectAdmin(store, members.urls);
  expect((await readList(admin, cluster))!.list.restoring).toBeUndefined();
  await on(store, servers, checkAndChange);
  await on(store, servers, async (apps) => {
    await apps.streams.delete('NEWS');
    await apps.create('NEWS', '', { num_replicas: 3 });
  });

  const missing = await restoreMembers(store, m1!.membership, backup, {
    ...transfer,
    keepsLiveStreams: true,
  });
  expect(missing.map(({ name }) => name).sort()).toEqual(['KV_carts', 'NEWS']);
  expect(await on(store, servers, (apps) => apps.read('NEWS'))).toBe('-bc');
  expect(await on(store, servers, (apps) => apps.read('ORDERS'))).toBe('ab-de');
  expect(warnings.splice(0)).toEqual([expect.stringContaining('kept the live streams')]);

  await restoreMembers(store, m1!.membership, backup, transfer);
  await m3!.stop();
  await on(store, servers, (apps, own) =>
    eventually('each consumer has a leader', async () => {
      await apps.consumers.info('ORDERS', 'billing');
      return Promise.all([apps.consumers.info('NEWS', 'reader'), own.consumers.info('ORDERS', 'worker')]);
    }),
  );
  const ofTwo = await backUp(servers);
  await on(store, servers, checkAndChange);
  await restoreMembers(store, m1!.membership, ofTwo, transfer);
  await on(store, servers, checkAndChange);

  const single = { directory: newPath(), cluster, clock };
  await restoreStore(single, backup, transfer);
  await serve(single, checkAndChange);
  expect(warnings).toEqual([]);
});

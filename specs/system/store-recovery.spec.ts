// Damage detection, snapshots, restore and encryption on real nats-servers: the installed version and the newer one.
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type NatsServer, startNatsServer } from '../../daemon/nats-server/index.ts';
import { writeBackup } from '../../daemon/store/backup-file.ts';
import { type Checkpoint, checkpointOf, readCheckpoint } from '../../daemon/store/checkpoint.ts';
import { type PrivateStore, streamFolder, withConnection } from '../../daemon/store/maintenance.ts';
import { clusterKey, type StoreAccess } from '../../daemon/store/object-stream.ts';
import { prepareStore, restoreStore } from '../../daemon/store/private-store.ts';
import { CheckpointRecorder } from '../../daemon/store/recorder.ts';
import { loadSnapshot, type Snapshot, takeSnapshot } from '../../daemon/store/snapshot.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { polling } from '../../messaging/nats-server/process.ts';
import type { Bucket } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { newerServer } from '../support/newer-server.ts';

jest.setTimeout(60_000);
const clock = systemClock();
const cluster = 'spec';
let root: string;
let store: PrivateStore;

type Work<T> = (bucket: Bucket, access: StoreAccess, server: NatsServer) => Promise<T>;

async function serve<T>(work: Work<T>, end: 'stop' | 'kill' = 'stop'): Promise<T> {
  const server = await startNatsServer({
    ...store,
    cluster: undefined,
    trust: { cluster, members: [] },
    syncAlways: false,
  });
  return withConnection(store, server, async (access) =>
    work(await access.store.bucket('troupe_spec'), access, server),
  ).finally(() => server[end]());
}

/** Stores the cluster record and 300 others while a CheckpointRecorder runs. */
function fill(end: 'stop' | 'kill' = 'stop'): Promise<Snapshot> {
  return serve(async (bucket, access, server) => {
    const recorder = new CheckpointRecorder(store, server, () => {});
    await bucket.put(clusterKey(cluster), encode('cluster'));
    for (let n = 0; n < 300; n += 1)
      await bucket.put(`widgets.default.w${n}`, encode(`plaintext-${n}-`.repeat(20)));
    await poll(
      polling(clock, 20_000),
      undefined,
      async () => ((await readCheckpoint(store.directory, cluster)) as Checkpoint)?.revision === 301,
    );
    await recorder.stop(end === 'stop');
    return (await takeSnapshot(access))!;
  }, end);
}

const read = () => serve(async (_, access) => (await takeSnapshot(access))!);
const valuesOf = ({ records }: Snapshot) =>
  Object.fromEntries(records.map(({ key, value }) => [key, decode(value)]));
/** Purges a key with the same filter that compaction uses. */
const purge = ({ bus }: StoreAccess, key: string, keep = 0) =>
  bus.request('$JS.API.STREAM.PURGE.KV_troupe_spec', encode({ filter: `*.troupe_spec.${key}`, keep }), {
    timeoutMs: 10_000,
  });
const block = (folder: string) => join(folder, 'msgs/1.blk');
const truncate = (folder: string) => fs.truncateSync(block(folder), fs.statSync(block(folder)).size - 900);

function corrupt(folder: string): void {
  const bytes = fs.readFileSync(block(folder));
  bytes.write('X', bytes.indexOf('plaintext-150-'));
  fs.writeFileSync(block(folder), bytes);
}

function newKey(name: string): string {
  fs.writeFileSync(join(root, name), randomBytes(32).toString('base64'), { mode: 0o600 });
  return join(root, name);
}

function filesWith(text: string): string[] {
  const paths = fs
    .readdirSync(store.directory, { recursive: true })
    .map((name) => join(store.directory, String(name)));
  return paths.filter((path) => fs.statSync(path).isFile() && fs.readFileSync(path).includes(text));
}

describe.each([
  ['installed', process.env],
  ['newer', newerServer],
])('the %s nats-server', (_name, environment) => {
  beforeEach(() => {
    root = fs.mkdtempSync(join(tmpdir(), 'troupe-store-'));
    store = { directory: join(root, 'nats'), cluster, clock, environment };
  });
  afterEach(() => fs.rmSync(root, { recursive: true, force: true }));

  test.each<[string, (folder: string) => void, RegExp, number]>([
    ['a truncated block', truncate, /3 records are missing \(widgets.default.w297,/, 298],
    ['a changed byte', corrupt, /missing \(widgets.default.w150/, 151],
    ['a missing block', (folder) => fs.rmSync(block(folder)), /301 records/, 1],
    [
      'a missing stream folder',
      (folder) => fs.rmSync(folder, { recursive: true }),
      /301 records, is missing/,
      1,
    ],
    ['broken stream metadata', (folder) => fs.writeFileSync(join(folder, 'meta.inf'), 'x'), /unreadable/, 1],
  ])('%s is refused until the loss is accepted', async (_damage, damage, cause, survivors) => {
    const before = await fill();
    damage((await streamFolder(store))!);
    await expect(prepareStore(store)).rejects.toThrow(cause);
    await expect(prepareStore(store)).rejects.toThrow('--accept-data-loss');
    expect(await prepareStore(store, { acceptDataLoss: true })).toEqual([expect.stringMatching(cause)]);
    expect(await prepareStore(store)).toEqual([]);
    const after = await read();
    expect(valuesOf(after)).toMatchObject(
      valuesOf({ ...before, records: before.records.slice(0, survivors) }),
    );
    expect(valuesOf(before)).toMatchObject(valuesOf(after));
    expect(after.records[0]!.revision).toBeGreaterThan(before.revision);
  });

  test('an unsynced tail gives one warning, and its revisions are not reused', async () => {
    await fill('kill');
    truncate((await streamFolder(store))!);
    expect(await prepareStore(store)).toEqual([expect.stringMatching(/power cut.*3 records are missing/)]);
    expect(await prepareStore(store)).toEqual([]);
    expect((await read()).records.filter(({ revision }) => revision > 301)).toHaveLength(298);
  });

  test.each(['plain', 'encrypted'])(
    'compaction followed by kill -9 is not reported as data loss (%s)',
    async (mode) => {
      if (mode === 'encrypted') await prepareStore(store, { encryptionKeyFile: newKey('key') });
      await fill('kill');
      for (let round = 0; round < 2; round += 1) {
        const before = await serve(async (bucket, access) => {
          for (let n = round * 100; n < round * 100 + 100; n += 1) {
            const key = `widgets.default.w${n}`;
            await bucket.put(`widgets.default.kept${n}`, encode(n));
            await bucket.delete(key, await bucket.put(key, encode('x'.repeat(120_000))));
            await purge(access, key);
          }
          return (await takeSnapshot(access))!;
        }, 'kill');
        expect(await prepareStore(store)).toEqual([]);
        expect(valuesOf(await read())).toEqual(valuesOf(before));
      }
    },
  );

  test.each([false, true])('a recorder continues from the checkpoint (after a gap: %s)', async (hasGap) => {
    await fill();
    await serve(async (bucket, access, server) => {
      await bucket.delete('widgets.default.w0', 2);
      if (hasGap) await purge(access, 'widgets.default.w0');
      await bucket.put(clusterKey(cluster), encode('changed'));
      const recorder = new CheckpointRecorder(store, server, () => {});
      const revision = await bucket.put('widgets.default.new', encode('new'));
      const saved = async () => (await readCheckpoint(store.directory, cluster)) as Checkpoint;
      await poll(polling(clock, 20_000), undefined, async () => (await saved()).revision === revision);
      await recorder.stop(true);
      const [found, expected] = [await saved(), checkpointOf((await takeSnapshot(access))!)];
      expect({ ...found, keys: new Map(found.keys) }).toEqual({ ...expected, keys: new Map(expected.keys) });
    });
  });

  test('the checkpoint of a clean stop has the last write', async () => {
    await fill();
    await serve(async (bucket, _access, server) => {
      const recorder = new CheckpointRecorder(store, server, () => {});
      const saved = async () => ((await readCheckpoint(store.directory, cluster)) as Checkpoint).revision;
      let revision = await bucket.put('widgets.default.first', encode('first'));
      await poll(polling(clock, 20_000), undefined, async () => (await saved()) === revision);
      for (const name of 'abc') revision = await bucket.put(`widgets.default.${name}`, encode(name));
      await recorder.stop(true);
      expect(await saved()).toBe(revision);
    });
  });

  test('a snapshot omits what a replica delivers from before a restore while it replays its log', () =>
    serve(async (bucket, access) => {
      const object = { apiVersion: 'troupe.dev/v1', kind: 'Cluster', metadata: { name: cluster }, spec: {} };
      const actor = { value: 'up', context: {}, deadlines: {}, version: 1 };
      await bucket.put(clusterKey(cluster), encode({ actor, object }));
      await bucket.put('widgets.default.saved', encode('saved'));
      const backup = (await takeSnapshot(access))!;
      await bucket.put('widgets.default.later', encode('later'));
      const replayed = [{ type: 'entry' as const, entry: (await bucket.get('widgets.default.later'))! }];
      const restored = await loadSnapshot(access, backup);
      const watch = bucket.watch.bind(bucket);
      jest.spyOn(access.store, 'bucket').mockResolvedValue(bucket);
      jest.spyOn(bucket, 'watch').mockImplementation(async function* (options) {
        yield* replayed.splice(0);
        yield* watch(options);
      });

      expect(valuesOf((await takeSnapshot(access))!)).toEqual(valuesOf(restored));
      expect(replayed).toEqual([]);
    }));

  test('a snapshot taken during writes and compaction is the state at its revision', async () => {
    const log = [...(await fill()).records];
    await serve(async (bucket, access) => {
      let isWriting = true;
      const writer = (async () => {
        for (let n = 0; isWriting; n += 1) {
          const [key, value] = [`widgets.default.w${299 - (n % 7)}`, encode(n)];
          log.push({ key, value, revision: await bucket.put(key, value) });
          await purge(access, key, 1);
        }
      })();
      const snapshots: Snapshot[] = [];
      for (let n = 0; n < 10; n += 1) snapshots.push((await takeSnapshot(access))!);
      isWriting = false;
      await writer;
      for (const snapshot of snapshots) {
        const records = log.filter(({ revision }) => revision <= snapshot.revision);
        expect(valuesOf(snapshot)).toEqual(valuesOf({ ...snapshot, records }));
      }
    });
  });

  test('a restore expires watches, and revisions rise even if the old store is lost', async () => {
    const backup = await fill();
    const issued = await serve(async (bucket, access) => {
      const last = await bucket.put('widgets.default.later', encode(1));
      await expect(restoreStore(store, backup)).rejects.toThrow('is running');
      // A consumer left open must not stall the server when the sequence jumps.
      const open = bucket.watch()[Symbol.asyncIterator]();
      await open.next();
      await loadSnapshot(access, backup);
      await open.return?.();
      const watch = bucket.watch({ fromRevision: last + 1 })[Symbol.asyncIterator]();
      await expect(watch.next()).rejects.toMatchObject({ code: 'GONE' });
      return bucket.lastRevision();
    }, 'kill');
    expect(valuesOf(await read())).toEqual(valuesOf(backup));
    fs.rmSync(store.directory, { recursive: true });
    await restoreStore(store, backup);
    const after = await read();
    expect(valuesOf(after)).toEqual(valuesOf(backup));
    expect(after.records[0]!.revision).toBeGreaterThan(issued);
  });

  test('a restore gives an unchanged object a new resourceVersion too', async () => {
    const backup = await fill();
    const key = 'pods.default.waiting';
    const value = Buffer.from('{"object":{},"actor":{"objectRevision":1}}');
    await restoreStore(store, { ...backup, records: [{ key, value, revision: 2 }, ...backup.records] });
    const restored = (await read()).records.find((record) => record.key === key)!;
    expect(Buffer.from(restored.value).toString()).toBe('{"object":{},"actor":{}}');
  });

  test('the next start completes an interrupted restore and stops the leftover maintenance server', async () => {
    const backup = await fill();
    await writeBackup(join(store.directory, 'pending.backup'), backup);
    const left = await startNatsServer({
      ...store,
      cluster: undefined,
      trust: { cluster, members: [] },
      maintenance: true,
    });
    await withConnection(store, left, (access) => purge(access, '>'));
    expect(await prepareStore(store).finally(() => left.kill())).toEqual([
      expect.stringContaining('interrupted'),
    ]);
    expect(valuesOf(await read())).toEqual(valuesOf(backup));
  });

  test('encrypting an existing store leaves no plaintext; a wrong or missing key loses nothing', async () => {
    const before = await fill();
    expect(filesWith('plaintext-')).not.toEqual([]);
    const key = newKey('key');
    await prepareStore(store, { encryptionKeyFile: key });
    expect([...filesWith('plaintext-'), ...filesWith(fs.readFileSync(key, 'utf8'))]).toEqual([]);
    const wrong = { encryptionKeyFile: newKey('wrong'), acceptDataLoss: true };
    await expect(prepareStore(store, wrong)).rejects.toThrow('holds a different key');
    fs.renameSync(key, `${key}.moved`);
    await expect(prepareStore(store)).rejects.toThrow(/is encrypted.*does not exist/);
    await expect(read()).rejects.toThrow('is encrypted');
    expect(await prepareStore(store, { encryptionKeyFile: `${key}.moved` })).toEqual([]);
    expect(valuesOf(await read())).toEqual(valuesOf(before));
  });
});

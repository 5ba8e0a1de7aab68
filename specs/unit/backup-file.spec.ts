// The backup file format, key files, and the comparison of a store with its checkpoint.
import { createHash } from 'node:crypto';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readKeyFile } from '../../daemon/nats-server/encryption.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { readBackup, writeBackup, writeFramedBackup } from '../../daemon/store/backup-file.ts';
import { restoreKeys } from '../../daemon/store/backup-keys.ts';
import { checkpointOf } from '../../daemon/store/checkpoint.ts';
import { findLoss } from '../../daemon/store/damage.ts';
import type { SavedStream } from '../../daemon/store/saved-stream.ts';
import type { Snapshot } from '../../daemon/store/snapshot.ts';
import { seededRandom } from '../../messaging/memory/seeded-random.ts';

const root = fs.mkdtempSync(join(tmpdir(), 'troupe-backup-'));
afterAll(() => fs.rmSync(root, { recursive: true }));

function file(name: string, content: string | Buffer, mode = 0o600): string {
  fs.writeFileSync(join(root, name), content);
  fs.chmodSync(join(root, name), mode);
  return join(root, name);
}

function snapshot(revision: number, keys: Record<string, number>): Snapshot {
  const records = Object.entries(keys).map(([key, at]) => ({
    key,
    revision: at,
    value: Buffer.from([0, 10, 255, at]),
  }));
  return { cluster: 'dev', revision, records };
}

const saved = snapshot(9, { 'clusters._.dev': 1, 'widgets.default.a': 7 });
const key = readKeyFile(file('key', 'k'.repeat(32)));

test.each([
  ['plain', undefined],
  ['encrypted', key],
])('a backup (%s) is private, and any changed byte is refused', async (name, used) => {
  const path = file(name, '', 0o644);
  await writeBackup(path, saved, used);
  expect(fs.statSync(path).mode & 0o777).toBe(0o600);
  expect(await readBackup(path, used)).toEqual(saved);
  const bytes = fs.readFileSync(path);
  for (let at = 0; at < bytes.length; at += 1) {
    for (const bad of [bytes.subarray(0, at), Buffer.from(bytes).fill(bytes[at]! ^ 1, at, at + 1)])
      await expect(readBackup(file('bad', bad), used)).rejects.toThrow(/checksum|not a Troupe backup/);
  }
});

const streamOf = (chunks: Buffer[]) => ({ name: 'ORDERS', chunks: () => chunks }) as unknown as SavedStream;

async function bytesOf({ chunks }: SavedStream): Promise<string> {
  let text = '';
  for await (const chunk of chunks()) text += Buffer.from(chunk).toString('latin1');
  return text;
}

test.each([1, 2, 3, 4])(
  'streams of any chunk sizes are read as they were written (seed %i)',
  async (seed) => {
    const [random, path, used] = [seededRandom(seed), join(root, 'framed'), seed % 2 ? key : undefined];
    const chunk = () =>
      Buffer.alloc([0, 1, 131_072, 131_073][Math.floor(random.next() * 4)]!, random.token(7));
    const streams = [0, 1, 5].map((length) => streamOf(Array.from({ length }, chunk)));
    await writeBackup(path, { ...saved, streams }, used);
    const { streams: read, ...rest } = await readBackup(path, used);
    expect(rest).toEqual(saved);
    expect(await Promise.all(read!.map(bytesOf))).toEqual(await Promise.all(streams.map(bytesOf)));
    const bytes = fs.readFileSync(path);
    expect(bytes.includes('ORDERS')).toBe(!used);
    const at = Math.floor(random.next() * bytes.length);
    for (const bad of [bytes.subarray(0, at), Buffer.from(bytes).fill(bytes[at]! ^ 1, at, at + 1)])
      await expect(readBackup(file('bad', bad), used)).rejects.toThrow('checksum');
    await writeBackup(path, { ...saved, streams }, used);
    await expect(bytesOf(read![2]!)).rejects.toThrow('was replaced');
  },
);

test('a failed snapshot leaves nothing in the file, and an encrypted frame cannot be changed', async () => {
  const path = join(root, 'retried');
  function* failing() {
    yield Buffer.alloc(5_000);
    throw new Error('lost');
  }
  const { streams } = await writeFramedBackup(path, key, async (append) => {
    await expect(append(failing())).rejects.toThrow('lost');
    return { backup: saved, streams: [{ ...streamOf([]), segment: await append([Buffer.from('whole')]) }] };
  });
  expect(await bytesOf((await readBackup(path, key)).streams![0]!)).toBe('whole');
  const content = fs.readFileSync(path).subarray(0, -32);
  expect(content.length).toBeLessThan(5_000);
  content[streams[0]!.segment.start + 17]! ^= 1;
  const changed = file('changed', Buffer.concat([content, createHash('sha256').update(content).digest()]));
  await expect(bytesOf((await readBackup(changed, key)).streams![0]!)).rejects.toThrow('authenticate');
});

test('an encrypted backup needs its own key', async () => {
  const path = join(root, 'sealed');
  await writeBackup(path, saved, key);
  await expect(readBackup(path)).rejects.toThrow('it is encrypted');
  await expect(readBackup(path, readKeyFile(file('other', 'o'.repeat(32))))).rejects.toThrow(
    'not encrypted with',
  );
  expect(await readBackup(path, readKeyFile(file('crlf', `${'k'.repeat(32)} \r\n`)))).toEqual(saved);
});

test('a backup carries key files, but no other path', async () => {
  const path = join(root, 'with-keys');
  const keys = { 'nats/trust.json': '{\n}\n', 'api.port': '6443\n' };
  await writeBackup(path, { ...saved, keys }, key);
  expect(await readBackup(path, key)).toEqual({ ...saved, keys });
  await writeBackup(path, { ...saved, keys: { 'nats/../../notes': '' } });
  await expect(readBackup(path)).rejects.toThrow('does not know its key file "nats/../../notes"');
});

test('a restore writes keys only to a directory that has none', async () => {
  const paths = statePaths(join(root, 'state'));
  const outcomes: string[] = [];
  for (const text of ['first', 'first', 'second'])
    outcomes.push(await restoreKeys(paths, { 'nats/trust.json': text }));
  expect(outcomes).toEqual(['restored', 'same', 'different']);
  const path = join(paths.nats, 'trust.json');
  expect([fs.readFileSync(path, 'utf8'), fs.statSync(path).mode & 0o777]).toEqual(['first', 0o600]);
});

test.each([0, 1])('a backup says when it replaces an earlier one, with %d streams', async (count) => {
  const path = file(`replaced-${count}`, '');
  const backup = { ...saved, streams: [streamOf([])].slice(0, count) };
  const onReplaced = jest.fn();
  for (const calls of [0, 1]) {
    await writeBackup(path, backup, undefined, onReplaced);
    expect(onReplaced).toHaveBeenCalledTimes(calls);
  }
});

test('a failed backup leaves the earlier one whole', async () => {
  const path = join(root, 'earlier');
  await writeBackup(path, saved);
  const before = [fs.readFileSync(path), fs.readdirSync(root)];
  const failing = writeFramedBackup(path, undefined, async (append) => {
    await append([Buffer.alloc(5_000)]);
    throw new Error('lost');
  });
  await expect(failing).rejects.toThrow('lost');
  expect([fs.readFileSync(path), fs.readdirSync(root)]).toEqual(before);
});

test('a backup does not replace an unrelated file', async () => {
  const path = file('notes', 'mine');
  await expect(writeBackup(path, saved)).rejects.toThrow('exists and is not a Troupe backup');
  expect(fs.readFileSync(path, 'utf8')).toBe('mine');
});

test('a key file must be a private file of sufficient length', () => {
  expect(() => readKeyFile(file('short', 'password'))).toThrow('at least 32');
  expect(() => readKeyFile(file('public', 'k'.repeat(32), 0o644))).toThrow('chmod 600');
  expect(() => readKeyFile(root)).toThrow('regular file');
});

test.each<[Snapshot, boolean, string]>([
  [snapshot(8, { a: 2, b: 5 }), true, 'missing (c)'],
  [snapshot(5, { a: 2, b: 5 }), false, 'ends at revision 5'],
  [snapshot(8, { b: 5 }), false, 'missing (a, c)'],
  [snapshot(10, { b: 5, c: 10 }), false, 'missing (a)'],
  [snapshot(9, { a: 2, b: 4, c: 9 }), false, 'older value (b)'],
  [snapshot(9, { a: 2, b: 5, c: 9, d: 3 }), false, 'back after deletion (d)'],
])('describes and classifies data loss against a checkpoint (case %#)', (found, isUnsyncedTail, text) => {
  const checkpoint = { ...checkpointOf(snapshot(9, { a: 2, b: 5, c: 9 })), syncedRevision: 6 };
  expect(findLoss(checkpoint, found)).toEqual({ isUnsyncedTail, description: expect.stringContaining(text) });
});

test('writes and compacted deletions after a checkpoint are never reported as data loss', () => {
  const random = seededRandom(1);
  const keys: Record<string, number> = {};
  const history: Snapshot[] = [];
  for (let revision = 1; revision <= 200; revision += 1) {
    const name = `k${Math.floor(random.next() * 12)}`;
    if (random.next() < 0.4) delete keys[name];
    else keys[name] = revision;
    history.push(snapshot(revision, keys));
    expect(history.flatMap((old) => findLoss(checkpointOf(old), history.at(-1)) ?? [])).toEqual([]);
  }
});

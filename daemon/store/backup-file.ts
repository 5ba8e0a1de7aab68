// The backup file: a JSON header line, gzipped JSON lines (optionally AES-256-GCM), and a SHA-256 of both.
// A backup with streams embeds that in frames. docs/reference/backups.md specifies the format.
import { createCipheriv, createDecipheriv, createHash, createHmac, randomBytes } from 'node:crypto';
import { type FileHandle, open, readFile, stat } from 'node:fs/promises';
import { gunzipSync, gzipSync } from 'node:zlib';
import { checkKey } from '../../messaging/checks.ts';
import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import type { BackupExpiry } from '../../schemas/backup-expiry.ts';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import type { EncryptionKey } from '../nats-server/encryption.ts';
import {
  CHECKSUM_BYTES,
  CIPHER,
  FrameReader,
  FrameWriter,
  NONCE_BYTES,
  type Segment,
  TAG_BYTES,
  verifiedHeader,
} from './backup-frames.ts';
import { type BackupKeys, isBackupKeyFile } from './backup-keys.ts';
import { clusterKey } from './object-stream.ts';
import type { SavedStream, StreamDescription } from './saved-stream.ts';
import type { Snapshot, StoredRecord } from './snapshot.ts';

const FORMAT = 1;
/** Releases that read only format 1 refuse this one, instead of restoring without the keys. */
const FORMAT_WITH_KEYS = 2;
const FORMAT_WITH_STREAMS = 3;
const ID_BYTES = 16;
const MAGIC = Buffer.from('{"troupeBackup":');
const MAX_HEADER_BYTES = 4_096;
/** The largest file that Node.js reads into one buffer. */
const MAX_FILE_BYTES = 2 ** 31 - 1;

export interface Backup extends Snapshot {
  readonly keys?: BackupKeys;
  readonly streams?: readonly SavedStream[];
  /** The names of the imported images that the cluster kept. */
  readonly images?: readonly string[];
  /** The runtime of an embedded cluster, which decides where a new directory gets its store. */
  readonly embedded?: 'containerd' | 'simulated';
  /** Sentences about the streams that it was not meant to hold, such as those in memory. */
  readonly omissions?: readonly string[];
  /** Sentences about the streams, consumers and messages that it should hold, and lacks. */
  readonly gaps?: readonly string[];
  /** Set to write a scheduled backup. {@link readExpiry} reads it. */
  readonly expiry?: BackupExpiry;
}

export type Append = FrameWriter['append'];

export interface IndexedStream extends StreamDescription {
  readonly segment: Segment;
}

export interface FramedContents {
  readonly backup: Backup;
  readonly streams: readonly IndexedStream[];
}

interface Index extends Pick<Snapshot, 'tombstones'> {
  readonly records: Segment;
  readonly streams: readonly IndexedStream[];
}

interface Header {
  readonly troupeBackup: number;
  readonly cluster: string;
  readonly revision: number;
  readonly records: number;
  readonly encryption?: { readonly fingerprint: string; readonly nonce: string };
}

/** Replaces an earlier backup or an empty file, but no other file. Errors: `SETUP`. */
export async function writeBackup(
  path: string,
  backup: Backup,
  key?: EncryptionKey,
  onReplaced?: () => void,
): Promise<void> {
  if (!backup.streams?.length)
    return replaceBackup(path, (file) => file.writeFile(encodeBackup(backup, key)), onReplaced);
  const fill = async (append: Append): Promise<FramedContents> => {
    const streams: IndexedStream[] = [];
    for (const { chunks, ...stream } of backup.streams!)
      streams.push({ ...stream, segment: await append(chunks()) });
    return { backup, streams };
  };
  await writeFramedBackup(path, key, fill, onReplaced, backup.expiry);
}

/** Like {@link writeBackup}, for streams that `fill` appends as it receives them. Errors: also those of `fill`. */
export async function writeFramedBackup(
  path: string,
  key: EncryptionKey | undefined,
  fill: (append: Append) => Promise<FramedContents>,
  onReplaced?: () => void,
  expiry?: BackupExpiry,
): Promise<FramedContents> {
  const id = randomBytes(ID_BYTES).toString('hex');
  const header = jsonLine({
    troupeBackup: FORMAT_WITH_STREAMS,
    id,
    encryption: key && { fingerprint: key.fingerprint },
    expiry,
  });
  let contents!: FramedContents;
  const write = async (file: FileHandle): Promise<void> => {
    const writer = new FrameWriter(file, header, key && frameKey(key, header));
    contents = await fill((chunks) => writer.append(chunks));
    const records = await writer.append([encodeBackup(contents.backup, undefined)]);
    const { tombstones } = contents.backup;
    await writer.finish({ records, streams: contents.streams, tombstones } satisfies Index);
  };
  await replaceBackup(path, write, onReplaced);
  return contents;
}

/** Random nonces are safe only for a limited number of frames, so each file has its own key. */
const frameKey = (key: EncryptionKey, header: Buffer): Buffer =>
  createHmac('sha256', key.derive('backup')).update(header).digest();

/** Like {@link writeBackup}, for a file that `write` fills. */
export async function replaceBackup(
  path: string,
  write: (file: FileHandle) => Promise<void>,
  onReplaced?: () => void,
): Promise<void> {
  try {
    const existing = await stat(path).catch(() => undefined);
    const isEmpty = !existing || (existing.isFile() && existing.size === 0);
    if (!isEmpty && !(await isBackup(path))) throw new Error('it exists and is not a Troupe backup');
    await writeDurably(path, write);
    if (!isEmpty) onReplaced?.();
  } catch (cause) {
    if (cause instanceof TroupeError) throw cause;
    throw new TroupeError('SETUP', `cannot write ${path}: ${reasonOf(cause)}`, { cause });
  }
}

/** Validates the whole file. The streams' chunks are read from it again when they are used. Errors: `SETUP`. */
export async function readBackup(
  path: string,
  key?: EncryptionKey,
  failure = `cannot restore ${path}`,
): Promise<Backup> {
  try {
    if (!(await isBackup(path))) throw new Error('it is not a Troupe backup');
    const line = await verifiedHeader(path);
    const { troupeBackup, encryption } = JSON.parse(line.toString()) as Header;
    if (![FORMAT, FORMAT_WITH_KEYS, FORMAT_WITH_STREAMS].includes(troupeBackup))
      throw new Error(`it has format ${troupeBackup}, and this version of Troupe reads formats 1 to 3`);
    if (encryption && !key) throw new Error('it is encrypted; pass its key with --encryption-key-file');
    if (encryption && key!.fingerprint !== encryption.fingerprint)
      throw new Error(`it was not encrypted with ${key!.file}; pass its key with --encryption-key-file`);
    if (troupeBackup !== FORMAT_WITH_STREAMS) return decodeBackup(await readFile(path), key);
    const reader = new FrameReader(path, line, encryption && frameKey(key!, line));
    const { records, streams, tombstones } = (await reader.index()) as Index;
    return {
      ...decodeBackup(await reader.whole(records), undefined),
      tombstones,
      streams: streams.map(({ segment, ...stream }) => ({ ...stream, chunks: () => reader.read(segment) })),
    };
  } catch (cause) {
    throw new TroupeError('SETUP', `${failure}: ${reasonOf(cause)}`);
  }
}

function reasonOf(cause: unknown): string {
  const { code, name, message } = cause as NodeJS.ErrnoException;
  // The message of a JSON error quotes the input, which may be a Secret.
  if (name === 'SyntaxError' || name === 'TypeError') return 'its contents are malformed';
  return code === 'ENOENT' ? 'no such file or directory' : message;
}

export async function isBackup(path: string): Promise<boolean> {
  if (!(await stat(path)).isFile()) return false;
  const file = await open(path, 'r');
  const { buffer } = await file.read(Buffer.alloc(MAGIC.length), 0, MAGIC.length).finally(() => file.close());
  return buffer.equals(MAGIC);
}

/** Reads only the header, so it needs no key. Empty unless that has an expiry. Errors: those of the file. */
export async function readExpiry(path: string): Promise<Partial<BackupExpiry>> {
  await using file = await open(path, 'r');
  const { buffer } = await file.read(Buffer.alloc(MAX_HEADER_BYTES), 0, MAX_HEADER_BYTES, 0);
  const { writer, expiresAt } = orElse({}, () => ({
    ...JSON.parse(buffer.toString().split('\n')[0]!).expiry,
  }));
  return typeof writer === 'string' && typeof expiresAt === 'number' ? { writer, expiresAt } : {};
}

const jsonLine = (value: object): Buffer => Buffer.from(`${JSON.stringify(value)}\n`);
const checksumOf = (bytes: Buffer): Buffer => createHash('sha256').update(bytes).digest();

function encodeBackup(
  { cluster, revision, records, keys, images, embedded, omissions, gaps, expiry }: Backup,
  key: EncryptionKey | undefined,
): Buffer {
  checkComplete(cluster, records);
  const nonce = randomBytes(NONCE_BYTES);
  const encryption = key && { fingerprint: key.fingerprint, nonce: nonce.toString('hex') };
  const troupeBackup = keys ? FORMAT_WITH_KEYS : FORMAT;
  const header = jsonLine({ troupeBackup, cluster, revision, records: records.length, encryption, expiry });
  const lines = records.map((record, at) =>
    jsonLine({
      key: record.key,
      revision: record.revision,
      value: Buffer.from(record.value).toString('base64'),
      // The header is not encrypted, and earlier releases ignore a further field, but not a further line.
      ...(at === 0 && { images, embedded, omissions, gaps }),
    }),
  );
  let body = gzipSync(Buffer.concat(keys ? [jsonLine(keys), ...lines] : lines));
  if (key) {
    const cipher = createCipheriv(CIPHER, key.derive('backup'), nonce).setAAD(header);
    body = Buffer.concat([cipher.update(body), cipher.final(), cipher.getAuthTag()]);
  }
  const content = Buffer.concat([header, body]);
  if (content.length + CHECKSUM_BYTES > MAX_FILE_BYTES)
    throw new Error('the records of a backup are limited to 2 GiB');
  return Buffer.concat([content, checksumOf(content)]);
}

function decodeBackup(bytes: Buffer, key: EncryptionKey | undefined): Backup {
  const content = bytes.subarray(0, -CHECKSUM_BYTES);
  const line = content.subarray(0, content.indexOf('\n') + 1);
  const {
    troupeBackup,
    cluster,
    revision,
    records: count,
    encryption,
  } = JSON.parse(line.toString()) as Header;
  let body = content.subarray(line.length);
  if (encryption) {
    const decipher = createDecipheriv(CIPHER, key!.derive('backup'), Buffer.from(encryption.nonce, 'hex'));
    decipher.setAAD(line).setAuthTag(body.subarray(-TAG_BYTES));
    body = Buffer.concat([decipher.update(body.subarray(0, -TAG_BYTES)), decipher.final()]);
  }
  const lines = gunzipSync(body);
  const keysEnd = troupeBackup === FORMAT_WITH_KEYS ? lines.indexOf('\n') + 1 : 0;
  const keys = keysEnd > 0 ? parseKeys(lines.toString('utf8', 0, keysEnd)) : undefined;
  const records = [...recordsIn(lines.subarray(keysEnd))];
  if (records.length !== count || !Number.isSafeInteger(revision))
    throw new Error('its header does not match its contents');
  checkComplete(cluster, records);
  const { images, embedded, omissions, gaps } = JSON.parse(
    lines.toString('utf8', keysEnd, lines.indexOf('\n', keysEnd)),
  );
  return {
    cluster,
    revision,
    records,
    keys,
    ...(Array.isArray(images) && { images: images.map(String) }),
    ...(omissions?.length > 0 && { omissions: omissions.map(String) }),
    ...(gaps?.length > 0 && { gaps: gaps.map(String) }),
    ...(['containerd', 'simulated'].includes(embedded) && { embedded }),
  };
}

/** A restore writes these paths, so only known ones are accepted. */
function parseKeys(line: string): BackupKeys {
  const keys = JSON.parse(line) as BackupKeys;
  const invalid = Object.entries(keys).find(
    ([path, text]) => !isBackupKeyFile(path) || typeof text !== 'string',
  );
  if (invalid)
    throw new Error(`this version of Troupe does not know its key file ${JSON.stringify(invalid[0])}`);
  return keys;
}

function* recordsIn(lines: Buffer): Generator<StoredRecord> {
  for (
    let start = 0, end = lines.indexOf('\n');
    end >= 0;
    start = end + 1, end = lines.indexOf('\n', start)
  ) {
    const { key, revision, value } = JSON.parse(lines.toString('utf8', start, end));
    checkKey(key);
    yield { key, revision, value: Buffer.from(value, 'base64') };
  }
}

function checkComplete(cluster: string, records: readonly StoredRecord[]): void {
  const required = clusterKey(cluster);
  if (!records.some(({ key }) => key === required)) throw new Error(`the record ${required} is missing`);
}

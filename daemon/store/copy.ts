// Copies the streams of a store, and verifies the copy against the inventory of its source before that is deleted.
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { StreamConfig } from '../../messaging/nats/stream-api.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import { serverPaths } from '../nats-server/index.ts';
import {
  describeStream,
  isSameStream,
  isUserStream,
  type StoreAccounts,
  type StoredStream,
  type StreamId,
} from './inventory.ts';

/** Where the server of this directory keeps a stream. */
export const folderOf = (directory: string, { accountKey, name }: StreamId): string =>
  join(serverPaths(directory).store, 'jetstream', accountKey, 'streams', name);

/** The streams that have message files in a server's directory. nats-server hides a folder while it deletes it. */
export function streamsOnDisk(directory: string): StreamId[] {
  const namesIn = (path: string) => (existsSync(path) ? readdirSync(path) : []);
  const root = join(serverPaths(directory).store, 'jetstream');
  const hasMessages = (folder: string) =>
    namesIn(folder).some(
      (file) => file.endsWith('.blk') && statSync(join(folder, file), { throwIfNoEntry: false })?.size,
    );
  return namesIn(root)
    .flatMap((accountKey) => namesIn(join(root, accountKey, 'streams')).map((name) => ({ accountKey, name })))
    .filter(
      (stream) => !stream.name.startsWith('.') && hasMessages(join(folderOf(directory, stream), 'msgs')),
    );
}

/**
 * nats-server omits a stream that it cannot open, so a copy would lack it. `onDisk` are the streams in `directory`.
 * Errors: `SETUP`.
 */
export function checkIsComplete(
  directory: string,
  onDisk: readonly StreamId[],
  inventory: readonly StoredStream[],
): void {
  const omitted = onDisk.find((stream) => !inventory.some((one) => isSameStream(one, stream)));
  if (!omitted) return;
  const fix = `To continue without it, move ${folderOf(directory, omitted)} out of the state directory`;
  throw new TroupeError(
    'SETUP',
    `nats-server cannot open stream "${omitted.name}", so it cannot be copied. ${fix}`,
  );
}

/** Refuses a copy that cannot fit. The size of a compressed stream on disk is not known. Errors: `SETUP`. */
export function checkHasRoom(
  streams: readonly Pick<StoredStream, 'config' | 'state'>[],
  freeBytes: number,
): void {
  const bytes = streams.reduce(
    (sum, { config, state }) => sum + (config.compression === 's2' ? 0 : state.bytes),
    0,
  );
  if (bytes <= freeBytes) return;
  const [needed, free] = [Math.ceil(bytes / 2 ** 20), Math.floor(freeBytes / 2 ** 20)];
  throw new TroupeError(
    'SETUP',
    `a copy of the messages needs at least ${needed} MiB, but the disk has ${free} MiB free`,
  );
}

/** Copies each stream from a snapshot, which keeps its sequences and consumers. Errors: `SETUP`. */
export async function copyStreams(
  streams: readonly StoredStream[],
  source: StoreAccounts,
  target: StoreAccounts,
): Promise<void> {
  for (const stream of upstreamsFirst(streams)) {
    const [from, to] = [await source.admin(stream.account), await target.admin(stream.account)];
    await from.copyStream(stream.name, to, { keepsBatches: isUserStream(stream) }).catch(failedCopy(stream));
  }
}

/** A smaller stream is copied in an instant anyway. */
const EARLY_BYTES = 4 * 2 ** 20;
const AT_REST_MS = 5_000;

/** True if a server changes no copy of this stream by itself, and the stream's state shows each change by a client. */
function isSelfContained(stream: StoredStream, all: readonly StoredStream[]): boolean {
  const { name, config, consumers } = stream;
  const isLinked =
    upstreamsOf(config).length > 0 || all.some((one) => upstreamsOf(one.config).includes(name));
  const isPassive =
    config.retention === 'limits' && !config.allow_msg_schedules && !removesMessages(stream, all);
  return config.storage === 'file' && consumers.length === 0 && !isLinked && isPassive;
}

/** The large streams whose copy is likely to be still current a little later. */
export function streamsAtRest(streams: readonly StoredStream[], now: number): StoredStream[] {
  return streams.filter(
    (stream) =>
      stream.state.bytes >= EARLY_BYTES &&
      now - Date.parse(stream.state.last_ts ?? '') >= AT_REST_MS &&
      isSelfContained(stream, streams),
  );
}

/** Finds `earlier` in a later inventory, if it has the same configuration and messages, and still no consumer. */
export function unchangedIn(
  streams: readonly StoredStream[],
  earlier: StoredStream,
): StoredStream | undefined {
  const contentOf = ({ config, state: { messages, bytes, first_seq, last_seq, last_ts } }: StoredStream) => [
    config,
    [messages, bytes, first_seq, last_seq, last_ts],
  ];
  const found = streams.find((stream) => isSameStream(stream, earlier));
  const isSame = found && isSelfContained(found, streams) && sameJson(contentOf(found), contentOf(earlier));
  return isSame ? found : undefined;
}

export const failedCopy =
  (stream: StoredStream) =>
  (cause: Error): never => {
    throw new TroupeError('SETUP', `cannot copy ${describeStream(stream)}: ${cause.message}`, { cause });
  };

/** A stream that sources a work queue takes messages out of it. In this order, each message is in at least one copy. */
function upstreamsFirst(streams: readonly StoredStream[]): StoredStream[] {
  const [seen, ordered] = [new Set<StoredStream>(), [] as StoredStream[]];
  const visit = (stream: StoredStream): void => {
    if (seen.has(stream)) return;
    seen.add(stream);
    const names = upstreamsOf(stream.config);
    streams.filter(({ name }) => names.includes(name)).forEach(visit);
    ordered.push(stream);
  };
  streams.forEach(visit);
  return ordered;
}

/** No client may have used the copy. Errors: `INTERNAL` if it lacks a stream, a message or a consumer's position. */
export function checkCopy(source: readonly StoredStream[], copy: readonly StoredStream[]): void {
  for (const stream of source) {
    const found = copy.find((one) => isSameStream(one, stream));
    const loss = found ? lossIn(stream, found, source) : 'is missing';
    if (loss) throw new TroupeError('INTERNAL', `the copy of ${describeStream(stream)} ${loss}`);
  }
}

function lossIn(source: StoredStream, copy: StoredStream, all: readonly StoredStream[]): string | undefined {
  const [had, has] = [source.state, copy.state];
  if (has.last_seq < had.last_seq) return `ends at sequence ${has.last_seq}, not ${had.last_seq}`;
  // Limits remove old messages when the server adds new ones, as it does to a mirror.
  const keepsAll = has.last_seq === had.last_seq && !removesMessages(source, all);
  const needed = neededMessages(source);
  if (keepsAll && has.messages < needed) return `has ${has.messages} of ${needed} messages`;
  for (const { name, config, ack_floor } of source.consumers) {
    // These end with their server, or after a time without clients.
    if (config.mem_storage || config.inactive_threshold) continue;
    const found = copy.consumers.find((one) => one.name === name);
    if (!found) return `lacks consumer "${name}"`;
    // Only the count is stored: the stream sequence that a leader reports includes the messages that it has skipped.
    if (found.ack_floor.consumer_seq < ack_floor.consumer_seq && ack_floor.stream_seq <= had.last_seq)
      return `has consumer "${name}" at sequence ${found.ack_floor.stream_seq}, not ${ack_floor.stream_seq}`;
  }
  return undefined;
}

/** A work queue or interest stream can still hold messages that were acknowledged, and removes them when it opens. */
function neededMessages({ config, state, consumers }: StoredStream): number {
  if (config.retention === 'limits' || (config.retention === 'workqueue' && consumers.length === 0))
    return state.messages;
  const lasting = consumers.filter(({ config }) => !config.mem_storage && !config.inactive_threshold);
  return Math.min(
    state.messages,
    Math.max(0, ...lasting.map((one) => one.num_pending + one.num_ack_pending)),
  );
}

/** True if the server removes messages without any client: they expire, or another stream consumes them. */
function removesMessages({ name, config }: StoredStream, all: readonly StoredStream[]): boolean {
  if (config.max_age > 0 || config.allow_msg_ttl) return true;
  return config.retention !== 'limits' && all.some((one) => upstreamsOf(one.config).includes(name));
}

/** The names of the streams that a stream mirrors or sources. */
function upstreamsOf({ mirror, sources }: StreamConfig): string[] {
  return ([mirror ?? [], sources ?? []].flat() as { name: string }[]).map(({ name }) => name);
}

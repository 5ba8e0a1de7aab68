// Restores the streams of a backup. JetStream cannot rename a stream, so a live one must be deleted before its snapshot
// is restored. Each snapshot is therefore restored on a temporary server first. That proves nothing about servers that
// Troupe does not run, so there a stream that has had messages is never deleted.

import type { Account } from '../../messaging/jetstream.ts';
import { createFitted, USER_STREAM } from '../../messaging/nats/account-limits.ts';
import { allowedReplicas } from '../../messaging/nats/account-quota.ts';
import { NatsAdmin } from '../../messaging/nats/admin.ts';
import { supports } from '../../messaging/nats/features.ts';
import { completeReplicas } from '../../messaging/nats/followers.ts';
import {
  isJetStreamError,
  isNoLeaderError,
  JetStreamError,
  JS_ERROR,
  limitError,
} from '../../messaging/nats/jetstream-errors.ts';
import type { ConsumerInfo, StreamConfig, StreamInfo } from '../../messaging/nats/stream-api.ts';
import { diskSpace } from '../../messaging/nats-server/disk-space.ts';
import { resumedSubjects } from '../../messaging/paused-subjects.ts';
import { poll, type RetryPolicy, retry } from '../../messaging/retry.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { subjectsOverlap } from '../../schemas/subject-overlap.ts';
import { quorumOf } from '../members/list.ts';
import { startNatsServer } from '../nats-server/index.ts';
import type { Backup } from './backup-file.ts';
import { checkHasRoom } from './copy.ts';
import { describeStream, type StoredStream } from './inventory.ts';
import type { PrivateStore } from './maintenance.ts';
import { RestoredPublications } from './restore-publications.ts';
import {
  isNatsError,
  type SavedConsumer,
  type SavedStream,
  streamList,
  type Transfer,
  withProgress,
} from './saved-stream.ts';
import { withScratchDirectory } from './scratch-directory.ts';

const TIMEOUT_MS = 30_000;
/** nats-server abandons a transfer after 5 s without a chunk, and accepts no other restore of the stream until then. */
const TRANSFER = { delayMs: 6_000, maxAttempts: 4 };
const ELECTION = { delayMs: 250, withinMs: 30_000 };
/** A cluster assigns the consumers of a restored stream shortly after it has confirmed the restore. */
const ASSIGNMENT = { delayMs: 100, withinMs: 5_000 };
/** Replicas copy a stream at this speed or faster. */
const CATCH_UP_BYTES_PER_MS = 1_000;
/** A stream that must get a size has at least this multiple of its bytes. */
const ROOM_TO_GROW = 1.25;
/** The prefix of the subjects of a stream that is about to be deleted. */
const CLOSED = '_TROUPE_RESTORE';

interface Accounts {
  admin(account: Account): Promise<NatsAdmin>;
}

const isTransient = (error: unknown) => hasCode(error, 'UNAVAILABLE', 'TIMEOUT') || isNoLeaderError(error);

type Name = Pick<StoredStream, 'account' | 'name'>;
const isSame = (a: Name, b: Name) => a.account === b.account && a.name === b.name;

export interface RestoreOptions extends Transfer {
  /** Restores only the {@link missingStreams}. */
  readonly keepsLiveStreams?: boolean;
  /**
   * Called when no host runs and the store is still unchanged, unless an earlier restore `wasInterrupted`. Resolves to
   * the records to restore.
   */
  readonly beforeReplace?: (backup: Backup, wasInterrupted: boolean) => Promise<Backup>;
}

/** The saved streams whose restore deletes no message. Reports the others. */
export function missingStreams(
  saved: readonly SavedStream[],
  live: readonly StoredStream[],
  offline: readonly Name[],
  { warn, onGap = warn }: Transfer,
): SavedStream[] {
  const kept = live.filter(
    (one) => !saved.some((stream) => isSame(stream, one) && replacesUnused(stream, one)),
  );
  const existing = saved.filter((stream) => [...kept, ...offline].some((one) => isSame(stream, one)));
  if (existing.length > 0)
    warn(`kept the live streams ${streamList(existing)}: --replace-streams replaces them with the backup's`);
  return saved.filter((stream) => {
    if (existing.includes(stream)) return false;
    const overlap = overlapWith(stream, kept);
    if (overlap) onGap(cannotRestore(stream, overlap));
    return !overlap;
  });
}

/** A host or client creates a lost stream again, empty. */
export const replacesUnused = (saved: SavedStream, live: Pick<StreamInfo, 'state'>): boolean =>
  live.state.last_seq === 0 && saved.state.last_seq > 0;

/** Changes nothing in the store, whose streams are `live`. Errors: `SETUP`, which names the stream. */
export async function verifyStreams(
  store: PrivateStore,
  streams: readonly SavedStream[],
  live: readonly StoredStream[],
  transfer: Transfer,
): Promise<void> {
  const { clock, environment } = store;
  const kept = live.filter((one) => !streams.some((stream) => isSame(stream, one)));
  const { freeBytes } = diskSpace(store.directory);
  await withScratchDirectory(store, async (directory) => {
    const { url, credentials } = await startNatsServer({ directory, clock, environment, maintenance: true });
    const ports = { clock, random: systemRandom(), trace: silentTrace };
    await using admin = await NatsAdmin.connect({
      servers: [url],
      ...credentials,
      name: 'troupe-store',
      ...ports,
    });
    for (const stream of streams) {
      try {
        const overlap = overlapWith(stream, kept);
        if (overlap) throw overlap;
        checkHasRoom([stream], freeBytes);
        checkCanRead(admin, stream);
        const policy = { ...TRANSFER, clock, retryIf: isTransient };
        const shortfall = await retry(policy, transfer.signal, async (attempt) => {
          if (attempt > 0) await admin.deleteIfExists(stream.name, TIMEOUT_MS);
          return load(admin, stream, 1, { ...transfer, warn: () => {} }, 'verifying');
        });
        if (shortfall && live.some((one) => isSame(stream, one) && one.state.messages > 0))
          throw new Error(`${shortfall}. To restore it anyway, delete the live stream`);
        await admin.deleteIfExists(stream.name, TIMEOUT_MS);
      } catch (cause) {
        const text = `${cannotRestore(stream, cause)}. Nothing was restored; --no-streams restores only the objects`;
        throw new TroupeError('SETUP', text, { cause });
      }
    }
  });
}

function cannotRestore(stream: SavedStream, cause: unknown): string {
  const what = `cannot restore ${describeStream(stream)}`;
  const named = cause instanceof JetStreamError ? limitError(cause, what) : undefined;
  return named?.message ?? `${what}: ${(cause as Error).message}`;
}

function overlapWith({ account, config }: SavedStream, kept: readonly StoredStream[]): Error | undefined {
  const overlaps = (subject: string) => config.subjects?.some((own) => subjectsOverlap(own, subject));
  const other = kept.find(
    (one) => one.account === account && resumedSubjects(one.config.subjects).some(overlaps),
  );
  return other && new Error(`its subjects overlap those of stream "${other.name}", which is kept`);
}

function checkCanRead({ connectedServer: { version } }: NatsAdmin, { serverVersion }: SavedStream): void {
  if (supports(serverVersion, 'snapshotsV2') && !supports(version, 'snapshotsV2'))
    throw new TroupeError('UNSUPPORTED', `nats-server ${version} cannot read a snapshot of ${serverVersion}`);
}

/**
 * Call after {@link verifyStreams}. It can be repeated. Resolves to the backup with the records that agree with the
 * streams. Errors: `UNAVAILABLE`, which names the stream.
 */
export async function replaceStreams(
  accounts: Accounts,
  backup: Backup,
  members: number,
  transfer: Transfer,
): Promise<Backup> {
  const { streams = [] } = backup;
  if (streams.length === 0) return backup;
  const publications = new RestoredPublications(backup);
  const policy: RetryPolicy = { ...TRANSFER, clock: transfer.clock, retryIf: isNatsError };
  const forEach = async (work: (admin: NatsAdmin, stream: SavedStream) => Promise<void>) => {
    // Mirrors were saved first.
    for (const stream of streams.toReversed())
      await retry(policy, transfer.signal, async () =>
        work(await accounts.admin(stream.account), stream),
      ).catch((cause) => {
        throw new TroupeError('UNAVAILABLE', cannotRestore(stream, cause), { cause });
      });
  };
  // Otherwise a live stream could have the subjects of a restored one, or feed it newer messages.
  await forEach((admin, { name }) => deleteStream(admin, name));
  await forEach(async (admin, stream) => {
    // A client may have created it again, or an attempt left a part of it.
    await deleteStream(admin, stream.name);
    await restoreStream(admin, stream, Math.min(members, stream.config.num_replicas), publications, transfer);
  });
  return publications.aligned();
}

async function restoreStream(
  admin: NatsAdmin,
  stream: SavedStream,
  replicas: number,
  publications: RestoredPublications,
  transfer: Transfer,
): Promise<void> {
  // An update can forbid deletions, but cannot allow them.
  const forbidsLater = stream.config.deny_delete === true && publications.mayDelete(stream);
  const config = forbidsLater ? { ...stream.config, deny_delete: false } : stream.config;
  const shortfall = await load(admin, { ...stream, config }, replicas, transfer);
  if (shortfall) (transfer.onGap ?? transfer.warn)(`${describeStream(stream)} is incomplete: ${shortfall}`);
  await publications.align(admin, stream, transfer);
  if (forbidsLater) await admin.update({ ...(await admin.info(stream.name)).config, deny_delete: true });
}

export function infoIfExists(admin: NatsAdmin, stream: string): Promise<StreamInfo | undefined> {
  return admin.info(stream).catch((error) => {
    if (isJetStreamError(error, JS_ERROR.streamNotFound)) return undefined;
    throw error;
  });
}

/** A deletion is applied without a reply if the stream's only server is down. */
async function deleteStream(admin: NatsAdmin, name: string): Promise<void> {
  await admin.deleteIfExists(name, TIMEOUT_MS).catch(async (error) => {
    if (await infoIfExists(admin, name)) throw error;
  });
}

/**
 * JetStream has no conditional deletion, so the stream gives up its subjects before it is read again. Resolves to the
 * stream if it stays, because it has had a message by then.
 */
export async function deleteIfUnused(
  admin: NatsAdmin,
  { config }: Pick<StreamInfo, 'config'>,
): Promise<StreamInfo | undefined> {
  const { name, subjects = [] } = config;
  let isOpen = subjects.length > 0 && !config.sealed;
  try {
    if (isOpen) await admin.update({ ...config, subjects: subjects.map((one) => `${CLOSED}.${one}`) });
    const live = await admin.info(name);
    if (live.state.last_seq > 0) return live;
    await deleteStream(admin, name);
    isOpen = false;
    return undefined;
  } finally {
    if (isOpen) await admin.update(config);
  }
}

/**
 * For servers that Troupe does not run. Resolves to the backup with the restored streams and the records that agree
 * with them, and reports each other stream.
 */
export async function restoreMissingStreams(
  accounts: Accounts,
  backup: Backup,
  transfer: Transfer,
): Promise<Backup> {
  const { streams = [] } = backup;
  if (streams.length === 0) return backup;
  const publications = new RestoredPublications(backup);
  const restored: SavedStream[] = [];
  for (const stream of streams.toReversed()) {
    const { account, name, config, state } = stream;
    try {
      const admin = await accounts.admin(account);
      let live = await infoIfExists(admin, name);
      if (!live || replacesUnused(stream, live)) {
        checkCanRead(admin, stream);
        live &&= await deleteIfUnused(admin, live);
      }
      if (live) {
        const ends = `It ends at sequence ${live.state.last_seq}, and the backup's at ${state.last_seq}`;
        transfer.warn(
          `kept the live ${describeStream(stream)}. ${ends}: to replace it, delete it and restore again`,
        );
        continue;
      }
      const { isClustered } = admin.connectedServer;
      const replicas = isClustered ? allowedReplicas(await admin.account(), config.num_replicas) : 1;
      if (isClustered && replicas !== config.num_replicas)
        transfer.warn(
          `${describeStream(stream)} gets num_replicas ${replicas}, to fit the tiers of the NATS account`,
        );
      await restoreStream(admin, stream, replicas, publications, transfer);
      restored.push(stream);
    } catch (cause) {
      if (hasCode(cause, 'FORBIDDEN')) (transfer.onGap ?? transfer.warn)(cannotRestore(stream, cause));
      else {
        const text = `${cannotRestore(stream, cause)}. The objects are unchanged; --no-streams restores only them`;
        throw new TroupeError('SETUP', text, { cause });
      }
    }
  }
  return { ...publications.aligned(), streams: restored };
}

/** Creates the stream and its consumers. Resolves to a description of the messages that it lacks, if any. */
async function load(
  admin: NatsAdmin,
  stream: SavedStream,
  replicas: number,
  transfer: Transfer,
  verb = 'restoring',
): Promise<string | undefined> {
  const { clock, signal } = transfer;
  const { name, state } = stream;
  const { isClustered } = admin.connectedServer;
  const wanted: StreamConfig = {
    ...stream.config,
    num_replicas: replicas,
    ...(!isClustered && { placement: undefined }),
  };
  // Without its consumers, an interest stream would drop every message.
  const awaitsConsumers = wanted.retention === 'interest' && !stream.hasConsumerState;
  const { config, found } = await createFitted(wanted, {
    sizing: { ...USER_STREAM, minBytes: Math.ceil(state.bytes * ROOM_TO_GROW) },
    account: () => admin.account(),
    async create(config) {
      const first = awaitsConsumers ? { ...config, retention: 'limits' } : config;
      const chunks = withProgress(transfer, verb, stream, stream.chunks());
      return { config, found: await admin.restoreSnapshot({ config: first, state }, chunks, TIMEOUT_MS) };
    },
  });
  if (config.max_bytes !== wanted.max_bytes)
    transfer.warn(
      `${describeStream(stream)} gets max_bytes ${config.max_bytes} and discard new, to fit the NATS account`,
    );
  if (config.duplicate_window !== wanted.duplicate_window)
    transfer.warn(
      `${describeStream(stream)} gets a shorter duplicate_window, to fit the limit of the NATS servers`,
    );
  const policy = { ...ELECTION, clock, retryIf: isTransient };
  if (replicas > 1) {
    transfer.step?.update(`replicating ${describeStream(stream)}`);
    const withinMs = ELECTION.withinMs + state.bytes / CATCH_UP_BYTES_PER_MS;
    await retry({ ...policy, withinMs }, signal, async () => {
      if (completeReplicas((await admin.info(name)).cluster) < quorumOf(replicas))
        throw new TroupeError('TIMEOUT', 'its replicas did not catch up');
    });
  }
  for (const consumer of stream.consumers)
    await retry(policy, signal, () => ensureConsumer(admin, { ...stream, config }, consumer, transfer));
  if (awaitsConsumers) await retry(policy, signal, () => admin.update(config));
  const mayExpire = config.max_age > 0 || config.allow_msg_ttl === true;
  if (found.last_seq >= state.last_seq && (mayExpire || found.messages >= stream.minMessages))
    return undefined;
  const counts = (of: typeof state) => `${of.messages} messages up to sequence ${of.last_seq}`;
  return `it had ${counts(state)}, but its snapshot has ${counts(found)}`;
}

/**
 * Before nats-server 2.15, a snapshot lacks the consumers in memory or on another server, and the others can be
 * ahead of its messages. Such a consumer starts again after its last acknowledged message.
 */
async function ensureConsumer(
  admin: NatsAdmin,
  stream: SavedStream,
  { name, config: saved, ackFloor }: SavedConsumer,
  { clock, signal, warn }: Transfer,
): Promise<void> {
  const { version, isClustered } = admin.connectedServer;
  let found: ConsumerInfo | undefined;
  await poll({ ...ASSIGNMENT, clock }, signal, async () => {
    found = await admin.consumerInfo(stream.name, name).catch((error) => {
      if (!isJetStreamError(error, JS_ERROR.consumerNotFound)) throw error;
      return undefined;
    });
    return found !== undefined || !isClustered || !stream.hasConsumerState;
  });
  if (found) {
    const position = found.delivered.stream_seq;
    const { last_seq: last } = (await admin.info(stream.name)).state;
    if (stream.hasConsumerState && position <= Math.max(last, ackFloor)) return;
    await admin.deleteConsumer(stream.name, name);
  }
  const own =
    saved.num_replicas && isClustered
      ? allowedReplicas(await admin.account(), saved.num_replicas)
      : saved.num_replicas;
  const config = { ...saved, num_replicas: Math.min(own ?? 0, stream.config.num_replicas) };
  const isFromStart = saved.deliver_policy === 'all';
  // A work queue has only unacknowledged messages, and allows no other deliver policy.
  const isInPlace = isFromStart && (ackFloor === 0 || stream.config.retention === 'workqueue');
  if (isInPlace || (isFromStart && supports(version, 'consumerReset'))) {
    await admin.saveConsumer(stream.name, { name, config });
    if (!isInPlace) await admin.resetConsumer(stream.name, name, ackFloor + 1);
    return;
  }
  const start = {
    deliver_policy: 'by_start_sequence',
    opt_start_seq: ackFloor + 1,
    opt_start_time: undefined,
  };
  await admin.saveConsumer(stream.name, { name, config: { ...config, ...start } });
  warn(
    `consumer "${name}" of ${describeStream(stream)} now has deliver policy by_start_sequence, to keep its position`,
  );
}

// Saves streams in a backup, beside the records. The cluster keeps running, so the order matters.
//
// A stream is saved after the records. It then has every message that the actors have yet to apply, and all that they
// have published; a restore removes the surplus (restore-publications.ts). But a queue, which is a stream with
// work-queue or interest retention, drops what actors apply meanwhile. So a queue that feeds actors is saved before the
// records. If actors also publish to it, neither order is right, and its consumers are paused instead.
import { isJetStreamError, JS_ERROR } from '../../messaging/nats/jetstream-errors.ts';
import { inParallel } from '../../messaging/parallel.ts';
import { resumedSubjects } from '../../messaging/paused-subjects.ts';
import { type RetryPolicy, retry } from '../../messaging/retry.ts';
import { hasCode } from '../../schemas/errors.ts';
import { groupBy } from '../../schemas/group-by.ts';
import type { BackupAccounts, ExcludedStream, ListedStream } from './backup-accounts.ts';
import { type BackupCommits, originsOf } from './backup-commits.ts';
import type { Append, Backup, FramedContents, IndexedStream } from './backup-file.ts';
import { pauseActors, queuesOfActors } from './backup-queues.ts';
import { describeStream, isDurable } from './inventory.ts';
import { isNatsError, nameList, streamList, type Transfer, withProgress } from './saved-stream.ts';

const TIMEOUT_MS = 30_000;
const ATTEMPTS = 4;
const PARALLEL_REQUESTS = 16;
const PAUSE_MS = 1_000;
/** Before nats-server 2.15, a stream allows one snapshot at a time, and other members take their own backups. */
const BUSY_ATTEMPTS = 300;
/** Clients name temporary consumers with a NUID. They stay listed, by name only, while their server is down. */
const GENERATED_NAME = /(^|_)[A-Za-z\d]{22}(_\d+)?$/;

/** Reports the streams that a backup cannot hold. */
export async function streamsToSave(
  accounts: BackupAccounts,
  { warn, onGap = warn }: Transfer,
): Promise<ListedStream[]> {
  const listing = await accounts.list().catch((error: unknown) => {
    if (!isNatsError(error)) throw error;
    onGap(`the backup lacks all streams, because they could not be listed: ${error.message}`);
    return { streams: [], excluded: [] };
  });
  const inMemory = listing.streams.filter(({ config }) => config?.storage === 'memory');
  const omitted: ExcludedStream[] = [
    ...listing.excluded,
    ...inMemory.map(({ name }) => ({ name, because: 'they are stored in memory' })),
  ];
  for (const [because, group] of groupBy(omitted, (one) => one.because)) {
    const report = group[0]!.isGap ? onGap : warn;
    report(`the backup lacks these streams, because ${because}: ${streamList(group)}`);
  }
  return listing.streams.filter((stream) => !inMemory.includes(stream));
}

export interface StreamBackup extends Transfer {
  readonly cluster: string;
  readonly accounts: BackupAccounts;
  readonly append: Append;
  readonly commits: BackupCommits;
  readonly takeRecords: () => Promise<Backup>;
}

type Saved = Map<ListedStream, IndexedStream | undefined>;

/** A stream that NATS does not deliver is a gap. Unless `onGap` throws, the rest is saved. */
export async function saveStreams(
  backup: StreamBackup,
  streams: readonly ListedStream[],
): Promise<FramedContents> {
  const { commits, warn } = backup;
  const saved: Saved = new Map();
  await commits.catchUp();
  const ends = await endsOf(backup, streams);
  const records = await saveQueuesAndRecords(backup, await queuesOfActors(backup, streams), saved);
  // A mirror must not be ahead of its origin.
  for (const stream of streams.toSorted((a, b) => originsOf(b).length - originsOf(a).length))
    if (!saved.has(stream)) saved.set(stream, await saveStream(backup, stream));
  const failure = await commits.catchUp();
  const repeats = 'after a restore, actors may publish a message again that its stream has';
  if (failure) warn(`${repeats}, because the backup could not follow their commits: ${failure.message}`);
  else if (commits.hasMissedIds)
    warn(`${repeats}, because the backup could not read each Nats-Msg-Id that they set in time`);
  const indexed = [...saved].flatMap(([stream, snapshot]) => {
    const later = { afterSequence: ends.get(stream) ?? 0, ...commits.after(records.revision, stream) };
    return snapshot ? [{ ...snapshot, later: failure ? undefined : later }] : [];
  });
  return { backup: { ...records, tombstones: commits.tombstonesOf(records, indexed) }, streams: indexed };
}

/** Lacks the streams that do not respond. */
async function endsOf(
  { accounts }: StreamBackup,
  streams: readonly ListedStream[],
): Promise<Map<ListedStream, number>> {
  const ends = new Map<ListedStream, number>();
  await inParallel(streams, PARALLEL_REQUESTS, async (stream) => {
    try {
      ends.set(stream, (await (await accounts.admin(stream.account)).info(stream.name)).state.last_seq);
    } catch (error) {
      if (!isNatsError(error)) throw error;
    }
  });
  return ends;
}

async function saveQueuesAndRecords(
  backup: StreamBackup,
  queues: readonly ListedStream[],
  saved: Saved,
): Promise<Backup> {
  const { commits, warn, onGap = warn } = backup;
  const isPublishedTo = (queue: ListedStream) => commits.hasPublishers(queue);
  // Not retry(): it repeats only if an actor has begun to publish to another queue.
  for (;;) {
    const between = queues.filter(isPublishedTo);
    for (const queue of queues)
      if (!between.includes(queue) && !saved.has(queue)) saved.set(queue, await saveStream(backup, queue));
    await using pause = await pauseActors(backup, between);
    const records = await backup.takeRecords();
    for (const queue of between) saved.set(queue, await saveStream(backup, queue));
    if (between.length < queues.length) await commits.catchUp();
    if (queues.filter(isPublishedTo).length > between.length) continue;
    for (const breach of await pause.breaches()) onGap(breach);
    return records;
  }
}

async function saveStream(backup: StreamBackup, stream: ListedStream): Promise<IndexedStream | undefined> {
  const { clock, signal, warn, onGap = warn } = backup;
  const isDeleted = (error: unknown) => isJetStreamError(error, JS_ERROR.streamNotFound);
  let failures = 0;
  const policy: RetryPolicy = {
    clock,
    delayMs: PAUSE_MS,
    maxAttempts: BUSY_ATTEMPTS,
    retryIf: (error) => {
      if (!isJetStreamError(error, JS_ERROR.snapshotFailed)) failures += 1;
      return (
        failures < ATTEMPTS &&
        isNatsError(error) &&
        !hasCode(error, 'FORBIDDEN', 'SETUP') &&
        !isDeleted(error)
      );
    },
  };
  backup.step?.update(`saving ${describeStream(stream)}`);
  // One consumer that does not respond fails a snapshot, so the last attempt saves only their positions.
  const attempt = () => snapshotOf(backup, stream, failures < ATTEMPTS - 1);
  const saved = await retry(policy, signal, attempt).catch((error: unknown) => {
    if (signal?.aborted || !isNatsError(error)) throw error;
    if (!isDeleted(error)) onGap(`the backup lacks ${describeStream(stream)}: ${error.message}`);
    return undefined;
  });
  if (!saved) return undefined;
  const { missing, ...indexed } = saved;
  if (missing.length > 0) {
    const names = nameList(missing);
    const report = missing.every((name) => GENERATED_NAME.test(name)) ? warn : onGap;
    report(`the backup lacks these consumers of ${describeStream(stream)}, which did not respond: ${names}`);
  }
  return indexed;
}

async function snapshotOf(
  backup: StreamBackup,
  stream: ListedStream,
  withConsumers: boolean,
): Promise<IndexedStream & { readonly missing: readonly string[] }> {
  const { account, name } = stream;
  const admin = await backup.accounts.admin(account);
  // Without a leader, this fails sooner than a snapshot.
  await admin.info(name);
  const { consumers, missing } = await admin.consumers(name);
  // A server refuses a whole snapshot if a consumer in it asks for more replicas than the restored stream has.
  const hasConsumerState =
    withConsumers && missing.length === 0 && consumers.every(({ config }) => (config.num_replicas ?? 0) <= 1);
  const options = { timeoutMs: TIMEOUT_MS, consumers: hasConsumerState };
  const snapshot = await admin.withSnapshot(name, options, async (info, chunks) => ({
    ...info,
    segment: await backup.append(withProgress(backup, 'saving', stream, chunks)),
  }));
  const { state: after } = await admin.info(name);
  return {
    account,
    name,
    ...snapshot,
    // The stream may be paused, because a disk is almost full.
    config: { ...snapshot.config, subjects: resumedSubjects(snapshot.config.subjects) },
    serverVersion: admin.connectedServer.version,
    minMessages: Math.max(0, after.messages - (after.last_seq - snapshot.state.last_seq)),
    consumers: consumers.filter(isDurable).map((one) => ({
      name: one.name,
      config: one.config,
      ackFloor: (one.num_ack_pending === 0 ? one.delivered : one.ack_floor).stream_seq,
    })),
    hasConsumerState,
    missing,
  };
}

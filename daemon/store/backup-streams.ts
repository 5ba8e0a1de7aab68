// Saves streams in a backup, beside the records. The cluster keeps running, so the order matters.
//
// An actor ignores a sequence number it has applied, so a restored stream must not end before its actors' position.
// Streams are therefore saved after the records. But a work queue or interest stream drops what actors apply meanwhile,
// so it is saved first. If its consumers then pass the end of that snapshot, they have applied its backlog, and the
// records and the stream are saved again in the usual order.
import { isJetStreamError, JS_ERROR } from '../../messaging/nats/jetstream-errors.ts';
import { resumedSubjects } from '../../messaging/paused-subjects.ts';
import { type RetryPolicy, retry } from '../../messaging/retry.ts';
import { hasCode } from '../../schemas/errors.ts';
import { groupBy } from '../../schemas/group-by.ts';
import type { BackupAccounts, ListedStream } from './backup-accounts.ts';
import type { Append, Backup, FramedContents, IndexedStream } from './backup-file.ts';
import { describeStream, isDurable } from './inventory.ts';
import { isNatsError, streamList, type Transfer, withProgress } from './saved-stream.ts';

const TIMEOUT_MS = 30_000;
const ATTEMPTS = 4;
const PAUSE_MS = 1_000;
/** Before nats-server 2.15, a stream allows one snapshot at a time, and other members take their own backups. */
const BUSY_ATTEMPTS = 300;

/** Warns of the streams that a backup cannot hold. */
export async function streamsToSave(accounts: BackupAccounts, { warn }: Transfer): Promise<ListedStream[]> {
  try {
    const { streams, excluded } = await accounts.list();
    const inMemory = streams.filter(({ config }) => config?.storage === 'memory');
    const omitted = [
      ...excluded,
      ...inMemory.map(({ name }) => ({ name, because: 'they are stored in memory' })),
    ];
    for (const [because, group] of groupBy(omitted, (one) => one.because))
      warn(`the backup lacks these streams, because ${because}: ${streamList(group)}`);
    return streams.filter((stream) => !inMemory.includes(stream));
  } catch (error) {
    if (!isNatsError(error)) throw error;
    warn(`the backup lacks all streams, because they could not be listed: ${error.message}`);
    return [];
  }
}

export interface StreamBackup extends Transfer {
  readonly accounts: BackupAccounts;
  readonly append: Append;
  readonly takeRecords: () => Promise<Backup>;
}

/** A stream that NATS does not deliver is omitted with a warning, so that it does not prevent a backup of the rest. */
export async function saveStreams(
  backup: StreamBackup,
  streams: readonly ListedStream[],
): Promise<FramedContents> {
  const saved = new Map<ListedStream, IndexedStream | undefined>();
  for (const stream of streams.filter(mayBeDrainedByActors))
    saved.set(stream, await saveStream(backup, stream));
  let records: Backup;
  let count: number;
  do {
    count = saved.size;
    records = await backup.takeRecords();
    for (const [stream, snapshot] of saved)
      if (snapshot && (await isOvertaken(backup, snapshot))) saved.delete(stream);
  } while (saved.size < count);
  // A mirror must not be ahead of its origin.
  const isCopy = ({ config }: ListedStream) => Number(Boolean(config?.mirror ?? config?.sources));
  for (const stream of streams.toSorted((a, b) => isCopy(b) - isCopy(a)))
    if (!saved.has(stream)) saved.set(stream, await saveStream(backup, stream));
  return { backup: records, streams: [...saved.values()].filter((one) => one !== undefined) };
}

function mayBeDrainedByActors({ account, config }: ListedStream): boolean {
  return account === 'Cluster' && config !== undefined && config.retention !== 'limits';
}

async function isOvertaken(
  { accounts }: StreamBackup,
  { account, name, state }: IndexedStream,
): Promise<boolean> {
  return (await accounts.admin(account)).consumers(name).then(
    ({ consumers }) => consumers.some(({ delivered }) => delivered.stream_seq > state.last_seq),
    () => true,
  );
}

async function saveStream(backup: StreamBackup, stream: ListedStream): Promise<IndexedStream | undefined> {
  const { clock, signal, warn } = backup;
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
  try {
    backup.step?.update(`saving ${describeStream(stream)}`);
    // One consumer that does not respond fails a snapshot, so the last attempt saves only their positions.
    return await retry(policy, signal, () => snapshotOf(backup, stream, failures < ATTEMPTS - 1));
  } catch (error) {
    if (signal?.aborted || !isNatsError(error)) throw error;
    if (!isDeleted(error)) warn(`the backup lacks ${describeStream(stream)}: ${error.message}`);
    return undefined;
  }
}

async function snapshotOf(
  backup: StreamBackup,
  stream: ListedStream,
  withConsumers: boolean,
): Promise<IndexedStream> {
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
  if (missing.length > 0) {
    const names = streamList(missing.map((consumer) => ({ name: consumer })));
    backup.warn(
      `the backup lacks these consumers of ${describeStream(stream)}, which did not respond: ${names}`,
    );
  }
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
  };
}

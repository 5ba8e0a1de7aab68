// Finds the queues that feed actors, and pauses their consumers during a backup. Each pause has an end, which a running
// backup keeps moving, so a backup that is killed delays the actors by seconds.
import type { NatsAdmin } from '../../messaging/nats/admin.ts';
import { supports } from '../../messaging/nats/features.ts';
import type { ConsumerInfo } from '../../messaging/nats/stream-api.ts';
import { poll } from '../../messaging/retry.ts';
import { type BackupAccounts, feedsActors, type ListedStream } from './backup-accounts.ts';
import { describeStream } from './inventory.ts';
import { isNatsError, type Transfer } from './saved-stream.ts';

const PAUSE_MS = 10_000;
const RENEW_MS = 2_000;
/** The time for the actors to finish the messages that they have received. */
const DRAIN = { delayMs: 50, withinMs: 5_000 };

interface QueueBackup extends Transfer {
  readonly cluster: string;
  readonly accounts: BackupAccounts;
}

export interface Pause extends AsyncDisposable {
  /** A warning for each queue of which the actors have acknowledged a message since the pause began. */
  breaches(): Promise<string[]>;
}

/** Undefined if NATS does not answer, or refuses. */
function unlessFailed<T>(request: Promise<T>): Promise<T | undefined> {
  return request.catch((error: unknown) => {
    if (!isNatsError(error)) throw error;
    return undefined;
  });
}

function listConsumers({ accounts }: QueueBackup, { account, name }: ListedStream) {
  return unlessFailed(accounts.admin(account).then((admin) => admin.consumers(name)));
}

async function consumersOfActors(backup: QueueBackup, stream: ListedStream) {
  const { cluster } = backup;
  const listed = await listConsumers(backup, stream);
  return (listed?.consumers ?? []).filter((one) => one.name.startsWith(`troupe_${cluster}_`));
}

export async function queuesOfActors(
  backup: QueueBackup,
  streams: readonly ListedStream[],
): Promise<ListedStream[]> {
  const queues: ListedStream[] = [];
  for (const stream of streams) {
    const isQueue = stream.config !== undefined && stream.config.retention !== 'limits';
    const listed = isQueue && (await listConsumers(backup, stream));
    if (listed && feedsActors(backup.cluster, listed)) queues.push(stream);
  }
  return queues;
}

const canPause = ({ connectedServer }: NatsAdmin) => supports(connectedServer.version, 'consumerPause');

const progressOf = (consumers: readonly ConsumerInfo[]): string =>
  String(consumers.map((one) => [one.ack_floor.stream_seq, one.delivered.stream_seq - one.num_ack_pending]));

/** A consumer that cannot be paused keeps running, which {@link Pause.breaches} reports. */
export async function pauseActors(backup: QueueBackup, queues: readonly ListedStream[]): Promise<Pause> {
  const { accounts, clock, signal } = backup;
  const paused: { readonly admin: NatsAdmin; readonly queue: ListedStream; readonly consumer: string }[] = [];
  for (const queue of queues) {
    const admin = await accounts.admin(queue.account);
    // A pause that the user has set stays as it is.
    for (const { name, config } of canPause(admin) ? await consumersOfActors(backup, queue) : [])
      if (!(Date.parse(String(config.pause_until)) > clock.now() + PAUSE_MS))
        paused.push({ admin, queue, consumer: name });
  }
  const pauseUntil = (untilMs: number | undefined) =>
    Promise.allSettled(
      paused.map(({ admin, queue, consumer }) => admin.pauseConsumer(queue.name, consumer, untilMs)),
    );
  await pauseUntil(clock.now() + PAUSE_MS);
  const stop = new AbortController();
  const renewing = (async () => {
    while (paused.length > 0 && !stop.signal.aborted) {
      await clock.sleep(RENEW_MS, stop.signal);
      if (!stop.signal.aborted) await pauseUntil(clock.now() + PAUSE_MS);
    }
  })();
  const resume = async () => {
    stop.abort();
    await renewing;
    await pauseUntil(undefined);
  };
  const before = new Map<ListedStream, string>();
  try {
    for (const queue of queues)
      await poll({ ...DRAIN, clock }, signal, async () => {
        const consumers = await consumersOfActors(backup, queue);
        before.set(queue, progressOf(consumers));
        return (
          !paused.some((one) => one.queue === queue) || consumers.every((one) => one.num_ack_pending === 0)
        );
      });
  } catch (error) {
    await resume();
    throw error;
  }
  const breaches = async () => {
    const warnings: string[] = [];
    for (const queue of queues) {
      if (progressOf(await consumersOfActors(backup, queue)) === before.get(queue)) continue;
      const reason = canPause(await accounts.admin(queue.account))
        ? 'Their consumers did not pause in time'
        : 'With nats-server 2.11 or later, a backup pauses their consumers';
      const name = describeStream(queue);
      warnings.push(
        `${name} may lack messages between actors, which acknowledged them during the backup. ${reason}`,
      );
    }
    return warnings;
  };
  return { breaches, [Symbol.asyncDispose]: resume };
}

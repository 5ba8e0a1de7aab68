// A stream in a backup, and what saving and restoring it have in common.
import type { Account } from '../../messaging/jetstream.ts';
import { JetStreamError } from '../../messaging/nats/jetstream-errors.ts';
import type { ConsumerInfo } from '../../messaging/nats/stream-api.ts';
import type { SnapshotInfo } from '../../messaging/nats/stream-snapshot.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Step } from '../reporting.ts';
import type { Chunks } from './backup-frames.ts';
import { describeStream } from './inventory.ts';

export interface StreamName {
  readonly account: Account;
  readonly name: string;
}

export interface SavedConsumer extends Pick<ConsumerInfo, 'name' | 'config'> {
  /** It had acknowledged every message up to this sequence before the snapshot began. */
  readonly ackFloor: number;
}

export interface StreamDescription extends StreamName, SnapshotInfo {
  readonly serverVersion: string;
  /** The number of messages that existed during the whole snapshot. */
  readonly minMessages: number;
  readonly consumers: readonly SavedConsumer[];
  /** False if the snapshot has no consumers, so that a restore creates them from `consumers`. */
  readonly hasConsumerState: boolean;
  /** Absent in a backup of 0.5.0, or if the backup could not follow the commits. */
  readonly later?: LaterMessages;
}

/** Identifies the messages of a stream that actors decided after the revision of the records. */
export interface LaterMessages {
  /** The end of the stream before the records were read. */
  readonly afterSequence: number;
  /** The UIDs of their actors. */
  readonly senders: readonly string[];
  /** Each `Nats-Msg-Id` that the user has set. */
  readonly ids: readonly string[];
}

/** A deleted actor that has had a message which is delivered again after a restore. */
export interface SavedTombstone {
  readonly key: string;
  readonly marker: string;
}

export interface SavedStream extends StreamDescription {
  readonly chunks: () => Chunks;
}

/** The context of a backup or restore of streams. */
export interface Transfer {
  readonly clock: Clock;
  readonly signal?: AbortSignal;
  readonly step?: Pick<Step, 'update'>;
  readonly warn: (warning: string) => void;
  /** Gets a sentence about each thing that the result should hold, and cannot. It may throw. Default: `warn`. */
  readonly onGap?: (gap: string) => void;
}

/** Reports progress, and ends the transfer when its signal is aborted. */
export async function* withProgress(
  { signal, step }: Transfer,
  verb: string,
  stream: StreamName,
  chunks: Chunks,
): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  for await (const chunk of chunks) {
    if (signal?.aborted) throw new TroupeError('TIMEOUT', 'interrupted');
    bytes += chunk.length;
    step?.update(`${verb} ${describeStream(stream)}: ${Math.round(bytes / 2 ** 20)} MiB`);
    yield chunk;
  }
}

/** False for an error of the backup's file. */
export const isNatsError = (error: unknown): error is Error =>
  error instanceof JetStreamError || error instanceof TroupeError;

const NAMES_SHOWN = 20;

export function nameList(names: readonly string[]): string {
  const shown = names.slice(0, NAMES_SHOWN).map((name) => JSON.stringify(name));
  return shown.join(', ') + (names.length > NAMES_SHOWN ? ` and ${names.length - NAMES_SHOWN} more` : '');
}

export function streamList(streams: readonly { readonly name: string }[]): string {
  return nameList(streams.map(({ name }) => name));
}

/** For example, `2 streams with 30 messages and 1 consumer`. */
export function streamSummary(streams: readonly StreamDescription[]): string {
  const total = (noun: string, countOf: (stream: StreamDescription) => number) => {
    const count = streams.reduce((sum, stream) => sum + countOf(stream), 0);
    return `${count} ${noun}${count === 1 ? '' : 's'}`;
  };
  const messages = total('message', ({ state }) => state.messages);
  return `${total('stream', () => 1)} with ${messages} and ${total('consumer', (one) => one.consumers.length)}`;
}

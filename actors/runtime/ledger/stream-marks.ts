// The part of the outcome table that deduplicates stream messages: for each subscription, a mark of the last message
// that the actor received. Readers send an actor's messages in order, so every earlier one has its outcome. Pure.
//
// Sequence numbers start again when a stream is recreated, so a mark also has the newest timestamp of those messages.
import { staleStamp } from '../../../messaging/outcome.ts';
import type { Stamp } from '../../../messaging/session.ts';
import type { Status } from '../../../schemas/errors.ts';
import type { StreamOrigin, StreamStamp } from '../message.ts';
import type { Ledger } from './ledger.ts';

export interface StreamMark extends StreamOrigin {
  readonly sequence: number;
  /** Of the commit that set the mark. */
  readonly revision: number;
  readonly refusal?: Status;
}

/** By the key of the subscription. */
export type StreamMarks = Readonly<Record<string, StreamMark>>;

type Position = StreamOrigin & Pick<Stamp, 'session' | 'sequence' | 'since'>;

interface MarkTable {
  readonly marks?: StreamMarks;
  readonly forgotten?: number;
}

/** The mark that one commit sets. */
export type MarkChange = readonly [key: string, mark: Omit<StreamMark, 'revision'>];

export const streamLedger: Ledger<StreamStamp, MarkTable, { readonly mark: MarkChange }> = {
  find(table, stamp, { key, revision }) {
    const found = findStreamOutcome({ ...table, revision }, stamp, key);
    return found && { in: 'table', isRefusal: !!found.refusal, result: found.refusal && found };
  },
  entry: (stamp, _message, { refusal }) => ({ mark: markChange(stamp, refusal) }),
};

export function markChange(stamp: Position, refusal?: Status): MarkChange {
  const { session, stream, consumer, sequence, timeMicros } = stamp;
  return [session, { stream, consumer, sequence, timeMicros, refusal }];
}

/** The marks after the commit at `revision`. */
export function marksAfter(
  marks: StreamMarks | undefined,
  [key, mark]: MarkChange,
  revision: number,
): StreamMarks {
  const timeMicros = Math.max(mark.timeMicros, marks?.[key]?.timeMicros ?? 0);
  return { ...marks, [key]: { ...mark, timeMicros, revision } };
}

/**
 * The outcome of a message that the actor has received before; undefined if it is new. Only the refusal of the last
 * message is kept, since a reader publishes the dead letter before it sends the next one. `revision` is that of the
 * record. Errors: `GONE` if the sender must first confirm that the message is still unacknowledged.
 */
export function findStreamOutcome(
  { marks, forgotten = 0, revision }: MarkTable & { readonly revision: number },
  { session, sequence, timeMicros, since }: Position,
  key: string,
): { readonly refusal?: Status } | undefined {
  const mark = marks && Object.hasOwn(marks, session) ? marks[session] : undefined;
  if (mark && sequence <= mark.sequence && timeMicros <= mark.timeMicros)
    return sequence === mark.sequence ? mark : {};
  // A later sequence with an earlier time is a late message of a deleted stream, unless a server's clock went back.
  const horizon = !mark ? forgotten : timeMicros < mark.timeMicros ? Math.min(mark.revision, revision) : 0;
  if (since < horizon) throw staleStamp(key, horizon);
  return undefined;
}

// The `subscribes` option of a user's kind: its validation, the consumer of a subscription, and the mapping of a stream
// message to an actor and an event. Pure.
import type { AnyEventObject } from 'xstate';
import type { ActorAddress } from '../../../messaging/actor-address.ts';
import { checkPattern } from '../../../messaging/checks.ts';
import { type ConsumerOptions, checkStreamName, type StoredMessage } from '../../../messaging/jetstream.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { checkExactNumbers } from '../../../schemas/numbers.ts';

/** A message of a stream, as the functions of a subscription receive it. */
export interface StreamMessage {
  readonly subject: string;
  /** The subject, split at its dots. */
  readonly tokens: readonly string[];
  /** The first value of each header. */
  readonly headers: Readonly<Record<string, string>>;
  readonly data: Uint8Array;
  /** The sequence number in the stream. */
  readonly sequence: number;
  /** When the stream stored it, in milliseconds since the epoch. */
  readonly time: number;
  /** Throws if the data is not UTF-8. */
  string(): string;
  /** Throws if the data is not JSON, or has an integer that would be rounded. The type is not checked. */
  json<T = unknown>(): T;
}

/** Both functions must be pure, since they run again for a redelivery. If one throws, the message is a dead letter. */
export interface StreamSubscription<Event = AnyEventObject> {
  /** The messages come from this JetStream stream, which must exist. */
  readonly stream: string;
  /** Only messages on this subject are read. It may have wildcards. Default: all of the stream's subjects. */
  readonly subject?: string;
  /**
   * Returns the actor that gets a message. A plain ID is in the namespace `default`. If it returns no actor, the
   * message becomes a dead letter.
   */
  readonly actor: (message: StreamMessage) => ActorAddress | undefined;
  /** Returns the event for a message, or `null` to skip it. By default, the data is parsed as JSON. */
  readonly event?: (message: StreamMessage) => Event | null;
}

const UTF8 = new TextDecoder('utf-8', { fatal: true });

export function checkedSubscriptions(
  given: readonly StreamSubscription<unknown>[] | undefined,
  refuse: (text: string) => Error,
): readonly StreamSubscription[] | undefined {
  if (given === undefined) return undefined;
  const seen = new Set<string>();
  for (const [index, { stream, subject = '>' }] of given.entries()) {
    const invalid = (text: string) => refuse(`subscribes[${index}]: ${text}`);
    try {
      checkStreamName(stream);
      checkPattern(subject);
    } catch (error) {
      throw invalid((error as Error).message);
    }
    if (seen.has(`${stream} ${subject}`)) throw invalid(`${subject} of stream "${stream}" is listed twice`);
    seen.add(`${stream} ${subject}`);
  }
  return given as readonly StreamSubscription[];
}

/** `key` identifies the subscription in the name of its consumer and in the records of its actors. */
export function consumerOf(
  cluster: string,
  { plural }: Pick<Kind, 'plural'>,
  { stream, subject = '>' }: Pick<StreamSubscription, 'stream' | 'subject'>,
): ConsumerOptions & { readonly key: string } {
  const key = sha256(`${plural} ${stream} ${subject}`).slice(0, 10);
  return { stream, subject, key, prefix: `${consumerPrefixOf(cluster, plural)}${key}_` };
}

/** The start of the names of a kind's consumers, and of no other kind's. */
export function consumerPrefixOf(cluster: string, plural: string): string {
  return `troupe_${cluster}_${plural.split('_')[0]}_${sha256(plural).slice(0, 8)}_`;
}

export function streamMessageOf({
  subject,
  headers,
  data,
  sequence,
  timeMicros,
}: StoredMessage): StreamMessage {
  const string = () => UTF8.decode(data);
  const json = <T>() => {
    let value: T;
    try {
      value = JSON.parse(string());
    } catch {
      // The parser's message quotes the data, and would be logged.
      throw new SyntaxError('the data is not JSON');
    }
    checkExactNumbers(value, data);
    return value;
  };
  const time = Math.floor(timeMicros / 1_000);
  return { subject, tokens: subject.split('.'), headers, data, sequence, time, string, json };
}

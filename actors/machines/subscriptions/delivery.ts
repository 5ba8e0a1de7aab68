// Takes one stream message to its actor, or makes it a dead letter if it can never be applied.
import type { AnyEventObject } from 'xstate';
import { asTroupeError, encode, statusOf } from '../../../messaging/envelope.ts';
import { type ActorId, idOfKey, keyOf } from '../../../messaging/identity.ts';
import type { ConsumerRef, StoredMessage } from '../../../messaging/jetstream.ts';
import { isFinal, staleStampRevision, wasApplied, withoutFinal } from '../../../messaging/outcome.ts';
import { exponential, type RetryPolicy, retryUntilAborted } from '../../../messaging/retry.ts';
import type { DeadLetter } from '../../../schemas/dead-letter.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { isTooDeep, MAX_DEPTH } from '../../../schemas/json.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { type Runtime, recordIn, type StreamOrigin, storedRefusal } from '../../runtime/index.ts';
import { type StreamSubscription, streamMessageOf } from '../definition/subscription.ts';
import { deadLetterIdOf, storeDeadLetter } from '../failures/dead-letters.ts';
import { eventMessage } from '../outbox/targets.ts';
import { deliveryOptions } from '../outbox/transport.ts';
import type { Handover } from './handover.ts';

const RETRY_DELAY = exponential(50, 5_000);
/** A warning is logged at this attempt and at each multiple of it. */
const WARN_EVERY = 10;
const MAX_DEAD_LETTER_BYTES = 16 * 1024;

export type SubscriptionHost = Pick<
  Runtime,
  'world' | 'subjects' | 'limits' | 'router' | 'view' | 'bucket' | 'checkEpoch'
>;

export interface Source extends ConsumerRef {
  readonly key: string;
  readonly kind: Kind;
  readonly subscription: StreamSubscription;
  readonly handover: Handover;
  /** The ID of this release. */
  readonly release: string;
  /** Throws if a newer release may make an event of a message that this one skips or cannot read. */
  beforeDrop(): void;
}

/** A message with its receiver and its event or error. It has neither if the subscription skips it. */
export interface RoutedMessage {
  readonly stored: StoredMessage;
  /** If the message names no actor, its name is that of the stream. */
  readonly to: ActorId;
  /** The message names an actor, although it has led to no event. */
  readonly isAddressed?: boolean;
  readonly event?: AnyEventObject;
  readonly error?: TroupeError;
}

export function route(
  { kind, stream, subscription }: Pick<Source, 'kind' | 'stream' | 'subscription'>,
  stored: StoredMessage,
): RoutedMessage {
  const message = streamMessageOf(stored);
  const nobody: ActorId = { plural: kind.plural, namespace: '', name: stream };
  let to = nobody;
  try {
    if (stored.isTruncated) throw new Error('the message is too large to relay to a limited service');
    const address = subscription.actor(message);
    if (address !== undefined) to = idOfKey(eventMessage({ kind, address }, { type: '' }, to).to);
    const event = subscription.event ? subscription.event(message) : (message.json<AnyEventObject>() ?? {});
    if (event === null) return { stored, to };
    if (address === undefined) throw new Error('the message names no actor');
    if (isTooDeep(event)) throw new Error(`the event is nested more than ${MAX_DEPTH} levels deep`);
    return { stored, to, event: eventMessage({ kind, address }, event as AnyEventObject, to).event };
  } catch (cause) {
    const text = cause instanceof Error ? cause.message : String(cause);
    return { stored, to, isAddressed: to !== nobody, error: new TroupeError('BAD_REQUEST', text, { cause }) };
  }
}

function messageIdOf({ key }: Pick<Source, 'key'>, { sequence, timeMicros }: StoredMessage): string {
  return `${key}-${sequence}-${timeMicros}`;
}

/** The address of the message's dead letter. `namespace` is that of its actor, or empty. */
export function letterIdOf(
  source: Pick<Source, 'key' | 'kind'>,
  stored: StoredMessage,
  namespace: string,
): ActorId {
  const { plural } = source.kind;
  return deadLetterIdOf({
    owner: { plural, namespace, name: '' },
    id: `${plural} ${messageIdOf(source, stored)}`,
  });
}

interface Attempt {
  /** A revision that the store had reached while the message was unacknowledged. */
  readonly since: number;
  /** An earlier reader has received the message too. */
  readonly isRepeat: boolean;
  readonly signal: AbortSignal;
}

/** Resolves when the message may be acknowledged. Errors: `GONE` if `since` is too old; the reason of `signal`. */
export async function deliver(
  host: SubscriptionHost,
  source: Source,
  routed: RoutedMessage,
  { since, isRepeat, signal }: Attempt,
): Promise<void> {
  const { clock, trace } = host.world;
  let refusal = routed.error;
  const policy: RetryPolicy = {
    clock,
    delayMs: RETRY_DELAY,
    retryIf: (error) => staleStampRevision(error) === undefined,
    onRetry: (error, { attempt }) => {
      if ((attempt + 1) % WARN_EVERY !== 0) return;
      const fields = { stream: source.stream, sequence: routed.stored.sequence, key: keyOf(routed.to) };
      trace.log('warn', 'a stream message is waiting for its actor', { ...fields, message: String(error) });
    },
  };
  const isDone = await retryUntilAborted(policy, signal, async () => {
    const earlier = isRepeat && routed.event && !refusal && (await unroutedBefore(host, source, routed));
    if (earlier) {
      await announceDeadLetter(host, source, earlier, earlier.error);
      return true;
    }
    if (routed.event) refusal ??= await send(host, source, routed, since, signal);
    else source.beforeDrop();
    if (!refusal) return true;
    await keepDeadLetter(host, source, routed, refusal);
    await announceDeadLetter(host, source, routed, refusal);
    return true;
  });
  if (!isDone) throw signal.reason;
  host.world.onStreamDelivery?.({
    stream: source.stream,
    sequence: routed.stored.sequence,
    isSkipped: !routed.event,
    refusal: refusal?.message,
  });
}

/**
 * The failure of the message, if the functions of an earlier release have made it a dead letter. Its actor knows
 * nothing of that, so it would get the event both now and from a redelivery.
 */
async function unroutedBefore(
  { bucket }: SubscriptionHost,
  source: Source,
  { stored, to }: RoutedMessage,
): Promise<(RoutedMessage & { readonly error: TroupeError }) | undefined> {
  for (const key of new Set([to.namespace, ''].map((one) => keyOf(letterIdOf(source, stored, one))))) {
    const entry = await bucket.get(key, { confirmed: true });
    const { spec } = ((entry && recordIn(entry)?.object) ?? {}) as Partial<DeadLetter>;
    if (!spec || spec.type !== undefined) continue;
    const named = spec.receiver ? to : { ...to, namespace: '', name: source.stream };
    return { stored, to: named, error: new TroupeError('BAD_REQUEST', spec.message ?? '') };
  }
  return undefined;
}

/** Resolves to the refusal, if any. Rejects if the outcome is not known yet. */
async function send(
  { router, limits }: SubscriptionHost,
  { key, stream, consumer }: Source,
  { to, event, stored }: RoutedMessage,
  since: number,
  signal: AbortSignal,
): Promise<TroupeError | undefined> {
  const { sequence, timeMicros } = stored;
  const origin: StreamOrigin = { stream, consumer, timeMicros };
  try {
    await router.ask(to, event!, {
      from: `stream.${key}`,
      id: messageIdOf({ key }, stored),
      identity: { session: key, sequence, floor: sequence, since, isRetry: true },
      options: { ...deliveryOptions({}), origin },
      hasShardGroup: true,
      callerRetries: true,
      withinMs: limits.attemptTimeoutMs,
      shouldContinue: () => !signal.aborted,
    });
  } catch (thrown) {
    const error = asTroupeError(thrown);
    if (isFinal(error) || hasCode(error, 'FORBIDDEN', 'TOO_LARGE', 'QUARANTINED')) return withoutFinal(error);
    if (!wasApplied(error)) throw error;
  }
  return undefined;
}

async function keepDeadLetter(
  host: SubscriptionHost,
  source: Source,
  { to, event, isAddressed, stored }: RoutedMessage,
  error: TroupeError,
): Promise<void> {
  const { stream, kind, release } = source;
  const { subject, sequence, timeMicros, headers, isTruncated } = stored;
  const fields = { stream, sequence, message: statusOf(error).message };
  host.world.trace.log('warn', 'a stream message is a dead letter', fields);
  const data = isTruncated ? undefined : Buffer.from(stored.data).toString('base64');
  // A redelivery passes the whole message to the subscription's functions.
  const rest = !event && { timeMicros, headers: JSON.stringify(headers) };
  await storeDeadLetter(host, {
    id: `${kind.plural} ${messageIdOf(source, stored)}`,
    owner: { ...to, plural: kind.plural },
    origin: 'stream',
    to: event || isAddressed ? to : undefined,
    event,
    streamMessage: { stream, sequence, subject, data, ...rest },
    release: event ? undefined : release,
    error,
  });
}

async function announceDeadLetter(
  { subjects, world: { bus } }: SubscriptionHost,
  source: Source,
  { to, event, stored }: RoutedMessage,
  error: TroupeError,
): Promise<void> {
  const { stream } = source;
  const { subject, sequence, data } = stored;
  const id = messageIdOf(source, stored);
  const reason = storedRefusal(error);
  // A kind that consumes dead letters would receive this one too, without end.
  if (subject.startsWith(subjects.deadAll.slice(0, -1))) return;
  const fits = data.length <= MAX_DEAD_LETTER_BYTES && encode(event ?? {}).length <= MAX_DEAD_LETTER_BYTES;
  const content = fits && { event, data: Buffer.from(data).toString('base64') };
  bus.publish(subjects.dead(to), encode({ id, stream, subject, sequence, ...content, reason }), {
    'Nats-Msg-Id': id,
  });
  // A message that is published without a connection is dropped.
  if (bus.status !== 'connected') throw new TroupeError('UNAVAILABLE', 'there is no connection to NATS');
  await bus.flush();
}

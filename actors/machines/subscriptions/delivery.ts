// Takes one stream message to its actor, or makes it a dead letter if it can never be applied.
import type { AnyEventObject } from 'xstate';
import { asTroupeError, encode, statusOf } from '../../../messaging/envelope.ts';
import { type ActorId, idOfKey, keyOf } from '../../../messaging/identity.ts';
import type { ConsumerRef, StoredMessage } from '../../../messaging/jetstream.ts';
import { isFinal, staleStampRevision, wasApplied, withoutFinal } from '../../../messaging/outcome.ts';
import { exponential, type RetryPolicy, retryUntilAborted } from '../../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { isTooDeep, MAX_DEPTH } from '../../../schemas/json.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { type Runtime, type StreamOrigin, storedRefusal } from '../../runtime/index.ts';
import { type StreamSubscription, streamMessageOf } from '../definition/subscription.ts';
import { storeDeadLetter } from '../failures/dead-letters.ts';
import { eventMessage } from '../outbox/targets.ts';
import { deliveryOptions } from '../outbox/transport.ts';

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
  /** Throws if a newer release may make an event of a message that this one skips or cannot read. */
  beforeDrop(): void;
}

/** A message with its receiver and its event or error. It has neither if the subscription skips it. */
export interface RoutedMessage {
  readonly stored: StoredMessage;
  /** If the message names no actor, its name is that of the stream. */
  readonly to: ActorId;
  readonly event?: AnyEventObject;
  readonly error?: TroupeError;
}

export function route({ kind, stream, subscription }: Source, stored: StoredMessage): RoutedMessage {
  const message = streamMessageOf(stored);
  let to: ActorId = { plural: kind.plural, namespace: '', name: stream };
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
    return { stored, to, error: new TroupeError('BAD_REQUEST', text) };
  }
}

/**
 * Resolves when the message may be acknowledged. `since` is a revision that the store had reached while the message was
 * unacknowledged. Errors: `GONE` if that is too old for the actor; the reason of `signal`.
 */
export async function deliver(
  host: SubscriptionHost,
  source: Source,
  routed: RoutedMessage,
  { since, signal }: { readonly since: number; readonly signal: AbortSignal },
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
    if (routed.event) refusal ??= await send(host, source, routed, since, signal);
    else source.beforeDrop();
    if (refusal) await publishDeadLetter(host, source, routed, refusal);
    return true;
  });
  if (!isDone) throw signal.reason;
}

/** Resolves to the refusal, if any. Rejects if the outcome is not known yet. */
async function send(
  { router, limits }: SubscriptionHost,
  { key, stream, consumer }: Source,
  { to, event, stored: { sequence, timeMicros } }: RoutedMessage,
  since: number,
  signal: AbortSignal,
): Promise<TroupeError | undefined> {
  const origin: StreamOrigin = { stream, consumer, timeMicros };
  try {
    await router.ask(to, event!, {
      from: `stream.${key}`,
      id: `${key}-${sequence}-${timeMicros}`,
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

async function publishDeadLetter(
  host: SubscriptionHost,
  { key, stream, kind }: Source,
  { to, event, stored: { subject, sequence, timeMicros, data } }: RoutedMessage,
  error: TroupeError,
): Promise<void> {
  const { subjects } = host;
  const { bus, trace } = host.world;
  const reason = storedRefusal(error);
  trace.log('warn', 'a stream message is a dead letter', {
    stream,
    sequence,
    message: statusOf(error).message,
  });
  const id = `${key}-${sequence}-${timeMicros}`;
  const streamMessage = { stream, sequence, subject, data: Buffer.from(data).toString('base64') };
  const receiver = event && { to, event };
  const owner = { ...to, plural: kind.plural };
  await storeDeadLetter(host, {
    ...receiver,
    id: `${kind.plural} ${id}`,
    owner,
    origin: 'stream',
    streamMessage,
    error,
  });
  // A kind that consumes dead letters would receive this one too, without end.
  if (subject.startsWith(subjects.deadAll.slice(0, -1))) return;
  const fits = data.length <= MAX_DEAD_LETTER_BYTES && encode(event ?? {}).length <= MAX_DEAD_LETTER_BYTES;
  const content = fits && { event, data: streamMessage.data };
  bus.publish(subjects.dead(to), encode({ id, stream, subject, sequence, ...content, reason }), {
    'Nats-Msg-Id': id,
  });
  // A message that is published without a connection is dropped.
  if (bus.status !== 'connected') throw new TroupeError('UNAVAILABLE', 'there is no connection to NATS');
  await bus.flush();
}

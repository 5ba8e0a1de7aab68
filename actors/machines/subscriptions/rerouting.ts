// Runs a subscription's functions again on the stream message of a dead letter, for the host that redelivers it.
//
// The name of a dead letter follows from its subscription and its message, so the name identifies both. A wider
// subscription takes over the dead letters of those that it continues.
import type { AnyEventObject } from 'xstate';
import { asTroupeError, decode, encode, respondError } from '../../../messaging/envelope.ts';
import type { ActorId } from '../../../messaging/identity.ts';
import type { Consumers, StoredMessage } from '../../../messaging/jetstream.ts';
import type { Message } from '../../../messaging/ports.ts';
import { SERVICE_GROUP } from '../../../messaging/service.ts';
import type { DeadLetterSpec } from '../../../schemas/dead-letter.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import type { Runtime } from '../../runtime/index.ts';
import type { DurableDefinition } from '../definition/definition.ts';
import { consumerOf } from '../definition/subscription.ts';
import { letterIdOf, route } from './delivery.ts';
import { handoverTo } from './handover.ts';

type Kept = NonNullable<DeadLetterSpec['streamMessage']>;

export interface RerouteRequest {
  /** Of the dead letter. */
  readonly name: string;
  readonly message: Kept;
}

/** Empty if the subscription skips the message. */
export interface Rerouted {
  readonly to?: ActorId;
  readonly event?: AnyEventObject;
}

/** It serves until the host stops. */
export function serveRerouting(host: Runtime, consumers: Consumers, definition: DurableDefinition): void {
  const serve = async (message: Message) => {
    try {
      const request = decode(message.data) as RerouteRequest;
      message.respond(encode(await reroute(host, consumers, definition, request)));
    } catch (error) {
      respondError(message, asTroupeError(error));
    }
  };
  const subject = host.subjects.reroute(definition.kind.plural);
  const requests = host.world.bus.subscribe(subject, (one) => void serve(one), { queue: SERVICE_GROUP });
  host.stopped.addEventListener('abort', () => requests.unsubscribe());
}

/** Errors: `BAD_REQUEST`; `UNAVAILABLE` while a reader may repeat the message; those of the stream. */
async function reroute(
  { cluster, bucket }: Runtime,
  consumers: Consumers,
  { kind, subscribes = [] }: DurableDefinition,
  { name, message: kept }: RerouteRequest,
): Promise<Rerouted> {
  const { stream, sequence } = kept;
  for (const subscription of subscribes.filter((one) => one.stream === stream)) {
    const options = consumerOf(cluster, kind, subscription);
    const stored = wholeMessage(kept) ?? (await consumers.read(stream, options.subject, sequence));
    if (!stored) continue;
    const handover = await handoverTo({ cluster, bucket, consumers, kind, subscribes }, subscription);
    const source = { ...options, key: handover.keyOf(stored), kind, subscription };
    if (letterIdOf(source, stored, '').name !== name) continue;
    // Until the message is acknowledged, only its dead letter keeps the next reader from applying it.
    const { ackFloor, delivered, pending } = await consumers.position(await consumers.open(options));
    if (pending > 0 && ackFloor < sequence && sequence <= delivered) {
      const text = `stream "${stream}" has unacknowledged messages up to ${sequence}; try again later`;
      throw new TroupeError('UNAVAILABLE', text);
    }
    const { to, event, error } = route(source, stored);
    if (error) throw error;
    return event ? { to, event } : {};
  }
  const text = `${kind.kind} no longer has its subscription, or stream "${stream}" no longer has message ${sequence}`;
  throw new TroupeError('BAD_REQUEST', text);
}

/** Undefined if the data was too large to keep, or if 0.5.0 has stored the dead letter. */
function wholeMessage({ subject, sequence, timeMicros, headers, data }: Kept): StoredMessage | undefined {
  if (subject === undefined || timeMicros === undefined || data === undefined) return undefined;
  const parsed = orElse(undefined, () => JSON.parse(headers ?? '{}'));
  return parsed && { subject, sequence, timeMicros, headers: parsed, data: Buffer.from(data, 'base64') };
}

// Object size limits. They leave room in a NATS message for the actor's state and for headers, so that every accepted
// object can be read, listed, changed and deleted.
import { OWN_MAX_PAYLOAD_BYTES, payloadAdvice } from '../../../messaging/checks.ts';
import type { ActorId } from '../../../messaging/identity.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { bytesOf, type Turn } from '../../machines/index.ts';
import { DELETE, type Decision } from '../../runtime/index.ts';

export const MAX_OBJECT_BYTES = 1_048_576;

/** Room in a NATS message for the actor's state and for headers. */
const RESERVE_BYTES = 8 * 1024;

/** Errors: `TOO_LARGE`. A change that does not enlarge the stored object always passes. */
export function checkObjectSize(decision: Decision, { message, definition, actor, host }: Turn): Decision {
  if (!decision.object || message.event.type === DELETE) return decision;
  const { maxPayloadBytes } = host.world.bus;
  const room = maxPayloadBytes - RESERVE_BYTES;
  const bytes = actor.bytesOf(decision.object);
  if (bytes <= Math.min(room, MAX_OBJECT_BYTES) || bytes <= bytesOf(actor.current?.record.object))
    return decision;
  const { id } = actor;
  checkKindSize(definition.kind, id, bytes);
  if (bytes <= room) return decision;
  const text = `${bytes} bytes exceed the NATS message limit of ${room}`;
  throw new TroupeError('TOO_LARGE', `${id.plural} "${id.name}": ${text}${payloadAdvice(maxPayloadBytes)}`);
}

/** Errors: `TOO_LARGE` if the JSON exceeds the limit for this kind. */
export function checkKindSize(kind: Kind, { plural, name }: ActorId, bytes: number): void {
  const limit = kind.hasLargeValues ? OWN_MAX_PAYLOAD_BYTES : MAX_OBJECT_BYTES;
  if (bytes <= limit) return;
  const text = `${bytes} bytes exceed the object size limit of ${limit}`;
  throw new TroupeError('TOO_LARGE', `${plural} "${name}": ${text}`);
}

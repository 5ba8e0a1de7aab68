// Object size limits. They leave room in a NATS message for the actor's state and for headers, so that every accepted
// object can be read, listed, changed and deleted.
import { OWN_MAX_PAYLOAD_BYTES } from '../../../messaging/checks.ts';
import type { ActorId } from '../../../messaging/identity.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';

export const MAX_OBJECT_BYTES = 1_048_576;

/** Errors: `TOO_LARGE` if the JSON exceeds the limit for this kind. */
export function checkKindSize(kind: Kind, { plural, name }: ActorId, bytes: number): void {
  const limit = kind.hasLargeValues ? OWN_MAX_PAYLOAD_BYTES : MAX_OBJECT_BYTES;
  if (bytes <= limit) return;
  const text = `${bytes} bytes exceed the object size limit of ${limit}`;
  throw new TroupeError('TOO_LARGE', `${plural} "${name}": ${text}`);
}

// Which requests have been carried out already: those in the record, and those on objects of this name that have been
// deleted, as far back as the bucket keeps what was stored of them. Without it a request that comes again would undo a
// later one, or make anew what was deleted, whichever host it comes to.
import { HEADER } from '../../../messaging/envelope.ts';
import { idOfKey } from '../../../messaging/identity.ts';
import type { Bucket, Entry } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { notFound } from '../api/verbs.ts';
import type { ActorDefinition } from '../registry/definition.ts';
import { type ActorRecord, decodeRecord, presentRecord } from '../store/record.ts';
import type { Answer, Mail } from './mailbox.ts';
import { asRepeated } from './retry-errors.ts';

/** Events that make an object where there is none. */
const CREATIONS: ReadonlySet<string> = new Set(['object.create', 'object.apply']);

/** True when the message is part of the record. */
export function isPartOf({ actor: { applied, requests = [] } }: ActorRecord, { id }: Mail): boolean {
  return applied === id || requests.includes(id);
}

/** The reply to a message that is part of the record. */
export function storedAnswer(
  definition: ActorDefinition,
  { event }: Mail,
  record: ActorRecord,
  revision: number,
): Answer {
  const result = event.type === 'object.create' ? 'created' : 'configured';
  const value =
    definition.isHosted || event.type.startsWith('object.')
      ? presentRecord(record, revision)
      : (definition.answer?.(event, record, record.actor.context) ?? { accepted: true });
  return { ok: true, value, headers: { [HEADER.result]: result } };
}

/**
 * For a key whose object was deleted. Throws CONFLICT when the message would create the object a second time, and
 * NOT_FOUND with `repeated`, which clients take for success, when it is the client's request that deleted it.
 */
export async function checkFormer(bucket: Bucket, key: string, { event, id, from }: Mail): Promise<void> {
  const isDeletion = event.type === 'object.delete' && from === 'api';
  if (!isDeletion && !CREATIONS.has(event.type)) return;
  const former = await bucket.history(key);
  if (!former.some((entry) => hasHeard(entry, id))) return;
  if (isDeletion) throw asRepeated(notFound(idOfKey(key)));
  throw new TroupeError('CONFLICT', `"${key}" was created by this request and has since been deleted`);
}

function hasHeard({ key, operation, value }: Entry, id: string): boolean {
  // Hardly ever is it there, and to look for its text takes far less than to read the record.
  if (operation !== 'put' || !bytesOf(value).includes(JSON.stringify(id))) return false;
  try {
    const { createdBy, requests = [] } = decodeRecord(value, key).actor;
    return createdBy === id || requests.includes(id);
  } catch {
    // Anybody can write into the bucket: what is no record has heard nothing.
    return false;
  }
}

function bytesOf({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}

// Decides whether a dead letter has ended with its actor. What an actor has sent to itself, such as the call of a timer
// or of a schedule, is for that actor alone. Any other message is for whichever actor has the ID, and can create one.

import { keyOf } from '../../../messaging/identity.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { storagePlural } from '../../../schemas/custom/custom-kind.ts';
import { type DeadLetter, type DeadLetterSpec, hasUnknownSender } from '../../../schemas/dead-letter.ts';
import { outboxOf } from '../../machines/index.ts';
import { recordIn } from '../../runtime/index.ts';

export type LetterReceiver =
  | { readonly type: 'any' }
  | { readonly type: 'only'; readonly uid: string | undefined }
  | { readonly type: 'ended' }
  /** Its actor is gone, and it does not say whether that actor or another one has sent it. */
  | { readonly type: 'unknown' };

export function receiverKeyOf({
  kind,
  namespace = '',
  name,
}: NonNullable<DeadLetterSpec['receiver']>): string {
  return keyOf({ plural: storagePlural(kind), namespace, name });
}

/** Errors: those of the store. */
export async function receiverOf(
  bucket: Bucket,
  { metadata, spec }: Pick<DeadLetter, 'metadata' | 'spec'>,
): Promise<LetterReceiver> {
  if (!spec?.receiver) return { type: 'any' };
  const { receiver, sender } = spec;
  const key = receiverKeyOf(receiver);
  const mayBeOwn = hasUnknownSender(spec);
  if (sender !== key && !mayBeOwn) return { type: 'any' };
  const entry = await bucket.get(key, { confirmed: true });
  const record = entry && recordIn(entry);
  if (record && !outboxOf(record)?.isDeleted) {
    const { uid, creationTimestamp } = record.object.metadata;
    const isSame = receiver.uid ? receiver.uid === uid : creationTimestamp! <= metadata.creationTimestamp!;
    if (isSame) return { type: 'only', uid };
  }
  return { type: mayBeOwn ? 'unknown' : 'ended' };
}

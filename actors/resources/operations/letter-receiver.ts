// Decides whether a dead letter has ended with its actor. What an actor has sent to itself, such as the call of a timer
// or of a schedule, is for that actor alone. Any other message is for whichever actor has the ID, and can create one.
// But if a handler has started from a state that has ended with its actor, only an operator may run it on another.

import { keyOf } from '../../../messaging/identity.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { hasUnknownSender } from '../../../migrations/records/handler-records.ts';
import { storagePlural } from '../../../schemas/custom/custom-kind.ts';
import type { DeadLetter, DeadLetterSpec } from '../../../schemas/dead-letter.ts';
import { orElse } from '../../../schemas/errors.ts';
import { hasLostState, outboxOf, type RunStart } from '../../machines/index.ts';
import { recordIn } from '../../runtime/index.ts';

export type LetterReceiver =
  | { readonly type: 'any' }
  | { readonly type: 'only'; readonly uid: string | undefined }
  | { readonly type: 'ended' }
  /** Its actor is gone, and it may need that actor's state, or does not say whether that actor has sent it. */
  | { readonly type: 'unknown' };

export function receiverKeyOf({
  kind,
  namespace = '',
  name,
}: NonNullable<DeadLetterSpec['receiver']>): string {
  return keyOf({ plural: storagePlural(kind), namespace, name });
}

/** The part of a dead letter's `run` that ties it to a state, if it has one. */
export function tieOf(run: string | undefined): RunStart | undefined {
  const { uid, hadState, stateDigest }: RunStart = orElse({}, () => JSON.parse(run ?? '{}') ?? {});
  return hadState || stateDigest ? { uid, hadState, stateDigest } : undefined;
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
  const tie = tieOf(spec.run);
  const isFromOther = sender !== key && !mayBeOwn;
  if (isFromOther && !tie) return { type: 'any' };
  const entry = await bucket.get(key, { confirmed: true });
  const record = entry && recordIn(entry);
  if (isFromOther && !tie!.hadState) return { type: hasLostState(tie!, record) ? 'unknown' : 'any' };
  if (record && !outboxOf(record)?.isDeleted) {
    const { uid, creationTimestamp } = record.object.metadata;
    const wanted = tie?.uid ?? receiver.uid;
    const isSame = wanted ? wanted === uid : creationTimestamp! <= metadata.creationTimestamp!;
    if (isSame) return { type: 'only', uid };
  }
  return { type: sender === key ? 'ended' : 'unknown' };
}

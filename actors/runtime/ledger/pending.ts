// A request that one commit accepts and a later one completes. Pure.
//
// The first commit enters it in the outcome table without a reply, so it is never accepted again. Its behavior stores
// the `PendingRequest` with the work that it has started. The completing commit replaces the entry with the outcome.

import { type Reply, statusOf } from '../../../messaging/envelope.ts';
import type { TroupeError } from '../../../schemas/errors.ts';
import { type ActorMessage, hasKey, termOfKey } from '../message.ts';
import { named } from './deliveries.ts';
import { type GroupedRequest, OUTCOME_WINDOW_MS, type Outcomes } from './outcomes.ts';
import { storedTypeOf } from './request-shape.ts';

/** Without `stamp` and `hasKey`, no sender can ask for the outcome again, except by `name`. */
export interface PendingRequest {
  readonly id: string;
  /** The type of its event. */
  readonly type: string;
  readonly stamp?: readonly [session: string, sequence: number, floor: number];
  readonly isFromOutbox?: true;
  readonly hasKey?: true;
  readonly isKeyBrief?: true;
  /** See `ActorMessage.digest`. */
  readonly digest?: string;
  /** The outcome is also stored under this name. */
  readonly name?: string;
  /** The name is kept for as long as a lasting key. Default: for two minutes. */
  readonly isNameRetained?: true;
}

export interface Completion {
  readonly request: PendingRequest;
  readonly result: { readonly value: Reply } | { readonly error: TroupeError };
}

/** `joins` is false if the sender is answered when the request is accepted. */
export function pendingRequestOf(message: ActorMessage, joins: boolean, name?: string): PendingRequest {
  const { id, event, origin, digest } = message;
  const term = termOfKey(message);
  const stamp = joins && origin.type !== 'stream' && typeof origin.identity === 'object' && origin.identity;
  return {
    id,
    type: event.type,
    ...(stamp && { stamp: [stamp.session, stamp.sequence, stamp.floor] }),
    ...(stamp && origin.type === 'outbox' && { isFromOutbox: true }),
    ...(joins && term && { hasKey: true }),
    ...(joins && digest && { digest }),
    ...(joins && term === 'brief' && { isKeyBrief: true }),
    ...(name !== undefined && { name, ...(term === 'lasting' && { isNameRetained: true }) }),
  };
}

export function isCopyOf(request: PendingRequest, { id, origin }: ActorMessage): boolean {
  if (request.hasKey && request.id === id && hasKey(origin)) return true;
  const { identity } = origin;
  return (
    typeof identity === 'object' &&
    request.stamp?.[0] === identity.session &&
    request.stamp[1] === identity.sequence
  );
}

/** The entry of a completion, without its receipts. */
export function completedEntry(
  { request, result }: Completion,
  table: Outcomes | undefined,
  nowMs: number,
): GroupedRequest {
  const { id, stamp } = request;
  const outcome = 'error' in result ? { refusal: statusOf(result.error) } : { value: result.value.value };
  if (!request.isFromOutbox) {
    const type = request.hasKey && storedTypeOf(request);
    return { id, isCompletion: true, stamp, until: stamp && nowMs + OUTCOME_WINDOW_MS, type, ...outcome };
  }
  const [sender, sequence] = stamp!;
  // A sender that has given up may have sent a later message, or asked to be forgotten.
  const [accepted, , key] = table?.deliveries?.senders?.[sender] ?? [];
  if (accepted !== sequence) return { id };
  const entry = [outcome.refusal ? -sequence : sequence, outcome] as const;
  return { id, delivery: [sender, key ? named(table!.deliveries, entry, key) : entry] };
}

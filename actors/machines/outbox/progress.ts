// Applies a batch of progress to an outbox: the outcomes of deliveries, receivers that forgot the sender, and new calls
// from effects. Pure. Applying a batch again changes nothing, so one whose commit has an unknown outcome can be
// repeated.

import type { Status } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import type {
  ActorRecord,
  Call,
  DeliveryResult,
  OutboxMessage,
  Runtime,
  StoredOutbox,
} from '../../runtime/index.ts';
import type { NewCall } from '../definition/outbox-protocol.ts';
import { FAILED_CALL } from '../record/stored-calls.ts';
import { outboxOf } from '../record/stored-machine.ts';
import { ACTOR_HEADROOM, callId, callOf, laneOf, OutboxSize } from '../record/stored-outbox.ts';
import { bytesBesideCalls, CallDraft, maxCallBytes, type RecordLimits } from './call-draft.ts';
import { withEndedRun, withLateResult } from './late-calls.ts';
import { isRunActive } from './runs.ts';

/** Room in a NATS message for headers and for the smallest outcome table. */
const RESERVE_BYTES = 64 * 1024;

export function recordLimitsOn({ world }: Pick<Runtime, 'world'>): RecordLimits {
  return { maxRecordBytes: world.bus.maxPayloadBytes - RESERVE_BYTES };
}

export type Update =
  | {
      readonly delivered: number;
      /** The record must keep that the receiver is owed an ack. */
      readonly isHeld: boolean;
      readonly result?: DeliveryResult;
      /** It has become a dead letter that `retry` applies. */
      readonly isKept?: boolean;
      /** It has become a dead letter that the list of failures shows. */
      readonly isListed?: boolean;
      /** See `Receipt.endsRun`. */
      readonly endsRun?: boolean;
      /** It is kept because the machine does not handle its failure, so a later state must not do so either. */
      readonly isUnhandled?: boolean;
    }
  | { readonly forgotten: number; readonly to: string };

export interface Progress extends RecordLimits {
  readonly uid: string;
  /** Only the last can be a refusal that the machine is told of, since a commit is one step of the machine. */
  readonly updates: readonly Update[];
  readonly calls: readonly NewCall[];
  /** The record has no room to grow, so the machine is not told of a failure. */
  readonly isMinimal?: boolean;
}

/**
 * `stored`: the message is in the outbox, or was delivered before. `gone`: the object was deleted. `abandoned`: the
 * resumed effect's state was left, and its earlier calls are forgotten. `tooMany`: see `CALL_LIMITS`.
 * `tooLarge`: the record would exceed the NATS message limit. `unrepeated`: see `mayReplaceEarlier`.
 * `edited`: an operator has changed the state since the handler started.
 */
export type Verdict = 'stored' | 'gone' | 'abandoned' | 'tooMany' | 'tooLarge' | 'unrepeated' | 'edited';

export interface Applied {
  readonly outbox: StoredOutbox | undefined;
  /** One for each call, up to the first that does not fit in the outbox. */
  readonly verdicts: readonly Verdict[];
  /** The first call whose reply the batch has stored. */
  readonly answered?: { readonly call: Call; readonly value: unknown };
  readonly failed?: {
    readonly message: OutboxMessage;
    readonly refusal: Status;
    readonly isUnhandled?: boolean;
  };
}

export function applyProgress(
  record: ActorRecord | undefined,
  { updates, calls, maxRecordBytes }: Omit<Progress, 'uid'>,
): Applied {
  if (!record)
    return {
      outbox: undefined,
      verdicts: calls.map(({ isResumed }) => (isResumed ? 'abandoned' : 'gone')),
    };
  const before = outboxOf(record);
  const draft = new CallDraft(before?.calls, maxCallBytes(record, { maxRecordBytes }));
  const updated = withUpdates(before, updates, draft);
  const { outbox, verdicts } = withCalls(updated.outbox, calls, draft, record, maxRecordBytes);
  if (!outbox || (outbox === before && !draft.isChanged)) return { outbox, verdicts };
  return { ...updated, verdicts, outbox: { ...outbox, calls: draft.finish(outbox.messages ?? []) } };
}

/** Passes over the outbox once, however many updates there are. */
function withUpdates(
  before: StoredOutbox | undefined,
  updates: readonly Update[],
  draft: CallDraft,
): Omit<Applied, 'verdicts'> {
  if (!before || updates.length === 0) return { outbox: before };
  const queued = new Map<number, OutboxMessage>();
  for (const message of before.messages ?? []) queued.set(message.sequence, message);
  const owed = new Map(Object.entries(before.unreleased ?? {}));
  let { lateCalls } = before;
  let isChanged = false;
  let failed: Applied['failed'];
  let answered: Applied['answered'];
  for (const update of updates) {
    if ('forgotten' in update) {
      if (owed.get(update.to) === update.forgotten) isChanged = owed.delete(update.to);
      continue;
    }
    const message = queued.get(update.delivered);
    if (!message) continue;
    isChanged = queued.delete(message.sequence);
    if (update.isHeld) owed.set(laneOf(message), message.sequence);
    if (update.endsRun && 'to' in message) lateCalls = withEndedRun(lateCalls, message);
    const call = callOf(message);
    if (call && update.result) {
      draft.addResult(call, update.result);
      lateCalls = withLateResult(lateCalls, call, update.result, update.isKept);
    }
    if (update.result?.refusal)
      failed = { message, refusal: update.result.refusal, isUnhandled: update.isUnhandled };
    else if (call && update.result) answered ??= { call, value: update.result.value };
  }
  if (!isChanged) return { outbox: before };
  const messages = queued.size > 0 ? [...queued.values()] : undefined;
  const unreleased = owed.size > 0 ? Object.fromEntries(owed) : undefined;
  return { outbox: { ...before, messages, unreleased, lateCalls }, answered, failed };
}

/** Adds calls until the outbox is full. */
function withCalls(
  outbox: StoredOutbox | undefined,
  calls: readonly NewCall[],
  draft: CallDraft,
  record: ActorRecord,
  maxRecordBytes: number,
): Pick<Applied, 'outbox' | 'verdicts'> {
  const verdicts: Verdict[] = [];
  if (calls.length === 0) return { outbox, verdicts };
  const messages = [...(outbox?.messages ?? [])];
  const queued = queuedCalls(messages);
  let sequence = outbox?.sequence ?? 0;
  let size: OutboxSize | undefined;
  let roomBytes: number | undefined;
  let unedited: unknown;
  const add = ({
    message,
    isResumed,
    made,
    state,
    wasWithinLimit,
    label,
    isQuery,
  }: NewCall): Verdict | undefined => {
    const { call } = message;
    const log = draft.logOf(call);
    const id = callId(call);
    if (log?.skipped?.some(([from, before]) => from <= call.index && call.index < before)) return 'tooLarge';
    if (call.index < (log?.count ?? 0) || queued.has(id)) return 'stored';
    const isActive = isRunActive(record, call.run);
    if (isResumed && !isActive) return 'abandoned';
    if (state && state !== unedited && !sameJson(state, record.actor.context.state)) return 'edited';
    unedited = state;
    if (made && draft.mayReplaceEarlier(call, made)) {
      draft.markHeld(call);
      return 'unrepeated';
    }
    if (isActive && !wasWithinLimit && draft.excessBytes > 0) return 'tooMany';
    const run = draft.logOf({ ...call, name: FAILED_CALL + call.name })?.run;
    const numbered = { ...message, ...(run && { run }), sequence: sequence + 1 };
    size ??= new OutboxSize(outbox);
    size.add(numbered);
    if (!size.fits(ACTOR_HEADROOM)) return undefined;
    roomBytes ??= maxRecordBytes - bytesBesideCalls(record);
    if (size.bytes + draft.bytes > roomBytes) {
      size = undefined;
      return messages.length > 0 ? undefined : 'tooLarge';
    }
    sequence += 1;
    messages.push(numbered);
    queued.add(id);
    if (isActive) draft.add(call, log, { label, isQuery });
    return 'stored';
  };
  for (const call of calls) {
    const verdict = add(call);
    if (!verdict) break;
    verdicts.push(verdict);
  }
  return {
    verdicts,
    outbox: sequence > (outbox?.sequence ?? 0) ? { ...outbox, sequence, messages } : outbox,
  };
}

/** The IDs of the calls among these messages. */
export function queuedCalls(messages: readonly OutboxMessage[] = []): Set<string> {
  const ids = new Set<string>();
  for (const message of messages) if ('to' in message && message.call) ids.add(callId(message.call));
  return ids;
}

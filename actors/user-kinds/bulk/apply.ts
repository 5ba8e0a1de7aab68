// Applies the verb of a BulkOperation to one target, through the NATS API and on behalf of the operation's creator.
//
// Every copy of the request has the same stamp (messaging/session.ts), also in another process. The actor answers a
// copy from its outcome table. If it may have forgotten the first copy, it refuses the stamp instead, and then its
// history tells whether that was applied. So no clock decides, and the verb is applied at most once after any outage.
//
// The record is read first, which spares most needless requests. Only the request's condition decides, in the actor's
// turn (resources/operations/condition.ts).
import type { RepairResult } from '../../../messaging/actor-operations.ts';
import {
  asTroupeError,
  decodeReply,
  encode,
  encodeText,
  HEADER,
  MINIMAL_REPLY,
} from '../../../messaging/envelope.ts';
import { idOfKey } from '../../../messaging/identity.ts';
import { staleStampRevision, wasApplied } from '../../../messaging/outcome.ts';
import type { Bucket, Entry } from '../../../messaging/ports.ts';
import { stampHeader } from '../../../messaging/session.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { userHeader } from '../../../messaging/user-header.ts';
import { deadLetterKind, REDELIVERY_ID } from '../../../schemas/dead-letter.ts';
import { fromStatus, hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { hasFailed } from '../../machines/index.ts';
import {
  type Condition,
  conditionText,
  hasHandlers,
  isRefusedChange,
  isUnmet,
  matchesCriteria,
  type SourceHost,
} from '../../resources/index.ts';
import { decodeTombstone, recordIn } from '../../runtime/index.ts';
import { outcomeOfCall } from './call-outcome.ts';
import type { Outcome, Selected, Target } from './machine.ts';
import { authorizeRedelivery, type Plan } from './plan.ts';
import { hasCause, isNewer, mayHaveCause } from './select.ts';

const REQUEST_MS = 10_000;
/** The verbs that a paused actor refuses until it is resumed. */
const REFUSED_WHILE_PAUSED: ReadonlySet<string> = new Set(['send', 'delete', 'retry', 'cancel']);

/** What a request needs to know of its actor. */
interface Ready {
  readonly type: 'ready';
  readonly condition?: Condition;
  /** The event calls a handler or a mutation. */
  readonly isCall?: boolean;
}

/** True for a dead letter without a receiver, which is redelivered by itself. */
export function isLetter({ key }: Selected): boolean {
  return key.startsWith(`${deadLetterKind.plural}.`);
}

/** The target matched at `selectedAt` or later. Never rejects. */
export async function applyTo(
  host: SourceHost,
  plan: Plan,
  target: Target,
  selectedAt: number,
): Promise<Outcome> {
  const followCall = () => outcomeOfCall(host, plan, target, messageIdOf(plan, target));
  if (target.acceptedAt !== undefined) return followCall();
  try {
    const entry = await host.bucket.get(target.key);
    const record = entry && plan.spec.verb === 'send' ? recordIn(entry) : undefined;
    const isCall = record && hasHandlers(record);
    const found = await examine(host.bucket, plan, target, entry, selectedAt);
    let outcome = found.type === 'ready' ? await request(host, plan, target, { ...found, isCall }) : found;
    // An earlier copy of the request may be the reason that the actor no longer matches, or has nothing to do.
    const mayBeApplied = entry !== undefined && entry.revision > target.since;
    if (mayBeApplied && (found.type !== 'ready' || outcome.type === 'unchanged')) {
      const earlier = await storedOutcome(host.bucket, plan, target);
      if (typeof earlier === 'object') outcome = earlier;
    }
    if (record && outcome.type === 'unchanged' && (isCall || hasFailed(record))) {
      const text = isCall
        ? 'it has no handler or mutation with this name'
        : 'an error has stopped its machine';
      return { type: 'failed', error: new TroupeError('CONFLICT', text) };
    }
    return isCall && outcome.type === 'succeeded' ? followCall() : outcome;
  } catch (error) {
    return outcomeOf(asTroupeError(error));
  }
}

/** Resolves to an outcome if no request is needed. */
async function examine(
  bucket: Bucket,
  plan: Plan,
  target: Target,
  entry: Entry | undefined,
  selectedAt: number,
): Promise<Ready | Outcome> {
  const { verb, labelSelector, fieldSelector, cause } = plan.spec;
  if (isLetter(target)) return { type: 'ready' };
  const record = entry && recordIn(entry);
  const selectors =
    (labelSelector ?? fieldSelector) === undefined ? undefined : { labelSelector, fieldSelector };
  // No actor has the empty UID, so one that is created meanwhile is not erased.
  if (!record && verb === 'erase') return { type: 'ready', condition: { uid: '' } };
  const isRepair = verb === 'retry' || (verb === 'cancel' && cause !== undefined);
  const isRefused =
    (cause !== undefined || (isRepair && !record)) && (await isRefusedChange(bucket, target.key, cause));
  // The host checks the cause of a projection's refusal, which needs neither the actor nor its turn.
  if (isRefused && isRepair)
    return { type: 'ready', condition: cause || selectors ? { ...selectors, cause } : undefined };
  if (!record) return target.messages > 0 && !selectors ? { type: 'ready' } : { type: 'skipped' };
  const { revision } = entry;
  let condition: Condition | undefined;
  if (verb === 'retry' && target.letter !== undefined) {
    // A `retry` of dead letters that are gone does nothing, and it can create their receiver.
    if (selectors && !(await hasBegun(bucket, plan, target, revision))) {
      if (revision > selectedAt && !matchesCriteria(record, plan.criteria)) return { type: 'skipped' };
      condition = { ...selectors, revision };
    }
  } else if (!(await hasBegun(bucket, plan, target, revision))) {
    const { letter } = target;
    const hasLetter = letter !== undefined && (await bucket.get(letter))?.operation === 'put';
    // A dead letter and a projection's refusal can end without a commit of the actor.
    const hasEnded = letter === undefined ? !isRefused && !mayHaveCause(plan, record.object) : !hasLetter;
    if (revision > selectedAt || hasEnded) {
      const isSelected =
        (hasLetter || isRefused || hasCause(plan, record.object)) && !isNewer(plan, record.object);
      if (!isSelected || !matchesCriteria(record, plan.criteria)) return { type: 'skipped' };
      if (await isCreatedAgain(bucket, plan, target, record.object, selectedAt)) return { type: 'skipped' };
    }
    const own = hasLetter || isRefused ? undefined : cause;
    condition = { ...selectors, uid: record.object.metadata.uid, cause: own, revision };
  }
  if (!record.actor.isPaused || !REFUSED_WHILE_PAUSED.has(verb)) return { type: 'ready', condition };
  const error = new TroupeError('UNAVAILABLE', 'the actor is paused; "troupe actor resume" continues it');
  return { type: 'failed', error };
}

/** Timestamps have whole seconds, so within the operation's first only the history shows a later actor. */
async function isCreatedAgain(
  bucket: Bucket,
  plan: Plan,
  { key }: Target,
  { metadata }: KubeObject,
  selectedAt: number,
): Promise<boolean> {
  if (metadata.creationTimestamp !== plan.object.metadata.creationTimestamp) return false;
  const entries = await bucket.history(key);
  return entries.some(({ operation, revision }) => operation !== 'put' && revision > selectedAt);
}

/** A `retry` that has begun goes on, since the actor's remaining dead letters were selected with it. */
async function hasBegun(bucket: Bucket, plan: Plan, target: Target, revision: number): Promise<boolean> {
  if (target.part) return true;
  if (target.messages === 0 || revision <= target.since) return false;
  const own = messageIdOf(plan, target);
  const entries = await bucket.history(target.key);
  return requestsAfter(entries, target.since).some(
    ({ id, refusal }) => !refusal && (id === own || id?.startsWith(REDELIVERY_ID)),
  );
}

async function request(host: SourceHost, plan: Plan, target: Target, ready: Ready): Promise<Outcome> {
  try {
    return await send(host, plan, target, ready);
  } catch (error) {
    // The actor does not exist. For `retry`, its dead letters are also gone since the selection.
    if (!isLetter(target) && hasCode(error, 'NOT_FOUND'))
      return { type: plan.spec.verb === 'retry' ? 'unchanged' : 'skipped' };
    const revision = staleStampRevision(error);
    if (revision === undefined) throw error;
    const since = await host.bucket.lastRevision();
    const earlier = await storedOutcome(host.bucket, plan, target);
    if (earlier === 'none') return send(host, plan, { ...target, since }, ready);
    const text = 'the request may have been applied: the actor no longer remembers it, so it is not repeated';
    return earlier === 'unknown' ? { type: 'failed', error: new TroupeError('TIMEOUT', text) } : earlier;
  }
}

async function send(
  host: SourceHost,
  plan: Plan,
  target: Target,
  { condition, isCall }: Ready,
): Promise<Outcome> {
  const { spec, object, user } = plan;
  const { part, since } = target;
  const id = idOfKey(target.key);
  if (isLetter(target)) await authorizeRedelivery(host, plan, id);
  const session = sha256(object.metadata.uid!).slice(0, 14);
  const sequence = part?.number ?? 1;
  const messageId = messageIdOf(plan, target);
  const headers = {
    [HEADER.id]: messageId,
    ...(isCall && { [HEADER.generatedId]: '1' }),
    [HEADER.session]: stampHeader({
      session,
      sequence,
      floor: sequence,
      since,
      isRetry: true,
      hasKey: isCall,
    }),
    [HEADER.user]: userHeader(user),
    [HEADER.timeout]: String(REQUEST_MS),
    [HEADER.prefer]: MINIMAL_REPLY,
    ...(condition && { [HEADER.condition]: conditionText(condition) }),
  };
  const subject = host.subjects.api(isLetter(target) ? 'redeliver' : spec.verb, id);
  // An actor stores the outcome of a `send` that has a key and a `call`.
  const body = isCall ? JSON.stringify({ ...JSON.parse(spec.body!), call: messageId }) : spec.body;
  const data = part ? encode({ continue: part.continue }) : encodeText(body ?? '');
  const reply = await host.world.bus.request(subject, data, { headers, timeoutMs: REQUEST_MS });
  const result = decodeReply(reply) as RepairResult | undefined;
  if (result?.kind === 'RepairResult') return afterRepair(host, target, result);
  return { type: reply.headers[HEADER.result] === 'unchanged' ? 'unchanged' : 'succeeded' };
}

async function afterRepair(host: SourceHost, target: Target, result: RepairResult): Promise<Outcome> {
  const sum = (count: 'work' | 'messages' | 'skipped') => result[count] + (target.part?.[count] ?? 0);
  const total = { work: sum('work'), messages: sum('messages'), skipped: sum('skipped') };
  if (result.continue !== undefined) {
    const part = { ...total, number: (target.part?.number ?? 1) + 1, continue: result.continue };
    const since = await host.bucket.lastRevision();
    return { type: 'continued', target: { ...target, part, since, attempts: undefined } };
  }
  // The reply also counts as skipped the dead letters that `retry` never sends, which the selection has left out.
  const refused = Math.min(total.skipped, target.messages - total.messages);
  if (refused <= 0) return { type: total.work + total.messages > 0 ? 'succeeded' : 'unchanged' };
  const text = `it did not accept ${refused} of its ${target.messages} dead letters, which are kept`;
  return { type: 'failed', error: new TroupeError('CONFLICT', text) };
}

function messageIdOf({ object }: Plan, { key, part }: Target): string {
  return `bulk-${sha256(`${object.metadata.uid} ${key} ${part?.number ?? 1}`).slice(0, 24)}`;
}

/** Looks for the request in the retained commits. `none` means that they are complete, and do not have it. */
async function storedOutcome(
  bucket: Bucket,
  plan: Plan,
  target: Target,
): Promise<Outcome | 'none' | 'unknown'> {
  const id = messageIdOf(plan, target);
  const entries = await bucket.history(target.key);
  const own = requestsAfter(entries, target.since).find((one) => one.id === id);
  if (own?.refusal) return outcomeOf(fromStatus(own.refusal));
  if (own) return { type: own.isOutcomeOnly || own.result === 'unchanged' ? 'unchanged' : 'succeeded' };
  return entries.some(({ revision }) => revision <= target.since) ? 'none' : 'unknown';
}

/** The requests that the commits after a revision have stored. */
function requestsAfter(entries: readonly Entry[], since: number) {
  return entries.flatMap((entry) => {
    if (entry.revision <= since) return [];
    const state = entry.operation === 'put' ? recordIn(entry)?.actor : decodeTombstone(entry.value);
    const current = state?.outcomes?.current;
    return [{ ...current, id: state?.applied }, ...(current?.others ?? [])];
  });
}

function outcomeOf(error: TroupeError): Outcome {
  if (isUnmet(error)) return { type: 'skipped' };
  if (wasApplied(error)) return { type: 'succeeded' };
  const isOpen = hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS', 'NO_HOST', 'UNSURE');
  return { type: isOpen ? 'open' : 'failed', error };
}

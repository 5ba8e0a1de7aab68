// Serves `retry` and `cancel`. Only a replica has the machine, so the actor's owner continues or gives up its work,
// once for each request. The dead letters follow one by one. Each is applied once, so any attempt may go on with them.

import type { RepairResult } from '../../../messaging/actor-operations.ts';
import { asTroupeError, HEADER } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { isRefusal } from '../../../messaging/outcome.ts';
import type { Entry } from '../../../messaging/ports.ts';
import { onCodes, retry } from '../../../messaging/retry.ts';
import { mayHaveDuplicates } from '../../../messaging/session.ts';
import { checkedOptions, isDryRun } from '../../../messaging/verb-options.ts';
import { deadLetterKind } from '../../../schemas/dead-letter.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import { repairableWork } from '../../machines/index.ts';
import {
  type ActorResponse,
  commitFailedError,
  OutsideWriter,
  objectRevisionOf,
  recordIn,
  throwNoLeader,
} from '../../runtime/index.ts';
import { type ActionSubresource, subresourcesOf } from '../definition/definition.ts';
import { isOutcomeOnly } from '../history/changes.ts';
import { checkHosted } from '../registry/hosted-kinds.ts';
import type { ResourceHost } from '../registry/registry.ts';
import { YIELD } from './actor-control.ts';
import { checkStored, isUnmet } from './condition.ts';
import { type LetterRange, nextLetters, type QueuedLetter } from './letter-queue.ts';
import { receiverOf } from './letter-receiver.ts';
import { askOwner, type OperationRequest } from './operate.ts';

/** A reply follows this soon, even if dead letters are left, so that the client does not repeat its request. */
const REPLY_MS = 2_000;
const SETTLE_CHECK_MS = 50;

type Redelivered = Pick<RepairResult, 'messages' | 'skipped' | 'callerLeft' | 'continue'>;

/** Errors: `BAD_REQUEST`, `NOT_FOUND`, `CONFLICT`, `NO_HOST`, `STEP_FAILED`, `UNSUPPORTED`, and those of the store. */
export async function repair(host: ResourceHost, request: OperationRequest): Promise<ActorResponse> {
  const { operation, body } = request;
  const { continue: token } = checkedOptions(operation, body, operation === 'retry' ? ['continue'] : []);
  const untilMs = host.world.clock.monotonic() + REPLY_MS;
  // A message that fails again becomes a later dead letter, which this `retry` leaves alone.
  const upTo = token === undefined ? await host.bucket.lastRevision().catch(throwNoLeader) : undefined;
  const range = upTo === undefined ? rangeIn(token) : { after: 0, upTo };
  const found = token === undefined ? await repairWork(host, request) : 0;
  const work = found ?? 0;
  const letters: Redelivered =
    operation === 'retry'
      ? await redeliver(host, request, range, work > 0, untilMs)
      : { messages: 0, skipped: 0 };
  // The receiver of a dead letter need not exist.
  if (found === undefined && letters.messages + letters.skipped === 0 && letters.continue === undefined)
    throw notFound(request.id);
  const value: RepairResult = { apiVersion: 'troupe.dev/v1', kind: 'RepairResult', work, ...letters };
  return { value, headers: { [HEADER.result]: work + letters.messages > 0 ? 'configured' : 'unchanged' } };
}

function rangeIn(token: unknown): LetterRange {
  const [, after, upTo] = /^(\d{1,16})-(\d{1,16})$/.exec(String(token)) ?? [];
  if (upTo) return { after: Number(after), upTo: Number(upTo) };
  throw new TroupeError('BAD_REQUEST', 'continue: Invalid value: it is not from a reply to retry');
}

function entryOf({ bucket }: ResourceHost, { id }: OperationRequest): Promise<Entry | undefined> {
  return bucket.get(keyOf(id), { confirmed: true }).catch(throwNoLeader);
}

/** Undefined if the actor does not exist. */
async function repairWork(host: ResourceHost, request: OperationRequest): Promise<number | undefined> {
  const policy = { maxAttempts: host.limits.commitAttempts, retryIf: onCodes('STALE_REVISION') };
  try {
    return await retry(policy, undefined, async (attempt) => {
      if (attempt > 0) await askOwner(host, request, { type: YIELD }).catch(() => {});
      return repairStored(host, request);
    });
  } catch (error) {
    throw hasCode(error, 'STALE_REVISION') ? commitFailedError(keyOf(request.id), error) : error;
  }
}

async function repairStored(host: ResourceHost, request: OperationRequest): Promise<number | undefined> {
  const { operation, kind, id, message } = request;
  const entry = await entryOf(host, request);
  const record = entry && recordIn(entry);
  if (!record && operation === 'cancel') throw notFound(id);
  if (record?.actor.isPaused)
    throw new TroupeError(
      'CONFLICT',
      `${kind.kind} "${id.name}" is paused; "troupe actor resume" continues it`,
    );
  const work = record ? repairableWork(record, message.event.type) : 0;
  const writer = new OutsideWriter(host, keyOf(id), entry, message);
  const isCancel = operation === 'cancel';
  const earlier = work === 0 || isCancel ? writer.earlierRevision() : undefined;
  if (isCancel && earlier !== undefined && (await hasFoundNoWork(host, request, earlier))) return 0;
  if (work === 0) {
    // An earlier copy of this request has ended the failure.
    if (earlier !== undefined) return 1;
    checkStored(kind, message, entry);
    // Without a stored outcome, a delayed copy would give up work that fails after this reply.
    if (record && isCancel && mayHaveDuplicates(message.origin.identity) && !isDryRun(message.options)) {
      const objectRevision = objectRevisionOf({ record, revision: entry.revision });
      await writer.store({ ...record, actor: { ...record.actor, objectRevision } }, true);
    }
    return record && 0;
  }
  if (isDryRun(message.options)) return work;
  await host.router.ask(id, message.event, {
    from: 'api',
    id: message.id,
    identity: message.origin.identity,
    user: message.user,
    options: { wants: 'nothing', condition: message.options?.condition },
    onNoResponders: () => checkHosted(host.world.bus, host.subjects, kind),
  });
  return work;
}

/** `revision` has stored the outcome of an earlier copy of the request. */
async function hasFoundNoWork(
  { bucket }: ResourceHost,
  { id }: OperationRequest,
  revision: number,
): Promise<boolean> {
  const entry = await bucket.getRevision(keyOf(id), revision).catch(throwNoLeader);
  return entry !== undefined && isOutcomeOnly(entry) && !recordIn(entry)?.actor.stuck;
}

async function redeliver(
  host: ResourceHost,
  request: OperationRequest,
  range: LetterRange,
  hasContinued: boolean,
  untilMs: number,
): Promise<Redelivered> {
  const { clock } = host.world;
  const isDry = isDryRun(request.message.options);
  const { letters, end } = await nextLetters(host, request.id, range);
  if (hasContinued && !isDry && letters.length > 0) await untilSettled(host, request, untilMs);
  const counts: { messages: number; skipped: number; callerLeft?: number } = { messages: 0, skipped: 0 };
  for (const letter of letters) {
    const { type } = await receiverOf(host.bucket, letter.object);
    if (type !== 'ended') {
      // What the `retry` has applied can itself make the actor stop matching.
      const condition = hasContinued || counts.messages > 0 ? undefined : request.message.options?.condition;
      const isSent =
        letter.isRetried && type !== 'unknown' && (isDry || (await send(host, request, letter, condition)));
      counts[isSent ? 'messages' : 'skipped'] += 1;
      if (isSent && letter.object.spec!.callerLeft) counts.callerLeft = (counts.callerLeft ?? 0) + 1;
    }
    if (clock.monotonic() > untilMs) return { ...counts, continue: `${letter.order}-${range.upTo}` };
  }
  return end < range.upTo ? { ...counts, continue: `${end}-${range.upTo}` } : counts;
}

/** The messages have arrived after the failed work, so they are usually meant for the state that follows it. */
async function untilSettled(host: ResourceHost, request: OperationRequest, untilMs: number): Promise<void> {
  const { clock } = host.world;
  for (let ms = SETTLE_CHECK_MS; clock.monotonic() + ms < untilMs; ms *= 2) {
    const entry = await entryOf(host, request);
    if (!entry || recordIn(entry)?.actor.settled !== false) return;
    await clock.sleep(ms);
  }
}

/** Resolves to false if the actor does not accept the message. After an exception, later ones must not overtake it. */
async function send(
  host: ResourceHost,
  { message }: OperationRequest,
  { id }: QueuedLetter,
  condition: unknown,
): Promise<boolean> {
  const verbs = new Map(subresourcesOf(host.registry.get(deadLetterKind.plural)!));
  const { perform } = verbs.get('redeliver') as ActionSubresource;
  try {
    await perform(id, undefined, host, { user: message.user, options: { condition, isRetry: true } });
    return true;
  } catch (thrown) {
    const error = asTroupeError(thrown);
    // Another attempt has redelivered it.
    if (error.code === 'NOT_FOUND' && error.details.name === id.name) return true;
    // It has just ended with its actor.
    if (error.code === 'GONE' && error.details.name === id.name) return false;
    if (
      !isRefusal(error) ||
      isUnmet(error) ||
      ['STEP_FAILED', 'FORBIDDEN', 'NO_HOST', 'GONE'].includes(error.code)
    )
      throw error;
    return false;
  }
}

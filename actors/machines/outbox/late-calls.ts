// The calls of failed work that its stored failure lacks. The record keeps them until `retry` continues it. Pure.
//
// A call that was still in the outbox gets its outcome after the failure. A handler whose error a calling actor has got
// has no stored failure at all. The `retry` of that caller starts it again with the same ref, and these calls serve if
// the error had no room for them (handlers/failed-runs.ts).

import { statusOf } from '../../../messaging/envelope.ts';
import { acceptedWithoutResult } from '../../../messaging/outcome.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import type {
  ActorRecord,
  Call,
  DeliveryResult,
  EventMessage,
  LateCall,
  NewMessage,
  StoredOutbox,
} from '../../runtime/index.ts';
import type { CallNote } from '../definition/outbox-protocol.ts';
import { fateOf } from '../record/fate.ts';
import { callLogOf, withoutFailedCalls, withoutPacks } from '../record/stored-calls.ts';
import { bytesOf, callId, callOf } from '../record/stored-outbox.ts';
import { failedRunIn } from '../xstate/causes.ts';
import { isRunActive, runOfInvocation } from './runs.ts';

/** Each commit writes them. */
const MAX_BYTES = 32 * 1024;
/** As long as a dead letter is kept by default. */
const RETENTION_MS = 30 * 24 * 3_600_000;

const KEPT = 'it failed after its caller and became a dead letter of its own, so no retry gets its result';

type Calls = NonNullable<StoredOutbox['calls']>;
type LateCalls = StoredOutbox['lateCalls'];

/** Adds the calls of the work that fails in the commit of `record`, and drops those that have expired. */
export function lateCallsAfter(
  { lateCalls, messages = [], calls = {} }: StoredOutbox,
  record: ActorRecord,
  sent: readonly NewMessage[],
  nowMs: number,
  notes: readonly CallNote[] = [],
): LateCalls {
  const [failure] = sent.flatMap((one) =>
    'to' in one && one.failure?.run && !one.failure.review ? one.failure : [],
  );
  const hasFailed = failure !== undefined || record.actor.machine?.status === 'error';
  if (!hasFailed && !(lateCalls && lateCalls[0]!.untilMs <= nowMs)) return lateCalls;
  const isCalled = failure?.from === 'actor' && fateOf(failure) === 'awaited' && !failure.isRefusal;
  const queued = messages
    .flatMap((message) => callOf(message) ?? [])
    .filter(({ run }) => hasFailed && calls[run]);
  const awaited = new Set(failure?.isRefusal && notes.filter((one) => one.isAwaited).map(({ name }) => name));
  const added = isCalled
    ? callsOfHandler(calls)
    : queued.map((call) => ({
        call,
        hasEnded: failure?.isRefusal,
        ...(awaited.has(call.name) && { wasAwaited: true as const }),
      }));
  return newest([
    ...(lateCalls ?? []).filter(({ untilMs }) => untilMs > nowMs),
    ...added.map((one) => ({ ...one, untilMs: nowMs + RETENTION_MS })),
  ]);
}

/** Each call of a handler has a name of its own. */
function callsOfHandler(calls: Calls): Omit<LateCall, 'untilMs'>[] {
  return Object.entries(calls).flatMap(([run, logs]) =>
    Object.entries(withoutFailedCalls(withoutPacks(logs))).map(
      ([name, { results, label, isQuery, run: ofReceiver }]) => ({
        call: { run, name, index: 0 },
        result: results?.[0],
        label,
        isQuery,
        run: ofReceiver,
      }),
    ),
  );
}

/** The calls to restore if the handler of `record` has failed before, and its caller has called it again. */
export function callsOfRepeatedHandler(
  { lateCalls = [] }: StoredOutbox,
  record: ActorRecord,
): Calls | undefined {
  const own = lateCalls.filter(({ call }) => isRunActive(record, call.run));
  const logs = own.map(({ call, label, isQuery, run }) => [
    call.name,
    run ? { count: 0, label, run } : { count: 1, wasOpen: true, label, isQuery },
  ]);
  return own[0] && { [own[0].call.run]: Object.fromEntries(logs) };
}

/** Follows the failure whose client has got the error. That error names the calls that were on their way. */
export function withEndedRun(lateCalls: LateCalls, { failure }: EventMessage): LateCalls {
  const run =
    lateCalls && failure!.run && orElse(undefined, () => runOfInvocation(failedRunIn(failure!.run!).ref));
  return lateCalls?.map((one) =>
    one.call.run === run && !one.hasEnded ? { ...one, hasEnded: true, wasAwaited: true } : one,
  );
}

/** True for a call of failed work. If the call fails too, the `retry` of that work makes it again. */
export function isOfFailedWork(outbox: StoredOutbox | undefined, call: Call): boolean {
  return outbox?.lateCalls?.some((one) => !one.hasEnded && callId(one.call) === callId(call)) === true;
}

/**
 * The failure of a deleted actor, with the outcomes that would be lost with its record. Errors: `UNAVAILABLE` until
 * they have arrived.
 */
export function withLateOutcomes(message: EventMessage, outbox: StoredOutbox): EventMessage {
  const failure = message.failure!;
  if (!failure.run || failure.review || !outbox.lateCalls) return message;
  const failed = failedRunIn(failure.run);
  const run = runOfInvocation(failed.ref);
  if (outbox.messages?.some((one) => callOf(one)?.run === run))
    throw new TroupeError('UNAVAILABLE', 'its dead letter waits for the outcomes of its calls');
  const calls = failed.calls && withRestoredCalls(outbox, { [run]: failed.calls }).calls![run];
  return { ...message, failure: { ...failure, run: JSON.stringify({ ...failed, calls }) } };
}

/** A call that `isKept` is applied by the `retry` of its own dead letter, so its work must not make it again. */
export function withLateResult(
  lateCalls: LateCalls,
  call: Call,
  result: DeliveryResult,
  isKept = false,
): LateCalls {
  const late = lateCalls?.find((one) => callId(one.call) === callId(call));
  if (!late) return lateCalls;
  const outcome = isKept ? { refusal: statusOf(acceptedWithoutResult(KEPT)) } : result;
  return newest(lateCalls!.map((one) => (one === late ? { ...late, result: outcome } : one)));
}

/** The calls for a failure to store. Those that still wait for a reply are marked. */
export function callsAtFailure({ calls, messages = [] }: Partial<StoredOutbox> = {}): StoredOutbox['calls'] {
  if (!calls) return undefined;
  const marked = Object.fromEntries(Object.entries(calls).map(([run, logs]) => [run, { ...logs }]));
  for (const message of messages) {
    const call = 'to' in message && message.wants === 'reply' && message.call;
    const log = call && marked[call.run]?.[call.name];
    if (log) marked[call.run]![call.name] = { ...log, wasOpen: true };
  }
  return marked;
}

/** Adds the calls of failed runs that continue, with the outcomes that have arrived since. */
export function withRestoredCalls(outbox: StoredOutbox, restored: StoredOutbox['calls'] = {}): StoredOutbox {
  const { lateCalls = [] } = outbox;
  const calls = { ...outbox.calls, ...restored };
  for (const { call, result } of lateCalls) {
    const log = result && restored[call.run] && callLogOf(calls[call.run], call.name);
    if (!log) continue;
    const results = { ...log.results, [call.index]: result };
    calls[call.run] = { ...calls[call.run], [call.name]: { ...log, results } };
  }
  for (const run in restored) if (calls[run] !== restored[run]) calls[run] = withoutFailedCalls(calls[run]!);
  return { ...outbox, calls, lateCalls: newest(lateCalls.filter(({ call }) => !restored[call.run])) };
}

/** The calls of the last run keep their names before their results, since a call without its name is made again. */
function newest(given: readonly LateCall[]): LateCalls {
  const isOfLast = ({ call }: LateCall) => call.run === given.at(-1)!.call.run;
  let excess = bytesOf(given.filter(isOfLast)) - MAX_BYTES;
  const all = given.map((one) => {
    if (excess <= 0 || !one.result || !isOfLast(one)) return one;
    excess -= bytesOf(one.result);
    return { ...one, result: undefined };
  });
  let bytes = 0;
  const dropped = all.findLastIndex((one) => {
    bytes += bytesOf(one);
    return bytes > MAX_BYTES;
  });
  return dropped + 1 < all.length ? all.slice(dropped + 1) : undefined;
}

// The calls of failed work that its stored failure lacks. The record keeps them until `retry` continues it. Pure.
//
// A call that was still in the outbox gets its outcome after the failure. A handler whose error a calling actor has got
// has no stored failure at all, and the `retry` of that caller starts it again with the same ref.

import { statusOf } from '../../../messaging/envelope.ts';
import { acceptedWithoutResult } from '../../../messaging/outcome.ts';
import type {
  ActorRecord,
  Call,
  DeliveryResult,
  LateCall,
  NewMessage,
  StoredOutbox,
} from '../../runtime/index.ts';
import { fateOf } from '../record/fate.ts';
import { callLogOf, withoutFailedCalls, withoutPacks } from '../record/stored-calls.ts';
import { bytesOf, callId, callOf } from '../record/stored-outbox.ts';
import { isRunActive } from './runs.ts';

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
): LateCalls {
  const [failure] = sent.flatMap((one) => ('to' in one && one.failure?.run ? one.failure : []));
  const hasFailed = failure !== undefined || record.actor.machine?.status === 'error';
  if (!hasFailed && !(lateCalls && lateCalls[0]!.untilMs <= nowMs)) return lateCalls;
  const isCalled = failure?.from === 'actor' && fateOf(failure) === 'awaited' && !failure.isRefusal;
  const queued = messages
    .flatMap((message) => callOf(message) ?? [])
    .filter(({ run }) => hasFailed && calls[run]);
  const added = isCalled ? callsOfHandler(calls) : queued.map((call) => ({ call }));
  return newest([
    ...(lateCalls ?? []).filter(({ untilMs }) => untilMs > nowMs),
    ...added.map((one) => ({ ...one, untilMs: nowMs + RETENTION_MS })),
  ]);
}

/** Each call of a handler has a name of its own. */
function callsOfHandler(calls: Calls): Omit<LateCall, 'untilMs'>[] {
  return Object.entries(calls).flatMap(([run, logs]) =>
    Object.entries(withoutFailedCalls(withoutPacks(logs))).map(([name, { results }]) => ({
      call: { run, name, index: 0 },
      result: results?.[0],
    })),
  );
}

/** The calls to restore if the handler of `record` has failed before, and its caller has called it again. */
export function callsOfRepeatedHandler(
  { lateCalls = [] }: StoredOutbox,
  record: ActorRecord,
): Calls | undefined {
  const own = lateCalls.filter(({ call }) => isRunActive(record, call.run));
  const logs = own.map(({ call }) => [call.name, { count: 1, wasOpen: true }]);
  return own[0] && { [own[0].call.run]: Object.fromEntries(logs) };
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

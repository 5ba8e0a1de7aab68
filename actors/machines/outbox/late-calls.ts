// The outcomes of calls that were still in the outbox when their handler or machine failed. The failure has stored its
// calls by then, so the record keeps these outcomes until `retry` continues that work. Pure.

import { statusOf } from '../../../messaging/envelope.ts';
import { acceptedWithoutResult } from '../../../messaging/outcome.ts';
import type { Call, DeliveryResult, LateCall, StoredOutbox } from '../../runtime/index.ts';
import { callLogOf, withoutFailedCalls } from '../record/stored-calls.ts';
import { bytesOf, callId, callOf } from '../record/stored-outbox.ts';

/** Each commit writes them. A call whose outcome is not kept is still not made again. */
const MAX_BYTES = 32 * 1024;
/** As long as a dead letter is kept by default. */
const RETENTION_MS = 30 * 24 * 3_600_000;

const KEPT = 'it failed after its caller and became a dead letter of its own, so no retry gets its result';

type LateCalls = StoredOutbox['lateCalls'];

/** Adds the queued calls of the runs that have just failed, and drops those that have expired. */
export function lateCallsAfter(
  outbox: StoredOutbox,
  failedRuns: readonly string[],
  nowMs: number,
): LateCalls {
  const { lateCalls, messages = [] } = outbox;
  if (failedRuns.length === 0 && !(lateCalls && lateCalls[0]!.untilMs <= nowMs)) return lateCalls;
  const added = messages
    .flatMap((message) => callOf(message) ?? [])
    .filter(({ run }) => failedRuns.includes(run))
    .map((call) => ({ call, untilMs: nowMs + RETENTION_MS }));
  return newest([...(lateCalls ?? []).filter(({ untilMs }) => untilMs > nowMs), ...added]);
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
  const kept = bytesOf(outcome) <= MAX_BYTES / 2 ? [{ ...late, result: outcome }] : [];
  return newest(lateCalls!.flatMap((one) => (one === late ? kept : one)));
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

function newest(all: readonly LateCall[]): LateCalls {
  let bytes = 0;
  const dropped = all.findLastIndex((one) => {
    bytes += bytesOf(one);
    return bytes > MAX_BYTES;
  });
  return dropped + 1 < all.length ? all.slice(dropped + 1) : undefined;
}

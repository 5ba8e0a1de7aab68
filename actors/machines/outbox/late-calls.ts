// The outcomes of calls that were still in the outbox when their handler or machine failed. The failure has stored its
// calls by then, so the record keeps these outcomes until `retry` continues that work. Pure.

import { statusOf } from '../../../messaging/envelope.ts';
import { acceptedWithoutResult } from '../../../messaging/outcome.ts';
import { fromStatus } from '../../../schemas/errors.ts';
import type { Call, DeliveryResult, LateCall, StoredOutbox } from '../../runtime/index.ts';
import { type CallLogs, callLogOf } from '../record/stored-calls.ts';
import { bytesOf, callId, callOf } from '../record/stored-outbox.ts';

/** Each commit writes them. A call whose outcome is not kept is still not made again. */
const MAX_BYTES = 32 * 1024;
/** As long as a dead letter is kept by default. */
const RETENTION_MS = 30 * 24 * 3_600_000;

const KEPT = 'it failed while no caller waited, and has become a dead letter';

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

export function withLateResult(lateCalls: LateCalls, call: Call, result: DeliveryResult): LateCalls {
  const late = lateCalls?.find((one) => callId(one.call) === callId(call));
  if (!late) return lateCalls;
  const outcome = isKept(result) ? { refusal: statusOf(acceptedWithoutResult(KEPT)) } : result;
  const kept = bytesOf(outcome) <= MAX_BYTES / 2 ? [{ ...late, result: outcome }] : [];
  return newest(lateCalls!.flatMap((one) => (one === late ? kept : one)));
}

/** True if the call has become a dead letter that `retry` applies, so that its work must not make it again. */
function isKept({ refusal }: DeliveryResult): boolean {
  if (!refusal) return false;
  const { code, details } = fromStatus(refusal);
  return code === 'CONFLICT' ? details.cancelled === true : !details.applied;
}

/** Marks the calls of a failed run that are still in the outbox. */
export function withOpenCalls(logs: CallLogs, { messages = [] }: StoredOutbox, run: string): CallLogs {
  const marked = { ...logs };
  for (const call of messages.map(callOf))
    if (call?.run === run && logs[call.name]) marked[call.name] = { ...logs[call.name]!, wasOpen: true };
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

// Names the calls of a run that have changed other actors, for errors and for the list of failures. Pure.

import { fromToken, idOfKey } from '../../../messaging/identity.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { MAX_NAMED_CALLS, type NamedCall, type NamedCalls } from '../../../schemas/dead-letter.ts';
import { fromStatus, hasCode } from '../../../schemas/errors.ts';
import type { CallLabel, CallLog, DeliveryResult } from '../../runtime/index.ts';
import { type CallLogs, withoutPacks } from './stored-calls.ts';

const MAX_MESSAGE_LENGTH = 200;
/** They are part of an error, which must fit in a reply. */
const MAX_NAMED_BYTES = 4 * 1024;

export interface ListedCall extends Pick<NamedCall, 'outcome' | 'message'> {
  /** A call without a label is only counted. */
  readonly label?: CallLabel;
}

/** The error of a call that is certain not to be applied. */
export function errorIn(result: DeliveryResult | undefined): Error | undefined {
  const error = result?.refusal && fromStatus(result.refusal);
  return error && (!error.details.applied || error.details.run !== undefined) ? error : undefined;
}

/** A handler that awaits several calls refuses at the first refusal, so further ones need no review. */
export function isRefused(error: unknown): boolean {
  return hasCode(error, 'CONFLICT') && error.details.refused === true;
}

/** The calls of a handler that are applied, or may be, except queries and those that `repeated` names. */
export function appliedCalls(logs: CallLogs | undefined, repeated?: ReadonlySet<string>): ListedCall[] {
  const calls: ListedCall[] = [];
  const all = logs ? withoutPacks(logs) : {};
  // Each call of a handler has a name of its own.
  for (const name in all)
    if (all[name]!.count === 1 && !repeated?.has(name)) calls.push(...appliedFrom(all[name]!, 0));
  return calls;
}

/** The same for the calls of one name, from this index on. */
export function appliedFrom({ count, label, isQuery, results }: CallLog, first: number): ListedCall[] {
  const calls: ListedCall[] = [];
  for (let index = first; index < count && !isQuery; index += 1) {
    const result = results?.[index];
    if (!errorIn(result)) calls.push({ label, outcome: result && !result.refusal ? 'applied' : 'unknown' });
  }
  return calls;
}

/** Undefined if there are no calls. */
export function namedCalls(all: readonly ListedCall[]): NamedCalls | undefined {
  if (all.length === 0) return undefined;
  const calls: NamedCall[] = [];
  let bytes = 0;
  for (const { label, outcome, message } of all) {
    if (!label) continue;
    const { plural, namespace, name } = idOfKey(label.to);
    const receiver = { kind: fromToken(plural), namespace, id: idOf({ metadata: { name } }) };
    const call = {
      ...receiver,
      method: label.method,
      outcome,
      ...(message && { message: message.slice(0, MAX_MESSAGE_LENGTH) }),
    };
    bytes += Buffer.byteLength(JSON.stringify(call));
    if (bytes > MAX_NAMED_BYTES || calls.push(call) === MAX_NAMED_CALLS) break;
  }
  return { calls, ...(calls.length < all.length && { moreCalls: all.length - calls.length }) };
}

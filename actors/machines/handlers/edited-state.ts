// A handler works on a copy of the state, so its result would undo an operator's edit that was stored meanwhile. Pure.

import { sameJson } from '../../../schemas/json.ts';
import type { ActorRecord } from '../../runtime/index.ts';
import { handlersContextOf, type Returned } from '../record/stored-call.ts';
import { fromJson, toJson } from '../xstate/json.ts';

type Fields = Record<string, unknown>;

/**
 * The result with the fields that were edited since `started`; the same result if there are none. Undefined if the
 * handler has also changed one of them, and so must run again.
 */
export function withEdits(
  result: Returned,
  started: ActorRecord,
  current: ActorRecord,
): Returned | undefined {
  const before = handlersContextOf(started).state as Fields;
  const after = handlersContextOf(current).state as Fields;
  if (sameJson(before, after)) return result;
  const returned: Fields = JSON.parse(JSON.stringify(toJson(result.state, 'state', () => {})));
  for (const field of Object.keys({ ...before, ...after })) {
    if (sameJson(before[field], after[field])) continue;
    if (!sameJson(before[field], returned[field])) return undefined;
    if (Object.hasOwn(after, field)) returned[field] = after[field];
    else delete returned[field];
  }
  return { ...result, state: fromJson(returned, () => {}) as object };
}

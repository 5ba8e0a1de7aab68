// The causes that keep a user's actor from proceeding, as its record stores them, and the condition that shows them.
// Pure.

import { STUCK } from '../../../schemas/custom/stuck.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { ActorRecord, StuckCause } from '../../runtime/index.ts';

/** Sets the causes, and shows the oldest as the condition. Without causes, it removes both. */
export function withStuck({ object, actor }: ActorRecord, causes: readonly StuckCause[]): ActorRecord {
  const stuck = causes.length > 0 ? causes : undefined;
  return { object: withCondition(object, STUCK, causes[0]), actor: { ...actor, stuck } };
}

/** Sets the kernel's condition of this type to `True`. Without a cause, it removes the condition. */
export function withCondition(
  object: KubeObject,
  type: string,
  cause?: Omit<StuckCause, 'source' | 'reason'> & { readonly reason: string },
): KubeObject {
  const { conditions: given, ...fields } = (object.status ?? {}) as { conditions?: unknown };
  // The status of a user's kind has no schema, so `conditions` can be anything.
  const others = Array.isArray(given) ? given.filter((one) => one?.type !== type) : [];
  if (!cause) {
    if (!Array.isArray(given) || others.length === given.length) return object;
    return { ...object, status: others.length > 0 ? { ...fields, conditions: others } : fields };
  }
  const { reason, message, since: lastTransitionTime, stack } = cause;
  const condition = { type, status: 'True', reason, message, lastTransitionTime, ...(stack && { stack }) };
  return { ...object, status: { ...fields, conditions: [...others, condition] } };
}

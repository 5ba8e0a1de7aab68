// The condition of a user's actor that cannot proceed.
import type { KubeObject } from '../object.ts';

export const STUCK = 'Stuck';

export interface StuckCondition {
  readonly type: typeof STUCK;
  readonly status: 'True';
  readonly reason: string;
  readonly message: string;
  readonly lastTransitionTime: string;
  /** The stack of the exception, if one is the cause. */
  readonly stack?: string;
  /** The ID of the release in which the work failed. */
  readonly release?: string;
  /** The user's name of the work: an invocation, a handler, an effect, a timer or an event. */
  readonly name?: string;
}

/** Undefined for an actor that can proceed. Lists select the others with the field selector `stuck=true`. */
export function stuckConditionOf({ status }: KubeObject): StuckCondition | undefined {
  if (!Array.isArray(status?.conditions)) return undefined;
  return status.conditions.find((one) => one?.type === STUCK && one.status === 'True');
}

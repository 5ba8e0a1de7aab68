// The deadlines of a Pod actor that outlast its states: eviction by a taint, deletion of an orphan, and update retries.
import { cancel, raise } from 'xstate';
import type { AnyType } from '../../schemas/any.ts';
import type { PodContext } from './context.ts';
import { ORPHAN_MS } from './disruption.ts';

const UPDATE_RETRY_MS = 5_000;

/** The `enqueue` of `enqueueActions`. */
type Enqueue = (action: AnyType) => void;

/** Sets the deadline by which the taints of its node drive the pod away; undefined: there is none. */
export function armEviction(leavesAt: number | undefined, at: number, enqueue: Enqueue): void {
  enqueue(cancel('eviction.due'));
  if (leavesAt !== undefined) enqueue(due('eviction.due', Math.max(0, leavesAt - at)));
}

export function armUpdate(enqueue: Enqueue): void {
  enqueue(due('update.due', UPDATE_RETRY_MS));
}

export function armOrphan(before: PodContext, after: PodContext, enqueue: Enqueue): void {
  const isGone = after.node?.exists === false;
  if (isGone === (before.node?.exists === false)) return;
  enqueue(isGone ? due('orphan.due', ORPHAN_MS) : cancel('orphan.due'));
}

/** A deadline that belongs to no state of its own: its event bears its name. */
const due = (type: 'eviction.due' | 'orphan.due' | 'update.due', delay: number) =>
  raise({ type }, { id: type, delay });

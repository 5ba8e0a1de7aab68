// The deadlines of a Pod actor that outlast its states: eviction by a taint, deletion of an orphan, and update retries.
import { cancel, raise } from 'xstate';
import type { AnyType } from '../../schemas/any.ts';
import type { PodContext } from './context.ts';
import { ORPHAN_GRACE_MS } from './disruption.ts';

const UPDATE_RETRY_MS = 5_000;

/** The `enqueue` of `enqueueActions`. */
type Enqueue = (action: AnyType) => void;

/** Sets the timer for taint-based eviction, or cancels it if the deadline is undefined. */
export function setEvictionTimer(leavesAt: number | undefined, at: number, enqueue: Enqueue): void {
  enqueue(cancel('eviction.due'));
  if (leavesAt !== undefined) enqueue(due('eviction.due', Math.max(0, leavesAt - at)));
}

export function armUpdate(enqueue: Enqueue): void {
  enqueue(due('update.due', UPDATE_RETRY_MS));
}

export function setOrphanTimer(before: PodContext, after: PodContext, enqueue: Enqueue): void {
  const isGone = after.node?.exists === false;
  if (isGone === (before.node?.exists === false)) return;
  enqueue(isGone ? due('orphan.due', ORPHAN_GRACE_MS) : cancel('orphan.due'));
}

/** Starts a timer that is independent of the current state. The timer's ID is also its event type. */
const due = (type: 'eviction.due' | 'orphan.due' | 'update.due', delay: number) =>
  raise({ type }, { id: type, delay });

// The deadlines of a Pod actor that outlast its states: eviction by a taint, deletion of an orphan, and update retries.
import { cancel, raise } from 'xstate';
import type { AnyType } from '../../schemas/any.ts';
import type { PodContext } from './context.ts';
import { ORPHAN_GRACE_MS } from './disruption.ts';

const UPDATE_RETRY_MS = 5_000;

/** The `enqueue` of `enqueueActions`. */
type Enqueue = (action: AnyType) => void;

/** Sets the timer for taint-based eviction, or cancels it if the deadline is undefined. */
export function setEvictionTimer(evictAt: number | undefined, at: number, enqueue: Enqueue): void {
  enqueue(cancel('eviction.due'));
  if (evictAt !== undefined) enqueue(startTimer('eviction.due', Math.max(0, evictAt - at)));
}

export function setUpdateTimer(enqueue: Enqueue): void {
  enqueue(startTimer('update.due', UPDATE_RETRY_MS));
}

export function setOrphanTimer(before: PodContext, after: PodContext, enqueue: Enqueue): void {
  const isNodeDeleted = after.node?.exists === false;
  if (isNodeDeleted === (before.node?.exists === false)) return;
  enqueue(isNodeDeleted ? startTimer('orphan.due', ORPHAN_GRACE_MS) : cancel('orphan.due'));
}

/** Starts a timer that is independent of the current state. The timer's ID is also its event type. */
const startTimer = (type: 'eviction.due' | 'orphan.due' | 'update.due', delay: number) =>
  raise({ type }, { id: type, delay });

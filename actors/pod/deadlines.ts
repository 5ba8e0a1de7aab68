// The deadlines of a Pod actor that outlast its states: eviction by a taint, deletion of an orphan, and update retries.
import { cancel, raise } from 'xstate';
import type { PodContext } from './context.ts';
import { ORPHAN_GRACE_MS } from './disruption.ts';

const UPDATE_RETRY_MS = 5_000;

type Timer = 'eviction.due' | 'orphan.due' | 'update.due';

/** An action that starts or cancels a timer. It reads none of its arguments. */
type TimerAction = (args: unknown, params: unknown) => void;

/** The `enqueue` of `enqueueActions`. */
type Enqueue = (action: TimerAction) => void;

/** Sets the timer for taint-based eviction, or cancels it if the deadline is undefined. */
export function setEvictionTimer(evictAt: number | undefined, at: number, enqueue: Enqueue): void {
  enqueue(cancelTimer('eviction.due'));
  if (evictAt !== undefined) enqueue(startTimer('eviction.due', Math.max(0, evictAt - at)));
}

export function setUpdateTimer(enqueue: Enqueue): void {
  enqueue(startTimer('update.due', UPDATE_RETRY_MS));
}

export function setOrphanTimer(before: PodContext, after: PodContext, enqueue: Enqueue): void {
  const isNodeDeleted = after.node?.exists === false;
  if (isNodeDeleted === (before.node?.exists === false)) return;
  enqueue(isNodeDeleted ? startTimer('orphan.due', ORPHAN_GRACE_MS) : cancelTimer('orphan.due'));
}

/** Starts a timer that is independent of the current state. The timer's ID is also its event type. */
const startTimer = (type: Timer, delay: number) => raise({ type }, { id: type, delay }) as TimerAction;

const cancelTimer = (type: Timer) => cancel(type) as TimerAction;

// Timers of a workload that belong to no state, such as a progress deadline or the next scheduled time.

/** The part of xstate's `enqueue` that sets timers. */
interface Timers<Type> {
  cancel(id: string): void;
  raise(event: { type: Type; at: number }, options: { id: string; delay: number }): void;
}

/** Replaces the timer of the event `type`. Times are epoch milliseconds; without `dueAt` it is only cancelled. */
export function setDeadline<const Type extends string>(
  enqueue: Timers<NoInfer<Type>>,
  type: Type,
  dueAt: number | undefined,
  at: number,
): void {
  enqueue.cancel(type);
  if (dueAt !== undefined) enqueue.raise({ type, at }, { id: type, delay: Math.max(0, dueAt - at) });
}

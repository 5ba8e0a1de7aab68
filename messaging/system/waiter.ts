// Lets a running handler or promise know when it waits for another actor, so that a deadlock can be found.
// A client has no argument for its caller, so the async context carries it. Only kinds with `concurrency` set one.
import { AsyncLocalStorage } from 'node:async_hooks';

export interface Waiter {
  /** Settles like `result`, once the work may continue. `plural` is the receiver's kind, except for a query. */
  wait<T>(result: Promise<T>, plural: string | undefined): Promise<T>;
  /** The user's function has returned, and only Troupe's own work is left. */
  finish(): void;
}

const current = new AsyncLocalStorage<Waiter | undefined>();

/** Work without a waiter must not inherit that of the work which has caused it. */
export function runAsWaiter(waiter: Waiter | undefined, work: () => void): void {
  if (waiter === current.getStore()) work();
  else current.run(waiter, work);
}

export function currentWaiter(): Waiter | undefined {
  return current.getStore();
}

/** Starts a request to an actor. A request that `start` makes in turn is part of the same wait. */
export function waitForActor<T>(
  start: () => Promise<T>,
  plural?: string,
  waiter = current.getStore(),
): Promise<T> {
  return waiter ? waiter.wait(current.run(undefined, start), plural) : start();
}

// Bounds the requests that the workloads of one host have in flight, so that heartbeats and API clients are still
// served while many pods are created or deleted.
import type { EffectScope } from '../machines/index.ts';

/** Requests that one effect sends together. */
const BATCH = 50;
/** No batch starts while the host has this many requests in flight. */
const MAX_IN_FLIGHT = 500;
/** A workload repeats unfinished effects after this time, so older queued work is dropped. */
export const REPEAT_MS = 20_000;

interface Budget {
  inFlight: number;
  readonly waiting: { readonly size: number; readonly start: () => void }[];
}

/** One budget per host, keyed by the host's stop signal. */
const budgets = new WeakMap<AbortSignal, Budget>();

/** Runs `work` for each item, in batches that are interleaved with those of other workloads. */
export async function inBatches<T>(
  { signal, world: { clock } }: Pick<EffectScope, 'signal' | 'world'>,
  items: readonly T[],
  work: (item: T) => Promise<void>,
): Promise<void> {
  const budget = budgets.get(signal) ?? { inFlight: 0, waiting: [] };
  budgets.set(signal, budget);
  const until = clock.monotonic() + REPEAT_MS;
  for (let from = 0; from < items.length; from += BATCH) {
    const batch = items.slice(from, from + BATCH);
    if (budget.inFlight < MAX_IN_FLIGHT) budget.inFlight += batch.length;
    else await new Promise<void>((start) => budget.waiting.push({ size: batch.length, start }));
    if (signal.aborted || clock.monotonic() > until) return release(budget, batch.length);
    await Promise.all(batch.map((item) => work(item).finally(() => release(budget, 1))));
  }
}

function release(budget: Budget, count: number): void {
  budget.inFlight -= count;
  while (budget.inFlight < MAX_IN_FLIGHT && budget.waiting.length > 0) {
    const { size, start } = budget.waiting.shift()!;
    budget.inFlight += size;
    start();
  }
}

// Runs asynchronous work for each item of a list, with a limit on the calls in flight.

/**
 * Calls `work` for the items in order, with at most `workers` calls in flight. A failed call ends its worker while the
 * others go on, so one bad item does not block the rest, and an outage costs only `workers` calls.
 * Settles when no call is in flight, and rejects with the first error if there was one.
 */
export async function inParallel<T>(
  items: readonly T[],
  workers: number,
  work: (item: T, index: number) => unknown,
): Promise<void> {
  const errors: unknown[] = [];
  const waiting = items.entries();
  const worker = async () => {
    try {
      for (const [index, item] of waiting) await work(item, index);
    } catch (error) {
      errors.push(error);
    }
  };
  await Promise.all(Array.from({ length: workers }, worker));
  if (errors.length > 0) throw errors[0];
}

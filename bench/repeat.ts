// Generates load with a fixed number of requests in flight.
import { inParallel } from '../messaging/parallel.ts';

/** Calls `work` with each number below `count`. */
export function repeat(count: number, inFlight: number, work: (index: number) => unknown): Promise<void> {
  return inParallel(Array.from({ length: count }), inFlight, (_, index) => work(index));
}

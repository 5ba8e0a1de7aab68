// Tracks which processes use each consumer, to tell the consumer of a dead process from one that the program neglects.
import type { ProgramProcess } from '../programs/process.ts';
import { RUN_LIMITS } from './journal.ts';

type Reader = Pick<ProgramProcess, 'ending'>;

const streamOf = (consumer: string): string => consumer.split('/')[0]!;

export class Readers {
  /** By `STREAM/CONSUMER`. */
  readonly #readers = new Map<string, Set<Reader>>();

  add(consumer: string, reader: Reader): void {
    if (this.#readers.size < RUN_LIMITS.operations)
      this.#readers.set(consumer, (this.#readers.get(consumer) ?? new Set<Reader>()).add(reader));
  }

  /** Whether its processes have ended, and a running one reads the stream through a consumer that they never used. */
  isReplaced(consumer: string): boolean {
    const own = [...(this.#readers.get(consumer) ?? [])];
    if (own.length === 0 || own.some(({ ending }) => !ending)) return false;
    return [...this.#readers].some(
      ([name, others]) =>
        streamOf(name) === streamOf(consumer) &&
        !own.some((one) => others.has(one)) &&
        [...others].some(({ ending }) => !ending),
    );
  }
}

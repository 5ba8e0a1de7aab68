// Tracks the highest revision (fence) that each sender has used. A message with a lower one comes from a former owner
// and is rejected. Fences are stored in the record, and kept here for senders whose messages changed nothing.
import { TroupeError } from '../../../schemas/errors.ts';
import type { ActorRecord } from '../store/record/record.ts';

/** The number of senders kept in memory, in addition to those in the record. The least recently seen is evicted. */
const MAX_SENDERS = 256;

export class Fences {
  private readonly seen = new Map<string, number>();

  /** Errors: `STALE_FENCE`. */
  check(from: string, fence: number, record: ActorRecord | undefined): void {
    const { fences = {} } = record?.actor ?? {};
    const stored = Object.hasOwn(fences, from) ? fences[from]! : 0;
    const seen = Math.max(this.seen.get(from) ?? 0, stored);
    if (fence < seen) {
      throw new TroupeError(
        'STALE_FENCE',
        `"${from}" sent stale revision ${fence}; revision ${seen} was already seen`,
      );
    }
    this.seen.delete(from);
    this.seen.set(from, fence);
    if (this.seen.size > MAX_SENDERS) this.seen.delete(this.seen.keys().next().value!);
  }
}

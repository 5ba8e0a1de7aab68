// The recent changes of a view, for watches that resume and for the later pages of a list. Each kind has its own queue,
// and the largest queue is trimmed first, so churn on one kind does not expire the watches of another.
import { TroupeError } from '../../../schemas/errors.ts';
import type { KernelLimits } from '../limits.ts';
import type { Change } from './view-entry.ts';

/** Estimated heap use of a change, apart from its values. */
const OVERHEAD_BYTES = 512;

export interface PastChange extends Change {
  /** When the view received it, by the monotonic clock. */
  readonly atMs: number;
}

interface Queue {
  /** Slots before `head` have been evicted. */
  changes: (PastChange | undefined)[];
  head: number;
  bytes: number;
  /** The revision of the last evicted change. */
  floor: number;
}

/** The backlog options of a view, from the limits of its host. */
export function backlogLimits(limits: KernelLimits): { backlog: number; backlogBytes: number } {
  return { backlog: limits.watchBacklog, backlogBytes: limits.watchBacklogBytes };
}

export class Backlog {
  private readonly maxPerKind: number;
  private readonly maxBytes: number;
  private readonly queues = new Map<string, Queue>();
  private bytes = 0;
  private floor = 0;

  constructor(maxPerKind: number, maxBytes: number) {
    this.maxPerKind = maxPerKind;
    this.maxBytes = maxBytes;
  }

  /** Drops everything; history starts again after `revision`. */
  reset(revision: number): void {
    this.queues.clear();
    this.bytes = 0;
    this.floor = revision;
  }

  push(plural: string, change: PastChange): void {
    const queue = this.queues.get(plural) ?? { changes: [], head: 0, bytes: 0, floor: this.floor };
    this.queues.set(plural, queue);
    queue.changes.push(change);
    queue.bytes += bytesOf(change);
    this.bytes += bytesOf(change);
    if (queue.changes.length - queue.head > this.maxPerKind) this.evict(queue);
    while (this.bytes > this.maxBytes) {
      this.evict([...this.queues.values()].reduce((a, b) => (b.bytes > a.bytes ? b : a)));
    }
  }

  /** The changes of one kind after `revision`, oldest first. Errors: `GONE` when some were evicted. */
  since(plural: string, revision: number): PastChange[] {
    const { changes = [], head = 0, floor = this.floor } = this.queues.get(plural) ?? {};
    if (revision < floor) throw new TroupeError('GONE', `too old resource version: ${revision} (${floor})`);
    let start = changes.length;
    while (start > head && changes[start - 1]!.revision > revision) start -= 1;
    return changes.slice(start) as PastChange[];
  }

  private evict(queue: Queue): void {
    const change = queue.changes[queue.head]!;
    queue.changes[queue.head] = undefined;
    queue.head += 1;
    queue.floor = change.revision;
    queue.bytes -= bytesOf(change);
    this.bytes -= bytesOf(change);
    if (queue.head * 2 < queue.changes.length) return;
    queue.changes = queue.changes.slice(queue.head);
    queue.head = 0;
  }
}

/** The new value is not counted: it is either current, or the old value of a later change. */
function bytesOf({ before }: Change): number {
  return OVERHEAD_BYTES + (before?.sizeBytes ?? 0);
}

// The cleaner's recent copies, for readers that page by position (messaging/copies.ts). They are kept without their
// values and apart from the changes, so a copy never displaces a change.
import type { Entry } from '../../../../messaging/ports.ts';
import { TroupeError } from '../../../../schemas/errors.ts';

/** Estimated heap use of a move, apart from its key. */
const OVERHEAD_BYTES = 128;

/** A value was copied from one position to another. */
export interface Move {
  readonly key: string;
  readonly from: number;
  readonly to: number;
  /** The revision of the value. */
  readonly version: number;
  /** The size of the value. */
  readonly sizeBytes: number;
}

interface Queue {
  readonly moves: Move[];
  /** The highest positions of the evicted moves. */
  readonly evicted: { from: number; to: number };
}

/** Takes a copy as the log has it. */
export function moveOf({ key, revision, replaced, origin, value }: Entry): Move {
  const version = origin!.revision;
  return { key, from: replaced ?? version, to: revision, version, sizeBytes: value.length };
}

export function heapBytesOf({ key }: Move): number {
  return OVERHEAD_BYTES + key.length;
}

export class Moves {
  readonly maxBytes: number;
  private readonly queues = new Map<string, Queue>();
  private bytes = 0;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  push(plural: string, move: Move): void {
    if (!this.queues.has(plural)) this.queues.set(plural, { moves: [], evicted: { from: 0, to: 0 } });
    this.queues.get(plural)!.moves.push(move);
    this.bytes += heapBytesOf(move);
    while (this.bytes > this.maxBytes) this.evict();
  }

  /** False if a move of the kind was evicted. */
  isComplete(plural: string): boolean {
    return !this.queues.get(plural)?.evicted.to;
  }

  /**
   * The moves after `revision` of the values that were after `position`, oldest first. Errors: `GONE` if one of them
   * may have been evicted.
   */
  since(plural: string, revision: number, position = 0): Move[] {
    const queue = this.queues.get(plural);
    if (!queue) return [];
    const { moves, evicted } = queue;
    if (revision < evicted.to && position < evicted.from)
      throw new TroupeError('GONE', `too old resource version: ${revision} (${evicted.to})`);
    const start = moves.findLastIndex(({ to }) => to <= revision) + 1;
    return moves.slice(start).filter(({ from }) => from > position);
  }

  drop(plural: string): void {
    for (const move of this.queues.get(plural)?.moves ?? []) this.bytes -= heapBytesOf(move);
    this.queues.delete(plural);
  }

  clear(): void {
    this.queues.clear();
    this.bytes = 0;
  }

  /** Evicts a sixteenth of the longest queue, because each eviction shifts the rest. */
  private evict(): void {
    const queues = [...this.queues.values()];
    const { moves, evicted } = queues.reduce((a, b) => (b.moves.length > a.moves.length ? b : a));
    for (const move of moves.splice(0, Math.ceil(moves.length / 16))) {
      this.bytes -= heapBytesOf(move);
      evicted.from = Math.max(evicted.from, move.from);
      evicted.to = move.to;
    }
  }
}

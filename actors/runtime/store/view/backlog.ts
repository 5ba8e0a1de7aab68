// The recent changes of a view, for watches that resume and for the later pages of a list. Each kind has its own queue,
// and the largest queue is trimmed first, so churn on one kind does not expire the watches of another.
import { TroupeError } from '../../../../schemas/errors.ts';
import type { RuntimeLimits } from '../../limits.ts';
import { type Move, Moves } from './moves.ts';
import { type Change, pluralOf, type ViewEntry } from './view-entry.ts';

/** Estimated heap use of a change, apart from its values. */
const OVERHEAD_BYTES = 512;

export interface PastChange extends Change {
  /** When the view received it, by the monotonic clock. */
  readonly atMs: number;
  before: ViewEntry | undefined;
  /** True if the key may have had a value that the view had omitted. */
  lacksBefore: boolean;
  bytes: number;
  /** For an erasure: all that is left of the object, if this view has known it. */
  readonly erasedUid?: string | undefined;
}

/** @internal A part of one kind's log. */
export interface Writes {
  readonly changes: readonly Change[];
  readonly moves: readonly Move[];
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
export function backlogLimits(limits: RuntimeLimits): { backlog: number; backlogBytes: number } {
  return { backlog: limits.watchBacklog, backlogBytes: limits.watchBacklogBytes };
}

export class Backlog {
  /** @internal The copies since the same revisions. */
  readonly moves: Moves;
  private readonly maxPerKind: number;
  private readonly maxBytes: number;
  private readonly queues = new Map<string, Queue>();
  private bytes = 0;
  private floor = 0;

  constructor(maxPerKind: number, maxBytes: number) {
    this.maxPerKind = maxPerKind;
    this.maxBytes = maxBytes;
    this.moves = new Moves(maxBytes / 2);
  }

  /** Drops everything; history starts again after `revision`. */
  reset(revision: number): void {
    this.queues.clear();
    this.moves.clear();
    this.bytes = 0;
    this.floor = revision;
  }

  /** The new value counts only if the view may drop it. Otherwise it is current, or the old value of a later change. */
  push(
    plural: string,
    { key, revision, replaced, now, before, isErased }: Change,
    atMs: number,
    isWhole: boolean,
  ): void {
    const queue = this.queues.get(plural) ?? { changes: [], head: 0, bytes: 0, floor: this.floor };
    this.queues.set(plural, queue);
    if (isErased) {
      this.erase(queue, { key, revision, now, before }, atMs);
      return;
    }
    const lacksBefore = !isWhole && !before && replaced !== 0;
    const change = { key, revision, replaced, now, before, atMs, lacksBefore, bytes: 0 };
    queue.changes.push(change);
    this.charge(
      queue,
      change,
      OVERHEAD_BYTES + (before?.sizeBytes ?? 0) + (isWhole ? 0 : (now?.sizeBytes ?? 0)),
    );
  }

  /** @internal The revision after which it has every change of the kind. */
  floorOf(plural: string): number {
    return this.queues.get(plural)?.floor ?? this.floor;
  }

  /** @internal Drops the changes of one kind; its history starts again after `revision`. */
  restart(plural: string, revision: number): void {
    this.moves.drop(plural);
    this.bytes -= this.queues.get(plural)?.bytes ?? 0;
    this.queues.set(plural, { changes: [], head: 0, bytes: 0, floor: revision });
  }

  /** @internal Adds the writes from after `revision` up to the floor, unless a later one shows a gap in them. */
  prepend(plural: string, revision: number, earlier: Writes, atMs: number): void {
    if (!this.moves.isComplete(plural)) return;
    const floor = this.floorOf(plural);
    const later = this.since(plural, floor);
    const moves = [...earlier.moves, ...this.moves.since(plural, floor)];
    const found = new Set([...earlier.changes.map((one) => one.revision), ...moves.map(({ to }) => to)]);
    const isMissing = (at = 0) => at > revision && at <= floor && !found.has(at);
    // A change that lacks its old value fails only the readers of its key.
    if (later.some(({ replaced, lacksBefore }) => !lacksBefore && isMissing(replaced))) return;
    if (moves.some(({ from }) => isMissing(from))) return;
    this.restart(plural, revision);
    for (const move of moves) this.moves.push(plural, move);
    for (const change of earlier.changes) this.push(plural, change, atMs, false);
    const queue = this.queues.get(plural)!;
    for (const change of later) {
      const { bytes } = change;
      change.bytes = 0;
      queue.changes.push(change);
      this.charge(queue, change, bytes);
    }
  }

  /** Sets the old value that a change lacks. */
  restore(change: PastChange, before: ViewEntry | undefined): void {
    if (!change.lacksBefore) return;
    change.lacksBefore = false;
    change.before = before;
    const queue = this.queues.get(pluralOf(change.key));
    if (queue && change.revision > queue.floor) this.charge(queue, change, before?.sizeBytes ?? 0);
  }

  /** The changes of one kind after `revision`, oldest first. Errors: `GONE` when some were evicted. */
  since(plural: string, revision: number): PastChange[] {
    const { changes = [], head = 0, floor = this.floor } = this.queues.get(plural) ?? {};
    if (revision < floor) throw new TroupeError('GONE', `too old resource version: ${revision} (${floor})`);
    let start = changes.length;
    while (start > head && changes[start - 1]!.revision > revision) start -= 1;
    return changes.slice(start) as PastChange[];
  }

  /** Replaces all changes of a key with one that has no values. */
  private erase(queue: Queue, { key, revision, before }: Change, atMs: number): void {
    const own = queue.changes.filter((change): change is PastChange => change?.key === key);
    const known = own.find((change) => change.before)?.before ?? before;
    const erasedUid = own.find((change) => change.erasedUid)?.erasedUid ?? known?.record.object.metadata.uid;
    if (own.length > 0) queue.changes = queue.changes.filter((change) => change?.key !== key);
    const values = { now: undefined, before: undefined, lacksBefore: false };
    const change = { key, revision, ...values, isErased: true, erasedUid, atMs, bytes: 0 };
    for (const dropped of own) {
      this.charge(queue, dropped, -dropped.bytes);
      // A reader that still holds it must not restore its old value.
      dropped.lacksBefore = false;
    }
    queue.changes.push(change);
    this.charge(queue, change, OVERHEAD_BYTES);
  }

  private charge(queue: Queue, change: PastChange, bytes: number): void {
    change.bytes += bytes;
    queue.bytes += bytes;
    this.bytes += bytes;
    if (queue.changes.length - queue.head > this.maxPerKind) this.evict(queue);
    while (this.bytes > this.maxBytes) {
      this.evict([...this.queues.values()].reduce((a, b) => (b.bytes > a.bytes ? b : a)));
    }
  }

  private evict(queue: Queue): void {
    const change = queue.changes[queue.head]!;
    queue.changes[queue.head] = undefined;
    queue.head += 1;
    queue.floor = change.revision;
    queue.bytes -= change.bytes;
    this.bytes -= change.bytes;
    if (queue.head * 2 < queue.changes.length) return;
    queue.changes = queue.changes.slice(queue.head);
    queue.head = 0;
  }
}

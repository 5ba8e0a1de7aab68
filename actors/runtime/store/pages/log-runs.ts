// Maps the positions of a log that has dropped entries to the slots of its pages. Pure.
//
// A page never changes, so each appended entry takes a new **slot**, also if it takes the position of a dropped entry.
// Until the first drop, slots are positions. A **run** is a sequence of positions in consecutive slots. It ends where
// the next one starts. Each drop removes the runs that it covers, and starts one with the next **generation**.
//
// Eight earlier runs of one level become one run of the next level, whose parts are stored in a slot. So the record
// has at most seven for each level. That slot follows those of its parts, so no trim removes it before them.

const PARTS = 8;

/** `first`, `last` and `removed` are slots. */
export interface StoredLog {
  /** No earlier slot is needed. */
  readonly first: number;
  readonly last: number;
  /** The pages up to this slot are removed. */
  readonly removed?: number;
  /** The newest pages. All earlier ones were written to their keys (log-pages.ts). */
  readonly tail: readonly LogPage[];
  /** Absent until the first drop. */
  readonly positions?: Positions;
}

export interface LogPage {
  readonly first: number;
  readonly bytes: number;
  readonly entries: readonly unknown[];
  readonly isFull?: true;
}

interface Positions {
  /** The oldest position that is not trimmed. */
  readonly first: number;
  /** Oldest first. The newest has no parts, and can be empty. */
  readonly runs: readonly Run[];
}

export interface Run {
  /** Of its first entry, like `slot` and `generation`. */
  readonly position: number;
  readonly slot: number;
  readonly generation: number;
  readonly parts?: { readonly slot: number; readonly level: number };
}

const ONE_RUN: readonly Run[] = [{ position: 1, slot: 1, generation: 0 }];

export function positionsOf(
  log: StoredLog,
): Positions & { readonly last: number; readonly generation: number } {
  const { first, runs } = log.positions ?? { first: log.first, runs: ONE_RUN };
  const { position, slot, generation } = runs.at(-1)!;
  return { first, runs, last: position + log.last - slot, generation };
}

export function runAt(runs: readonly Run[], position: number): Run {
  return runs.findLast((run) => run.position <= position)!;
}

/** For a run with parts, this is a lower bound. */
export function slotIn(run: Run, position: number): number {
  return run.slot + position - run.position;
}

/** Removes the entries before a position, which is at most that of the next entry. */
export function withFirst(log: StoredLog, position: number): StoredLog {
  if (!log.positions) return { ...log, first: Math.max(log.first, position) };
  const { runs } = log.positions;
  const first = Math.max(log.positions.first, position);
  const run = runAt(runs, first);
  const positions = { first, runs: runs.slice(runs.indexOf(run)) };
  return { ...log, first: Math.max(log.first, slotIn(run, first)), positions };
}

/** Drops the entries after a position. The caller appends `parts` as the next slots. */
export function withLast(log: StoredLog, position: number): { log: StoredLog; parts: readonly Run[][] } {
  const { first, last, generation, runs: before } = positionsOf(log);
  const kept = Math.max(position, first - 1);
  if (kept >= last) return { log, parts: [] };
  const runs = before.filter((run) => run.position <= kept);
  const parts: Run[][] = [];
  while (runs.length >= PARTS && runs.at(-PARTS)!.parts?.level === runs.at(-1)!.parts?.level) {
    const oldest = runs.at(-PARTS)!;
    parts.push(runs.splice(-PARTS));
    runs.push({ ...oldest, parts: { slot: log.last + parts.length, level: (oldest.parts?.level ?? 0) + 1 } });
  }
  runs.push({ position: kept + 1, slot: log.last + parts.length + 1, generation: generation + 1 });
  return { log: withFirst({ ...log, positions: { first, runs } }, first), parts };
}

/** The slot of each entry, given the values of all slots. */
export function slotsOf(log: StoredLog, values: readonly unknown[]): number[] {
  const { first, last, runs } = positionsOf(log);
  return Array.from({ length: last - first + 1 }, (_, index) => {
    let run = runAt(runs, first + index);
    while (run.parts) run = runAt(values[run.parts.slot - 1] as Run[], first + index);
    return slotIn(run, first + index);
  });
}

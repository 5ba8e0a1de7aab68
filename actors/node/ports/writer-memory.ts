// What a writer of backups or volume snapshots remembers, so that it notices a twin: a copy of its computer that writes
// to the same place. A copy can have all identifiers of its original, but neither knows what the other writes later.
// A *mark* identifies one backup or snapshot, and is remembered before that is written. Pure.

/** Marks stay for a while after their backups are gone, since a listing can be incomplete. */
const RECENT_MARKS = 1_000;

export interface WriterOrigin {
  readonly computer: string;
  readonly hardware?: string;
  /** The creation time of the directory with its memory. */
  readonly directoryBornAt?: number;
  /** The path of that directory in this boot. A copy that has it has replaced the original, as on a new disk. */
  readonly location?: string;
}

export interface WriterSchedule {
  readonly bootId: string;
  readonly intervalMs: number;
  readonly retention: number;
}

export interface WriterMemory extends WriterOrigin {
  /** The repository or directory. */
  readonly place: string;
  /** The marks of what it has written, oldest first. */
  readonly made: readonly string[];
  /** Set once it has found a twin. This name tells its later backups from those of the twin. */
  readonly twinName?: string;
  /** That of its last backup. */
  readonly schedule?: WriterSchedule;
  /** The backups from `before` stay until there is one from `until`. */
  readonly hold?: { readonly before: number; readonly until: number };
}

/**
 * `present` has the marks of all that is stored under the writer's identity. A writer without a memory of the place
 * adopts them. A copy owns none of them, because the original may still need them.
 */
export function recall(
  saved: WriterMemory | undefined,
  writer: WriterOrigin & Pick<WriterMemory, 'place'>,
  present: readonly string[],
): WriterMemory {
  if (saved && isCopy(saved, writer)) return { ...writer, made: [] };
  if (saved?.place !== writer.place)
    return { ...writer, made: present, schedule: saved?.schedule, hold: saved?.hold };
  const stored = new Set(present);
  const firstRecent = saved.made.length - RECENT_MARKS;
  return {
    ...saved,
    hardware: writer.hardware ?? saved.hardware,
    directoryBornAt: writer.directoryBornAt ?? saved.directoryBornAt,
    location: writer.location,
    made: saved.made.filter((mark, at) => at >= firstRecent || stored.has(mark)),
  };
}

export function isCopy(saved: WriterOrigin, writer: WriterOrigin): boolean {
  const differs = (key: keyof WriterOrigin) =>
    saved[key] !== undefined && writer[key] !== undefined && saved[key] !== writer[key];
  const isInPlace = writer.location !== undefined && writer.location === saved.location;
  return differs('computer') || differs('hardware') || (differs('directoryBornAt') && !isInPlace);
}

/**
 * Call for each backup. A copy with all identifiers of its original takes itself for a reboot. On the same schedule, it
 * deletes only what the original deletes too. On another one, it waits until a running original must have written.
 */
export function withSchedule(memory: WriterMemory, schedule: WriterSchedule, takenAt: number): WriterMemory {
  const { schedule: last = schedule, hold } = memory;
  const isFaster = schedule.intervalMs < last.intervalMs || schedule.retention < last.retention;
  const active = hold && takenAt < hold.until ? hold : undefined;
  if (!isFaster || schedule.bootId === last.bootId) return { ...memory, schedule, hold: active };
  // The second interval is for the original's backup and its upload.
  const until = Math.max(takenAt + 2 * last.intervalMs, active?.until ?? 0);
  return { ...memory, schedule, hold: { before: takenAt, until } };
}

export const isHeld = (memory: WriterMemory | undefined, takenAt: number): boolean =>
  memory?.hold !== undefined && takenAt < memory.hold.before;

export function hasForeign({ made }: WriterMemory, present: readonly string[]): boolean {
  const own = new Set(made);
  return present.some((mark) => !own.has(mark));
}

export function withMarks(memory: WriterMemory, marks: readonly string[]): WriterMemory {
  return { ...memory, made: [...new Set([...memory.made, ...marks])] };
}

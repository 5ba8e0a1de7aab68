// What a writer of backups or volume snapshots remembers, so that it notices a twin: a copy of its computer that writes
// to the same place. A copy has all identifiers of its original, but neither remembers what the other writes later.
// A *mark* identifies one backup or snapshot, and is remembered before that is written. Pure.

/** Marks stay for a while after their backups are gone, since a listing can be incomplete. */
const RECENT_MARKS = 1_000;

export interface WriterMemory {
  /** The repository or directory. */
  readonly place: string;
  readonly computer: string;
  /** The marks of what it has written, oldest first. */
  readonly made: readonly string[];
  /** Set once it has found a twin. This name tells its later backups from those of the twin. */
  readonly twinName?: string;
}

/**
 * `present` has the marks of all that is stored under the writer's identity. A writer without a memory of the place
 * adopts them. On another computer it owns none of them, because the original may still need them.
 */
export function recall(
  saved: WriterMemory | undefined,
  { place, computer }: Pick<WriterMemory, 'place' | 'computer'>,
  present: readonly string[],
): WriterMemory {
  if (saved?.place !== place) return { place, computer, made: present };
  if (saved.computer !== computer) return { place, computer, made: [] };
  const stored = new Set(present);
  const firstRecent = saved.made.length - RECENT_MARKS;
  return { ...saved, made: saved.made.filter((mark, at) => at >= firstRecent || stored.has(mark)) };
}

export function hasForeign({ made }: WriterMemory, present: readonly string[]): boolean {
  const own = new Set(made);
  return present.some((mark) => !own.has(mark));
}

export function withMarks(memory: WriterMemory, marks: readonly string[]): WriterMemory {
  return { ...memory, made: [...new Set([...memory.made, ...marks])] };
}

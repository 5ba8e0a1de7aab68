// Deadlines are times of day by the clock of the host that set them, which may have been wrong. A record tells when it
// was stored by that clock: where this lies ahead of the clock here, its deadlines are taken for as far away as they
// were then. So nobody waits for a clock that was ten minutes ahead, nor after one that has fallen ten minutes behind.
// Pure.
import type { ActorState } from '../store/record.ts';

type Set = Pick<ActorState, 'deadlines' | 'storedAt'>;

/** Clocks that are right differ by less. */
export const CLOCKS_DIFFER_MS = 2_000;

/** Whether the clock that a time was taken from was ahead of the one that shows `nowMs`. */
export function isAhead(storedAt: number | undefined, nowMs: number): boolean {
  return (storedAt ?? 0) - nowMs > CLOCKS_DIFFER_MS;
}

/** The deadlines of a record as the clock here has them. */
export function deadlinesHere({ deadlines, storedAt }: Set, nowMs: number): Readonly<Record<string, number>> {
  if (!isAhead(storedAt, nowMs)) return deadlines;
  const here = Object.entries(deadlines).map(([id, at]) => [id, at - storedAt! + nowMs]);
  return Object.fromEntries(here);
}

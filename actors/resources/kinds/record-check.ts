// Runs the checks of a release that need the stored records, with one pass over their kind.

import type { ActorRecord } from '../../runtime/index.ts';
import { BATCH, type CheckHost } from './check-methods.ts';

export interface RecordCheck {
  visit(key: string, record: ActorRecord): void | Promise<void>;
  /** One text for each problem, once every record has been visited. */
  problems(): string[] | Promise<string[]>;
}

/** Resolves to the problems of the first check that has any. Without a check, it reads nothing. */
export async function firstProblems(
  checks: readonly RecordCheck[],
  plural: string,
  { world, view }: CheckHost,
): Promise<string[]> {
  if (checks.length === 0) return [];
  let seen = 0;
  for await (const entry of view.idle.records(plural)) {
    const { key, record } = entry;
    entry.compact();
    if (++seen % BATCH === 0) await world.clock.sleep(0);
    for (const check of checks) await check.visit(key, record);
  }
  for (const check of checks) {
    const problems = await check.problems();
    if (problems.length > 0) return problems;
  }
  return [];
}

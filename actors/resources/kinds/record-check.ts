// Runs the checks of a release that need the stored records, with one pass over their kind.

import type { DurableDefinition } from '../../machines/index.ts';
import { type ActorRecord, newestVersion, upgradeRecord, versionOf } from '../../runtime/index.ts';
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

/** Leaves `record` as it is, also if an upgrade modifies its argument. The view and the next check still read it. */
export function upgradedCopy(record: ActorRecord, definition: DurableDefinition, key: string): ActorRecord {
  const hasSteps = versionOf(record) < newestVersion(definition);
  return upgradeRecord(hasSteps ? JSON.parse(JSON.stringify(record)) : record, definition, key);
}

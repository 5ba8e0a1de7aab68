// Checks a history against the contract of the API: a request that succeeded was applied exactly once and got its own
// result; one that got 4xx or 503 was never applied; any other was applied at most once; reads are not stale; and a
// watch skips nothing without 410.
import { groupBy } from '../../schemas/group-by.ts';
import { checkCounters } from './checks/counters.ts';
import { Deletions } from './checks/deletions.ts';
import { Evidence } from './checks/evidence.ts';
import type { Finding } from './checks/finding.ts';
import { checkProgress } from './checks/progress.ts';
import { checkReads } from './checks/reads.ts';
import { checkWatch } from './checks/watches.ts';
import { checkWrites } from './checks/writes.ts';
import type { History } from './history.ts';

/** The findings, earliest first. */
export function checkHistory(history: History): Finding[] {
  const evidence = new Evidence(history);
  const deletions = new Deletions(evidence);
  return [
    ...evidence.forkedVersions,
    ...checkWrites(evidence),
    ...deletions.check(),
    ...checkCounters(evidence),
    ...checkReads(evidence, deletions),
    ...history.watches.flatMap((watch) => [...checkWatch(evidence, watch)]),
    ...checkProgress(evidence),
  ].sort((a, b) => a.atMs - b.atMs);
}

/** One line for each check that failed, with its first finding. */
export function summarize(findings: readonly Finding[]): string[] {
  return [...groupBy(findings, ({ check }) => check)].map(
    ([check, all]) => `${check}: ${all[0]!.message}${all.length > 1 ? ` (and ${all.length - 1} more)` : ''}`,
  );
}

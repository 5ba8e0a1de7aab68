// Chooses whose kept logs a node removes when they exceed its budget. A workload that is noisy or runs often must not
// push out the logs of others, so the largest consumer pays: the largest workload of the largest namespace. Pure.
import { groupBy } from '../../../../schemas/group-by.ts';
import { hasFailed } from '../../../../schemas/protocols/kept-logs.ts';
import type { AgentLimits } from '../limits.ts';
import type { KeptRecord } from './kept-record.ts';

export interface Sized {
  readonly record: KeptRecord;
  readonly bytes: number;
}

/**
 * The pods of the workload that pays, in the order of their removal: those without a failure and then the others, each
 * oldest first. The newest is always last. Empty within the budget.
 */
export function overBudget<Entry extends Sized>(
  entries: readonly Entry[],
  limits: Pick<AgentLimits, 'keptLogBytes' | 'keptLogPods'>,
): Entry[] {
  const bytesOf = (some: readonly Entry[]) => some.reduce((sum, { bytes }) => sum + bytes, 0);
  const isTooLarge = bytesOf(entries) > limits.keptLogBytes;
  if (!isTooLarge && entries.length <= limits.keptLogPods) return [];
  const weightOf = isTooLarge ? bytesOf : (some: readonly Entry[]) => some.length;
  const largest = (some: readonly Entry[], keyOf: (record: KeptRecord) => string) =>
    [...groupBy(some, ({ record }) => keyOf(record)).values()]
      .map((group) => ({ group, weight: weightOf(group) }))
      .reduce((most, next) => (next.weight > most.weight ? next : most)).group;
  const byAge = entries.toSorted((a, b) => a.record.pod.deletedAt - b.record.pod.deletedAt);
  const workload = largest(
    largest(byAge, ({ namespaceUid }) => namespaceUid),
    workloadOf,
  );
  const newest = workload.pop()!;
  workload.sort((a, b) => Number(hasFailed(a.record.pod)) - Number(hasFailed(b.record.pod)));
  return [...workload, newest];
}

/** Pods without a controller count as one workload, and so do Jobs without one, since each run can have a new name. */
function workloadOf({ pod }: KeptRecord): string {
  const { kind = 'Pod', name } = pod.owners.at(-1) ?? {};
  return kind === 'Pod' || kind === 'Job' ? kind : `${kind}/${name}`;
}

// Checks that the cluster served the workload. A history that contains only errors would pass every other check.
import { groupBy } from '../../../schemas/group-by.ts';
import { hasSucceeded, isRead, keyOf, type Operation } from '../history.ts';
import type { Evidence } from './evidence.ts';
import { type Finding, finding } from './finding.ts';

/** The statuses that are expected during faults: no reply, overload, no quorum and an unknown outcome. */
const DURING_FAULTS = [0, 429, 503, 504];

export function* checkProgress(evidence: Evidence): Generator<Finding> {
  const { operations, watches } = evidence.history;
  for (const operation of operations) {
    if (!isExpected(operation)) yield finding('unexpected-status', operation, `got "${operation.message}"`);
  }
  const final = operations.filter(({ isFinal }) => isFinal);
  if (final.length === 0) yield { check: 'no-progress', message: 'the workload did not finish', atMs: 0 };
  for (const attempts of groupBy(final, (one) => `${one.client} ${keyOf(one)}`).values()) {
    const last = attempts.at(-1)!;
    if (!attempts.some(hasSucceeded)) yield finding('no-progress', last, `still fails: ${last.message}`);
  }
  for (const { list, events, isExpired } of watches) {
    const position = events.at(-1)?.revision ?? list.revision!;
    const isMissed = (one: Operation): boolean =>
      !isRead(one) && one.plural === list.plural && one.objects.some(({ revision }) => revision > position);
    const missed = isExpired ? undefined : final.find(isMissed);
    if (missed)
      yield finding('no-progress', missed, `never reached the watch by ${list.client}, at ${position}`);
  }
}

/** Other checks decide whether a 404 or 409 had a cause. */
function isExpected(operation: Operation): boolean {
  const { status, verb, ifWriter } = operation;
  if (hasSucceeded(operation) || DURING_FAULTS.includes(status)) return true;
  if (status === 404) return verb !== 'list' && verb !== 'create';
  return (status === 409 && !isRead(operation)) || (status === 422 && ifWriter !== undefined);
}

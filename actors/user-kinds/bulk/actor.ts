// The BulkOperation kind. An operation proceeds in steps: each is the effect of a reconcile, and commits its progress.
// A reconcile waits for the effect of the one before, so an owner runs one step at a time.
import * as t from 'io-ts';
import { bulkOperationKind } from '../../../schemas/bulk-operation.ts';
import { timestamp } from '../../../schemas/time.ts';
import { defineKind } from '../../resources/index.ts';
import { bulkAdmission } from './admission.ts';
import { lastSteps } from './last-steps.ts';
import { bulkMachine, withUnconfirmed } from './machine.ts';
import { selections } from './selections.ts';
import { countsWithUnanswered, step } from './step.ts';

/** How long an operation is kept after its end. */
const KEPT_MS = { applied: 24 * 3_600_000, dryRun: 600_000 };
/** No pause between two steps is longer, unless the clock was set back. */
const MAX_PAUSE_MS = 5_000;

export const BulkOperation = defineKind({
  schema: bulkOperationKind,
  machine: bulkMachine,
  events: t.type({ type: t.literal('bulk.stepped'), progress: t.UnknownRecord }),
  admission: bulkAdmission,
  watches: [selections, lastSteps],
  effects: { step },
  observe({ context: { object, progress, end }, self, view, nowMs, requeueIn }) {
    const { dryRun, cancelled } = object.spec!;
    const uid = object.metadata.uid!;
    if (end) {
      selections.of(view).drop(uid);
      lastSteps.of(view).drop(uid);
      const leftMs = end.at + (dryRun ? KEPT_MS.dryRun : KEPT_MS.applied) - nowMs;
      if (leftMs <= 0) return { type: 'object.delete', body: {} };
      return void requeueIn(leftMs);
    }
    if (cancelled)
      return {
        type: 'bulk.cancelled',
        mayBeInterrupted: lastSteps.of(view).mayBeInterrupted(self, uid, progress),
      };
    const pauseMs = progress.nextAt - nowMs;
    if (pauseMs > 0 && pauseMs <= MAX_PAUSE_MS) return void requeueIn(pauseMs);
    // The commit of the step's result causes the next reconcile, unless it fails.
    requeueIn(MAX_PAUSE_MS);
    return { type: 'step.due' };
  },
  status({ context: { progress, end } }) {
    const phase = end?.phase ?? (progress.selectedAt === undefined ? 'Selecting' : 'Running');
    const message = end?.phase === 'Cancelled' ? undefined : progress.message;
    const followed = end ? progress.batch.filter(({ acceptedAt }) => acceptedAt !== undefined).length : 0;
    return {
      phase,
      ...withUnconfirmed(end ? countsWithUnanswered(progress) : progress.counts, followed),
      message,
      completionTime: end && timestamp(end.at),
    };
  },
});

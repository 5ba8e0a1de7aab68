// State machine of a BulkOperation. It stores the progress that each step reports.

import { assign, enqueueActions, setup } from 'xstate';
import type { RepairResult } from '../../../messaging/actor-operations.ts';
import { type BulkCounts, type BulkOperation, NO_COUNTS } from '../../../schemas/bulk-operation.ts';
import type { TroupeError } from '../../../schemas/errors.ts';
import { effect } from '../../machines/index.ts';
import { builtInTypes, kernelEffects } from '../../resources/index.ts';

/** A selected actor, or a dead letter that has no receiver. */
export interface Selected {
  /** An operation takes its targets in the order of this text. */
  readonly position: string;
  readonly key: string;
  /** The number of its dead letters. */
  readonly messages: number;
  /** The key of one of its dead letters that has the operation's cause. With one, it need not have failed itself. */
  readonly letter?: string;
}

/** A target whose request may have been sent. */
export interface Target extends Selected {
  /** A revision that the store had reached before the first copy of the request was sent. */
  readonly since: number;
  /** The attempts that have had no outcome. With any, the request may have been applied. */
  readonly attempts?: number;
  /** Its request waits behind the calls of the actor. */
  readonly isHeld?: true;
  /** The time at which the actor accepted a call that has not ended yet. */
  readonly acceptedAt?: number;
  /** For a `retry` that takes several requests: the number of this one, and the sum of the earlier replies. */
  readonly part?: { readonly number: number } & Omit<RepairResult, 'apiVersion' | 'kind'>;
}

export type Outcome =
  | { readonly type: 'succeeded' | 'unconfirmed' | 'unchanged' | 'skipped' }
  | { readonly type: 'failed'; readonly error: TroupeError }
  /** The request has no outcome yet. */
  | { readonly type: 'open'; readonly error: TroupeError }
  /** The target needs another request. */
  | { readonly type: 'continued'; readonly target: Target };

export interface Progress {
  readonly steps: number;
  /** The earliest time of the next step. */
  readonly nextAt: number;
  readonly counts: BulkCounts;
  /** The position of the last target that was added to a batch. */
  readonly cursor: string;
  /** The dead letters of the targets up to the cursor. */
  readonly messagesTaken: number;
  /** The targets of the next step. */
  readonly batch: readonly Target[];
  /** The targets of `batch` matched at this revision or later. */
  readonly selectedAt?: number;
  /** No target follows the cursor. */
  readonly isExhausted?: boolean;
  /** Why the operation waits, or why it is aborted. */
  readonly message?: string;
  readonly isAborted?: boolean;
}

interface Context {
  readonly object: BulkOperation;
  readonly progress: Progress;
  readonly end?: { readonly phase: 'Succeeded' | 'Failed' | 'Cancelled'; readonly at: number };
}

type BulkEvent =
  | { readonly type: 'step.due' }
  | { readonly type: 'bulk.cancelled'; readonly mayBeInterrupted: boolean }
  | { readonly type: 'bulk.stepped'; readonly progress: Progress };

/** Counts calls that their actors have accepted, and that the operation no longer follows. */
export function withUnconfirmed(counts: BulkCounts, calls: number): BulkCounts {
  if (calls === 0) return counts;
  return { ...counts, succeeded: counts.succeeded + calls, unconfirmed: (counts.unconfirmed ?? 0) + calls };
}

/** Records that the target's request may have been applied. */
export function asAttempted(target: Target): Target {
  return { ...target, attempts: target.attempts ?? 1 };
}

/** A step that has stored no result may have sent any request of its batch. */
export function afterInterruption(progress: Progress): Progress {
  return { ...progress, batch: progress.batch.map(asAttempted) };
}

const START: Progress = { steps: 0, nextAt: 0, counts: NO_COUNTS, cursor: '', messagesTaken: 0, batch: [] };

export const bulkMachine = setup({
  types: builtInTypes<Context, BulkEvent>(),
  actions: { note: kernelEffects.note, step: effect<{ progress: Progress }>() },
}).createMachine({
  id: 'bulk',
  context: ({ input }) => ({ ...input, progress: START }),
  initial: 'running',
  on: { 'object.deleted': '.gone' },
  states: {
    running: {
      always: { guard: ({ context }) => context.end !== undefined, target: 'ended' },
      on: {
        'step.due': { actions: { type: 'step', params: ({ context }) => ({ progress: context.progress }) } },
        'bulk.cancelled': {
          actions: assign({
            progress: ({ context: { progress }, event }) =>
              event.mayBeInterrupted ? afterInterruption(progress) : progress,
            end: ({ event }) => ({ phase: 'Cancelled', at: event.at }),
          }),
        },
        'bulk.stepped': {
          // A former owner can report a step that the present one has repeated.
          guard: ({ context, event }) => event.progress.steps === context.progress.steps + 1,
          actions: enqueueActions(({ context, event: { progress, at }, enqueue }) => {
            const { message, isAborted, isExhausted, batch, counts } = progress;
            const phase = isAborted || counts.failed > 0 ? 'Failed' : 'Succeeded';
            enqueue.assign({ progress });
            if (isAborted || (isExhausted && batch.length === 0)) enqueue.assign({ end: { phase, at } });
            if (message === undefined || message === context.progress.message) return;
            const reason = isAborted ? 'Aborted' : 'Waiting';
            enqueue({ type: 'note', params: { type: 'Warning', reason, message } });
          }),
        },
      },
    },
    ended: { tags: 'settled' },
    gone: { type: 'final' },
  },
});

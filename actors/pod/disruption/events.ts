// What the actor of a PodDisruptionBudget hears, beside the kernel's own events. Wire codec and machine event in one.
import * as t from 'io-ts';

/** The pods that a budget selects, as the view shows them at `revision`. */
export const Counted = t.type(
  {
    /** Of the budget whose selector was used. */
    generation: t.number,
    revision: t.number,
    expected: t.number,
    /** Uids, by name, of pods that are there and not on their way out. */
    present: t.record(t.string, t.string),
    /** Names of those that are ready. */
    healthy: t.array(t.string),
    /** Why it cannot be said how many there should be; empty: it can. */
    fault: t.string,
  },
  'Counted',
);
export type Counted = t.TypeOf<typeof Counted>;

export const BudgetCounted = t.type({ type: t.literal('budget.counted'), counted: Counted }, 'BudgetCounted');

/** A pod is asked to leave: may it? Granted once, however often it is asked. */
export const BudgetClaim = t.type(
  { type: t.literal('budget.claim'), pod: t.string, uid: t.string, ready: t.boolean },
  'BudgetClaim',
);
export type BudgetClaim = t.TypeOf<typeof BudgetClaim>;

/** Answer to a claim; `cause` says why not. */
export const ClaimAnswer = t.intersection(
  [
    t.type({ granted: t.boolean }),
    t.partial({ cause: t.string, retryAfterSeconds: t.number, forbidden: t.boolean }),
  ],
  'ClaimAnswer',
);
export type ClaimAnswer = t.TypeOf<typeof ClaimAnswer>;

export const BudgetEvent = t.union([BudgetCounted, BudgetClaim]);

export interface KernelEvent {
  readonly type:
    | 'object.created'
    | 'object.changed'
    | 'object.deleted'
    | 'effect.failed'
    | 'disruption.expired';
}

/** Every event also carries `at`, epoch milliseconds, given by the kernel. */
export type BudgetEvent = (t.TypeOf<typeof BudgetEvent> | KernelEvent) & { readonly at: number };

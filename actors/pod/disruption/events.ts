// Events of the PodDisruptionBudget actor, in addition to the kernel's. Each codec defines both the wire format and the
// machine event.
import * as t from 'io-ts';

/** The pods that a budget selects, as the view shows them at `revision`. */
export const BudgetPodCount = t.type(
  {
    /** Generation of the budget whose selector was used. */
    generation: t.number,
    revision: t.number,
    expected: t.number,
    /** UIDs, by name, of the pods that are not terminating. */
    activePods: t.record(t.string, t.string),
    /** Names of the pods in `activePods` that are ready. */
    healthy: t.array(t.string),
    /** Why the expected number of pods could not be computed. Empty on success. */
    error: t.string,
  },
  'BudgetPodCount',
);
export type BudgetPodCount = t.TypeOf<typeof BudgetPodCount>;

export const BudgetCounted = t.type(
  { type: t.literal('budget.counted'), podCount: BudgetPodCount },
  'BudgetCounted',
);

/** Requests permission to evict a pod. Repeated requests for one pod consume the budget only once. */
export const DisruptionRequest = t.type(
  { type: t.literal('budget.claim'), pod: t.string, uid: t.string, ready: t.boolean },
  'DisruptionRequest',
);
export type DisruptionRequest = t.TypeOf<typeof DisruptionRequest>;

/** Reply to an eviction request. `cause` gives the reason for a refusal. */
export const DisruptionReply = t.intersection(
  [
    t.type({ granted: t.boolean }),
    t.partial({ cause: t.string, retryAfterSeconds: t.number, forbidden: t.boolean }),
  ],
  'DisruptionReply',
);
export type DisruptionReply = t.TypeOf<typeof DisruptionReply>;

export const BudgetEvent = t.union([BudgetCounted, DisruptionRequest]);

export interface KernelEvent {
  readonly type:
    | 'object.created'
    | 'object.changed'
    | 'object.statusChanged'
    | 'object.deleted'
    | 'effect.failed'
    | 'disruption.expired';
}

/** The kernel adds `at`, in epoch milliseconds, to every event. */
export type BudgetEvent = (t.TypeOf<typeof BudgetEvent> | KernelEvent) & { readonly at: number };

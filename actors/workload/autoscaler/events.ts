// The messages that a HorizontalPodAutoscaler actor receives from its own effects.
import * as t from 'io-ts';

const Failure = t.type({ reason: t.string, message: t.string }, 'Failure');
export type Failure = t.TypeOf<typeof Failure>;

/** The replicas that one metric needs, its description for messages, and its entry in `status.currentMetrics`. */
const Proposal = t.type({ replicas: t.number, description: t.string, status: t.UnknownRecord }, 'Proposal');
export type Proposal = t.TypeOf<typeof Proposal>;

export const MetricsRead = t.type(
  {
    type: t.literal('metrics.read'),
    generation: t.number,
    /** The target's `spec.replicas`. */
    replicas: t.number,
    results: t.array(t.union([Proposal, Failure])),
  },
  'MetricsRead',
);
export type MetricsRead = t.TypeOf<typeof MetricsRead>;

export interface Rescale {
  readonly from: number;
  readonly to: number;
  readonly reason: string;
}

export const TargetScaled = t.type(
  { type: t.literal('target.scaled'), from: t.number, to: t.number, reason: t.string },
  'TargetScaled',
);

export const TargetFailed = t.type({ type: t.literal('target.failed'), failure: Failure }, 'TargetFailed');

export const AutoscalerEvent = t.union([MetricsRead, TargetScaled, TargetFailed]);
export type AutoscalerEvent = t.TypeOf<typeof AutoscalerEvent> | { readonly type: 'metrics.due' };

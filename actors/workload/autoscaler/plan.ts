// Turns a reading of an autoscaler's metrics into its desired replicas and its status. Pure.
import type {
  AutoscalerCondition,
  AutoscalerSpec,
  AutoscalerStatus,
  HorizontalPodAutoscaler,
} from '../../../schemas/autoscaler/spec.ts';
import { timestamp } from '../../../schemas/time.ts';
import { type Recommendation, rateLimits, recommend, type ScaleChange, stabilize } from './behavior.ts';
import type { Failure, MetricsRead, Rescale } from './events.ts';

export interface AutoscalerContext {
  readonly object: HorizontalPodAutoscaler;
  readonly status: AutoscalerStatus;
  readonly recommendations: readonly Recommendation[];
  readonly changes: readonly ScaleChange[];
  /** The time of the last reading that changed anything. */
  readonly readAt: number;
}

export interface AutoscalePlan extends Pick<AutoscalerContext, 'status' | 'recommendations'> {
  readonly rescale?: Rescale;
  readonly failure?: Failure;
}

type Condition = readonly [type: string, isTrue: boolean, reason: string, message: string];

const LIMITS = {
  DesiredWithinRange: 'the desired count is within the acceptable range',
  TooManyReplicas: 'the desired replica count is more than the maximum replica count',
  TooFewReplicas: 'the desired replica count is less than the minimum replica count',
  ScaleUpLimit: 'the desired replica count is increasing faster than the maximum scale rate',
  ScaleDownLimit: 'the desired replica count is decreasing faster than the maximum scale rate',
};
const ABLE_TO_SCALE_MESSAGES = {
  SucceededGetScale: "the HPA controller was able to get the target's current scale",
  ReadyForNewScale: 'recommended size matches current size',
  ScaleUpStabilized:
    'recent recommendations were lower than current one, applying the lowest recent recommendation',
  ScaleDownStabilized:
    'recent recommendations were higher than current one, applying the highest recent recommendation',
};
const DISABLED: Condition = [
  'ScalingActive',
  false,
  'ScalingDisabled',
  'scaling is disabled since the replica count of the target is zero',
];

const ableToScale = (reason: keyof typeof ABLE_TO_SCALE_MESSAGES): Condition => [
  'AbleToScale',
  true,
  reason,
  ABLE_TO_SCALE_MESSAGES[reason],
];

export function withConditions(
  status: AutoscalerStatus,
  at: number,
  ...given: Condition[]
): AutoscalerStatus {
  const byType = new Map<string, AutoscalerCondition>(status.conditions?.map((one) => [one.type, one]));
  for (const [type, isTrue, reason, message] of given) {
    const [before, value] = [byType.get(type), isTrue ? 'True' : 'False'];
    const lastTransitionTime = before?.status === value ? before.lastTransitionTime : timestamp(at);
    byType.set(type, { type, status: value, reason, message, lastTransitionTime });
  }
  return { ...status, conditions: [...byType.values()] };
}

export function planAutoscale(
  context: AutoscalerContext,
  reading: MetricsRead & { readonly at: number },
): AutoscalePlan {
  const { replicas: current, results, generation, at } = reading;
  const spec = context.object.spec!;
  const { minReplicas = 1, maxReplicas, behavior } = spec;
  const plan = (to: number, reason: string, ...conditions: Condition[]): AutoscalePlan => ({
    // Without a recommendation, the windows start again.
    recommendations: [],
    rescale: to === current ? undefined : { from: current, to, reason },
    status: {
      ...withConditions(context.status, at, ...conditions),
      observedGeneration: generation,
      currentReplicas: current,
      desiredReplicas: to,
      currentMetrics: results.map((result) => ('status' in result ? result.status : { type: '' })),
    },
  });
  const found = ableToScale('SucceededGetScale');
  // A user who scales the target to zero pauses autoscaling. A zero that the autoscaler chose does not.
  const choseZero = context.recommendations.at(-1)?.replicas === 0 && context.status.desiredReplicas === 0;
  if (current === 0 && minReplicas > 0 && !choseZero) return plan(0, '', found, DISABLED);
  const failure = results.find((result) => 'reason' in result);
  if (failure?.reason !== 'AmbiguousSelector') {
    if (current > maxReplicas)
      return plan(maxReplicas, 'Current number of replicas above Spec.MaxReplicas', found);
    if (current < minReplicas)
      return plan(minReplicas, 'Current number of replicas below Spec.MinReplicas', found);
  }

  const [best] = results.filter((result) => 'replicas' in result).sort((a, b) => b.replicas - a.replicas);
  // A metric that cannot be read might need the current replicas.
  if (!best || (failure && best.replicas < current)) {
    const message = `the HPA was unable to compute the replica count: ${failure!.message}`;
    return { ...plan(current, '', found, ['ScalingActive', false, failure!.reason, message]), failure };
  }
  const history = context.recommendations.length > 0 ? context.recommendations : [{ replicas: current }];
  const recommendations = recommend(history, best.replicas, behavior, at);
  const stable = stabilize(recommendations, current, behavior, at);
  const [desired, limit] = applyLimits(stable, spec, rateLimits(context.changes, current, behavior, at));
  const stabilized = stable < best.replicas ? 'ScaleUpStabilized' : 'ScaleDownStabilized';
  const calculated = `the HPA was able to successfully calculate a replica count from ${best.description}`;
  return {
    ...plan(
      desired,
      desired > current ? `${best.description} above target` : 'All metrics below target',
      ableToScale(stable === best.replicas ? 'ReadyForNewScale' : stabilized),
      ['ScalingActive', true, 'ValidMetricFound', calculated],
      ['ScalingLimited', desired !== stable, limit, LIMITS[limit]],
    ),
    recommendations,
  };
}

function applyLimits(
  wanted: number,
  { minReplicas = 1, maxReplicas }: AutoscalerSpec,
  { min, max }: ReturnType<typeof rateLimits>,
): [number, keyof typeof LIMITS] {
  if (wanted > max && max < maxReplicas) return [max, 'ScaleUpLimit'];
  if (wanted > maxReplicas) return [maxReplicas, 'TooManyReplicas'];
  if (wanted < min && min > minReplicas) return [min, 'ScaleDownLimit'];
  if (wanted < minReplicas) return [minReplicas, 'TooFewReplicas'];
  return [wanted, 'DesiredWithinRange'];
}

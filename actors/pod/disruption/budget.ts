// Disruption budget rules, following Kubernetes' disruption controller and Eviction API: how many pods must stay
// healthy, how many may be evicted, and the reason given for a refused eviction. Pure.
import type { BudgetSpec, DisruptionBudget } from '../../../schemas/disruption-budget.ts';
import { resolveIntOrPercent } from '../../../schemas/int-or-percent.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { State } from '../../machines/index.ts';
import type { BudgetPodCount, DisruptionReply, DisruptionRequest } from './events.ts';

interface EvictionGrant {
  readonly uid: string;
  /** Time at which the eviction was granted, in epoch milliseconds. */
  readonly at: number;
}

export interface BudgetContext {
  readonly object: DisruptionBudget;
  /** The latest count of the selected pods. */
  readonly podCount?: BudgetPodCount;
  /** By name: pods whose eviction was granted but that the view does not show as terminating yet. */
  readonly disrupted: Readonly<Record<string, EvictionGrant>>;
  /** Time at which the DisruptionAllowed condition last changed, in epoch milliseconds. */
  readonly lastTransitionAt?: number;
}

/** A granted eviction expires if the pod has not started terminating within this time. */
export const EVICTION_GRANT_TTL_MS = 120_000;
/** Limit on granted evictions that have not been carried out. Reaching it indicates a bug. */
const MAX_DISRUPTED_PODS = 2_000;
const RETRY_SECONDS = 10;

/** A pod's controller and its desired replicas, which are undefined when unknown. */
export interface ControllerScale {
  readonly uid: string;
  readonly replicas: number | undefined;
}

/**
 * Computes the expected number of pods. A percentage or `maxUnavailable` requires every pod to have a controller:
 * otherwise each eviction would lower the total and so permit the next one.
 */
export function expectedPodCount(
  { minAvailable, maxUnavailable }: BudgetSpec,
  pods: readonly { readonly name: string; readonly controller?: ControllerScale }[],
): { readonly expected: number; readonly error: string } {
  const isCount = maxUnavailable === undefined && typeof minAvailable !== 'string';
  if (isCount) return { expected: pods.length, error: '' };
  const scales = new Map<string, number>();
  for (const { name, controller } of pods) {
    if (controller?.replicas === undefined) {
      return { expected: 0, error: `found no controllers for pod "${name}"` };
    }
    scales.set(controller.uid, controller.replicas);
  }
  return { expected: [...scales.values()].reduce((sum, replicas) => sum + replicas, 0), error: '' };
}

export interface BudgetTotals {
  readonly expectedPods: number;
  readonly currentHealthy: number;
  readonly desiredHealthy: number;
  readonly disruptionsAllowed: number;
}

export function budgetTotals({ object, podCount, disrupted }: BudgetContext): BudgetTotals {
  const expectedPods = podCount?.expected ?? 0;
  const desiredHealthy = desiredHealthyCount(object.spec ?? {}, expectedPods);
  const currentHealthy = (podCount?.healthy ?? []).filter((name) => !Object.hasOwn(disrupted, name)).length;
  const allowed = expectedPods > 0 ? Math.max(0, currentHealthy - desiredHealthy) : 0;
  return { expectedPods, currentHealthy, desiredHealthy, disruptionsAllowed: allowed };
}

export function desiredHealthyCount({ minAvailable, maxUnavailable }: BudgetSpec, expected: number): number {
  if (maxUnavailable !== undefined)
    return Math.max(0, expected - resolveIntOrPercent(maxUnavailable, expected, 'up'));
  return minAvailable === undefined ? 0 : resolveIntOrPercent(minAvailable, expected, 'up');
}

/** True when the pods were counted for the budget's current generation. */
export function isCountCurrent({ object, podCount }: BudgetContext): boolean {
  return (podCount?.generation ?? 0) >= (object.metadata.generation ?? 1);
}

/** Decides whether a pod may be evicted. */
export function decideEviction(
  { pod, uid, ready }: Omit<DisruptionRequest, 'type'>,
  context: BudgetContext,
): DisruptionReply & { readonly consumesBudget: boolean } {
  const { object, disrupted } = context;
  const { unhealthyPodEvictionPolicy: policy } = object.spec ?? {};
  const { name } = object.metadata;
  const { currentHealthy, desiredHealthy, disruptionsAllowed } = budgetTotals(context);
  const isEnough = isCountCurrent(context) && desiredHealthy > 0 && currentHealthy >= desiredHealthy;
  if (!ready && (policy === 'AlwaysAllow' || isEnough)) return { granted: true, consumesBudget: false };
  const refused = { granted: false, consumesBudget: false };
  if (!isCountCurrent(context)) {
    const cause = `The disruption budget ${name} is still being processed by the server.`;
    return { ...refused, cause, retryAfterSeconds: RETRY_SECONDS };
  }
  if (Object.hasOwn(disrupted, pod) && disrupted[pod]!.uid === uid)
    return { granted: true, consumesBudget: false };
  if (Object.keys(disrupted).length >= MAX_DISRUPTED_PODS) {
    const cause = 'DisruptedPods map too big - too many evictions not confirmed by PDB controller';
    return { ...refused, cause, forbidden: true };
  }
  if (disruptionsAllowed > 0) return { granted: true, consumesBudget: true };
  const has = `has ${currentHealthy} currently`;
  return {
    ...refused,
    cause: `The disruption budget ${name} needs ${desiredHealthy} healthy pods and ${has}`,
  };
}

/** Returns the unexpired grants of pods that have not started terminating. */
export function stillDisrupted(
  disrupted: BudgetContext['disrupted'],
  { activePods }: Pick<BudgetPodCount, 'activePods'>,
  at: number,
): BudgetContext['disrupted'] {
  const left = Object.entries(disrupted).filter(
    ([name, { uid, at: since }]) => activePods[name] === uid && at - since < EVICTION_GRANT_TTL_MS,
  );
  return Object.fromEntries(left);
}

/** The grants in the `disruptedPods` that a client wrote. As in Kubernetes, they count against the budget. */
export function writtenGrants(
  { object, podCount, disrupted }: BudgetContext,
  at: number,
): BudgetContext['disrupted'] {
  const { activePods = {} } = podCount ?? {};
  const grants = Object.entries(object.status?.disruptedPods ?? {})
    .filter(([name]) => Object.hasOwn(activePods, name) || Object.hasOwn(disrupted, name))
    .map(([name, time]) => {
      const written = { uid: activePods[name]!, at: Math.min(at, Date.parse(time) || at) };
      return [name, Object.hasOwn(disrupted, name) ? disrupted[name]! : written] as const;
    });
  return Object.fromEntries(grants);
}

export function budgetStatus(state: State<BudgetContext>): Record<string, unknown> {
  const context = state.context;
  const { disrupted, podCount, lastTransitionAt = 0 } = context;
  const sums = budgetTotals(context);
  const isAllowed = sums.disruptionsAllowed > 0;
  const observedGeneration = podCount?.generation ?? 0;
  const since = Object.entries(disrupted).map(([name, { at }]) => [name, timestamp(at)]);
  const error = podCount?.error ?? '';
  const failed = { reason: 'SyncFailed', message: error };
  const evaluated = { reason: isAllowed ? 'SufficientPods' : 'InsufficientPods', message: '' };
  return {
    ...sums,
    ...(since.length > 0 ? { disruptedPods: Object.fromEntries(since) } : {}),
    observedGeneration,
    conditions: [
      {
        type: 'DisruptionAllowed',
        status: isAllowed ? 'True' : 'False',
        ...(error === '' ? evaluated : failed),
        observedGeneration,
        lastTransitionTime: timestamp(lastTransitionAt),
      },
    ],
  };
}

// Disruption budget rules, following Kubernetes' disruption controller and Eviction API: how many pods must stay
// healthy, how many may be evicted, and the reason given for a refused eviction. Pure.
import type { BudgetSpec, DisruptionBudget } from '../../../schemas/disruption-budget.ts';
import { shareOf } from '../../../schemas/share.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { State } from '../../kernel/activation/step.ts';
import type { BudgetClaim, ClaimAnswer, Counted } from './events.ts';

interface Disrupted {
  readonly uid: string;
  /** Time at which the eviction was granted, in epoch milliseconds. */
  readonly at: number;
}

export interface BudgetContext {
  readonly object: DisruptionBudget;
  readonly counted?: Counted;
  /** By name: pods whose eviction was granted but that the view does not show as terminating yet. */
  readonly disrupted: Readonly<Record<string, Disrupted>>;
  /** Time at which the DisruptionAllowed condition last changed, in epoch milliseconds. */
  readonly turnedAt?: number;
}

/** A granted eviction expires if the pod has not started terminating within this time. */
export const DISRUPTION_MS = 120_000;
/** Limit on granted evictions that have not been carried out. Reaching it indicates a bug. */
const MOST_DISRUPTED = 2_000;
const RETRY_SECONDS = 10;

/** A pod's controller and its desired replicas, which are undefined when unknown. */
export interface Controller {
  readonly uid: string;
  readonly replicas: number | undefined;
}

/**
 * Computes the expected number of pods. A percentage or `maxUnavailable` requires every pod to have a controller:
 * otherwise each eviction would lower the total and so permit the next one.
 */
export function expectedOf(
  { minAvailable, maxUnavailable }: BudgetSpec,
  pods: readonly { readonly name: string; readonly controller?: Controller }[],
): { readonly expected: number; readonly fault: string } {
  const isCount = maxUnavailable === undefined && typeof minAvailable !== 'string';
  if (isCount) return { expected: pods.length, fault: '' };
  const scales = new Map<string, number>();
  for (const { name, controller } of pods) {
    if (controller?.replicas === undefined) {
      return { expected: 0, fault: `found no controllers for pod "${name}"` };
    }
    scales.set(controller.uid, controller.replicas);
  }
  return { expected: [...scales.values()].reduce((sum, replicas) => sum + replicas, 0), fault: '' };
}

export interface Sums {
  readonly expectedPods: number;
  readonly currentHealthy: number;
  readonly desiredHealthy: number;
  readonly disruptionsAllowed: number;
}

export function sumsOf({ object, counted, disrupted }: BudgetContext): Sums {
  const expectedPods = counted?.expected ?? 0;
  const desiredHealthy = desiredOf(object.spec ?? {}, expectedPods);
  const currentHealthy = (counted?.healthy ?? []).filter((name) => !Object.hasOwn(disrupted, name)).length;
  const allowed = expectedPods > 0 ? Math.max(0, currentHealthy - desiredHealthy) : 0;
  return { expectedPods, currentHealthy, desiredHealthy, disruptionsAllowed: allowed };
}

export function desiredOf({ minAvailable, maxUnavailable }: BudgetSpec, expected: number): number {
  if (maxUnavailable !== undefined) return Math.max(0, expected - shareOf(maxUnavailable, expected, 'up'));
  return minAvailable === undefined ? 0 : shareOf(minAvailable, expected, 'up');
}

/** True when the pods were counted for the budget's current generation. */
export function isCurrent({ object, counted }: BudgetContext): boolean {
  return (counted?.generation ?? 0) >= (object.metadata.generation ?? 1);
}

/** Decides whether a pod may be evicted. `free` means that the decision does not consume the budget. */
export function verdictOn(
  { pod, uid, ready }: Omit<BudgetClaim, 'type'>,
  context: BudgetContext,
): ClaimAnswer & { readonly free: boolean } {
  const { object, disrupted } = context;
  const { unhealthyPodEvictionPolicy: policy } = object.spec ?? {};
  const { name } = object.metadata;
  const { currentHealthy, desiredHealthy, disruptionsAllowed } = sumsOf(context);
  const isEnough = isCurrent(context) && desiredHealthy > 0 && currentHealthy >= desiredHealthy;
  if (!ready && (policy === 'AlwaysAllow' || isEnough)) return { granted: true, free: true };
  const refused = { granted: false, free: true };
  if (!isCurrent(context)) {
    const cause = `The disruption budget ${name} is still being processed by the server.`;
    return { ...refused, cause, retryAfterSeconds: RETRY_SECONDS };
  }
  if (Object.hasOwn(disrupted, pod) && disrupted[pod]!.uid === uid) return { granted: true, free: true };
  if (Object.keys(disrupted).length >= MOST_DISRUPTED) {
    const cause = 'DisruptedPods map too big - too many evictions not confirmed by PDB controller';
    return { ...refused, cause, forbidden: true };
  }
  if (disruptionsAllowed > 0) return { granted: true, free: false };
  const has = `has ${currentHealthy} currently`;
  return {
    ...refused,
    cause: `The disruption budget ${name} needs ${desiredHealthy} healthy pods and ${has}`,
  };
}

/** Returns the unexpired grants of pods that have not started terminating. */
export function stillDisrupted(
  disrupted: BudgetContext['disrupted'],
  { present }: Pick<Counted, 'present'>,
  at: number,
): BudgetContext['disrupted'] {
  const left = Object.entries(disrupted).filter(
    ([name, { uid, at: since }]) => present[name] === uid && at - since < DISRUPTION_MS,
  );
  return Object.fromEntries(left);
}

export function budgetStatus(state: State): Record<string, unknown> {
  const context = state.context as BudgetContext;
  const { disrupted, counted, turnedAt = 0 } = context;
  const sums = sumsOf(context);
  const isAllowed = sums.disruptionsAllowed > 0;
  const observedGeneration = counted?.generation ?? 0;
  const since = Object.entries(disrupted).map(([name, { at }]) => [name, timestamp(at)]);
  const fault = counted?.fault ?? '';
  const failed = { reason: 'SyncFailed', message: fault };
  const judged = { reason: isAllowed ? 'SufficientPods' : 'InsufficientPods', message: '' };
  return {
    ...sums,
    ...(since.length > 0 ? { disruptedPods: Object.fromEntries(since) } : {}),
    observedGeneration,
    conditions: [
      {
        type: 'DisruptionAllowed',
        status: isAllowed ? 'True' : 'False',
        ...(fault === '' ? judged : failed),
        observedGeneration,
        lastTransitionTime: timestamp(turnedAt),
      },
    ],
  };
}

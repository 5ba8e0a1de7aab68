// The rules of a disruption budget, as Kubernetes' disruption controller and its eviction have them: how many pods have
// to stay, how many may leave, and what is said to one that may not. Pure.
import type { BudgetSpec, DisruptionBudget } from '../../../schemas/disruption-budget.ts';
import { shareOf } from '../../../schemas/share.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { State } from '../../kernel/activation/step.ts';
import type { BudgetClaim, ClaimAnswer, Counted } from './events.ts';

interface Disrupted {
  readonly uid: string;
  /** Epoch milliseconds of the grant. */
  readonly at: number;
}

export interface BudgetContext {
  readonly object: DisruptionBudget;
  readonly counted?: Counted;
  /** Pods that were granted to leave and that the view does not show leaving yet, by name. */
  readonly disrupted: Readonly<Record<string, Disrupted>>;
  /** Epoch milliseconds of the last time when disruptions became possible or impossible. */
  readonly turnedAt?: number;
}

/** One that was granted to leave and has not begun to within this is taken for one that stays. */
export const DISRUPTION_MS = 120_000;
/** Grants that nobody has made use of: more are a fault. */
const MOST_DISRUPTED = 2_000;
const RETRY_SECONDS = 10;

/** A pod's controller, and how many pods it is to have; undefined when nobody knows. */
export interface Controller {
  readonly uid: string;
  readonly replicas: number | undefined;
}

/**
 * How many pods there should be. A share, or a number that may be missing, says nothing of pods that nobody would
 * replace: each one that leaves would make the next one's leave lawful. So such pods need a controller.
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

/** True when the count is of the budget as it is now. */
export function isCurrent({ object, counted }: BudgetContext): boolean {
  return (counted?.generation ?? 0) >= (object.metadata.generation ?? 1);
}

/** What a pod that is asked to leave is told. `free`: it takes nothing from the budget. */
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

/** Those who were granted to leave and have not begun to. */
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

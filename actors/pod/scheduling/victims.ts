// Chooses the victims of a preemption, and the node where they cost least, by kube-scheduler's rules: remove all pods
// of lower priority and, if the pod then fits, reprieve as many as possible, first those that a budget protects and
// then by importance. Pods that are already terminating or preempted are reprieved last and cost nothing. Pure.

import { usedWithout } from './node-usage.ts';
import { nominatedAheadOf, nominationOf } from './nominated.ts';
import type { PodInfo } from './pod-info.ts';
import type { PodSet } from './pod-set.ts';
import { selects } from './pod-set.ts';
import { feasibilityCheck, nominationCheck } from './ranking.ts';
import { type Candidate, type PlacedPod, type SchedulerSnapshot, withoutPods } from './scheduler-snapshot.ts';

/** The current state of a PodDisruptionBudget. */
export interface Budget {
  readonly pods: PodSet;
  readonly allowed: number;
}

export interface Preemption {
  readonly node: string;
  /** All pods that must terminate. */
  readonly victims: readonly PlacedPod[];
  /** The victims that are not already terminating or preempted, the most important first. */
  readonly added: readonly PlacedPod[];
  /** Number of victims whose eviction violates a PodDisruptionBudget. */
  readonly violations: number;
}

interface SnapshotWithPods extends SchedulerSnapshot {
  node(name: string): Candidate | undefined;
  podsOn(node: string): Iterable<PlacedPod>;
}

/** The search stops after this many candidate nodes. */
const MAX_CANDIDATES = 100;

/** Returns the cheapest preemption, or undefined when preemption helps on no node. */
export function cheapestPreemption(
  pod: PodInfo,
  snapshot: SnapshotWithPods,
  nodes: readonly Candidate[],
  budgets: readonly Budget[],
): Preemption | undefined {
  const found: Preemption[] = [];
  for (const node of nodes) {
    const preemption = victimsOn(pod, snapshot, node, [...snapshot.podsOn(node.name)], budgets);
    if (preemption) found.push(preemption);
    if (found.length === MAX_CANDIDATES) break;
  }
  return found.sort(byCost)[0];
}

/** Returns the minimal victims on this node. Undefined when preemption would not help or is not needed. */
export function victimsOn(
  pod: PodInfo,
  snapshot: SchedulerSnapshot,
  node: Candidate,
  podsOnNode: readonly PlacedPod[],
  budgets: readonly Budget[],
): Preemption | undefined {
  const lower = podsOnNode.filter(({ priority }) => priority < pod.priority).sort(byImportance);
  if (lower.length === 0) return undefined;
  const { leaving, others } = departuresOf(pod, snapshot, node.name, podsOnNode);
  const fits = (removed: readonly PlacedPod[]) => fitsWithout(pod, snapshot, node, [...others, ...removed]);
  if (!fits(lower)) return undefined;
  const staying = lower.filter((one) => !leaving.includes(one));
  const { kept, free } = splitByBudget(staying, budgets, snapshot);
  const victims = reprieve(lower, [...kept, ...free, ...leaving], fits);
  const violations = kept.filter((one) => victims.includes(one)).length;
  const added = staying.filter((one) => victims.includes(one));
  return victims.length > 0 ? { node: node.name, victims, added, violations } : undefined;
}

/** True if the pod will fit on its nominated node without further victims. */
export function isNominationValid(pod: PodInfo, snapshot: SnapshotWithPods): boolean {
  return onNominatedNode(pod, snapshot, (leaving, fits) => fits(leaving)) ?? false;
}

/** The victims that a valid nomination still needs, possibly none. Undefined if it is not valid. */
export function remainingVictims(pod: PodInfo, snapshot: SnapshotWithPods): readonly PlacedPod[] | undefined {
  return onNominatedNode(pod, snapshot, (leaving, fits) =>
    fits(leaving) ? reprieve(leaving, leaving, fits) : undefined,
  );
}

type Fits = (removed: readonly PlacedPod[]) => boolean;

function onNominatedNode<T>(
  pod: PodInfo,
  snapshot: SnapshotWithPods,
  decide: (leaving: readonly PlacedPod[], fits: Fits) => T,
): T | undefined {
  const node = pod.nominated === undefined ? undefined : snapshot.node(pod.nominated);
  if (!node) return undefined;
  const podsOnNode = [...snapshot.podsOn(node.name)];
  const { leaving, others } = departuresOf(pod, snapshot, node.name, podsOnNode);
  return decide(leaving, (removed) => fitsWithout(pod, snapshot, node, [...others, ...removed]));
}

/**
 * Returns the pods that will terminate on a node without further preemption. `leaving` have a lower priority and are in
 * reprieve order: the pod's own victims, those of nominated pods ahead of it, then terminating pods. `others` are
 * victims of the pods ahead that this pod may not preempt.
 */
function departuresOf(
  pod: PodInfo,
  snapshot: SchedulerSnapshot,
  node: string,
  podsOnNode: readonly PlacedPod[],
) {
  const ahead = new Set(
    nominatedAheadOf(pod, snapshot, node, snapshot.nominated(node)).flatMap(({ victims }) => victims),
  );
  const own = new Set(nominationOf(pod, snapshot)?.victims);
  const certainty = ({ uid, isTerminating }: PlacedPod) =>
    isTerminating ? 3 : ahead.has(uid) ? 2 : own.has(uid) ? 1 : 0;
  const leaving = podsOnNode
    .filter((one) => one.priority < pod.priority && certainty(one) > 0)
    .sort((left, right) => certainty(left) - certainty(right) || byImportance(left, right));
  return { leaving, others: podsOnNode.filter((one) => one.priority >= pod.priority && ahead.has(one.uid)) };
}

function fitsWithout(
  pod: PodInfo,
  snapshot: SchedulerSnapshot,
  node: Candidate,
  removed: readonly PlacedPod[],
): boolean {
  const check = (node.name === pod.nominated ? nominationCheck : feasibilityCheck)(
    pod,
    withoutPods(snapshot, removed),
  );
  return check({ ...node, used: usedWithout(node.used, removed) }) === undefined;
}

/** Puts back each pod in `order` if the preemptor still fits, and returns the rest of `removed`. */
function reprieve(
  removed: readonly PlacedPod[],
  order: readonly PlacedPod[],
  fits: Fits,
): readonly PlacedPod[] {
  return order.reduce((left, one) => {
    const fewer = left.filter((other) => other !== one);
    return fits(fewer) ? fewer : left;
  }, removed);
}

/** Splits pods into those whose eviction would violate a budget (`kept`) and the others (`free`). */
function splitByBudget(pods: readonly PlacedPod[], budgets: readonly Budget[], snapshot: SchedulerSnapshot) {
  const left = budgets.map(({ allowed }) => allowed);
  const kept: PlacedPod[] = [];
  const free: PlacedPod[] = [];
  for (const pod of pods) {
    let isProtected = false;
    for (const [index, budget] of budgets.entries()) {
      if (!selects(budget.pods, pod, (name) => snapshot.namespaceLabels(name))) continue;
      left[index]! -= 1;
      if (left[index]! < 0) isProtected = true;
    }
    (isProtected ? kept : free).push(pod);
  }
  return { kept, free };
}

/** Sorts by priority, then by earliest start time. Pods that have not started come last. */
function byImportance(left: PlacedPod, right: PlacedPod): number {
  return right.priority - left.priority || compare(left.startTime || '~', right.startTime || '~');
}

function byCost(left: Preemption, right: Preemption): number {
  if (left.added.length === 0 || right.added.length === 0) return left.added.length - right.added.length;
  return (
    left.violations - right.violations ||
    left.added[0]!.priority - right.added[0]!.priority ||
    prioritySum(left) - prioritySum(right) ||
    left.added.length - right.added.length ||
    // Prefer the node whose highest-priority victims started latest.
    compare(earliestStartTime(right), earliestStartTime(left)) ||
    compare(left.node, right.node)
  );
}

/** Priorities are offset to be non-negative, so that additional victims never lower the sum. */
const prioritySum = ({ added }: Preemption) =>
  added.reduce((sum, { priority }) => sum + priority + 2 ** 31, 0);

function earliestStartTime({ added }: Preemption): string {
  const highest = added[0]!.priority;
  return added
    .filter(({ priority }) => priority === highest)
    .map(({ startTime }) => startTime || '~')
    .sort()[0]!;
}

const compare = (left: string, right: string) => (left < right ? -1 : left > right ? 1 : 0);

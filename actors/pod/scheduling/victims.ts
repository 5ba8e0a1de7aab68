// Chooses the victims of a preemption, and the node where they cost least, by kube-scheduler's rules: remove all pods
// of lower priority and, if the pod then fits, reprieve as many as possible, first those that a budget protects and
// then by importance. Pods that are already terminating or preempted are reprieved last and cost nothing. Pure.
import { nominationRefuser, refuser } from './choose.ts';
import { aheadOf, nominationOf } from './nominated.ts';
import type { PodSet } from './pod-set.ts';
import { selects } from './pod-set.ts';
import { type Candidate, type Placed, type Scene, without } from './scene.ts';
import { usedWithout } from './used.ts';
import type { Wanted } from './wanted.ts';

/** The current state of a PodDisruptionBudget. */
export interface Budget {
  readonly pods: PodSet;
  readonly allowed: number;
}

export interface Preemption {
  readonly node: string;
  /** All pods that must terminate. */
  readonly victims: readonly Placed[];
  /** The victims that are not already terminating or preempted, the most important first. */
  readonly added: readonly Placed[];
  /** Number of victims whose eviction violates a PodDisruptionBudget. */
  readonly violations: number;
}

interface SceneWithPods extends Scene {
  node(name: string): Candidate | undefined;
  on(node: string): Iterable<Placed>;
}

/** The search stops after this many candidate nodes. */
const MOST_FOUND = 100;

/** Returns the cheapest preemption, or undefined when preemption helps on no node. */
export function cheapest(
  pod: Wanted,
  scene: SceneWithPods,
  nodes: readonly Candidate[],
  budgets: readonly Budget[],
): Preemption | undefined {
  const found: Preemption[] = [];
  for (const node of nodes) {
    const preemption = victimsOn(pod, scene, node, [...scene.on(node.name)], budgets);
    if (preemption) found.push(preemption);
    if (found.length === MOST_FOUND) break;
  }
  return found.sort(byCost)[0];
}

/** Returns the minimal victims on this node. Undefined when preemption would not help or is not needed. */
export function victimsOn(
  pod: Wanted,
  scene: Scene,
  node: Candidate,
  there: readonly Placed[],
  budgets: readonly Budget[],
): Preemption | undefined {
  const lower = there.filter(({ priority }) => priority < pod.priority).sort(byImportance);
  if (lower.length === 0) return undefined;
  const { leaving, others } = departuresOf(pod, scene, node.name, there);
  const fits = (away: readonly Placed[]) => fitsWithout(pod, scene, node, [...others, ...away]);
  if (!fits(lower)) return undefined;
  const staying = lower.filter((one) => !leaving.includes(one));
  const { kept, free } = byBudget(staying, budgets, scene);
  const victims = reprieve(lower, [...kept, ...free, ...leaving], fits);
  const violations = kept.filter((one) => victims.includes(one)).length;
  const added = staying.filter((one) => victims.includes(one));
  return victims.length > 0 ? { node: node.name, victims, added, violations } : undefined;
}

/** True if the pod will fit on its nominated node without further victims. */
export function isNominationValid(pod: Wanted, scene: SceneWithPods): boolean {
  return onNominatedNode(pod, scene, (leaving, fits) => fits(leaving)) ?? false;
}

/** The victims that a valid nomination still needs, possibly none. Undefined if it is not valid. */
export function remainingVictims(pod: Wanted, scene: SceneWithPods): readonly Placed[] | undefined {
  return onNominatedNode(pod, scene, (leaving, fits) =>
    fits(leaving) ? reprieve(leaving, leaving, fits) : undefined,
  );
}

type Fits = (away: readonly Placed[]) => boolean;

function onNominatedNode<T>(
  pod: Wanted,
  scene: SceneWithPods,
  decide: (leaving: readonly Placed[], fits: Fits) => T,
): T | undefined {
  const node = pod.nominated === undefined ? undefined : scene.node(pod.nominated);
  if (!node) return undefined;
  const there = [...scene.on(node.name)];
  const { leaving, others } = departuresOf(pod, scene, node.name, there);
  return decide(leaving, (away) => fitsWithout(pod, scene, node, [...others, ...away]));
}

/**
 * Returns the pods that will terminate on a node without further preemption. `leaving` have a lower priority and are in
 * reprieve order: the pod's own victims, those of nominated pods ahead of it, then terminating pods. `others` are
 * victims of the pods ahead that this pod may not preempt.
 */
function departuresOf(pod: Wanted, scene: Scene, node: string, there: readonly Placed[]) {
  const ahead = new Set(aheadOf(pod, scene, node, scene.nominated(node)).flatMap(({ victims }) => victims));
  const own = new Set(nominationOf(pod, scene)?.victims);
  const certainty = ({ uid, isEnding }: Placed) => (isEnding ? 3 : ahead.has(uid) ? 2 : own.has(uid) ? 1 : 0);
  const leaving = there
    .filter((one) => one.priority < pod.priority && certainty(one) > 0)
    .sort((left, right) => certainty(left) - certainty(right) || byImportance(left, right));
  return { leaving, others: there.filter((one) => one.priority >= pod.priority && ahead.has(one.uid)) };
}

function fitsWithout(pod: Wanted, scene: Scene, node: Candidate, away: readonly Placed[]): boolean {
  const check = (node.name === pod.nominated ? nominationRefuser : refuser)(pod, without(scene, away));
  return check({ ...node, used: usedWithout(node.used, away) }) === undefined;
}

/** Puts back each pod in `order` if the preemptor still fits, and returns the rest of `removed`. */
function reprieve(away: readonly Placed[], order: readonly Placed[], fits: Fits): readonly Placed[] {
  return order.reduce((left, one) => {
    const fewer = left.filter((other) => other !== one);
    return fits(fewer) ? fewer : left;
  }, away);
}

/** Splits pods into those whose eviction would violate a budget (`kept`) and the others (`free`). */
function byBudget(pods: readonly Placed[], budgets: readonly Budget[], scene: Scene) {
  const left = budgets.map(({ allowed }) => allowed);
  const kept: Placed[] = [];
  const free: Placed[] = [];
  for (const pod of pods) {
    let isKept = false;
    for (const [index, budget] of budgets.entries()) {
      if (!selects(budget.pods, pod, (name) => scene.namespaceLabels(name))) continue;
      left[index]! -= 1;
      if (left[index]! < 0) isKept = true;
    }
    (isKept ? kept : free).push(pod);
  }
  return { kept, free };
}

/** Sorts by priority, then by earliest start time. Pods that have not started come last. */
function byImportance(left: Placed, right: Placed): number {
  return right.priority - left.priority || compare(left.startTime || '~', right.startTime || '~');
}

function byCost(left: Preemption, right: Preemption): number {
  if (left.added.length === 0 || right.added.length === 0) return left.added.length - right.added.length;
  return (
    left.violations - right.violations ||
    left.added[0]!.priority - right.added[0]!.priority ||
    sumOf(left) - sumOf(right) ||
    left.added.length - right.added.length ||
    // Prefer the node whose highest-priority victims started latest.
    compare(earliest(right), earliest(left)) ||
    compare(left.node, right.node)
  );
}

/** Priorities are offset to be non-negative, so that additional victims never lower the sum. */
const sumOf = ({ added }: Preemption) => added.reduce((sum, { priority }) => sum + priority + 2 ** 31, 0);

function earliest({ added }: Preemption): string {
  const most = added[0]!.priority;
  return added
    .filter(({ priority }) => priority === most)
    .map(({ startTime }) => startTime || '~')
    .sort()[0]!;
}

const compare = (left: string, right: string) => (left < right ? -1 : left > right ? 1 : 0);

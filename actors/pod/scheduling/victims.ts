// Chooses the victims of a preemption, and the node where they cost least, by kube-scheduler's rules: remove all pods
// of lower priority and, if the pod then fits, reprieve as many as possible, first those that a budget protects and
// then by importance. Pods that are leaving anyway are reprieved last and cost nothing. Pure.
import { nominationRefuser, refuser } from './choose.ts';
import { aheadOf, nominationOf } from './nominated.ts';
import type { PodSet } from './pod-set.ts';
import { selects } from './pod-set.ts';
import { type Candidate, type Placed, type Scene, without } from './scene.ts';
import { usedWithout } from './used.ts';
import type { Wanted } from './wanted.ts';

/** A disruption budget as it is now. */
export interface Budget {
  readonly pods: PodSet;
  readonly allowed: number;
}

export interface Preemption {
  readonly node: string;
  /** All pods that have to leave. */
  readonly victims: readonly Placed[];
  /** Those of them that would otherwise stay, the most important first. */
  readonly added: readonly Placed[];
  /** How many of them a budget would rather keep. */
  readonly violations: number;
}

interface SceneWithPods extends Scene {
  node(name: string): Candidate | undefined;
  on(node: string): Iterable<Placed>;
}

/** Nodes that would do, among which one is chosen. */
const MOST_FOUND = 100;

/** The node where making others leave costs least; undefined when it would help nowhere. */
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

/** The fewest that have to leave this node for the pod; undefined when that would not help, or nobody has to. */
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
 * The pods that leave a node without a new decision. `leaving` have a lower priority, and are in the order of
 * reprieve: the pod's own victims, those of nominated pods ahead of it, then terminating pods. `others` are victims of
 * the pods ahead that this one may not preempt.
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

/** What remains of `away` after each pod in `order` has been put back if it can be. */
function reprieve(away: readonly Placed[], order: readonly Placed[], fits: Fits): readonly Placed[] {
  return order.reduce((left, one) => {
    const fewer = left.filter((other) => other !== one);
    return fits(fewer) ? fewer : left;
  }, away);
}

/** Those whose leaving a budget does not allow, and the others. */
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

/** Of equal rank the one that has run for longer. One that has not begun comes last. */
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
    // The one whose most important victims began last.
    compare(earliest(right), earliest(left)) ||
    compare(left.node, right.node)
  );
}

/** A rank is counted from the lowest there is, so that many of a low rank count for more than none. */
const sumOf = ({ added }: Preemption) => added.reduce((sum, { priority }) => sum + priority + 2 ** 31, 0);

function earliest({ added }: Preemption): string {
  const most = added[0]!.priority;
  return added
    .filter(({ priority }) => priority === most)
    .map(({ startTime }) => startTime || '~')
    .sort()[0]!;
}

const compare = (left: string, right: string) => (left < right ? -1 : left > right ? 1 : 0);

// Plans a DaemonSet from its pods and the nodes: where to create pods, which pods to delete, and its status counts.
// Pure.
//
// A node gets a new pod only after its previous pod is gone, unless `maxSurge` allows both to run together. Outdated
// pods that are unavailable serve no traffic, so they are replaced first and without limit.

import { groupBy } from '../../../schemas/group-by.ts';
import { resolveIntOrPercent } from '../../../schemas/int-or-percent.ts';
import type { DaemonSet, DaemonSetSpec } from '../../../schemas/workload/daemon-set.ts';
import { generatedName } from '../../resources/index.ts';
import type { NodeFit, ObservedPod, PodsObserved } from '../revisioned-set/events.ts';
import { templateHash } from '../revisioned-set/hash.ts';
import type { ControllerStrategy } from '../revisioned-set/machine.ts';
import {
  type ControllerContext,
  type ControllerPlan,
  INITIAL_CONTROLLER_CONTEXT,
  PodPlanner,
} from '../revisioned-set/plan.ts';

/** Node counts for the DaemonSet's status. */
export interface DaemonCounts {
  readonly desired: number;
  readonly current: number;
  readonly misscheduled: number;
  readonly ready: number;
  readonly available: number;
  readonly updated: number;
}

/** Each pending creation stores the name of its node. */
export interface DaemonContext extends ControllerContext<string> {
  readonly object: DaemonSet;
  /** The node counts that the status reports. */
  readonly counts: DaemonCounts;
}

const NO_NODES: DaemonCounts = {
  desired: 0,
  current: 0,
  misscheduled: 0,
  ready: 0,
  available: 0,
  updated: 0,
};
export const INITIAL_DAEMON_CONTEXT = { ...INITIAL_CONTROLLER_CONTEXT, counts: NO_NODES };

interface NodePods {
  readonly node: string;
  readonly fit: NodeFit;
  /** Number of pods that exist or were requested on the node, including terminating ones. */
  readonly count: number;
  /** The remaining pods, oldest first: those with an outdated template, and those with the current one. */
  readonly oldPods: readonly ObservedPod[];
  readonly newPods: readonly ObservedPod[];
}

export const strategy: ControllerStrategy<DaemonContext> = {
  id: 'daemonset',
  initial: INITIAL_DAEMON_CONTEXT,
  plan: planDaemonSet,
  isComplete({ object, counts }) {
    const { type } = object.spec!.updateStrategy ?? {};
    return counts.available === counts.desired && (type === 'OnDelete' || counts.updated === counts.desired);
  },
};

export function planDaemonSet(
  before: DaemonContext,
  observed: PodsObserved,
  at: number,
): ControllerPlan<DaemonContext> {
  const { metadata, spec } = before.object;
  const planner = new PodPlanner(before, observed, at);
  const template = templateHash(before.object);
  const allNodes = groupByNode(observed, template, planner);
  const bounds = updateLimits(spec!, allNodes.filter(shouldRun).length);
  planner.deleteFailedPods(({ node }) => node);
  for (const nodePods of allNodes)
    for (const pod of excessPodsOn(nodePods, bounds, planner)) planner.deletePod(pod);
  if (bounds.isRolling) deleteOutdated(allNodes, bounds, planner);
  const empty = allNodes.filter((nodePods) => shouldRun(nodePods) && nodePods.count === 0);
  for (const { node } of [...empty, ...nodesToSurge(allNodes, bounds, planner)].slice(
    0,
    planner.creatableCount,
  )) {
    const nameOf = (number: number) => generatedName(`${metadata.name}-`, `${metadata.uid}/${number}`);
    planner.createPod(nameOf, () => node);
  }
  const counts = countNodes(allNodes, planner);
  return { context: { object: before.object, ...planner.context, counts }, ...planner.dueAt };
}

const shouldRun = ({ fit }: NodePods) => fit === 'required';

interface UpdateLimits {
  readonly isRolling: boolean;
  readonly surge: number;
  readonly unavailable: number;
}

function updateLimits({ updateStrategy = {} }: DaemonSetSpec, desired: number): UpdateLimits {
  const { maxSurge = 0, maxUnavailable = 1 } = updateStrategy.rollingUpdate ?? {};
  if (updateStrategy.type === 'OnDelete') return { isRolling: false, surge: 0, unavailable: 0 };
  const surge = resolveIntOrPercent(maxSurge, desired, 'up');
  return { isRolling: true, surge, unavailable: resolveIntOrPercent(maxUnavailable, desired, 'up') };
}

function groupByNode(
  { nodes = {}, pods }: PodsObserved,
  template: string,
  planner: PodPlanner<string>,
): NodePods[] {
  const podsByNode = groupBy(pods, ({ node }) => node);
  const requested = new Set(Object.values(planner.podsToCreate));
  const byAge = (left: ObservedPod, right: ObservedPod) =>
    left.createdAt - right.createdAt || (left.uid < right.uid ? -1 : 1);
  return Object.entries(nodes).map(([node, fit]) => {
    const onNode = podsByNode.get(node) ?? [];
    const remaining = onNode.filter((pod) => planner.isActive(pod)).sort(byAge);
    return {
      node,
      fit,
      count: onNode.length + (requested.has(node) ? 1 : 0),
      oldPods: remaining.filter((pod) => pod.template !== template),
      newPods: remaining.filter((pod) => pod.template === template),
    };
  });
}

/** Returns the excess pods on a node: all of them if the node must not run one, or else the duplicates. */
function excessPodsOn(
  { fit, oldPods, newPods }: NodePods,
  { surge }: UpdateLimits,
  planner: PodPlanner<string>,
): readonly ObservedPod[] {
  if (fit === 'forbidden') return [...oldPods, ...newPods];
  const duplicates = [...oldPods.slice(1), ...newPods.slice(1)];
  const [oldPod, newPod] = [oldPods[0], newPods[0]];
  if (!oldPod || !newPod) return duplicates;
  if (planner.isAvailable(newPod)) return [...duplicates, oldPod];
  return surge > 0 ? duplicates : [...duplicates, newPod];
}

/** Deletes outdated pods. Available ones are deleted only as far as `maxUnavailable` allows. */
function deleteOutdated(
  allNodes: readonly NodePods[],
  { unavailable }: UpdateLimits,
  planner: PodPlanner<string>,
): void {
  const hasAvailablePod = ({ oldPods, newPods }: NodePods) =>
    [...oldPods, ...newPods].some((pod) => planner.isAvailable(pod));
  let spare =
    unavailable - allNodes.filter((nodePods) => shouldRun(nodePods) && !hasAvailablePod(nodePods)).length;
  for (const { oldPods } of allNodes.filter(shouldRun)) {
    const pod = oldPods.find((one) => planner.isActive(one));
    if (!pod) continue;
    const isAvailable = planner.isAvailable(pod);
    if (isAvailable && spare <= 0) continue;
    if (isAvailable) spare -= 1;
    planner.deletePod(pod);
  }
}

/** Returns the nodes on which `maxSurge` allows a new pod next to an available old one. */
function nodesToSurge(
  allNodes: readonly NodePods[],
  { surge }: UpdateLimits,
  planner: PodPlanner<string>,
): readonly NodePods[] {
  const surging = allNodes.filter(({ count }) => count > 1).length;
  const hasOnlyOldPod = ({ count, oldPods }: NodePods) =>
    count === 1 && oldPods.some((pod) => planner.isAvailable(pod));
  return allNodes
    .filter((nodePods) => shouldRun(nodePods) && hasOnlyOldPod(nodePods))
    .slice(0, Math.max(0, surge - surging));
}

/** If a node has two pods, the older one counts, as in Kubernetes. */
function countNodes(allNodes: readonly NodePods[], planner: PodPlanner<string>): DaemonCounts {
  const desiredNodes = allNodes.filter(shouldRun);
  const first = desiredNodes.flatMap(({ oldPods, newPods }) => oldPods[0] ?? newPods[0] ?? []);
  const hasPods = (nodePods: NodePods) => nodePods.oldPods.length + nodePods.newPods.length > 0;
  return {
    desired: desiredNodes.length,
    current: desiredNodes.filter(({ count }) => count > 0).length,
    misscheduled: allNodes.filter((nodePods) => !shouldRun(nodePods) && hasPods(nodePods)).length,
    ready: first.filter((pod) => planner.isActive(pod) && pod.readySince > 0).length,
    available: first.filter((pod) => planner.isAvailable(pod)).length,
    updated: desiredNodes.filter(({ oldPods, newPods }) => oldPods.length === 0 && newPods.length > 0).length,
  };
}

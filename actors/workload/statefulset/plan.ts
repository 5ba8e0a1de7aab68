// Plans a StatefulSet from its pods: which pod to create or delete next, and its status counts. Pure.
//
// There is at most one pod per name. A name is free only when the view no longer shows the previous pod, and the Pod
// actor removes its record only after its node has confirmed the termination or has been deleted.
//
// With OrderedReady, each pod waits for its predecessors, and the highest ordinal is deleted first. Kubernetes also
// waits forever for a pod with a broken template to become ready, until a user deletes it (kubernetes#67250). Here the
// next pod to be replaced does not have to be ready, unless the set has the annotation `UPDATE_WHEN_READY`.

import { resolveIntOrPercent } from '../../../schemas/int-or-percent.ts';
import type { PodTemplate } from '../../../schemas/workload/pod-template.ts';
import type { StatefulSet, StatefulSetSpec } from '../../../schemas/workload/stateful-set.ts';
import { UPDATE_WHEN_READY } from '../../../schemas/workload/well-known-keys.ts';
import { POD_REQUEST_LIMITS } from '../back-off.ts';
import type { ObservedPod, PodsObserved } from '../revisioned-set/events.ts';
import { templateHash } from '../revisioned-set/hash.ts';
import type { ControllerStrategy } from '../revisioned-set/machine.ts';
import {
  type ControllerContext,
  type ControllerPlan,
  INITIAL_CONTROLLER_CONTEXT,
  PodPlanner,
} from '../revisioned-set/plan.ts';
import { ordinalOf, type RequestedPod } from './pod.ts';

export interface StatefulCounts {
  readonly replicas: number;
  readonly ready: number;
  readonly available: number;
  /** Pods with the previous template, and pods with the latest one. */
  readonly current: number;
  readonly updated: number;
}

export interface StatefulContext extends ControllerContext<RequestedPod> {
  readonly object: StatefulSet;
  /** The template of the last completed rollout. */
  readonly current?: PodTemplate;
  /** The pod counts that the status reports. */
  readonly counts: StatefulCounts;
}

const NO_PODS: StatefulCounts = { replicas: 0, ready: 0, available: 0, current: 0, updated: 0 };
export const INITIAL_STATEFUL_CONTEXT = { ...INITIAL_CONTROLLER_CONTEXT, counts: NO_PODS };

/** An ordinal that should have a pod. */
interface Slot {
  readonly name: string;
  readonly index: number;
  readonly pod: ObservedPod | undefined;
}

export const strategy: ControllerStrategy<StatefulContext> = {
  id: 'statefulset',
  initial: INITIAL_STATEFUL_CONTEXT,
  plan: planStatefulSet,
  isComplete({ object, counts }) {
    const { replicas = 1, updateStrategy: update } = object.spec!;
    const toUpdate = update?.type === 'OnDelete' ? 0 : replicas - (update?.rollingUpdate?.partition ?? 0);
    return counts.replicas === replicas && counts.available === replicas && counts.updated >= toUpdate;
  },
};

export function planStatefulSet(
  before: StatefulContext,
  observed: PodsObserved,
  at: number,
): ControllerPlan<StatefulContext> {
  const set = before.object;
  const { template, podManagementPolicy } = set.spec!;
  const planner = new PodPlanner(before, observed, at);
  const current = before.current ?? template;
  const newest = templateHash(before.object);
  const { slots, surplus } = assignSlots(set, observed.pods);
  const isOrdered = podManagementPolicy !== 'Parallel';
  planner.deleteFailedPods(({ name }) => name);
  const isComplete = createMissing(slots, {
    planner,
    isOrdered,
    previousTemplate: templateBelowPartition(set.spec!, current),
  });
  const isScaledDown = deleteExcess(surplus, { planner, isOrdered, mayDelete: isComplete || !isOrdered });
  const mayUpdate = isScaledDown && (isComplete || set.metadata.annotations?.[UPDATE_WHEN_READY] !== 'true');
  if (mayUpdate || !isOrdered) deleteOutdated(slots, set.spec!, { planner, isOrdered, newest });
  const counts = countReplicas(observed.pods, planner, templateHash(before.object, current), newest);
  const isUpdated = counts.updated === counts.replicas && counts.ready === counts.replicas;
  const isRolling = set.spec!.updateStrategy?.type !== 'OnDelete';
  const next = isUpdated && isRolling && isComplete ? template : current;
  return { context: { object: before.object, ...planner.context, current: next, counts }, ...planner.dueAt };
}

function assignSlots(
  set: StatefulSet,
  pods: readonly ObservedPod[],
): { slots: Slot[]; surplus: ObservedPod[] } {
  const { replicas = 1, ordinals } = set.spec!;
  const start = ordinals?.start ?? 0;
  const named = new Map(pods.map((pod) => [pod.name, pod]));
  const ordinal = ({ name }: ObservedPod) => ordinalOf(set, name) ?? 0;
  // Slots more than two batches beyond the last pod are all empty, and none of them is filled in this step.
  const used = pods.reduce((max, pod) => Math.max(max, ordinal(pod) - start + 1), 0);
  const slots = Array.from(
    { length: Math.min(replicas, used + 2 * POD_REQUEST_LIMITS.outstanding) },
    (_, index) => {
      const name = `${set.metadata.name}-${start + index}`;
      return { name, index, pod: named.get(name) };
    },
  );
  const wanted = new Set(slots.map(({ name }) => name));
  const surplus = pods.filter(({ name }) => !wanted.has(name)).sort((a, b) => ordinal(b) - ordinal(a));
  return { slots: slots, surplus };
}

interface StepOptions {
  readonly planner: PodPlanner<RequestedPod>;
  readonly isOrdered: boolean;
  /** Returns the previous template for an ordinal that must not be updated. */
  readonly previousTemplate: (index: number) => PodTemplate | undefined;
}

/** Creates missing pods. Returns true when all pods exist and are available. */
function createMissing(
  slots: readonly Slot[],
  { planner, isOrdered, previousTemplate }: StepOptions,
): boolean {
  let isComplete = true;
  for (const { name, index, pod } of slots) {
    if (!pod && !Object.hasOwn(planner.podsToCreate, name) && planner.creatableCount > 0) {
      const template = previousTemplate(index);
      planner.createPod(
        () => name,
        (number) => ({ number, ...(template && { template }) }),
      );
    }
    if (pod && planner.isAvailable(pod)) continue;
    isComplete = false;
    if (isOrdered) break;
  }
  return isComplete;
}

/** Pods below the partition keep the previous template. */
function templateBelowPartition(
  { updateStrategy }: StatefulSetSpec,
  current: PodTemplate,
): StepOptions['previousTemplate'] {
  const { type, rollingUpdate } = updateStrategy ?? {};
  const { partition = 0 } = type === 'OnDelete' ? {} : (rollingUpdate ?? {});
  return (index) => (index < partition ? current : undefined);
}

/** Deletes excess pods, highest ordinal first. Returns true when none remain. */
function deleteExcess(
  surplus: readonly ObservedPod[],
  {
    planner,
    isOrdered,
    mayDelete,
  }: Pick<StepOptions, 'planner' | 'isOrdered'> & { readonly mayDelete: boolean },
): boolean {
  for (const pod of isOrdered
    ? surplus
    : surplus.filter(({ isTerminating }) => !isTerminating).slice(0, POD_REQUEST_LIMITS.outstanding)) {
    // As in Kubernetes, an unavailable pod waits until it is the lowest unavailable one.
    const isBlocked =
      isOrdered && !planner.isAvailable(pod) && !surplus.slice(1).every((one) => planner.isAvailable(one));
    if (mayDelete && !isBlocked && planner.isActive(pod)) planner.deletePod(pod);
    if (isOrdered) break;
  }
  return surplus.length === 0;
}

/**
 * Deletes outdated pods so that they are recreated with the latest template, highest ordinal first. With OrderedReady,
 * an available pod is deleted only when all of its predecessors are available.
 */
function deleteOutdated(
  slots: readonly Slot[],
  spec: StatefulSetSpec,
  { planner, isOrdered, newest }: Omit<StepOptions, 'previousTemplate'> & { readonly newest: string },
): void {
  const { type, rollingUpdate } = spec.updateStrategy ?? {};
  if (type === 'OnDelete') return;
  const { partition = 0, maxUnavailable = 1 } = rollingUpdate ?? {};
  const max = Math.max(1, resolveIntOrPercent(maxUnavailable, spec.replicas ?? 1, 'down'));
  const isAvailable = ({ pod }: Slot) => pod !== undefined && planner.isAvailable(pod);
  let missing = 0;
  for (const slot of slots.slice(partition).reverse()) {
    const { pod, name, index } = slot;
    const isSlotAvailable = isAvailable(slot);
    if (pod && planner.isActive(pod) && pod.template !== newest) {
      if (isSlotAvailable && isOrdered && !slots.slice(0, index).every(isAvailable)) return;
      planner.deletePod(pod);
      missing += 1;
    } else if (!isSlotAvailable && (pod || Object.hasOwn(planner.podsToCreate, name))) missing += 1;
    if (missing >= max) return;
  }
}

function countReplicas(
  pods: readonly ObservedPod[],
  planner: PodPlanner<RequestedPod>,
  current: string,
  newest: string,
): StatefulCounts {
  const active = pods.filter((pod) => planner.isActive(pod));
  const of = (template: string) => active.filter((pod) => pod.template === template).length;
  return {
    replicas: pods.length,
    ready: active.filter(({ readySince }) => readySince > 0).length,
    available: active.filter((pod) => planner.isAvailable(pod)).length,
    current: of(current),
    updated: of(newest),
  };
}

// Plans a StatefulSet from its pods: which pod to create or delete next, and its status counts. Pure.
//
// There is at most one pod per name. A name is free only when the view no longer shows the previous pod, and the Pod
// actor removes its record only after its node has confirmed the termination or has been deleted.
//
// With OrderedReady, each pod waits for its predecessors, and the highest ordinal is deleted first. Kubernetes also
// waits forever for a pod with a broken template to become ready, until a user deletes it (kubernetes#67250). Here the
// next pod to be replaced does not have to be ready.

import { shareOf } from '../../../schemas/share.ts';
import type { PodTemplate } from '../../../schemas/workload/pod-template.ts';
import type { StatefulSet, StatefulSetSpec } from '../../../schemas/workload/stateful-set.ts';
import { AT_ONCE } from '../back-off.ts';
import type { PodSeen, PodsSeen } from '../revisioned-set/events.ts';
import { templateHash } from '../revisioned-set/hash.ts';
import type { Strategy } from '../revisioned-set/machine.ts';
import { Look, NOTHING_YET, type Plan, type UpkeepContext } from '../revisioned-set/plan.ts';
import { ordinalOf } from './pod.ts';

/** A requested pod. `number` distinguishes it from earlier pods with the same name. */
export interface Asked {
  readonly number: number;
  /** Set when the pod must not use the latest template. */
  readonly template?: PodTemplate;
}

export interface Tally {
  readonly replicas: number;
  readonly ready: number;
  readonly available: number;
  /** Pods with the previous template, and pods with the latest one. */
  readonly current: number;
  readonly updated: number;
}

export interface StatefulContext extends UpkeepContext<Asked> {
  readonly object: StatefulSet;
  /** The template of the last completed rollout. */
  readonly current?: PodTemplate;
  readonly tally: Tally;
}

const NO_PODS: Tally = { replicas: 0, ready: 0, available: 0, current: 0, updated: 0 };
export const FIRST_CONTEXT = { ...NOTHING_YET, tally: NO_PODS };

/** An ordinal that should have a pod. */
interface Place {
  readonly name: string;
  readonly index: number;
  readonly pod: PodSeen | undefined;
}

export const strategy: Strategy<StatefulContext> = {
  id: 'statefulset',
  initial: FIRST_CONTEXT,
  plan: planOf,
  isComplete({ object, tally }) {
    const { replicas = 1, updateStrategy: update } = object.spec!;
    const toUpdate = update?.type === 'OnDelete' ? 0 : replicas - (update?.rollingUpdate?.partition ?? 0);
    return tally.replicas === replicas && tally.available === replicas && tally.updated >= toUpdate;
  },
};

export function planOf(before: StatefulContext, seen: PodsSeen, at: number): Plan<StatefulContext> {
  const set = before.object;
  const { template, podManagementPolicy } = set.spec!;
  const look = new Look(before, seen, at);
  const current = before.current ?? template;
  const newest = templateHash(before.object);
  const { places, surplus } = placesOf(set, seen.pods);
  const isOrdered = podManagementPolicy !== 'Parallel';
  look.endFailed(({ name }) => name);
  const isComplete = fill(places, { look, isOrdered, former: formerFor(set.spec!, current) });
  const isReduced = reduce(surplus, { look, isOrdered, mayEnd: isComplete || !isOrdered });
  if (isReduced || !isOrdered) renew(places, set.spec!, { look, isOrdered, newest });
  const tally = tallyOf(seen.pods, look, templateHash(before.object, current), newest);
  const isRenewed = tally.updated === tally.replicas && tally.ready === tally.replicas;
  const isRolling = set.spec!.updateStrategy?.type !== 'OnDelete';
  const next = isRenewed && isRolling && isComplete ? template : current;
  return { context: { object: before.object, ...look.context, current: next, tally }, ...look.dueAt };
}

function placesOf(set: StatefulSet, pods: readonly PodSeen[]): { places: Place[]; surplus: PodSeen[] } {
  const { replicas = 1, ordinals } = set.spec!;
  const start = ordinals?.start ?? 0;
  const named = new Map(pods.map((pod) => [pod.name, pod]));
  const ordinal = ({ name }: PodSeen) => ordinalOf(set, name) ?? 0;
  // Slots more than two batches beyond the last pod are all empty, and none of them is filled in this step.
  const used = pods.reduce((most, pod) => Math.max(most, ordinal(pod) - start + 1), 0);
  const places = Array.from({ length: Math.min(replicas, used + 2 * AT_ONCE) }, (_, index) => {
    const name = `${set.metadata.name}-${start + index}`;
    return { name, index, pod: named.get(name) };
  });
  const wanted = new Set(places.map(({ name }) => name));
  const surplus = pods.filter(({ name }) => !wanted.has(name)).sort((a, b) => ordinal(b) - ordinal(a));
  return { places, surplus };
}

interface Filling {
  readonly look: Look<Asked>;
  readonly isOrdered: boolean;
  /** Returns the previous template for an ordinal that must not be updated. */
  readonly former: (index: number) => PodTemplate | undefined;
}

/** Creates missing pods. Returns true when all pods exist and are available. */
function fill(places: readonly Place[], { look, isOrdered, former }: Filling): boolean {
  let isComplete = true;
  for (const { name, index, pod } of places) {
    if (!pod && !Object.hasOwn(look.making, name) && look.room > 0) {
      const template = former(index);
      look.make(
        () => name,
        (number) => ({ number, ...(template && { template }) }),
      );
    }
    if (pod && look.isUp(pod)) continue;
    isComplete = false;
    if (isOrdered) break;
  }
  return isComplete;
}

/** Pods below the partition keep the previous template. */
function formerFor({ updateStrategy }: StatefulSetSpec, current: PodTemplate): Filling['former'] {
  const { type, rollingUpdate } = updateStrategy ?? {};
  const { partition = 0 } = type === 'OnDelete' ? {} : (rollingUpdate ?? {});
  return (index) => (index < partition ? current : undefined);
}

/** Deletes excess pods, highest ordinal first. Returns true when none remain. */
function reduce(
  surplus: readonly PodSeen[],
  { look, isOrdered, mayEnd }: Pick<Filling, 'look' | 'isOrdered'> & { readonly mayEnd: boolean },
): boolean {
  for (const pod of isOrdered ? surplus : surplus.filter(({ leaving }) => !leaving).slice(0, AT_ONCE)) {
    if (mayEnd && look.stays(pod)) look.end(pod);
    if (isOrdered) break;
  }
  return surplus.length === 0;
}

/**
 * Deletes outdated pods so that they are recreated with the latest template, highest ordinal first. With OrderedReady,
 * an available pod is deleted only when all of its predecessors are available.
 */
function renew(
  places: readonly Place[],
  spec: StatefulSetSpec,
  { look, isOrdered, newest }: Omit<Filling, 'former'> & { readonly newest: string },
): void {
  const { type, rollingUpdate } = spec.updateStrategy ?? {};
  if (type === 'OnDelete') return;
  const { partition = 0, maxUnavailable = 1 } = rollingUpdate ?? {};
  const most = Math.max(1, shareOf(maxUnavailable, spec.replicas ?? 1, 'down'));
  const isUp = ({ pod }: Place) => pod !== undefined && look.isUp(pod);
  let missing = 0;
  for (const place of places.slice(partition).reverse()) {
    const { pod, name, index } = place;
    const isThere = isUp(place);
    if (pod && look.stays(pod) && pod.template !== newest) {
      if (isThere && isOrdered && !places.slice(0, index).every(isUp)) return;
      look.end(pod);
      missing += 1;
    } else if (!isThere && (pod || Object.hasOwn(look.making, name))) missing += 1;
    if (missing >= most) return;
  }
}

function tallyOf(pods: readonly PodSeen[], look: Look<Asked>, current: string, newest: string): Tally {
  const staying = pods.filter((pod) => look.stays(pod));
  const of = (template: string) => staying.filter((pod) => pod.template === template).length;
  return {
    replicas: pods.length,
    ready: staying.filter(({ readySince }) => readySince > 0).length,
    available: staying.filter((pod) => look.isUp(pod)).length,
    current: of(current),
    updated: of(newest),
  };
}

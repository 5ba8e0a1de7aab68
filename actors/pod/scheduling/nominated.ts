// Determines the nominated pods for which a pod must leave resources free, and builds the snapshot in which they are
// already bound. Pure.

import type { AffinityRules } from './affinity-rules.ts';
import { addTo, type UsedResources, usedWith } from './node-usage.ts';
import type { PodInfo } from './pod-info.ts';
import { selects } from './pod-set.ts';
import type { Candidate } from './scheduler-snapshot.ts';
import { deriveSnapshot, type NominatedPod, type SchedulerSnapshot } from './scheduler-snapshot.ts';

/**
 * Returns the nominated pods of equal or higher priority, as in kube-scheduler. On its own nominated node, a pod
 * ignores pods of equal priority that were nominated later. Otherwise two pods that do not fit together would block
 * each other.
 */
export function nominatedAheadOf(
  pod: PodInfo,
  snapshot: SchedulerSnapshot,
  node: string | undefined,
  all: Iterable<NominatedPod>,
): NominatedPod[] {
  const own = node !== undefined && node === pod.nominated ? nominationOf(pod, snapshot) : undefined;
  const since = own?.since ?? Number.POSITIVE_INFINITY;
  const ahead: NominatedPod[] = [];
  for (const other of all) {
    if (other.uid === pod.uid || other.priority < pod.priority) continue;
    if (other.priority > pod.priority || other.since <= since) ahead.push(other);
  }
  return ahead;
}

export function nominationOf(
  { uid, nominated }: PodInfo,
  snapshot: SchedulerSnapshot,
): NominatedPod | undefined {
  return nominated === undefined ? undefined : snapshot.nominated(nominated).find((one) => one.uid === uid);
}

/** The resources and host ports of a node that are used, or reserved for nominated pods ahead of this one. */
export function usedWithNominated(
  pod: PodInfo,
  snapshot: SchedulerSnapshot,
  { name, used }: Candidate,
): UsedResources {
  const nominated = snapshot.nominated(name);
  return nominated.length === 0 ? used : usedWith(used, nominatedAheadOf(pod, snapshot, name, nominated));
}

/** True if nominated pods can affect this pod through more than their resources and host ports. */
export function hasRulesWithNominated(pod: PodInfo, snapshot: SchedulerSnapshot): boolean {
  const hasRules =
    pod.affinityRules !== undefined || pod.spreadConstraints.length > 0 || pod.claims.length > 0;
  for (const other of snapshot.allNominated()) if (hasRules || other.affinityRules) return true;
  return false;
}

/** Returns the snapshot that affinity, spread and volume rules would see if these pods were bound. */
export function withNominated(snapshot: SchedulerSnapshot, pods: readonly NominatedPod[]): SchedulerSnapshot {
  if (pods.length === 0) return snapshot;
  const labelsOf = (namespace: string) => snapshot.namespaceLabels(namespace);
  const nodeByUid = new Map(pods.map(({ uid, node }) => [uid, node]));
  return deriveSnapshot(snapshot, {
    count(set) {
      const counts = new Map(snapshot.count(set));
      for (const pod of pods) if (selects(set, pod, labelsOf)) addTo(counts, pod.node, 1);
      return counts;
    },
    usersOf: (claim) =>
      snapshot.usersOf(claim).map((user) => ({ ...user, node: user.node ?? nodeByUid.get(user.uid) })),
    *affinityGroups() {
      yield* snapshot.affinityGroups();
      const groups = new Map<string, { affinityRules: AffinityRules; nodes: Map<string, number> }>();
      for (const { affinityRules, node } of pods) {
        if (!affinityRules) continue;
        if (!groups.has(affinityRules.id)) groups.set(affinityRules.id, { affinityRules, nodes: new Map() });
        addTo(groups.get(affinityRules.id)!.nodes, node, 1);
      }
      yield* groups.values();
    },
  });
}

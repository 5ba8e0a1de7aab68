// The read-only snapshot that scheduling uses: nodes, their free resources and their pods. `withoutPods` derives a
// snapshot that omits some pods, to evaluate a pod as if it or its victims were absent.

import type { PodRequests } from '../../../schemas/protocols/node.ts';
import type { ClaimConsumer, StorageTable } from '../../volume/table.ts';
import type { AffinityRules } from './affinity-rules.ts';
import { addTo, type UsedResources, usedWithout } from './node-usage.ts';
import type { PodInfo } from './pod-info.ts';
import { type Labels, type PodSet, type SelectablePod, selects } from './pod-set.ts';
import type { ServiceSelectors } from './service-selectors.ts';

export interface Taint {
  readonly key: string;
  readonly value?: string;
  readonly effect: string;
}

/** A node's allocatable resources. Storage is unlimited if the node does not report it. */
export interface AllocatableResources {
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  readonly pods: number;
  readonly storageBytes?: number;
  /** Huge pages and devices, by name. */
  readonly extended?: Readonly<Record<string, number>>;
}

/** The fields of a node that scheduling uses. */
export interface Candidate {
  readonly name: string;
  /** Hash of the name. Combined with the pod's hash it breaks ties, so that pods spread over equal nodes. */
  readonly nameHash: number;
  readonly labels: Labels;
  readonly zone?: string;
  readonly unschedulable: boolean;
  /** NoSchedule and NoExecute taints, including those implied by the node's conditions. */
  readonly taints: readonly Taint[];
  /** PreferNoSchedule taints. */
  readonly softTaints: readonly Taint[];
  readonly allocatable: AllocatableResources;
  readonly used: UsedResources;
  /** Sizes in bytes of the images on the node, by normalized name. */
  readonly images: ReadonlyMap<string, number>;
}

/** A pod that is bound to a node, or assumed on one. */
export interface PlacedPod extends SelectablePod {
  readonly key: string;
  readonly uid: string;
  readonly generation?: number;
  readonly node: string;
  readonly priority: number;
  readonly requests: PodRequests;
  /** RFC 3339. Empty until the pod has started. */
  readonly startTime: string;
  readonly affinityRules: AffinityRules | undefined;
  /** The revision at which the view first showed the pod on its node. It is at least the revision of the binding. */
  readonly boundAt: number;
  /** `bound`: the binding is not verified yet. `yielding`: the pod is being unbound after a conflict. */
  readonly bindingState: 'bound' | 'yielding' | 'verified';
}

/** A pending pod for which resources are reserved on a node. */
export interface NominatedPod extends PodInfo {
  readonly key: string;
  readonly node: string;
  /** The revision at which the view first showed the nomination. Infinite until then. */
  readonly since: number;
  /** UIDs of the pods that must terminate before this pod fits. */
  readonly victims: readonly string[];
}

/** A group of pods with the same affinity rules, and their count on each node. */
export interface AffinityPodGroup {
  readonly affinityRules: AffinityRules;
  readonly nodes: ReadonlyMap<string, number>;
}

export interface SchedulerSnapshot {
  readonly nodes: Iterable<Candidate>;
  readonly nodeCount: number;
  /** Counts the pods of this set on each node. */
  count(set: PodSet): ReadonlyMap<string, number>;
  /** Counts the pods of this controller on each node, excluding terminating ones. */
  replicas(owner: string): ReadonlyMap<string, number>;
  readonly services: ServiceSelectors;
  /** Returns all groups of placed pods that have inter-pod affinity or anti-affinity. */
  affinityGroups(): Iterable<AffinityPodGroup>;
  namespaceLabels(namespace: string): Labels;
  /** The pods that are nominated to a node. */
  nominated(node: string): readonly NominatedPod[];
  allNominated(): Iterable<NominatedPod>;
  /** Volumes, claims and classes. */
  readonly storage: StorageTable;
  /** The pods that use the claim with this key. */
  usersOf(claim: string): readonly ClaimConsumer[];
  /** Counts the nodes that have the image with this normalized name. */
  nodesWithImage(name: string): number;
}

/** Returns a snapshot that delegates to `snapshot`, except for the members in `overrides`. */
export function deriveSnapshot(
  snapshot: SchedulerSnapshot,
  overrides: Partial<SchedulerSnapshot>,
): SchedulerSnapshot {
  return {
    nodes: { [Symbol.iterator]: () => snapshot.nodes[Symbol.iterator]() },
    nodeCount: snapshot.nodeCount,
    count: (set) => snapshot.count(set),
    replicas: (owner) => snapshot.replicas(owner),
    services: snapshot.services,
    affinityGroups: () => snapshot.affinityGroups(),
    namespaceLabels: (namespace) => snapshot.namespaceLabels(namespace),
    nominated: (node) => snapshot.nominated(node),
    allNominated: () => snapshot.allNominated(),
    storage: snapshot.storage,
    usersOf: (claim) => snapshot.usersOf(claim),
    nodesWithImage: (name) => snapshot.nodesWithImage(name),
    ...overrides,
  };
}

/** Returns the snapshot as if these pods were not on their nodes. */
export function withoutPods(snapshot: SchedulerSnapshot, pods: readonly PlacedPod[]): SchedulerSnapshot {
  if (pods.length === 0) return snapshot;
  const labelsOf = (namespace: string) => snapshot.namespaceLabels(namespace);
  const removedByNode = byNode(pods);
  const subtract = (counts: ReadonlyMap<string, number>, removed: readonly PlacedPod[]) => {
    if (removed.length === 0) return counts;
    const left = new Map(counts);
    for (const { node } of removed) addTo(left, node, left.has(node) ? -1 : 0);
    return left;
  };
  return deriveSnapshot(snapshot, {
    nodes: {
      *[Symbol.iterator]() {
        for (const node of snapshot.nodes) {
          const removed = removedByNode.get(node.name);
          yield removed ? { ...node, used: usedWithout(node.used, removed) } : node;
        }
      },
    },
    count: (set) =>
      subtract(
        snapshot.count(set),
        pods.filter((pod) => selects(set, pod, labelsOf)),
      ),
    replicas: (owner) =>
      subtract(
        snapshot.replicas(owner),
        pods.filter((pod) => pod.replicaOwner === owner && !pod.isTerminating),
      ),
    *affinityGroups() {
      for (const { affinityRules, nodes } of snapshot.affinityGroups()) {
        yield {
          affinityRules,
          nodes: subtract(
            nodes,
            pods.filter((pod) => pod.affinityRules?.id === affinityRules.id),
          ),
        };
      }
    },
    usersOf: (claim) => snapshot.usersOf(claim).filter(({ uid }) => !pods.some((pod) => pod.uid === uid)),
  });
}

function byNode(pods: readonly PlacedPod[]): ReadonlyMap<string, readonly PlacedPod[]> {
  const nodes = new Map<string, PlacedPod[]>();
  for (const pod of pods) {
    const known = nodes.get(pod.node);
    if (known) known.push(pod);
    else nodes.set(pod.node, [pod]);
  }
  return nodes;
}

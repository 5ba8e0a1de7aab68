// The read-only snapshot that scheduling uses: nodes, their free resources and their pods. `withoutPods` derives a
// snapshot that omits some pods, to evaluate a pod as if it or its victims were absent.

import type { HostPort, PodRequests } from '../../../schemas/protocols/node.ts';
import type { StorageTable, User } from '../../volume/table.ts';
import { type Located, type PodSet, selects } from './pod-set.ts';
import type { PodRules } from './rules.ts';
import type { ServiceSelectors } from './service-selectors.ts';
import type { Taint } from './taints.ts';
import { addTo, usedWithout } from './used.ts';
import type { Wanted } from './wanted.ts';

export type Labels = Readonly<Record<string, string>>;

/** A node's allocatable resources. Storage is unlimited if the node does not report it. */
export interface Room {
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  readonly pods: number;
  readonly storageBytes?: number;
  /** Huge pages and devices, by name. */
  readonly extended?: Readonly<Record<string, number>>;
}

/** The total requests of the pods on a node. */
export interface Used {
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  readonly pods: number;
  readonly storageBytes: number;
  readonly extended: ReadonlyMap<string, number>;
  /** Totals for scoring, in which a pod without requests counts with small defaults so that such pods spread too. */
  readonly scoredCpuMillis: number;
  readonly scoredMemoryBytes: number;
  readonly ports: readonly HostPort[];
}

/** The fields of a node that scheduling uses. */
export interface Candidate {
  readonly name: string;
  /** Hash of the name. Combined with the pod's hash it breaks ties, so that pods spread over equal nodes. */
  readonly lot: number;
  readonly labels: Labels;
  readonly zone?: string;
  readonly unschedulable: boolean;
  /** NoSchedule and NoExecute taints, including those implied by the node's conditions. */
  readonly taints: readonly Taint[];
  /** PreferNoSchedule taints. */
  readonly softTaints: readonly Taint[];
  readonly allocatable: Room;
  readonly used: Used;
  /** Sizes in bytes of the images on the node, by normalized name. */
  readonly images: ReadonlyMap<string, number>;
}

/** A pod that is bound to a node, or assumed on one. */
export interface Placed extends Located {
  readonly key: string;
  readonly uid: string;
  readonly node: string;
  readonly priority: number;
  readonly requests: PodRequests;
  /** RFC 3339. Empty until the pod has started. */
  readonly startTime: string;
  readonly rules: PodRules | undefined;
  /** The revision at which the view first showed the pod on its node. It is at least the revision of the binding. */
  readonly boundAt: number;
  /** `bound`: the binding is not verified yet. `yielding`: the pod is being unbound. `settled`: the pod stays. */
  readonly standing: 'bound' | 'yielding' | 'settled';
}

/** A pending pod for which resources are reserved on a node. */
export interface Nominated extends Wanted {
  readonly key: string;
  readonly node: string;
  /** The revision at which the view first showed the nomination. Infinite until then. */
  readonly since: number;
  /** UIDs of the pods that must terminate before this pod fits. */
  readonly victims: readonly string[];
}

/** A group of pods with the same affinity rules, and their count on each node. */
export interface RuledPods {
  readonly rules: PodRules;
  readonly nodes: ReadonlyMap<string, number>;
}

export interface Scene {
  readonly nodes: Iterable<Candidate>;
  readonly nodeCount: number;
  /** Counts the pods of this set on each node. */
  count(set: PodSet): ReadonlyMap<string, number>;
  /** Counts the pods of this controller on each node, excluding terminating ones. */
  replicas(owner: string): ReadonlyMap<string, number>;
  readonly services: ServiceSelectors;
  /** Returns all groups of placed pods that have inter-pod affinity or anti-affinity. */
  ruled(): Iterable<RuledPods>;
  namespaceLabels(namespace: string): Labels;
  /** The pods that are nominated to a node. */
  nominated(node: string): readonly Nominated[];
  allNominated(): Iterable<Nominated>;
  /** Volumes, claims and classes. */
  readonly storage: StorageTable;
  /** The pods that use the claim with this key. */
  usersOf(claim: string): readonly User[];
  /** Counts the nodes that have the image with this normalized name. */
  nodesWithImage(name: string): number;
}

/** Returns a snapshot that delegates to `snapshot`, except for the members in `overrides`. */
export function sceneOf(scene: Scene, parts: Partial<Scene>): Scene {
  return {
    nodes: { [Symbol.iterator]: () => scene.nodes[Symbol.iterator]() },
    nodeCount: scene.nodeCount,
    count: (set) => scene.count(set),
    replicas: (owner) => scene.replicas(owner),
    services: scene.services,
    ruled: () => scene.ruled(),
    namespaceLabels: (namespace) => scene.namespaceLabels(namespace),
    nominated: (node) => scene.nominated(node),
    allNominated: () => scene.allNominated(),
    storage: scene.storage,
    usersOf: (claim) => scene.usersOf(claim),
    nodesWithImage: (name) => scene.nodesWithImage(name),
    ...parts,
  };
}

/** Returns the snapshot as if these pods were not on their nodes. */
export function without(scene: Scene, pods: readonly Placed[]): Scene {
  if (pods.length === 0) return scene;
  const labelsOf = (namespace: string) => scene.namespaceLabels(namespace);
  const awayFrom = byNode(pods);
  const less = (counts: ReadonlyMap<string, number>, away: readonly Placed[]) => {
    if (away.length === 0) return counts;
    const left = new Map(counts);
    for (const { node } of away) addTo(left, node, left.has(node) ? -1 : 0);
    return left;
  };
  return sceneOf(scene, {
    nodes: {
      *[Symbol.iterator]() {
        for (const node of scene.nodes) {
          const away = awayFrom.get(node.name);
          yield away ? { ...node, used: usedWithout(node.used, away) } : node;
        }
      },
    },
    count: (set) =>
      less(
        scene.count(set),
        pods.filter((pod) => selects(set, pod, labelsOf)),
      ),
    replicas: (owner) =>
      less(
        scene.replicas(owner),
        pods.filter((pod) => pod.replicaOwner === owner && !pod.isEnding),
      ),
    *ruled() {
      for (const { rules, nodes } of scene.ruled()) {
        yield {
          rules,
          nodes: less(
            nodes,
            pods.filter((pod) => pod.rules?.id === rules.id),
          ),
        };
      }
    },
    usersOf: (claim) => scene.usersOf(claim).filter(({ uid }) => !pods.some((pod) => pod.uid === uid)),
  });
}

function byNode(pods: readonly Placed[]): ReadonlyMap<string, readonly Placed[]> {
  const nodes = new Map<string, Placed[]>();
  for (const pod of pods) {
    const known = nodes.get(pod.node);
    if (known) known.push(pod);
    else nodes.set(pod.node, [pod]);
  }
  return nodes;
}

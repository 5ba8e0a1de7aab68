// What placement looks at: nodes with what is left of them, and the pods that are there. A scene is only
// read. Part of it can be thought away (`without`), which is how a pod is judged as if it, or its victims,
// were not there.

import type { HostPort, PodRequests } from '../../../schemas/protocols/node.ts';
import type { StorageTable, User } from '../../volume/table.ts';
import { type Located, type PodSet, selects } from './pod-set.ts';
import type { PodRules } from './rules.ts';
import type { ServiceSelectors } from './service-selectors.ts';
import type { Taint } from './taints.ts';
import { addTo, usedWithout } from './used.ts';
import type { Wanted } from './wanted.ts';

export type Labels = Readonly<Record<string, string>>;

/** What a node may promise. Storage of which the node says nothing is not counted. */
export interface Room {
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  readonly pods: number;
  readonly storageBytes?: number;
  /** Huge pages and devices, by name. */
  readonly extended?: Readonly<Record<string, number>>;
}

/** What the pods of a node ask for together. */
export interface Used {
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  readonly pods: number;
  readonly storageBytes: number;
  readonly extended: ReadonlyMap<string, number>;
  /** The same when a pod that asks for nothing is counted for a little, so that such pods spread, too. */
  readonly scoredCpuMillis: number;
  readonly scoredMemoryBytes: number;
  readonly ports: readonly HostPort[];
}

/** A node as placement sees it. */
export interface Candidate {
  readonly name: string;
  /** Hash of the name: with the pod's it decides between equals, so that they take turns. */
  readonly lot: number;
  readonly labels: Labels;
  readonly zone?: string;
  readonly unschedulable: boolean;
  /** Those that keep pods away, what the node's conditions mean included. */
  readonly taints: readonly Taint[];
  /** Those that would rather have none. */
  readonly softTaints: readonly Taint[];
  readonly allocatable: Room;
  readonly used: Used;
  /** Bytes of the images it has, by full name. */
  readonly images: ReadonlyMap<string, number>;
}

/** A pod that is on a node, or promised to one. */
export interface Placed extends Located {
  readonly key: string;
  readonly uid: string;
  readonly node: string;
  readonly priority: number;
  readonly requests: PodRequests;
  /** RFC 3339; empty before it has started. */
  readonly startTime: string;
  readonly rules: PodRules | undefined;
  /** The revision at which it was first seen on its node: no lower than that of the binding. */
  readonly boundAt: number;
  /** `bound`: whether it may stay is not settled yet; `yielding`: it may not. */
  readonly standing: 'bound' | 'yielding' | 'settled';
}

/** A pending pod for which room is reserved on a node. */
export interface Nominated extends Wanted {
  readonly key: string;
  readonly node: string;
  /** The revision at which the view first showed the nomination. Infinite until then. */
  readonly since: number;
  /** UIDs of the pods that have to terminate for it. */
  readonly victims: readonly string[];
}

/** Pods that have the same rules about other pods: how many of them are on each node. */
export interface RuledPods {
  readonly rules: PodRules;
  readonly nodes: ReadonlyMap<string, number>;
}

export interface Scene {
  readonly nodes: Iterable<Candidate>;
  readonly nodeCount: number;
  /** How many of these pods are on each node. */
  count(set: PodSet): ReadonlyMap<string, number>;
  /** How many pods of this controller are on each node, not counting terminating ones. */
  replicas(owner: string): ReadonlyMap<string, number>;
  readonly services: ServiceSelectors;
  /** All pods on nodes that have rules about others. */
  ruled(): Iterable<RuledPods>;
  namespaceLabels(namespace: string): Labels;
  /** The pods that are nominated to a node. */
  nominated(node: string): readonly Nominated[];
  allNominated(): Iterable<Nominated>;
  /** Volumes, claims and classes. */
  readonly storage: StorageTable;
  /** The pods that use the claim with this key. */
  usersOf(claim: string): readonly User[];
  /** How many nodes have the image of this full name. */
  nodesWithImage(name: string): number;
}

/** A scene that reads `scene`, except for `parts`. */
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

/** The scene as if these pods were not on their nodes. */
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

// Indexes the pods on nodes so that scheduling one more pod stays cheap: usage per node, groups of pods with the same
// affinity rules, and an incrementally updated cache of pod counts per selector. Pure.

import type { AffinityRules } from './affinity-rules.ts';
import { addTo, countPod, emptyUsage, type UsageCounter, type UsedResources } from './node-usage.ts';
import { type Labels, type PodSet, selects } from './pod-set.ts';
import type { AffinityPodGroup, PlacedPod } from './scheduler-snapshot.ts';

/** Number of cached counts. The least recently used one is evicted. */
const MAX_CACHED_COUNTS = 64;

interface AffinityGroup {
  readonly affinityRules: AffinityRules;
  readonly nodes: Map<string, number>;
}

interface CachedCount {
  readonly set: PodSet;
  readonly nodes: Map<string, number>;
}

export class PlacedPods {
  private readonly pods = new Map<string, PlacedPod>();
  private readonly nodes = new Map<string, { used: UsageCounter; pods: Map<string, PlacedPod> }>();
  private readonly groups = new Map<string, AffinityGroup>();
  private readonly owners = new Map<string, Map<string, number>>();
  private readonly cachedCounts = new Map<string, CachedCount>();
  private readonly namespaceLabels: (namespace: string) => Labels;

  constructor(namespaceLabels: (namespace: string) => Labels) {
    this.namespaceLabels = namespaceLabels;
  }

  get(key: string): PlacedPod | undefined {
    return this.pods.get(key);
  }

  all(): Iterable<PlacedPod> {
    return this.pods.values();
  }

  /** The pods of one node. */
  podsOn(node: string): Iterable<PlacedPod> {
    return this.nodes.get(node)?.pods.values() ?? [];
  }

  /** Returns the node's live usage counter, which is updated in place. */
  used(node: string): UsedResources {
    return this.node(node).used;
  }

  /** Interns compiled rules, so that pods with the same rules share one object. */
  internRules(affinityRules: AffinityRules | undefined): AffinityRules | undefined {
    return affinityRules && (this.groups.get(affinityRules.id)?.affinityRules ?? affinityRules);
  }

  set(key: string, next: PlacedPod | undefined): void {
    const before = this.pods.get(key);
    if (before) this.count(before, -1);
    if (next) {
      this.pods.set(key, next);
      this.count(next, 1);
    } else {
      this.pods.delete(key);
    }
  }

  affinityGroups(): Iterable<AffinityPodGroup> {
    return this.groups.values();
  }

  /**
   * Counts a controller's pods by node. They are indexed by owner, because counting by selector first scans all pods.
   */
  replicas(owner: string): ReadonlyMap<string, number> {
    return this.owners.get(owner) ?? new Map();
  }

  countByNode(set: PodSet): ReadonlyMap<string, number> {
    const cached = this.cachedCounts.get(set.id);
    this.cachedCounts.delete(set.id);
    const entry = cached ?? { set, nodes: new Map<string, number>() };
    this.cachedCounts.set(set.id, entry);
    if (!cached) {
      for (const pod of this.pods.values()) {
        if (selects(set, pod, this.namespaceLabels)) addTo(entry.nodes, pod.node, 1);
      }
      if (this.cachedCounts.size > MAX_CACHED_COUNTS)
        this.cachedCounts.delete(this.cachedCounts.keys().next().value!);
    }
    return entry.nodes;
  }

  /** Clears the cached counts. Called when namespace labels change. */
  clearCounts(): void {
    this.cachedCounts.clear();
  }

  private count(pod: PlacedPod, sign: 1 | -1): void {
    const { used, pods } = this.node(pod.node);
    if (sign === 1) pods.set(pod.key, pod);
    else pods.delete(pod.key);
    countPod(used, pod.requests, sign);
    if (pod.replicaOwner !== undefined && !pod.isTerminating)
      this.countReplica(pod.replicaOwner, pod.node, sign);
    if (pod.affinityRules) this.countRules(pod.affinityRules, pod.node, sign);
    for (const { set, nodes } of this.cachedCounts.values()) {
      if (selects(set, pod, this.namespaceLabels)) addTo(nodes, pod.node, sign);
    }
  }

  private countReplica(owner: string, node: string, sign: 1 | -1): void {
    const nodes = this.owners.get(owner) ?? new Map<string, number>();
    addTo(nodes, node, sign);
    if (nodes.size > 0) this.owners.set(owner, nodes);
    else this.owners.delete(owner);
  }

  private countRules(affinityRules: AffinityRules, node: string, sign: 1 | -1): void {
    const group = this.groups.get(affinityRules.id) ?? { affinityRules, nodes: new Map<string, number>() };
    addTo(group.nodes, node, sign);
    if (group.nodes.size > 0) this.groups.set(affinityRules.id, group);
    else this.groups.delete(affinityRules.id);
  }

  private node(name: string) {
    let node = this.nodes.get(name);
    if (!node) {
      node = { used: emptyUsage(), pods: new Map() };
      this.nodes.set(name, node);
    }
    return node;
  }
}

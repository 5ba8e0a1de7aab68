// Indexes the pods on nodes so that scheduling one more pod stays cheap: usage per node, groups of pods with the same
// affinity rules, and an incrementally updated cache of pod counts per selector. Pure.
import { type PodSet, selects } from './pod-set.ts';
import type { PodRules } from './rules.ts';
import type { Labels, Placed, RuledPods, Used } from './scene.ts';
import { addTo, type Counter, countPod, nothingUsed } from './used.ts';

/** Number of cached counts. The least recently used one is evicted. */
const TALLIES = 64;

interface Group {
  readonly rules: PodRules;
  readonly nodes: Map<string, number>;
}

interface Tally {
  readonly set: PodSet;
  readonly nodes: Map<string, number>;
}

export class PlacedPods {
  private readonly pods = new Map<string, Placed>();
  private readonly nodes = new Map<string, { used: Counter; pods: Map<string, Placed> }>();
  private readonly groups = new Map<string, Group>();
  private readonly owners = new Map<string, Map<string, number>>();
  private readonly tallies = new Map<string, Tally>();
  private readonly namespaceLabels: (namespace: string) => Labels;

  constructor(namespaceLabels: (namespace: string) => Labels) {
    this.namespaceLabels = namespaceLabels;
  }

  get(key: string): Placed | undefined {
    return this.pods.get(key);
  }

  all(): Iterable<Placed> {
    return this.pods.values();
  }

  /** The pods of one node. */
  on(node: string): Iterable<Placed> {
    return this.nodes.get(node)?.pods.values() ?? [];
  }

  /** Returns the node's live usage counter, which is updated in place. */
  used(node: string): Used {
    return this.node(node).used;
  }

  /** Interns compiled rules, so that pods with the same rules share one object. */
  shared(rules: PodRules | undefined): PodRules | undefined {
    return rules && (this.groups.get(rules.id)?.rules ?? rules);
  }

  set(key: string, next: Placed | undefined): void {
    const before = this.pods.get(key);
    if (before) this.count(before, -1);
    if (next) {
      this.pods.set(key, next);
      this.count(next, 1);
    } else {
      this.pods.delete(key);
    }
  }

  ruled(): Iterable<RuledPods> {
    return this.groups.values();
  }

  /** Counted by owner, because a tally by selector starts with a scan of all pods. */
  replicas(owner: string): ReadonlyMap<string, number> {
    return this.owners.get(owner) ?? new Map();
  }

  tally(set: PodSet): ReadonlyMap<string, number> {
    const known = this.tallies.get(set.id);
    this.tallies.delete(set.id);
    const tally = known ?? { set, nodes: new Map<string, number>() };
    this.tallies.set(set.id, tally);
    if (!known) {
      for (const pod of this.pods.values()) {
        if (selects(set, pod, this.namespaceLabels)) addTo(tally.nodes, pod.node, 1);
      }
      if (this.tallies.size > TALLIES) this.tallies.delete(this.tallies.keys().next().value!);
    }
    return tally.nodes;
  }

  /** Clears the cached counts. Called when namespace labels change. */
  recount(): void {
    this.tallies.clear();
  }

  private count(pod: Placed, sign: 1 | -1): void {
    const { used, pods } = this.node(pod.node);
    if (sign === 1) pods.set(pod.key, pod);
    else pods.delete(pod.key);
    countPod(used, pod.requests, sign);
    if (pod.replicaOwner !== undefined && !pod.isEnding) this.countReplica(pod.replicaOwner, pod.node, sign);
    if (pod.rules) this.countRules(pod.rules, pod.node, sign);
    for (const { set, nodes } of this.tallies.values()) {
      if (selects(set, pod, this.namespaceLabels)) addTo(nodes, pod.node, sign);
    }
  }

  private countReplica(owner: string, node: string, sign: 1 | -1): void {
    const nodes = this.owners.get(owner) ?? new Map<string, number>();
    addTo(nodes, node, sign);
    if (nodes.size > 0) this.owners.set(owner, nodes);
    else this.owners.delete(owner);
  }

  private countRules(rules: PodRules, node: string, sign: 1 | -1): void {
    const group = this.groups.get(rules.id) ?? { rules, nodes: new Map<string, number>() };
    addTo(group.nodes, node, sign);
    if (group.nodes.size > 0) this.groups.set(rules.id, group);
    else this.groups.delete(rules.id);
  }

  private node(name: string) {
    let node = this.nodes.get(name);
    if (!node) {
      node = { used: nothingUsed(), pods: new Map() };
      this.nodes.set(name, node);
    }
    return node;
  }
}

// One pass over the unschedulable pods that a change may have helped, in queue order. It returns each pod that would
// now fit, and treats that pod's resources as taken for the pods behind it. It is read-only and sends nothing to nodes.
import type { NodeTable } from '../../node-table.ts';
import { refuser } from '../choose.ts';
import { type Candidate, type Nominated, type Scene, sceneOf } from '../scene.ts';
import { isNominationValid, victimsOn } from '../victims.ts';
import type { Waiting } from './waiting-pods.ts';

/** A pod to retry, `none` if this pod needs no retry, or `all` when the pass is complete. */
export type Looked = Waiting | 'none' | 'all';

const NOBODY: readonly Nominated[] = [];

export class Look {
  private readonly queue: Iterator<Waiting>;
  private readonly table: NodeTable;
  private readonly taken = new Map<string, readonly Nominated[]>();
  private readonly scene: Scene;

  constructor(queue: readonly Waiting[], table: NodeTable) {
    this.queue = queue[Symbol.iterator]();
    this.table = table;
    this.scene = sceneOf(table, {
      nominated: (node) => [...table.nominated(node), ...(this.taken.get(node) ?? NOBODY)],
    });
  }

  /** Evaluates the next pod. `woken` holds the pods that are already being retried. */
  next(woken: ReadonlyMap<string, unknown>): Looked {
    const { value: pod, done } = this.queue.next();
    if (done) return 'all';
    const isLooking = pod.isPlacing || woken.has(pod.key);
    const node = isLooking ? this.first(pod, this.table.nodes) : this.chanceOf(pod);
    if (node !== undefined) this.take(node, pod);
    else if (!isLooking) pod.where = undefined;
    return node === undefined || isLooking ? 'none' : pod;
  }

  private take(node: string, { key, wanted }: Waiting): void {
    if (node === wanted.nominated) return;
    const taken: Nominated = { ...wanted, key, node, since: Number.POSITIVE_INFINITY, victims: [] };
    this.taken.set(node, [...(this.taken.get(node) ?? NOBODY), taken]);
  }

  /** Returns a changed node on which the pod would now fit, directly or by preemption. */
  private chanceOf(pod: Waiting): string | undefined {
    const { where, wanted } = pod;
    const { nominated } = wanted;
    // Another pod took its reserved resources, or the node is no longer feasible.
    if (nominated !== undefined && !isNominationValid(wanted, this.table)) return nominated;
    if (where === 'everywhere') return this.first(pod, this.table.nodes);
    const nodes = [...(where ?? [])]
      .map((name) => this.table.node(name))
      .filter((node) => node !== undefined);
    return this.first(pod, nodes) ?? (nominated === undefined ? this.contested(pod, nodes) : undefined);
  }

  private first({ wanted }: Waiting, nodes: Iterable<Candidate>): string | undefined {
    const refusalOf = refuser(wanted, this.scene);
    for (const node of nodes) if (refusalOf(node) === undefined) return node.name;
    return undefined;
  }

  /**
   * Returns a node that pods of lower priority filled before this pod was retried, and on which it can preempt them.
   */
  private contested(
    { wanted, mayPreempt, priority }: Waiting,
    nodes: readonly Candidate[],
  ): string | undefined {
    if (!mayPreempt) return undefined;
    for (const node of nodes) {
      const there = [...this.table.on(node.name)];
      if (!there.some((other) => other.priority < priority)) continue;
      if (victimsOn(wanted, this.scene, node, there, [])) return node.name;
    }
    return undefined;
  }
}

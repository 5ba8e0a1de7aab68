// One look at all pods that something may have helped, in their order. Those that would fit somewhere come out of it;
// their room is thought taken for those behind them. Only looks: nothing is asked of nodes and nothing changes.
import type { NodeTable } from '../../node-table.ts';
import { refuser } from '../choose.ts';
import { type Candidate, type Nominated, type Scene, sceneOf } from '../scene.ts';
import { isNominationValid, victimsOn } from '../victims.ts';
import type { Waiting } from './waiting-pods.ts';

/** A pod that may be woken; `none`: not this one; `all`: they have all been looked at. */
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

  /** Looks at the next pod; `woken`: those that look for a node already. */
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

  /** Where something has changed and the pod would fit, or could make others leave. */
  private chanceOf(pod: Waiting): string | undefined {
    const { where, wanted } = pod;
    const { nominated } = wanted;
    // Its room went to another pod, or the node no longer accepts it.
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

  /** A node that was filled by pods of lower rank before this one could have it. */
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

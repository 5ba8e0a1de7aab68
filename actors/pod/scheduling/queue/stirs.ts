// Collects the changes that may make pending pods schedulable, so that a batch of changes needs only one pass over the
// queue. Pure.
import type { Help } from '../helps.ts';

/** `promise`: the resources of an assumed pod are free again, because the node refused the offer. */
export type Change = Help | 'promise';

/** A change that affects one node, or all nodes if `node` is absent. */
export interface Stir {
  readonly help: Change;
  readonly node?: string;
}

/** The nodes on which a pod must be evaluated again. */
export type Where = ReadonlySet<string> | 'everywhere';

const NOWHERE: ReadonlySet<string> = new Set();

export class Stirs {
  private readonly nodes = new Map<Change, Set<string>>();
  private readonly everywhere = new Set<Change>();

  get isEmpty(): boolean {
    return this.nodes.size === 0 && this.everywhere.size === 0;
  }

  add({ help, node }: Stir): void {
    if (node === undefined) {
      this.everywhere.add(help);
      return;
    }
    const known = this.nodes.get(help);
    if (known) known.add(node);
    else this.nodes.set(help, new Set([node]));
  }

  clear(): void {
    this.nodes.clear();
    this.everywhere.clear();
  }

  /** Returns the nodes on which the collected changes may help a pod with these hints, added to `before`. */
  where(helpedBy: ReadonlySet<Change>, before: Where = NOWHERE): Where {
    if (before === 'everywhere') return before;
    for (const help of this.everywhere) if (helpedBy.has(help)) return 'everywhere';
    const found = new Set(before);
    for (const [help, nodes] of this.nodes) {
      if (!helpedBy.has(help)) continue;
      // With affinity or spread rules, a change to one node can make another node feasible.
      if (help === 'node' && helpedBy.has('pods')) return 'everywhere';
      for (const node of nodes) found.add(node);
    }
    return found;
  }
}

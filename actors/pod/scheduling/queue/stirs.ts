// What has changed since somebody looked, as far as it may help pods that wait: gathered, so that a batch of changes
// costs one look. Pure.
import type { Help } from '../helps.ts';

/** `promise`: room that was counted as promised is free after all, since its node has refused. */
export type Change = Help | 'promise';

/** Something has changed: on one node, or for all of them. */
export interface Stir {
  readonly help: Change;
  readonly node?: string;
}

/** Nodes at which a pod should be looked at anew. */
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

  /** Where this can help a pod that these can help, beside where it was to be looked at already. */
  where(helpedBy: ReadonlySet<Change>, before: Where = NOWHERE): Where {
    if (before === 'everywhere') return before;
    for (const help of this.everywhere) if (helpedBy.has(help)) return 'everywhere';
    const found = new Set(before);
    for (const [help, nodes] of this.nodes) {
      if (!helpedBy.has(help)) continue;
      // Where pods may be depends on the others: one node that changes may open another.
      if (help === 'node' && helpedBy.has('pods')) return 'everywhere';
      for (const node of nodes) found.add(node);
    }
    return found;
  }
}

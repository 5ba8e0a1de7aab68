// Invariants of node names: the Node's record grants its name to one machine at a time, a machine that never held the
// name starts no pod, and no two nodes have the same pod CIDR.
import type { ActorRecord } from '../../../actors/runtime/index.ts';
import type { NodeNameGrant } from '../../../schemas/protocols/node-holder.ts';
import type { Committed } from './invariants.ts';
import type { CheckedNode } from './nodes.ts';

type Check = (holds: boolean, invariant: string, expected: unknown, actual: unknown) => void;

export class NameChecks {
  private readonly newest: ReadonlyMap<string, Committed>;
  private readonly check: Check;
  /** An entry such as `nodes._.n0 machine` for every machine that was ever granted a name. */
  private readonly granted = new Set<string>();

  constructor(newest: ReadonlyMap<string, Committed>, check: Check) {
    this.newest = newest;
    this.check = check;
  }

  /** Called when a Node is stored. */
  onStored(key: string, record: ActorRecord): void {
    const { holder, epoch = 0 } = record.actor.context as unknown as NodeNameGrant;
    if (holder) this.granted.add(`${key} ${holder.machine}`);
    const cidr = cidrOf(record);
    for (const [other, { record: otherRecord }] of this.newest) {
      if (other === key || !other.startsWith('nodes.') || !otherRecord || cidr === undefined) continue;
      const invariant = 'no two nodes have the same pod CIDR';
      this.check(cidrOf(otherRecord) !== cidr, invariant, `${cidr} of ${other}`, `${key} at ${epoch}`);
    }
  }

  started(node: CheckedNode, uid: string): void {
    const key = `nodes._.${node.name}`;
    const { holder } = this.contextOf(key);
    const isAllowed = holder === undefined || this.granted.has(`${key} ${node.machine}`);
    const invariant = 'a machine that never held the node name starts no pod';
    this.check(isAllowed, invariant, holder?.machine, `${uid} on ${node.machine}`);
  }

  /** If no machine holds the node's name, any machine that uses the name counts as its holder. */
  isHolder({ name, machine }: CheckedNode): boolean {
    const { holder } = this.contextOf(`nodes._.${name}`);
    return holder === undefined || holder.machine === machine;
  }

  private contextOf(key: string): NodeNameGrant {
    return (this.newest.get(key)?.record?.actor.context ?? {}) as unknown as NodeNameGrant;
  }
}

function cidrOf({ object }: ActorRecord): string | undefined {
  return (object.spec as { podCIDR?: string } | undefined)?.podCIDR;
}

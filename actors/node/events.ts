// What a Node actor hears, beside the kernel's own events. Wire codec and machine event in one.
import * as t from 'io-ts';
import { meta } from '../../schemas/meta.ts';
import { MachineStatus } from '../../schemas/protocols/node.ts';
import { NodeClaim } from '../../schemas/protocols/node-holder.ts';

/** The agent describes its machine: capacity, addresses, versions, conditions. */
export const NodeDescribed = t.intersection(
  [
    t.type({ type: t.literal('node.described'), status: MachineStatus }),
    t.partial({
      avoidCidrs: t.array(t.string),
      provisioners: meta(t.array(t.string), 'Provisioners available on the node.'),
      topology: meta(t.record(t.string, t.string), "Topology labels reported by the node's CSI drivers."),
      topologyKeys: meta(
        t.record(t.string, t.array(t.string)),
        'Topology keys of each provisioner; with none, its volumes are accessible from every node.',
      ),
    }),
  ],
  'NodeDescribed',
);

/** Its heartbeat has not been heard for too long, or is heard again. */
export const NodeSilent = t.type({ type: t.literal('node.silent') }, 'NodeSilent');
export const NodeHeard = t.type({ type: t.literal('node.heard') }, 'NodeHeard');

/** The brake lets pods be driven away from a node that is not ready, or takes that back. */
export const NodeEvict = t.type({ type: t.literal('node.evict') }, 'NodeEvict');
export const NodeSpare = t.type({ type: t.literal('node.spare') }, 'NodeSpare');

/** A range of pod addresses is this node's; nobody else can have claimed it. */
export const CidrClaimed = t.type({ type: t.literal('node.cidrClaimed'), cidr: t.string }, 'CidrClaimed');

export const NodeEvent = t.union([
  NodeDescribed,
  NodeClaim,
  NodeSilent,
  NodeHeard,
  NodeEvict,
  NodeSpare,
  CidrClaimed,
]);

export interface KernelEvent {
  readonly type:
    | 'object.created'
    | 'object.changed'
    | 'object.statusChanged'
    | 'object.deleted'
    | 'effect.failed';
}

/** Every event also carries `at`, epoch milliseconds, given by the kernel. */
export type NodeEvent = (t.TypeOf<typeof NodeEvent> | KernelEvent) & { readonly at: number };

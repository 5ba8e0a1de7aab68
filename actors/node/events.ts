// The events of the Node actor, in addition to the kernel's. Each codec defines both the wire format and the machine
// event.
import * as t from 'io-ts';
import { meta } from '../../schemas/meta.ts';
import { MachineStatus } from '../../schemas/protocols/node.ts';
import { NodeClaim } from '../../schemas/protocols/node-holder.ts';

const NodeReportNumber = t.type({ agentStartedAt: t.number, counter: t.number });
export type NodeReportNumber = t.TypeOf<typeof NodeReportNumber>;

/** The agent reports its computer's status: capacity, addresses, versions and conditions. */
export const NodeDescribed = t.intersection(
  [
    t.type({ type: t.literal('node.described'), status: MachineStatus }),
    t.partial({
      report: meta(NodeReportNumber, 'Orders the reports of one agent process. A late one is ignored.'),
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

/** The node's heartbeat has timed out (`node.silent`), or has resumed (`node.heard`). */
export const NodeSilent = t.type({ type: t.literal('node.silent') }, 'NodeSilent');
export const NodeHeard = t.type({ type: t.literal('node.heard') }, 'NodeHeard');

/**
 * The eviction rate limiter allows evicting the pods of a node that is not ready (`node.evict`), or withdraws that
 * permission (`node.spare`).
 */
export const NodeEvict = t.type({ type: t.literal('node.evict') }, 'NodeEvict');
export const NodeSpare = t.type({ type: t.literal('node.spare') }, 'NodeSpare');

/** A pod CIDR was allocated exclusively to this node. */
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

/** The actor's own host has found the node late. No other process sends it. */
export interface NodeLate {
  readonly type: 'node.late';
}

export interface KernelEvent {
  readonly type:
    | 'object.created'
    | 'object.changed'
    | 'object.statusChanged'
    | 'object.deleted'
    | 'effect.failed';
}

/** The kernel adds `at`, in epoch milliseconds, to every event. */
export type NodeEvent = (t.TypeOf<typeof NodeEvent> | NodeLate | KernelEvent) & { readonly at: number };

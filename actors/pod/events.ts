// Events of the Pod actor, in addition to the kernel's. Each codec defines both the wire format and the machine event.

import * as t from 'io-ts';
import { meta } from '../../schemas/meta.ts';
import { NodeReported } from '../../schemas/protocols/node.ts';
import type { StampedEvent } from '../resources/index.ts';

/** Summary of a scheduling decision. It is stored with the pod to explain the choice of node. */
export const SchedulingDecision = t.intersection(
  [
    t.type({
      nodes: meta(t.number, 'Number of nodes.'),
      fit: meta(t.number, 'Number of feasible nodes.'),
      scores: meta(t.record(t.string, t.number), 'Scores of the best nodes.'),
    }),
    t.partial({ refused: meta(t.string, 'Why the other nodes were filtered out.') }),
  ],
  'Decision',
);
export type SchedulingDecision = t.TypeOf<typeof SchedulingDecision>;

/** A node has reserved resources for the pod. */
export const PodGranted = t.intersection(
  [t.type({ type: t.literal('pod.granted'), node: t.string }), t.partial({ decision: SchedulingDecision })],
  'PodGranted',
);

/** No node fits the pod. `message` has the wording of kube-scheduler. */
export const PodUnschedulable = t.intersection(
  [
    t.type({ type: t.literal('pod.unplaced'), message: t.string }),
    t.partial({
      nodeRefusals: meta(
        t.record(t.string, t.array(t.string)),
        'Rejections from nodes that appeared feasible.',
      ),
      nominated: meta(t.string, 'The node nominated by preemption.'),
      victims: meta(t.array(t.type({ key: t.string, uid: t.string })), 'Preemption victims on that node.'),
      queueingHints: meta(
        t.array(t.string),
        'Kinds of change that may help: node, room, pods, namespaces, volumes.',
      ),
    }),
  ],
  'PodUnschedulable',
);

/** The pod has scheduling gates, or names another scheduler. */
export const PodHeld = t.type({ type: t.literal('pod.held') }, 'PodHeld');

/** A change may have made the pod schedulable, so scheduling is retried. */
export const PodPlace = t.type({ type: t.literal('pod.place') }, 'PodPlace');

/**
 * The node refused to run the pod, because the reservation expired and the pod no longer fits. `order` is the ID of the
 * run request.
 */
export const PodRefused = t.type(
  { type: t.literal('pod.refused'), message: t.string, order: t.string },
  'PodRefused',
);

/** The pod does not fit on the node that its `nodeName` names. */
export const PodRejected = t.type(
  { type: t.literal('pod.rejected'), reason: t.string, message: t.string },
  'PodRejected',
);

/** The pod's binding conflicts with a pod that was bound earlier. `order` is the ID of the run request. */
export const PodBindingConflict = t.type(
  { type: t.literal('pod.gaveWay'), message: t.string, order: t.string },
  'PodBindingConflict',
);

/** The node has removed the pod. */
export const PodGone = t.type({ type: t.literal('pod.gone') }, 'PodGone');

const NodeTaint = t.intersection([
  t.type({ key: t.string, effect: t.string }),
  t.partial({ value: t.string, timeAdded: t.string }),
]);

/** The current state of the pod's node, not a delta. `taints` holds only NoExecute taints. */
export const NodeState = t.intersection(
  [
    t.type({
      type: t.literal('node.state'),
      node: t.string,
      exists: t.boolean,
      ready: t.boolean,
      taints: t.array(NodeTaint),
    }),
    t.partial({
      isOutOfService: meta(t.boolean, 'The node is not ready, and has the out-of-service taint.'),
      epoch: meta(t.number, 'Changes when the node reboots or is replaced. It is 0 for a deleted node.'),
    }),
  ],
  'NodeState',
);
export type NodeState = t.TypeOf<typeof NodeState>;

/** Evicts the pod. `reason` and `message` are copied to its DisruptionTarget condition. */
export const PodEvict = t.intersection(
  [
    t.type({ type: t.literal('pod.evict'), uid: t.string, reason: t.string, message: t.string }),
    t.partial({ graceSeconds: t.number, by: meta(t.string, 'UID of the preempting pod.') }),
  ],
  'PodEvict',
);
export type PodEvict = t.TypeOf<typeof PodEvict>;

const AnyEvent = t.union([
  PodGranted,
  PodUnschedulable,
  PodHeld,
  PodPlace,
  PodRefused,
  PodRejected,
  PodBindingConflict,
  PodGone,
  NodeReported,
  NodeState,
  PodEvict,
]);

/** No event is converted, so the faster type guard accepts a valid one. Validation only names the invalid field. */
export const PodEvent = new t.Type(
  AnyEvent.name,
  AnyEvent.is,
  (value: unknown, context) => (AnyEvent.is(value) ? t.success(value) : AnyEvent.validate(value, context)),
  t.identity,
);

export type PodEvent = StampedEvent<
  | t.TypeOf<typeof PodEvent>
  | { readonly type: 'eviction.due' }
  | { readonly type: 'orphan.due' }
  | { readonly type: 'update.due' }
  | { readonly type: 'pod.stillUnplaced' }
>;

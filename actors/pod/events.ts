// What a Pod actor hears, beside the kernel's own events. Wire codec and machine event in one.

import * as t from 'io-ts';
import { meta } from '../../schemas/meta.ts';
import { NodeReported } from '../../schemas/protocols/node.ts';
import type { MachineEvent } from '../kernel/registry/machine-types.ts';

/** What was decided when a node was chosen, in short: kept with the pod, so that it can say why it is there. */
export const Decision = t.intersection(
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
export type Decision = t.TypeOf<typeof Decision>;

/** A node has promised to take the pod. */
export const PodGranted = t.intersection(
  [t.type({ type: t.literal('pod.granted'), node: t.string }), t.partial({ decision: Decision })],
  'PodGranted',
);

/** No node takes it now; `message` is what Kubernetes' scheduler would say. */
export const PodUnplaced = t.intersection(
  [
    t.type({ type: t.literal('pod.unplaced'), message: t.string }),
    t.partial({
      asked: meta(t.record(t.string, t.array(t.string)), 'Rejections from nodes that appeared feasible.'),
      nominated: meta(t.string, 'The node nominated by preemption.'),
      victims: meta(t.array(t.type({ key: t.string, uid: t.string })), 'Preemption victims on that node.'),
      helpedBy: meta(
        t.array(t.string),
        'Kinds of change that may help: node, room, pods, namespaces, volumes.',
      ),
    }),
  ],
  'PodUnplaced',
);

/** The pod has scheduling gates, or names another scheduler. */
export const PodHeld = t.type({ type: t.literal('pod.held') }, 'PodHeld');

/** Something has changed that may help: look for a node again. */
export const PodPlace = t.type({ type: t.literal('pod.place') }, 'PodPlace');

/** The node refuses the order: its promise has lapsed and its room is gone, or it was told to leave. */
export const PodRefused = t.type(
  { type: t.literal('pod.refused'), message: t.string, order: t.string },
  'PodRefused',
);

/** Where it is bound it breaks a rule about other pods: one of them was bound first. */
export const PodGaveWay = t.type(
  { type: t.literal('pod.gaveWay'), message: t.string, order: t.string },
  'PodGaveWay',
);

/** The node has nothing of the pod. */
export const PodGone = t.type({ type: t.literal('pod.gone') }, 'PodGone');

const NodeTaint = t.intersection([
  t.type({ key: t.string, effect: t.string }),
  t.partial({ value: t.string, timeAdded: t.string }),
]);

/** How the pod's node is: what is, not what changed. `taints`: those that drive pods away. */
export const NodeState = t.type(
  {
    type: t.literal('node.state'),
    node: t.string,
    exists: t.boolean,
    ready: t.boolean,
    taints: t.array(NodeTaint),
  },
  'NodeState',
);
export type NodeState = t.TypeOf<typeof NodeState>;

/** The pod has to leave; `reason` and `message` are those of its condition DisruptionTarget. */
export const PodEvict = t.intersection(
  [
    t.type({ type: t.literal('pod.evict'), uid: t.string, reason: t.string, message: t.string }),
    t.partial({ graceSeconds: t.number, by: meta(t.string, 'UID of the preempting pod.') }),
  ],
  'PodEvict',
);
export type PodEvict = t.TypeOf<typeof PodEvict>;

export const PodEvent = t.union([
  PodGranted,
  PodUnplaced,
  PodHeld,
  PodPlace,
  PodRefused,
  PodGaveWay,
  PodGone,
  NodeReported,
  NodeState,
  PodEvict,
]);

export type PodEvent = MachineEvent<
  | t.TypeOf<typeof PodEvent>
  | { readonly type: 'eviction.due' }
  | { readonly type: 'orphan.due' }
  | { readonly type: 'update.due' }
  | { readonly type: 'pod.stillUnplaced' }
>;

// Events of the DaemonSet and StatefulSet actors, in addition to the kernel's. Each codec defines both the wire format
// and the machine event.

import * as t from 'io-ts';
import { meta } from '../../../schemas/meta.ts';
import type { DependentsOutdated } from '../../resources/index.ts';
import type { ConfigurationChanged } from '../restart-on-change.ts';

const ObservedPod = t.type(
  {
    name: t.string,
    uid: t.string,
    node: meta(t.string, 'The node that the pod runs on or is created for.'),
    template: meta(t.string, "Hash of the pod's template."),
    phase: t.string,
    isTerminating: meta(t.boolean, 'The pod is being deleted.'),
    createdAt: t.number,
    readySince: meta(t.number, 'Epoch milliseconds; 0: it is not ready.'),
  },
  'ObservedPod',
);
export type ObservedPod = t.TypeOf<typeof ObservedPod>;

/** Whether a node must have a pod of a DaemonSet, may keep an existing one, or must not have one. */
const NodeFit = t.keyof({ required: null, tolerated: null, forbidden: null });
export type NodeFit = t.TypeOf<typeof NodeFit>;

/** The pods of a set, as the view shows them at `revision`. */
export const PodsObserved = t.intersection(
  [
    t.type({
      type: t.literal('pods.seen'),
      uid: t.string,
      generation: meta(t.number, "The set's generation when the pods were observed."),
      revision: t.number,
      pods: t.array(ObservedPod),
    }),
    t.partial({ nodes: meta(t.record(t.string, NodeFit), 'For a DaemonSet: all nodes.') }),
  ],
  'PodsObserved',
);
export type PodsObserved = t.TypeOf<typeof PodsObserved> & {
  /** Outstanding writes of ControllerRevisions. */
  readonly history?: DependentsOutdated;
};

/** These pods were not created. `message` gives the reason if that was an error. */
export const PodsNotCreated = t.intersection(
  [t.type({ type: t.literal('pods.unmade'), names: t.array(t.string) }), t.partial({ message: t.string })],
  'PodsNotCreated',
);
export type PodsNotCreated = t.TypeOf<typeof PodsNotCreated>;

export const ControllerMessage = t.union([PodsObserved, PodsNotCreated]);

export type ControllerEvent = PodsObserved | PodsNotCreated | ConfigurationChanged;

// Events of the DaemonSet and StatefulSet actors, in addition to the kernel's. Each codec defines both the wire format
// and the machine event.

import * as t from 'io-ts';
import { meta } from '../../../schemas/meta.ts';
import type { DependentsOutdated } from '../../kernel/dispatch/writes.ts';

const PodSeen = t.type(
  {
    name: t.string,
    uid: t.string,
    node: meta(t.string, 'The node that the pod runs on or is created for.'),
    template: meta(t.string, "Hash of the pod's template."),
    phase: t.string,
    leaving: meta(t.boolean, 'The pod is being deleted.'),
    createdAt: t.number,
    readySince: meta(t.number, 'Epoch milliseconds; 0: it is not ready.'),
  },
  'PodSeen',
);
export type PodSeen = t.TypeOf<typeof PodSeen>;

/** Whether a node should run a pod (`runs`), may keep an existing one (`keeps`), or must not have one (`bars`). */
const Fit = t.keyof({ runs: null, keeps: null, bars: null });
export type Fit = t.TypeOf<typeof Fit>;

/** The pods of a set, as the view shows them at `revision`. */
export const PodsSeen = t.intersection(
  [
    t.type({
      type: t.literal('pods.seen'),
      uid: t.string,
      generation: meta(t.number, "The set's generation when the pods were observed."),
      revision: t.number,
      pods: t.array(PodSeen),
    }),
    t.partial({ nodes: meta(t.record(t.string, Fit), 'For a DaemonSet: all nodes.') }),
  ],
  'PodsSeen',
);
export type PodsSeen = t.TypeOf<typeof PodsSeen> & {
  /** Outstanding writes of ControllerRevisions. */
  readonly history?: DependentsOutdated;
};

/** These pods were not created. `message` gives the reason if that was an error. */
export const PodsUnmade = t.intersection(
  [t.type({ type: t.literal('pods.unmade'), names: t.array(t.string) }), t.partial({ message: t.string })],
  'PodsUnmade',
);
export type PodsUnmade = t.TypeOf<typeof PodsUnmade>;

export const UpkeepTold = t.union([PodsSeen, PodsUnmade]);

export type UpkeepEvent = PodsSeen | PodsUnmade;

// Events of the ReplicaSet actor, in addition to the kernel's. Each codec defines both the wire format and the machine
// event.
//
// The timer `replicaset.again` ends the backoff after a failed creation.

import * as t from 'io-ts';
import { meta } from '../../../schemas/meta.ts';

const ObservedReplica = t.type(
  {
    name: t.string,
    uid: t.string,
    ready: t.boolean,
    available: meta(t.boolean, 'Ready for at least minReadySeconds.'),
    labelled: meta(t.boolean, 'It has all labels of the template.'),
  },
  'Member',
);
export type ObservedReplica = t.TypeOf<typeof ObservedReplica>;

/** The pods of a set, as the view shows them at `revision`. */
export const SetCounted = t.intersection(
  [
    t.type({
      type: t.literal('replicaset.counted'),
      uid: t.string,
      generation: meta(t.number, "The set's generation when the pods were counted."),
      revision: t.number,
      members: meta(t.array(ObservedReplica), 'Active pods; when more must be deleted, in deletion order.'),
      leaving: meta(t.array(t.string), 'Names of terminating or terminated pods.'),
      terminating: meta(t.number, 'Number of terminating pods.'),
    }),
    t.partial({ failing: meta(t.boolean, 'Pods keep failing, so creation is backing off.') }),
  ],
  'SetCounted',
);
export type SetCounted = t.TypeOf<typeof SetCounted>;

/** These pods were not created. `message` gives the reason if that was an error. */
export const SetPodsNotCreated = t.intersection(
  [
    t.type({ type: t.literal('replicaset.unmade'), names: t.array(t.string) }),
    t.partial({ message: t.string }),
  ],
  'SetPodsNotCreated',
);
export type SetPodsNotCreated = t.TypeOf<typeof SetPodsNotCreated>;

/** A scale request from the Deployment. Requests are numbered, so that a late one is ignored. */
export const SetScaleRequest = t.intersection(
  [
    t.type({
      type: t.literal('replicaset.ordered'),
      uid: t.string,
      by: meta(t.string, 'Uid of the Deployment.'),
      number: t.number,
      replicas: t.number,
      annotations: t.record(t.string, t.string),
    }),
    t.partial({ minReadySeconds: t.number }),
  ],
  'SetScaleRequest',
);
export type SetScaleRequest = t.TypeOf<typeof SetScaleRequest>;

export const SetMessage = t.union([SetCounted, SetPodsNotCreated, SetScaleRequest]);

export type SetEvent = t.TypeOf<typeof SetMessage> | { readonly type: 'replicaset.again' };

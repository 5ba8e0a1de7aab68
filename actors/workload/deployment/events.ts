// Events of the Deployment actor, in addition to the kernel's. Each codec defines both the wire format and the machine
// event.
import * as t from 'io-ts';
import { meta } from '../../../schemas/meta.ts';
import type { ConfigurationChanged } from '../restart-on-change.ts';

const ObservedReplicaSet = t.intersection(
  [
    t.type({
      name: t.string,
      uid: t.string,
      createdAt: t.number,
      isNew: meta(t.boolean, 'It has the newest template.'),
      template: meta(t.number, 'The hash of its template.'),
      isSynced: meta(t.boolean, 'The ReplicaSet has the current settings of the Deployment.'),
      revision: t.union([t.number, t.string]),
      appliedSequence: meta(t.number, 'Sequence number of the last scale request applied.'),
      specReplicas: meta(t.number, 'Desired number of pods.'),
      maxPods: meta(t.number, 'Number of pods currently allowed.'),
      replicas: t.number,
      ready: t.number,
      available: t.number,
      terminating: t.number,
    }),
    t.partial({
      desired: meta(t.number, "The Deployment's desired replicas when the set was last scaled."),
      maxReplicas: meta(t.number, "The Deployment's maximum replicas at that time."),
      failure: meta(t.string, 'Why pod creation fails.'),
    }),
  ],
  'ObservedReplicaSet',
);
export type ObservedReplicaSet = t.TypeOf<typeof ObservedReplicaSet>;

/** The ReplicaSets of a Deployment, as the view shows them at `revision`. */
export const DeploymentObserved = t.type(
  {
    type: t.literal('deployment.seen'),
    uid: t.string,
    generation: meta(t.number, "The Deployment's generation when the templates were compared."),
    revision: t.number,
    template: meta(t.number, "The hash of the Deployment's template."),
    scalesToZero: meta(t.boolean, 'An autoscaler may scale it to zero. Only known at zero and in a trial.'),
    sets: t.array(ObservedReplicaSet),
  },
  'DeploymentObserved',
);
export type DeploymentObserved = t.TypeOf<typeof DeploymentObserved>;

/** Another object already has the name of the ReplicaSet to create. */
export const DeploymentCollided = t.type(
  { type: t.literal('deployment.collided'), name: t.string },
  'DeploymentCollided',
);

export const DeploymentRefused = t.type(
  { type: t.literal('deployment.refused'), name: t.string, message: t.string },
  'DeploymentRefused',
);

/** The NATS work of one pod. Requests and deliveries count alike. */
const PodWork = t.type(
  {
    since: meta(t.number, 'When the counts were zero.'),
    isServing: meta(t.boolean, 'It has subscribed or pulled.'),
    done: meta(t.number, 'Replies, acks, naks and terms.'),
    failed: meta(t.number, 'Those of them that are its failures.'),
    refused: meta(t.number, 'Those of them that blame the caller, with a code from 400 to 499.'),
    first: meta(t.number, 'Requests, and deliveries that are not redeliveries.'),
    open: meta(t.number, 'Work that it has received and not ended.'),
    unproven: meta(
      t.number,
      'Received work of a sort that no other pod has had, and that may need no answer.',
    ),
    heard: meta(t.number, 'Messages without a reply subject.'),
    takesMs: meta(t.number, 'The usual time of its slowest sort of work.'),
  },
  'PodWork',
);
export type PodWork = t.TypeOf<typeof PodWork>;

/** One reading of a trial. `template` and `startedAt` identify the trial, and `number` the reading. */
export const TrialRead = t.intersection(
  [
    t.type({
      type: t.literal('deployment.tried'),
      template: t.number,
      startedAt: t.number,
      number: t.number,
    }),
    t.partial({
      pod: t.intersection([
        t.type({ name: t.string, uid: t.string, isReady: t.boolean }),
        t.partial({ crash: t.string, waiting: meta(t.string, 'Why it is not ready.') }),
      ]),
      work: meta(t.record(t.string, PodWork), 'Of the new pod and of old pods, by UID.'),
      unread: meta(t.string, 'Why `work` is missing.'),
    }),
  ],
  'TrialRead',
);
export type TrialRead = t.TypeOf<typeof TrialRead>;

export const DeploymentMessage = t.union([
  DeploymentObserved,
  DeploymentCollided,
  DeploymentRefused,
  TrialRead,
]);

export type DeploymentEvent =
  | t.TypeOf<typeof DeploymentMessage>
  | ConfigurationChanged
  | { readonly type: 'deployment.overdue' };

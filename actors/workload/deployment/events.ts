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

export const DeploymentMessage = t.union([DeploymentObserved, DeploymentCollided, DeploymentRefused]);

export type DeploymentEvent =
  | t.TypeOf<typeof DeploymentMessage>
  | ConfigurationChanged
  | { readonly type: 'deployment.overdue' };

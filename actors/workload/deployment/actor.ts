// Defines the Deployment kind from its machine, events, effects and status.

import { TRIAL_CONDITION } from '../../../schemas/trial-annotation.ts';
import { deploymentKind } from '../../../schemas/workload/deployment.ts';
import { replicaSetKind } from '../../../schemas/workload/replica-set.ts';
import { defineKind } from '../../resources/index.ts';
import { limitReplicas } from '../limits.ts';
import { configurationWatches, restartOnChange, restartPods } from '../restart-on-change.ts';
import { deploymentEffects } from './effects.ts';
import { DeploymentMessage } from './events.ts';
import { deploymentMachine } from './machine.ts';
import { adoption, autoscalers, observeSets, setSummary } from './observe.ts';
import { deploymentStatus } from './status.ts';

export const Deployment = defineKind({
  schema: deploymentKind,
  machine: deploymentMachine,
  events: DeploymentMessage,
  owns: [{ kind: replicaSetKind, summary: setSummary }],
  watches: [...configurationWatches, adoption.orphans, autoscalers],
  observe: observeSets,
  firstVersion: 3,
  effects: { ...deploymentEffects, restartPods },
  status: deploymentStatus,
  statusOwnership: { ownConditions: ['Available', 'Progressing', 'ReplicaFailure', TRIAL_CONDITION] },
  admission: [limitReplicas(), restartOnChange],
});

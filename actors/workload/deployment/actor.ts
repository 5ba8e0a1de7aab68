// Defines the Deployment kind from its machine, events, effects and status.

import { deploymentKind } from '../../../schemas/workload/deployment.ts';
import { replicaSetKind } from '../../../schemas/workload/replica-set.ts';
import { defineKind } from '../../resources/index.ts';
import { limitReplicas } from '../limits.ts';
import { configurationWatches, restartOnChange, restartPods } from '../restart-on-change.ts';
import { deploymentEffects } from './effects.ts';
import { DeploymentMessage } from './events.ts';
import { deploymentMachine } from './machine.ts';
import { adoption, observeSets, setSummary } from './observe.ts';
import { deploymentStatus } from './status.ts';

export const Deployment = defineKind({
  schema: deploymentKind,
  machine: deploymentMachine,
  events: DeploymentMessage,
  owns: [{ kind: replicaSetKind, summary: setSummary }],
  watches: [...configurationWatches, adoption.orphans],
  observe: observeSets,
  firstVersion: 3,
  effects: { ...deploymentEffects, restartPods },
  status: deploymentStatus,
  statusOwnership: { ownConditions: ['Available', 'Progressing', 'ReplicaFailure'] },
  admission: [limitReplicas(), restartOnChange],
});

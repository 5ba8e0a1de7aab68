// The actor of a Deployment: its machine, events, effects and status tied together for the kernel.

import { decodeOrThrow, orThrow } from '../../../schemas/or-throw.ts';
import { validateUpdate } from '../../../schemas/validate.ts';
import { deploymentKind } from '../../../schemas/workload/deployment.ts';
import { defineActor } from '../../kernel/definition.ts';
import { limitReplicas } from '../limits.ts';
import { scale } from '../scale.ts';
import { deploymentEffects } from './effects.ts';
import { DeploymentTold } from './events.ts';
import { deploymentMachine } from './machine.ts';
import { deploymentStatus } from './status.ts';

export const Deployment = defineActor({
  kind: deploymentKind,
  machine: deploymentMachine,
  decodeEvent: (value) => decodeOrThrow(DeploymentTold, value, 'an event for a Deployment'),
  effects: deploymentEffects,
  status: deploymentStatus,
  verbs: { scale },
  checkLimits: limitReplicas(deploymentKind),
  checkUpdate: (before, after) => void orThrow(validateUpdate(before, after)),
});

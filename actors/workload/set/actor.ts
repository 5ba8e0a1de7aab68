// The actor of a ReplicaSet: its machine, events, effects and status tied together for the kernel.

import { decodeOrThrow, orThrow } from '../../../schemas/or-throw.ts';
import { validateUpdate } from '../../../schemas/validate.ts';
import { replicaSetKind } from '../../../schemas/workload/replica-set.ts';
import { defineActor } from '../../kernel/definition.ts';
import { limitReplicas } from '../limits.ts';
import { scale } from '../scale.ts';
import { setEffects } from './effects.ts';
import { SetTold } from './events.ts';
import { replicaSetMachine } from './machine.ts';
import { setStatus } from './status.ts';

export const ReplicaSet = defineActor({
  kind: replicaSetKind,
  machine: replicaSetMachine,
  decodeEvent: (value) => decodeOrThrow(SetTold, value, 'an event for a ReplicaSet'),
  effects: setEffects,
  status: setStatus,
  verbs: { scale },
  checkLimits: limitReplicas(replicaSetKind),
  checkUpdate: (before, after) => void orThrow(validateUpdate(before, after)),
});

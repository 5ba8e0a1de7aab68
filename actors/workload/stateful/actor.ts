// The actor of a StatefulSet: its plan, effects and status tied together for the kernel.

import { decodeOrThrow, orThrow } from '../../../schemas/or-throw.ts';
import { validateUpdate } from '../../../schemas/validate.ts';
import { statefulSetKind } from '../../../schemas/workload/stateful-set.ts';
import { defineActor } from '../../kernel/definition.ts';
import { limitReplicas } from '../limits.ts';
import { scale } from '../scale.ts';
import { UpkeepTold } from '../upkeep/events.ts';
import { upkeepMachine } from '../upkeep/machine.ts';
import { statefulEffects } from './effects.ts';
import { FIRST_CONTEXT, planOf } from './plan.ts';
import { statefulStatus } from './status.ts';

export const StatefulSet = defineActor({
  kind: statefulSetKind,
  machine: upkeepMachine('statefulset', FIRST_CONTEXT, planOf),
  decodeEvent: (value) => decodeOrThrow(UpkeepTold, value, 'an event for a StatefulSet'),
  effects: statefulEffects,
  status: statefulStatus,
  verbs: { scale },
  checkLimits: limitReplicas(statefulSetKind),
  checkUpdate: (before, after) => void orThrow(validateUpdate(before, after)),
});

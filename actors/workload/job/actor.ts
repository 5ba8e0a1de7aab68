// The actor of a Job: its machine, events, effects and status tied together for the kernel.

import { decodeOrThrow, orThrow } from '../../../schemas/or-throw.ts';
import { validateUpdate } from '../../../schemas/validate.ts';
import { jobKind } from '../../../schemas/workload/job.ts';
import { defineActor } from '../../kernel/definition.ts';
import { limitReplicas } from '../limits.ts';
import { jobEffects } from './effects.ts';
import { JobTold } from './events.ts';
import { jobMachine } from './machine.ts';
import { jobStatus } from './status.ts';

export const Job = defineActor({
  kind: jobKind,
  machine: jobMachine,
  decodeEvent: (value) => decodeOrThrow(JobTold, value, 'an event for a Job'),
  effects: jobEffects,
  status: jobStatus,
  checkLimits: limitReplicas(jobKind, 'spec.parallelism'),
  checkUpdate: (before, after) => void orThrow(validateUpdate(before, after)),
});

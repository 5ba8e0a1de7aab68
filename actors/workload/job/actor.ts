// Defines the Job kind from its machine, events, effects and status.

import { podKind } from '../../../schemas/pod/kind.ts';
import { jobKind } from '../../../schemas/workload/job.ts';
import { defineKind } from '../../resources/index.ts';
import { limitReplicas } from '../limits.ts';
import { jobEffects } from './effects.ts';
import { JobMessage } from './events.ts';
import { jobMachine } from './machine.ts';
import { adoption, observePods, podSummary } from './observe.ts';
import { jobStatus } from './status.ts';

export const Job = defineKind({
  schema: jobKind,
  machine: jobMachine,
  events: JobMessage,
  owns: [{ kind: podKind, summary: podSummary }],
  watches: [adoption.orphans],
  observe: observePods,
  firstVersion: 3,
  effects: jobEffects,
  status: jobStatus,
  statusOwnership: {
    ownConditions: ['Complete', 'Failed', 'FailureTarget', 'SuccessCriteriaMet', 'Suspended'],
  },
  admission: limitReplicas('spec.parallelism'),
});

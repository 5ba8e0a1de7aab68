// Defines the Job kind from its machine, events, effects and status.

import { podKind } from '../../../schemas/pod/kind.ts';
import { jobKind } from '../../../schemas/workload/job.ts';
import { formerStates } from '../../machines/index.ts';
import { defineKind } from '../../resources/index.ts';
import { jobFields } from '../former-names.ts';
import { limitReplicas } from '../limits.ts';
import { jobEffects } from './effects.ts';
import { JobMessage } from './events.ts';
import { jobMachine, stateFor } from './machine.ts';
import { adoption, observePods, podSummary } from './observe.ts';
import { jobStatus } from './status.ts';

export const Job = defineKind({
  schema: jobKind,
  machine: jobMachine,
  events: JobMessage,
  owns: [{ kind: podKind, summary: podSummary }],
  watches: [adoption.orphans],
  observe: observePods,
  // COMPAT(0.1.0): converts the state names of stored records.
  upgrades: [formerStates({ working: 'scaling', resting: jobFields.reading(stateFor) }), jobFields],
  effects: jobEffects,
  status: jobStatus,
  statusOwnership: {
    ownConditions: ['Complete', 'Failed', 'FailureTarget', 'SuccessCriteriaMet', 'Suspended'],
  },
  admission: limitReplicas('spec.parallelism'),
});

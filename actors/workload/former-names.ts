// COMPAT(0.3.0): the names that the context fields of workloads had in earlier record versions.
import { renameFields } from '../runtime/index.ts';
import type { DeploymentContext } from './deployment/plan.ts';
import type { JobContext } from './job/plan.ts';
import type { SetContext } from './replicaset/plan.ts';
import type { ControllerContext } from './revisioned-set/plan.ts';

export const replicaSetFields = renameFields<SetContext>({
  drawn: 'generatedNames',
  making: 'podsToCreate',
  ending: 'podsToDelete',
  tally: 'counts',
  isHeldBack: 'isBackingOff',
  order: { to: 'lastScaleRequest', fields: { by: 'deploymentUid', number: 'sequence' } },
});

export const deploymentFields = renameFields<DeploymentContext>({
  number: 'lastSequence',
  orders: {
    to: 'scaleRequests',
    each: { number: 'sequence', most: 'maxPods', least: 'minPods', allowed: 'maxReplicas' },
  },
  making: 'setToCreate',
  ending: 'setsToDelete',
  sums: { to: 'totals', fields: { wanted: 'specReplicas' } },
  seenAt: 'viewRevision',
});

/** For DaemonSets and StatefulSets. */
export const controllerFields = renameFields<ControllerContext & { readonly counts: object }>({
  drawn: 'lastPodNumber',
  making: 'podsToCreate',
  ending: 'podsToDelete',
  tally: 'counts',
  seenAt: 'viewRevision',
});

export const jobFields = renameFields<JobContext>({
  drawn: 'generatedNames',
  pods: { to: 'pods', each: { isTold: 'isDeletedByJob' } },
  making: 'podsToCreate',
  ending: 'podsToDelete',
  releasing: 'podsToRelease',
  tally: 'podCounts',
  heldUntil: 'backoffUntil',
  target: 'outcome',
  seenAt: 'viewRevision',
});

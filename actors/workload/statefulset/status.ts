// Builds the Kubernetes status of a StatefulSet. Pure.
//
// `tally` holds the stored pod counts, and `current` is the template of the last completed rollout.
import type { StatefulSetStatus } from '../../../schemas/workload/stateful-set.ts';
import type { State } from '../../machines/index.ts';
import { revisionName } from '../revisioned-set/hash.ts';
import type { StatefulContext } from './plan.ts';

export function statefulStatus({ context }: State<StatefulContext>): StatefulSetStatus {
  const { object, current, tally, generation } = context;
  const { replicas, available: availableReplicas } = tally;
  const counts = {
    observedGeneration: generation,
    readyReplicas: tally.ready,
    currentReplicas: tally.current,
    updatedReplicas: tally.updated,
  };
  return {
    replicas,
    availableReplicas,
    // As in Kubernetes, these fields are omitted when they are zero.
    ...Object.fromEntries(Object.entries(counts).filter(([, count]) => count > 0)),
    ...(current && {
      currentRevision: revisionName(object, current),
      updateRevision: revisionName(object),
    }),
  };
}

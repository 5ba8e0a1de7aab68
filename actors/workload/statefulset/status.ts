// Builds the Kubernetes status of a StatefulSet. Pure.
import type { StatefulSetStatus } from '../../../schemas/workload/stateful-set.ts';
import type { State } from '../../machines/index.ts';
import { revisionName } from '../revisioned-set/hash.ts';
import type { StatefulContext } from './plan.ts';

export function statefulStatus({ context }: State<StatefulContext>): StatefulSetStatus {
  const { object, current, counts, generation } = context;
  const { replicas, available: availableReplicas } = counts;
  const optional = {
    observedGeneration: generation,
    readyReplicas: counts.ready,
    currentReplicas: counts.current,
    updatedReplicas: counts.updated,
  };
  return {
    replicas,
    availableReplicas,
    // As in Kubernetes, these fields are omitted when they are zero.
    ...Object.fromEntries(Object.entries(optional).filter(([, count]) => count > 0)),
    ...(current && {
      currentRevision: revisionName(object, current),
      updateRevision: revisionName(object),
    }),
  };
}

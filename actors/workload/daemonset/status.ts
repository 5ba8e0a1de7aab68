// Builds the Kubernetes status of a DaemonSet. Pure.
import type { DaemonSetStatus } from '../../../schemas/workload/daemon-set.ts';
import type { State } from '../../machines/index.ts';
import type { DaemonContext } from './plan.ts';

export function daemonStatus({ context }: State<DaemonContext>): DaemonSetStatus {
  const { counts, generation } = context;
  const optional = {
    observedGeneration: generation,
    updatedNumberScheduled: counts.updated,
    numberAvailable: counts.available,
    numberUnavailable: counts.desired - counts.available,
  };
  return {
    currentNumberScheduled: counts.current,
    desiredNumberScheduled: counts.desired,
    numberMisscheduled: counts.misscheduled,
    numberReady: counts.ready,
    // As in Kubernetes, these fields are omitted when they are zero.
    ...Object.fromEntries(Object.entries(optional).filter(([, count]) => count > 0)),
  };
}

// Builds the Kubernetes status of a DaemonSet. Pure.
//
// `tally` holds the stored node counts.
import type { DaemonSetStatus } from '../../../schemas/workload/daemon-set.ts';
import type { State } from '../../machines/index.ts';
import type { DaemonContext } from './plan.ts';

export function daemonStatus({ context }: State<DaemonContext>): DaemonSetStatus {
  const { tally, generation } = context;
  const counts = {
    observedGeneration: generation,
    updatedNumberScheduled: tally.updated,
    numberAvailable: tally.available,
    numberUnavailable: tally.desired - tally.available,
  };
  return {
    currentNumberScheduled: tally.current,
    desiredNumberScheduled: tally.desired,
    numberMisscheduled: tally.misscheduled,
    numberReady: tally.ready,
    // As in Kubernetes, these fields are omitted when they are zero.
    ...Object.fromEntries(Object.entries(counts).filter(([, count]) => count > 0)),
  };
}

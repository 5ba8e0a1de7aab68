// Builds the Kubernetes status of a Deployment. Pure.
import { timestamp } from '../../../schemas/time.ts';
import type { DeploymentStatus } from '../../../schemas/workload/deployment.ts';
import type { State } from '../../machines/index.ts';
import type { DeploymentContext } from './plan.ts';

export function deploymentStatus({ context }: State<DeploymentContext>): DeploymentStatus {
  const { totals, conditions, collisions, generation } = context;
  const counts = {
    observedGeneration: generation,
    replicas: totals.replicas,
    updatedReplicas: totals.updated,
    readyReplicas: totals.ready,
    availableReplicas: totals.available,
    unavailableReplicas: Math.max(0, totals.specReplicas - totals.available),
    terminatingReplicas: totals.terminating,
    collisionCount: collisions,
  };
  const shown = conditions.map(({ changedAt, updatedAt, ...condition }) => ({
    ...condition,
    lastUpdateTime: timestamp(updatedAt),
    lastTransitionTime: timestamp(changedAt),
  }));
  // As in Kubernetes, counts of zero are omitted.
  const nonZero = Object.fromEntries(Object.entries(counts).filter(([, count]) => count > 0));
  return { ...nonZero, ...(shown.length > 0 && { conditions: shown }) };
}

// Builds the Kubernetes status of a Deployment. Pure.
import { timestamp } from '../../../schemas/time.ts';
import type { DeploymentStatus } from '../../../schemas/workload/deployment.ts';
import type { State } from '../../machines/index.ts';
import type { DeploymentContext } from './plan.ts';
import { rolloutBounds } from './sizes.ts';
import { isHeldBack } from './trial/trial.ts';

/**
 * kubectl and Helm take a rollout for complete from its counts, which at zero replicas they always show, and with one
 * replica as soon as the trial's pod is ready. Both wait for as long as the generation is not observed.
 */
function shownGeneration({ generation, trial, totals, object }: DeploymentContext): number {
  const { replicas, unavailable } = rolloutBounds(object.spec!);
  const isOpen = isHeldBack(trial) && (!trial.verdict || totals.updated > 0);
  return isOpen && replicas - unavailable <= 1 ? generation - 1 : generation;
}

export function deploymentStatus({ context }: State<DeploymentContext>): DeploymentStatus {
  const { totals, conditions, collisions } = context;
  const counts = {
    observedGeneration: shownGeneration(context),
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

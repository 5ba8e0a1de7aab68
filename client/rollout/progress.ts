// Pure functions that describe the progress of a rollout, with kubectl's messages.

import { findCondition } from '../../schemas/conditions.ts';
import { skippedText, upgradeProgressOf, upgradeText } from '../../schemas/custom/upgrade.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { TRIAL_CONDITION } from '../../schemas/trial-annotation.ts';
import type { DaemonSet } from '../../schemas/workload/daemon-set.ts';
import type { Deployment } from '../../schemas/workload/deployment.ts';
import type { StatefulSet } from '../../schemas/workload/stateful-set.ts';
import { RolloutError } from './error.ts';
import { revisionOf } from './revisions.ts';

export interface RolloutStatusLine {
  readonly text: string;
  readonly isDone: boolean;
}

/** `revision` is the revision to wait for; 0 means the newest. Errors: a RolloutError if the rollout has failed. */
export function rolloutProgress(object: KubeObject, revision: number): RolloutStatusLine {
  if (object.kind === 'CustomResourceDefinition') return upgradeProgress(object);
  if (object.kind === 'DaemonSet') return daemonProgress(object as DaemonSet);
  if (object.kind === 'StatefulSet') return statefulProgress(object as StatefulSet);
  return deploymentProgress(object as Deployment, revision);
}

function upgradeProgress(definition: KubeObject): RolloutStatusLine {
  const progress = upgradeProgressOf(definition);
  const { name } = definition.metadata;
  if (progress && progress.phase !== 'Complete')
    return {
      text: `Waiting for the upgrade of "${name}" to finish: ${upgradeText(progress)}...`,
      isDone: false,
    };
  return {
    text: `"${name}" is upgraded${progress?.skipped ? `; ${skippedText(progress)}` : ''}`,
    isDone: true,
  };
}

function deploymentProgress(
  { metadata, spec, status = {} }: Deployment,
  revision: number,
): RolloutStatusLine {
  const running = revisionOf({ metadata });
  if (revision > 0 && revision !== running) {
    const message = `desired revision (${revision}) is different from the running revision (${running})`;
    throw new RolloutError(message);
  }
  const waiting = (why: string) => ({
    text: `Waiting for deployment "${metadata.name}" rollout to finish: ${why}...`,
    isDone: false,
  });
  const trial = findCondition(status.conditions, TRIAL_CONDITION);
  if (trial?.status === 'Unknown') return waiting(trial.message ?? 'the release is on trial');
  if ((metadata.generation ?? 1) > (status.observedGeneration ?? 0)) {
    // The generation stays behind for as long as the rejected pod is counted.
    if (trial?.status === 'False' && status.updatedReplicas)
      return waiting('the rejected pod is being stopped');
    return { text: 'Waiting for deployment spec update to be observed...', isDone: false };
  }
  if (trial?.status === 'False')
    throw new RolloutError(`the release of deployment "${metadata.name}" was rejected: ${trial.message}`);
  if (status.conditions?.some(({ reason }) => reason === 'ProgressDeadlineExceeded')) {
    throw new RolloutError(`deployment "${metadata.name}" exceeded its progress deadline`);
  }
  const { replicas = 0, updatedReplicas: updated = 0, availableReplicas: available = 0 } = status;
  const wanted = spec?.replicas ?? 1;
  if (updated < wanted) return waiting(`${updated} out of ${wanted} new replicas have been updated`);
  if (replicas > updated) return waiting(`${replicas - updated} old replicas are pending termination`);
  if (available < updated) return waiting(`${available} of ${updated} updated replicas are available`);
  const note = trial?.reason === 'NoTraffic' ? ' (its trial had no NATS traffic)' : '';
  return { text: `deployment "${metadata.name}" successfully rolled out${note}`, isDone: true };
}

const ONLY_ROLLING = 'rollout status is only available for RollingUpdate strategy type';

function daemonProgress({ metadata, spec, status }: DaemonSet): RolloutStatusLine {
  if (spec!.updateStrategy?.type === 'OnDelete') throw new RolloutError(ONLY_ROLLING);
  const { observedGeneration = 0, desiredNumberScheduled: desired = 0 } = status ?? {};
  const { updatedNumberScheduled: updated = 0, numberAvailable: available = 0 } = status ?? {};
  if ((metadata.generation ?? 1) > observedGeneration) {
    return { text: 'Waiting for daemon set spec update to be observed...', isDone: false };
  }
  const waiting = (why: string) => ({
    text: `Waiting for daemon set "${metadata.name}" rollout to finish: ${why}...`,
    isDone: false,
  });
  if (updated < desired) return waiting(`${updated} out of ${desired} new pods have been updated`);
  if (available < desired) return waiting(`${available} of ${desired} updated pods are available`);
  return { text: `daemon set "${metadata.name}" successfully rolled out`, isDone: true };
}

function statefulProgress({ metadata, spec, status }: StatefulSet): RolloutStatusLine {
  const { replicas = 1, updateStrategy: { type, rollingUpdate } = {} } = spec!;
  if (type === 'OnDelete') throw new RolloutError(ONLY_ROLLING);
  const { observedGeneration = 0, readyReplicas: ready = 0, updatedReplicas: updated = 0 } = status ?? {};
  const waiting = (text: string) => ({ text: `Waiting for ${text}...`, isDone: false });
  if ((metadata.generation ?? 1) > observedGeneration)
    return waiting('statefulset spec update to be observed');
  if (ready < replicas) return waiting(`${replicas - ready} pods to be ready`);
  if (updated < replicas - (rollingUpdate?.partition ?? 0)) {
    const message = `${updated} out of ${replicas - (rollingUpdate?.partition ?? 0)} new pods have been updated`;
    return waiting(`partitioned roll out to finish: ${message}`);
  }
  return { text: `partitioned roll out complete: ${updated} new pods have been updated...`, isDone: true };
}

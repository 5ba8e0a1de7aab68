// The flags that limit the size of workloads and the number of pods.
import type { Command } from 'commander';
import { KERNEL_LIMITS } from '../../actors/resources/index.ts';
import type { ClusterPlan } from '../../daemon/state/state-directory.ts';
import { UsageError } from '../errors.ts';

export interface ClusterLimitFlags {
  readonly maxReplicas?: string;
  readonly maxClusterPods?: string;
  readonly terminatedPodGcThreshold?: string;
}

export function declareClusterLimits(on: Command): Command {
  const { maxReplicas, maxPods, terminatedPodThreshold } = KERNEL_LIMITS;
  return on
    .option('--max-replicas <number>', `maximum replicas of one workload (default: ${maxReplicas})`)
    .option('--max-cluster-pods <number>', `maximum pods in the cluster (default: ${maxPods})`)
    .option(
      '--terminated-pod-gc-threshold <number>',
      `terminated pods to keep; 0 keeps all (default: ${terminatedPodThreshold})`,
    );
}

/** Undefined if none of the flags is given. Errors: a UsageError. */
export function parseClusterLimits(flags: ClusterLimitFlags, command: string): ClusterPlan['clusterLimits'] {
  const { maxReplicas, maxClusterPods, terminatedPodGcThreshold: threshold } = flags;
  if ((maxReplicas ?? maxClusterPods ?? threshold) === undefined) return undefined;
  const count = (flag: string, text: string, min = 1) => {
    if (/^(0|[1-9]\d{0,9})$/.test(text) && Number(text) >= min) return Number(text);
    const expected = min === 0 ? 'a non-negative integer' : 'a positive integer';
    throw new UsageError(`invalid argument "${text}" for "${flag}" flag: must be ${expected}`, command);
  };
  return {
    ...(maxReplicas !== undefined && { maxReplicas: count('--max-replicas', maxReplicas) }),
    ...(maxClusterPods !== undefined && { maxPods: count('--max-cluster-pods', maxClusterPods) }),
    ...(threshold !== undefined && {
      terminatedPodThreshold: count('--terminated-pod-gc-threshold', threshold, 0),
    }),
  };
}

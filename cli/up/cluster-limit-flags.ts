// The flags that limit the size of workloads and the number of pods.
import type { Command } from 'commander';
import { KERNEL_LIMITS } from '../../actors/kernel/limits.ts';
import type { Plan } from '../../daemon/place.ts';
import { UsageError } from '../errors.ts';

export interface ClusterLimitFlags {
  readonly maxReplicas?: string;
  readonly maxClusterPods?: string;
}

export function declareClusterLimits(on: Command): Command {
  const { maxReplicas, maxPods } = KERNEL_LIMITS;
  return on
    .option('--max-replicas <number>', `maximum replicas of one workload (default: ${maxReplicas})`)
    .option('--max-cluster-pods <number>', `maximum pods in the cluster (default: ${maxPods})`);
}

/** Undefined if neither flag is given. Errors: a UsageError. */
export function clusterLimitsOf(flags: ClusterLimitFlags, command: string): Plan['clusterLimits'] {
  const { maxReplicas, maxClusterPods } = flags;
  if (maxReplicas === undefined && maxClusterPods === undefined) return undefined;
  const count = (flag: string, text: string) => {
    if (/^[1-9]\d{0,9}$/.test(text)) return Number(text);
    throw new UsageError(
      `invalid argument "${text}" for "${flag}" flag: must be a positive integer`,
      command,
    );
  };
  return {
    ...(maxReplicas !== undefined && { maxReplicas: count('--max-replicas', maxReplicas) }),
    ...(maxClusterPods !== undefined && { maxPods: count('--max-cluster-pods', maxClusterPods) }),
  };
}

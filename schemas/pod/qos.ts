// A pod's QoS class and the OOM score adjustment that follows from it, by kubelet's rules. Pure.

import type { Container } from './container.ts';
import { containersOf } from './containers.ts';
import type { PodSpec } from './pod-spec.ts';
import type { PodStatus } from './pod-status.ts';
import { isSidecar, limitOf, requestOf } from './resource-amounts.ts';

export type QosClass = NonNullable<PodStatus['qosClass']>;

const GUARANTEED_ADJUST = -997;
const BEST_EFFORT_ADJUST = 1_000;
/** Pods with at least this priority are node-critical. */
const CRITICAL_PRIORITY = 2_000_001_000;
const RESOURCES = ['cpu', 'memory'] as const;

/**
 * Guaranteed: every container has CPU and memory limits equal to its requests. BestEffort: no container has any request
 * or limit.
 */
export function qosClassOf(spec: PodSpec): QosClass {
  const own = spec.resources && [{ resources: spec.resources }];
  let hasResources = false;
  let isExact = true;
  for (const one of own ?? containersOf(spec)) {
    for (const name of RESOURCES) {
      const request = requestOf(one, name);
      const limit = limitOf(one, name);
      hasResources ||= request + limit > 0;
      isExact &&= limit > 0 && request === limit;
      if (hasResources && !isExact) return 'Burstable';
    }
  }
  return hasResources ? 'Guaranteed' : 'BestEffort';
}

/** Whether the pod is node-critical. */
export function isCritical({ priority = 0, priorityClassName }: PodSpec): boolean {
  return priority >= CRITICAL_PRIORITY || priorityClassName === 'system-node-critical';
}

/** The `oom_score_adj` of a container's processes on a computer with `memoryBytes` of memory. */
export function oomScoreAdjustOf(spec: PodSpec, container: Container, memoryBytes: number): number {
  if (isCritical(spec)) return GUARANTEED_ADJUST;
  const qos = qosClassOf(spec);
  if (qos === 'Guaranteed') return GUARANTEED_ADJUST;
  if (qos === 'BestEffort') return BEST_EFFORT_ADJUST;
  const adjust = burstableAdjust(requestOf(container, 'memory'), memoryBytes);
  if (!isSidecar(container)) return adjust;
  // A sidecar must not be killed before the containers that it serves.
  const minRequest = Math.min(...spec.containers.map((one) => requestOf(one, 'memory')));
  return Math.min(adjust, burstableAdjust(minRequest, memoryBytes));
}

/** A larger memory request gives a lower score, always between those of Guaranteed and BestEffort. */
function burstableAdjust(requestBytes: number, memoryBytes: number): number {
  const adjust = BEST_EFFORT_ADJUST - Math.floor((1_000 * requestBytes) / Math.max(1, memoryBytes));
  return Math.min(Math.max(adjust, BEST_EFFORT_ADJUST + GUARANTEED_ADJUST), BEST_EFFORT_ADJUST - 1);
}

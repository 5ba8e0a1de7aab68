// CPU and memory as Linux counts them, for a container and for a pod as a whole: requests become shares, limits become
// quota and a bound on memory, as Kubernetes translates them. Pure.

import { limitOf, podLimit, podRequest, requestOf } from '../../../../schemas/pod/amounts.ts';
import type { Container } from '../../../../schemas/pod/container.ts';
import type { PodSpec } from '../../../../schemas/pod/pod-spec.ts';
import type { CgroupBounds } from '../../ports/machine.ts';
import type { ContainerResources } from '../../ports/runtime.ts';

export const CPU_PERIOD_MICROS = 100_000;
/** The least that Linux takes. */
const LEAST_SHARES = 2;
const LEAST_QUOTA_MICROS = 1_000;
const MOST_SHARES = 262_144;

/** `oomScoreAdj`: see `qos.ts`. */
export function containerBounds(container: Container, oomScoreAdj: number): ContainerResources {
  const limitMillis = limitOf(container, 'cpu');
  const memoryLimitBytes = limitOf(container, 'memory');
  return {
    cpuShares: sharesOf(requestOf(container, 'cpu')),
    ...(limitMillis > 0 ? { cpuPeriodMicros: CPU_PERIOD_MICROS, cpuQuotaMicros: quotaOf(limitMillis) } : {}),
    ...(memoryLimitBytes > 0 ? { memoryLimitBytes } : {}),
    oomScoreAdj,
  };
}

/** A pod is bounded as a whole only where each of its containers is. */
export function podBounds(spec: PodSpec, mostProcesses: number | undefined): CgroupBounds {
  const limitMillis = podLimit(spec, 'cpu');
  const memoryBytes = podLimit(spec, 'memory');
  return {
    cpuShares: sharesOf(podRequest(spec, 'cpu')),
    cpuQuotaMicros: limitMillis === undefined ? undefined : quotaOf(limitMillis),
    memoryBytes,
    processes: mostProcesses,
  };
}

export function sharesOf(millis: number): number {
  return Math.min(MOST_SHARES, Math.max(LEAST_SHARES, Math.floor((millis * 1_024) / 1_000)));
}

function quotaOf(millis: number): number {
  return Math.max(Math.floor((millis * CPU_PERIOD_MICROS) / 1_000), LEAST_QUOTA_MICROS);
}

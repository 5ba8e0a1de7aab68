// Translates the CPU and memory of a container or pod to cgroup settings as Kubernetes does: requests become CPU
// shares, and limits become a CPU quota and a memory limit. Pure.

import { limitOf, podLimit, podRequest, requestOf } from '../../../../schemas/pod/amounts.ts';
import type { Container } from '../../../../schemas/pod/container.ts';
import type { PodSpec } from '../../../../schemas/pod/pod-spec.ts';
import type { CgroupBounds } from '../../ports/machine.ts';
import type { ContainerResources } from '../../ports/runtime.ts';

export const CPU_PERIOD_MICROS = 100_000;
/** The minimum that Linux accepts. */
const LEAST_SHARES = 2;
const LEAST_QUOTA_MICROS = 1_000;
const MOST_SHARES = 262_144;

/** See `qos.ts` for `oomScoreAdj`. */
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

/** A pod gets a limit for a resource only if each of its containers has one. */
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

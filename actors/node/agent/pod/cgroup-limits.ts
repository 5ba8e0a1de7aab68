// Translates the CPU and memory of a container or pod to cgroup settings as Kubernetes does: requests become CPU
// shares, and limits become a CPU quota and a memory limit. Pure.

import type { Container } from '../../../../schemas/pod/container.ts';
import type { PodSpec } from '../../../../schemas/pod/pod-spec.ts';
import { limitOf, podLimit, podRequest, requestOf } from '../../../../schemas/pod/resource-amounts.ts';
import type { CgroupLimits } from '../../ports/computer.ts';
import type { ContainerResources } from '../../ports/runtime.ts';

export const CPU_PERIOD_MICROS = 100_000;
/** The minimum that Linux accepts. */
const MIN_SHARES = 2;
const MIN_QUOTA_MICROS = 1_000;
const MAX_SHARES = 262_144;

/** See `qos.ts` for `oomScoreAdj`. */
export function containerCgroupLimits(container: Container, oomScoreAdj: number): ContainerResources {
  const limitMillis = limitOf(container, 'cpu');
  const memoryLimitBytes = limitOf(container, 'memory');
  return {
    cpuShares: cpuSharesOf(requestOf(container, 'cpu')),
    ...(limitMillis > 0 ? { cpuPeriodMicros: CPU_PERIOD_MICROS, cpuQuotaMicros: quotaOf(limitMillis) } : {}),
    ...(memoryLimitBytes > 0 ? { memoryLimitBytes } : {}),
    oomScoreAdj,
  };
}

/** A pod gets a limit for a resource only if each of its containers has one. */
export function podCgroupLimits(spec: PodSpec, maxProcesses: number | undefined): CgroupLimits {
  const limitMillis = podLimit(spec, 'cpu');
  const memoryBytes = podLimit(spec, 'memory');
  return {
    cpuShares: cpuSharesOf(podRequest(spec, 'cpu')),
    cpuQuotaMicros: limitMillis === undefined ? undefined : quotaOf(limitMillis),
    memoryBytes,
    processes: maxProcesses,
  };
}

export function cpuSharesOf(millis: number): number {
  return Math.min(MAX_SHARES, Math.max(MIN_SHARES, Math.floor((millis * 1_024) / 1_000)));
}

function quotaOf(millis: number): number {
  return Math.max(Math.floor((millis * CPU_PERIOD_MICROS) / 1_000), MIN_QUOTA_MICROS);
}

// The resource usage of a simulated container: small constants, and a CPU time that grows.
import type { ContainerStats } from '../../ports/runtime.ts';
import type { SimulatedContainer } from './runtime-container.ts';

const MEBIBYTE = 1024 * 1024;

export function statsOf(container: SimulatedContainer, at: number): ContainerStats {
  const { id, name, attempt, labels } = container.status();
  return {
    id,
    name,
    attempt,
    labels,
    at,
    // One millicore.
    cpuNanos: (at - container.startedAt) * 1_000,
    cpuNanoCores: 1_000_000,
    memoryWorkingSetBytes: MEBIBYTE,
    memoryUsageBytes: MEBIBYTE,
    memoryRssBytes: MEBIBYTE,
    writableBytes: container.definition.run.writableBytes ?? 0,
    writableAt: at,
  };
}

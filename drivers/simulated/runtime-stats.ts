// The resource usage of a simulated container, from the `usage` of its image.
import type { ContainerStats } from '../../actors/node/ports/runtime.ts';
import type { SimulatedContainer } from './runtime-container.ts';

const MEBIBYTE = 1024 * 1024;

/** Each container's CPU time at its last sample. The usage at a sample counts for the time since the one before. */
const samples = new WeakMap<SimulatedContainer, { at: number; cpuNanos: number }>();

export function statsOf(container: SimulatedContainer, at: number): ContainerStats {
  const { id, name, attempt, labels } = container.status();
  const { usage } = container.definition.run;
  const { cpuMillis = 1, memoryBytes = MEBIBYTE } = (typeof usage === 'function' ? usage(at) : usage) ?? {};
  const last = samples.get(container) ?? { at: container.startedAt, cpuNanos: 0 };
  const cpuNanos = last.cpuNanos + Math.round((at - last.at) * cpuMillis * 1_000);
  samples.set(container, { at, cpuNanos });
  return {
    id,
    name,
    attempt,
    labels,
    at,
    cpuNanos,
    cpuNanoCores: Math.round(cpuMillis * 1_000_000),
    memoryWorkingSetBytes: Math.round(memoryBytes),
    memoryUsageBytes: Math.round(memoryBytes),
    memoryRssBytes: Math.round(memoryBytes),
    writableBytes: container.definition.run.writableBytes ?? 0,
    writableAt: at,
  };
}

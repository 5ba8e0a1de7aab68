// Computes a node's allocatable resources: capacity minus reserved resources and hard eviction thresholds. Without the
// thresholds, pods could be evicted before they used what they requested. Pure.
import { keptFree, type Threshold } from '../eviction/thresholds.ts';
import type { NodeCapacity } from './promises.ts';
import type { Reserved } from './reserved.ts';

export function allocatableOf(
  capacity: NodeCapacity,
  thresholds: readonly Threshold[],
  reserved: Reserved = {},
): NodeCapacity {
  const { cpuMillis, memoryBytes, storageBytes } = capacity;
  const left = (has: number, ...taken: (number | undefined)[]) =>
    Math.max(
      0,
      taken.reduce<number>((rest, amount = 0) => rest - amount, has),
    );
  const memory = keptFree('memory.available', memoryBytes, thresholds);
  const rest = {
    ...capacity,
    cpuMillis: left(cpuMillis, reserved.cpuMillis),
    memoryBytes: left(memoryBytes, memory, reserved.memoryBytes),
  };
  if (storageBytes === undefined) return rest;
  const storage = keptFree('nodefs.available', storageBytes, thresholds);
  return { ...rest, storageBytes: left(storageBytes, storage, reserved.storageBytes) };
}

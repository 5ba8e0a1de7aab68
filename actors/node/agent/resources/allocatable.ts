// Computes a node's allocatable resources: capacity minus reserved resources and hard eviction thresholds. Without the
// thresholds, pods could be evicted before they used what they requested. Pure.
import { formatBytes } from '../../../../schemas/quantity.ts';
import { evictionReserve, type Threshold } from '../eviction/thresholds.ts';
import type { NodeCapacity } from './reservations.ts';
import type { ReservedResources } from './reserved.ts';

export function allocatableOf(
  capacity: NodeCapacity,
  thresholds: readonly Threshold[],
  reserved: ReservedResources = {},
): NodeCapacity {
  const { cpuMillis, memoryBytes, storageBytes } = capacity;
  const subtract = (total: number, ...amounts: (number | undefined)[]) =>
    Math.max(
      0,
      amounts.reduce<number>((rest, amount = 0) => rest - amount, total),
    );
  const memory = evictionReserve('memory.available', memoryBytes, thresholds);
  const rest = {
    ...capacity,
    cpuMillis: subtract(cpuMillis, reserved.cpuMillis),
    memoryBytes: subtract(memoryBytes, memory, reserved.memoryBytes),
  };
  if (storageBytes === undefined) return rest;
  const storage = evictionReserve('nodefs.available', storageBytes, thresholds);
  return { ...rest, storageBytes: subtract(storageBytes, storage, reserved.storageBytes) };
}

/** The resources as quantities, for a Node's status. */
export function amountsOf({
  cpuMillis,
  memoryBytes,
  pods,
  storageBytes,
  extended = {},
}: NodeCapacity): Record<string, string> {
  return {
    ...Object.fromEntries(Object.entries(extended).map(([name, amount]) => [name, String(amount)])),
    cpu: cpuMillis % 1_000 === 0 ? String(cpuMillis / 1_000) : `${cpuMillis}m`,
    memory: formatBytes(memoryBytes),
    pods: String(pods),
    ...(storageBytes === undefined ? {} : { 'ephemeral-storage': formatBytes(storageBytes) }),
  };
}

// Resources reserved for processes other than pods, with the syntax and error messages of kubelet's --system-reserved
// and --kube-reserved. All pods together are limited to the rest, as in kubelet's `kubepods` cgroup.
import { bytesOf, cpuMillis, formatBytes, parseQuantity } from '../../../../schemas/quantity.ts';
import type { CgroupLimits, Cgroups } from '../../ports/computer.ts';
import { cpuSharesOf } from '../pod/cgroup-limits.ts';
import type { NodeCapacity } from './reservations.ts';

/** An absent field reserves nothing. */
export interface ReservedResources {
  readonly cpuMillis?: number;
  readonly memoryBytes?: number;
  readonly storageBytes?: number;
  /** Process IDs. */
  readonly processes?: number;
}

const RESOURCES: Readonly<Record<string, readonly [keyof ReservedResources, (text: string) => number]>> = {
  cpu: ['cpuMillis', cpuMillis],
  memory: ['memoryBytes', bytesOf],
  'ephemeral-storage': ['storageBytes', bytesOf],
  pid: ['processes', bytesOf],
};

/** Parses `cpu=200m,memory=500Mi,ephemeral-storage=1Gi,pid=1000`. Throws an Error that describes invalid input. */
export function parseReserved(text: string): ReservedResources {
  const reserved: { -readonly [Key in keyof ReservedResources]: ReservedResources[Key] } = {};
  for (const pair of text.split(',').filter((part) => part.trim() !== '')) {
    const at = pair.indexOf('=');
    if (at < 0) throw new Error('malformed pair, expect string=string');
    const [name, value] = [pair.slice(0, at).trim(), pair.slice(at + 1).trim()];
    if (!Object.hasOwn(RESOURCES, name)) throw new Error(`cannot reserve ${JSON.stringify(name)} resource`);
    const parsed = parseQuantity(value);
    if (!parsed.ok) {
      const what = `${JSON.stringify(value)} for ${JSON.stringify(name)} resource`;
      throw new Error(`failed to parse quantity ${what}: ${parsed.message}`);
    }
    if (parsed.nanos < 0n)
      throw new Error(`resource quantity for ${JSON.stringify(name)} cannot be negative: ${value}`);
    const [key, amountOf] = RESOURCES[name]!;
    reserved[key] = amountOf(value);
  }
  return reserved;
}

export function sumReserved(left: ReservedResources, right: ReservedResources): ReservedResources {
  const sums = Object.values(RESOURCES).map(([key]) => [key, (left[key] ?? 0) + (right[key] ?? 0)] as const);
  return Object.fromEntries(sums.filter(([, amount]) => amount > 0));
}

/** Returns kubelet's message if a reservation exceeds the capacity, and otherwise undefined. */
export function reservedProblem(
  capacity: NodeCapacity & Pick<ReservedResources, 'processes'>,
  reserved: ReservedResources,
): string | undefined {
  const messages = Object.entries(RESOURCES).flatMap(([name, [key]]) => {
    const total = capacity[key];
    const reservation = reserved[key] ?? 0;
    if (total === undefined || reservation <= total) return [];
    const [amount, available] = [reservation, total].map((number) => amountText(key, number));
    return [
      `Resource "${name}" has a reservation of ${amount} but capacity of ${available}. ` +
        'Expected capacity >= reservation.',
    ];
  });
  return messages.length === 0 ? undefined : `invalid Node Allocatable configuration. ${messages.join(' ')}`;
}

function amountText(key: keyof ReservedResources, amount: number): string {
  if (key === 'processes') return String(amount);
  return key === 'cpuMillis' ? `${amount}m` : formatBytes(amount);
}

const UNLIMITED: Omit<CgroupLimits, 'cpuShares'> = {
  cpuQuotaMicros: undefined,
  memoryBytes: undefined,
  processes: undefined,
};

/**
 * Limits all pods together to the unreserved resources, and clears limits from an earlier configuration.
 * Their CPU weight is that of the unreserved CPUs, also if nothing is reserved.
 */
export async function limitPodsCgroup(
  cgroups: Cgroups,
  cgroupRoot: string,
  capacity: NodeCapacity & Pick<ReservedResources, 'processes'>,
  reserved: ReservedResources,
): Promise<void> {
  const { cpuMillis: cpu = 0, memoryBytes = 0, processes = 0 } = reserved;
  await cgroups.bound(cgroupRoot, {
    ...UNLIMITED,
    cpuShares: cpuSharesOf(capacity.cpuMillis - cpu),
    ...(memoryBytes > 0 && { memoryBytes: capacity.memoryBytes - memoryBytes }),
    ...(processes > 0 && capacity.processes !== undefined && { processes: capacity.processes - processes }),
  });
}

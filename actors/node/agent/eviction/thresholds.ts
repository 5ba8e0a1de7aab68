// Eviction thresholds with kubelet's signals and defaults, and the node condition for each signal. Pure.
import { bytesOf, formatBytes, parseQuantity } from '../../../../schemas/quantity.ts';
import type { Level, Levels, Signal } from '../../ports/computer.ts';

/** Met when the signal falls below an amount or a percentage of the capacity. */
export interface Threshold {
  readonly signal: Signal;
  readonly amount?: number;
  readonly percent?: number;
}

const MEBIBYTE = 2 ** 20;

/** kubelet's evictionHard. Memory is listed first because it runs out fastest. */
export const DEFAULT_EVICTION_HARD: readonly Threshold[] = [
  { signal: 'memory.available', amount: 100 * MEBIBYTE },
  { signal: 'nodefs.available', percent: 10 },
  { signal: 'nodefs.inodesFree', percent: 5 },
  { signal: 'imagefs.available', percent: 15 },
  { signal: 'imagefs.inodesFree', percent: 5 },
];

export type Pressure = 'MemoryPressure' | 'DiskPressure' | 'PIDPressure';

interface SignalInfo {
  readonly pressure: Pressure;
  /** kubelet's name for the starved resource. */
  readonly resource: string;
}

const SIGNALS: Readonly<Record<Signal, SignalInfo>> = {
  'memory.available': { pressure: 'MemoryPressure', resource: 'memory' },
  'nodefs.available': { pressure: 'DiskPressure', resource: 'ephemeral-storage' },
  'nodefs.inodesFree': { pressure: 'DiskPressure', resource: 'inodes' },
  'imagefs.available': { pressure: 'DiskPressure', resource: 'ephemeral-storage' },
  'imagefs.inodesFree': { pressure: 'DiskPressure', resource: 'inodes' },
  'pid.available': { pressure: 'PIDPressure', resource: 'pids' },
};

/** A threshold that is met. */
export interface Shortage extends SignalInfo {
  readonly signal: Signal;
  readonly threshold: number;
  readonly available: number;
}

export function shortagesOf(levels: Levels, thresholds: readonly Threshold[]): Shortage[] {
  return thresholds.flatMap((threshold) => {
    const level = levels[threshold.signal];
    if (!level) return [];
    const minimum = minAvailableOf(threshold, level);
    const { signal } = threshold;
    return level.available < minimum
      ? [{ ...SIGNALS[signal], signal, threshold: minimum, available: level.available }]
      : [];
  });
}

function minAvailableOf({ amount, percent = 0 }: Threshold, { capacity }: Pick<Level, 'capacity'>): number {
  return amount ?? Math.floor((capacity * percent) / 100);
}

/** The part of a capacity that is not allocatable, because using it would trigger eviction. */
export function evictionReserve(signal: Signal, capacity: number, thresholds: readonly Threshold[]): number {
  const threshold = thresholds.find((one) => one.signal === signal);
  return threshold ? Math.min(capacity, minAvailableOf(threshold, { capacity })) : 0;
}

export function isDiskSpace({ signal }: Threshold): boolean {
  return SIGNALS[signal].resource === 'ephemeral-storage';
}

/** The free bytes below which a disk that holds both pods and images is under pressure. */
export function diskEvictionBytes(capacity: number, thresholds: readonly Threshold[]): number {
  return Math.max(0, ...thresholds.filter(isDiskSpace).map((one) => minAvailableOf(one, { capacity })));
}

/** Formats bytes as a quantity such as `100Mi`, and counts as plain numbers. */
export function quantityOf(resource: string, amount: number): string {
  return resource === 'inodes' || resource === 'pids' ? String(amount) : formatBytes(amount);
}

/** Parses `memory.available<100Mi,nodefs.available<10%`. Throws an Error that describes invalid input. */
export function parseEvictionThresholds(text: string): readonly Threshold[] {
  const given = text.split(',').map((part) => parseThreshold(part.trim()));
  const named = new Set(given.map(({ signal }) => signal));
  if (named.size < given.length) throw new Error(`${JSON.stringify(text)} lists an eviction signal twice`);
  return given;
}

function parseThreshold(text: string): Threshold {
  const [signal = '', value = '', ...more] = text.split('<');
  if (!Object.hasOwn(SIGNALS, signal) || more.length > 0) {
    throw new Error(`${JSON.stringify(text)} is not a threshold such as memory.available<100Mi`);
  }
  const percent = /^(\d{1,2}(\.\d+)?|100)%$/.exec(value)?.[1];
  if (percent !== undefined) return { signal: signal as Signal, percent: Number(percent) };
  if (!parseQuantity(value).ok || bytesOf(value) < 0) {
    throw new Error(`${JSON.stringify(value)} is neither a quantity nor a percentage`);
  }
  return { signal: signal as Signal, amount: bytesOf(value) };
}

// Disk usage thresholds and removal order for image garbage collection. Pure.

import type { DiskSpace } from '../../ports/computer.ts';
import type { Image } from '../../ports/runtime.ts';
import type { ImageUse } from './usage-tracker.ts';

/** Percent of the disk in use. */
export interface ImageThresholds {
  /** Unused images are removed at or above this usage. 100 disables removal. */
  readonly highPercent: number;
  /** Removal stops at this usage. */
  readonly lowPercent: number;
}

/** kubelet's defaults. */
export const IMAGE_THRESHOLDS: ImageThresholds = { highPercent: 85, lowPercent: 80 };

/** Returns kubelet's validation message, or undefined if the thresholds are valid. */
export function thresholdProblem({ highPercent, lowPercent }: ImageThresholds): string | undefined {
  const isPercent = (value: number) => Number.isInteger(value) && value >= 0 && value <= 100;
  if (!isPercent(highPercent)) return `invalid HighThresholdPercent ${highPercent}, must be in range [0-100]`;
  if (!isPercent(lowPercent)) return `invalid LowThresholdPercent ${lowPercent}, must be in range [0-100]`;
  if (lowPercent <= highPercent) return undefined;
  return `LowThresholdPercent ${lowPercent} can not be higher than HighThresholdPercent ${highPercent}`;
}

export function usedPercent({ capacityBytes, availableBytes }: DiskSpace): number {
  return 100 - Math.floor((availableBytes * 100) / capacityBytes);
}

/** Bytes to free to reach the low threshold. */
export function bytesAbove({ capacityBytes, availableBytes }: DiskSpace, lowPercent: number): number {
  return Math.floor((capacityBytes * (100 - lowPercent)) / 100) - availableBytes;
}

export interface Candidate {
  readonly image: Image;
  readonly use: ImageUse;
}

/** Least recently used first. Images that were never used are sorted oldest first. */
export function byLastUse(left: Candidate, right: Candidate): number {
  return left.use.usedAt - right.use.usedAt || left.use.seenAt - right.use.seenAt;
}

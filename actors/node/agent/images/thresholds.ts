// How full a disk may get before unused images go, and which of them go first. Pure.

import type { DiskSpace } from '../../ports/machine.ts';
import type { Image } from '../../ports/runtime.ts';
import type { ImageUse } from './uses.ts';

/** Percent of the disk in use. */
export interface ImageThresholds {
  /** From here on unused images are removed. 100: never. */
  readonly highPercent: number;
  /** Down to here. */
  readonly lowPercent: number;
}

/** Those of kubelet. */
export const IMAGE_THRESHOLDS: ImageThresholds = { highPercent: 85, lowPercent: 80 };

/** What is wrong with them, in kubelet's words; undefined: nothing. */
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

/** Bytes to free until the lower threshold is reached. */
export function bytesAbove({ capacityBytes, availableBytes }: DiskSpace, lowPercent: number): number {
  return Math.floor((capacityBytes * (100 - lowPercent)) / 100) - availableBytes;
}

export interface Candidate {
  readonly image: Image;
  readonly use: ImageUse;
}

/** Longest unused first; of those never used, longest here first. */
export function byUse(left: Candidate, right: Candidate): number {
  return left.use.usedAt - right.use.usedAt || left.use.seenAt - right.use.seenAt;
}

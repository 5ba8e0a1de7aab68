// How the simulated runtime gets an image: it takes its time, tells how far it has come, and is refused as registries
// and disks refuse.

import type { Clock } from '../../../../messaging/ports.ts';
import type { Runtime } from '../../ports/runtime.ts';
import { simulatedError } from './runtime-errors.ts';
import { DEFAULT_SIZE_BYTES, type SimulatedImage } from './runtime-images.ts';

type Pull = Parameters<Runtime['pullImage']>;

const STEPS = 4;

/** Resolves when everything is here. */
export async function fetching(
  { pullMs = 0, sizeBytes = DEFAULT_SIZE_BYTES }: SimulatedImage,
  clock: Clock,
  onProgress: Pull[2],
): Promise<void> {
  if (pullMs <= 0) return;
  for (let step = 1; step <= STEPS; step += 1) {
    await clock.sleep(pullMs / STEPS);
    onProgress?.({ bytes: Math.floor((sizeBytes * step) / STEPS), totalBytes: sizeBytes });
  }
}

/** Throws what the registry or the disk says against it. */
export function refuse(
  reference: string,
  { exists = true, pullError, password }: SimulatedImage,
  auth: Pull[1],
): void {
  const call = 'PullImage';
  const text = `failed to pull and unpack image "${reference}"`;
  const kind = typeof pullError === 'function' ? pullError() : pullError;
  if (kind !== undefined) throw simulatedError(kind, call, `${text}: ${kind}`);
  const resolving = `failed to resolve reference "${reference}"`;
  if (password !== undefined && auth?.password !== password) {
    const what =
      auth?.password === undefined ? 'no basic auth credentials' : 'unexpected status: 401 Unauthorized';
    throw simulatedError('other', call, `${text}: ${resolving}: pull access denied: ${what}`);
  }
  if (!exists) throw simulatedError('imageNotFound', call, `${text}: ${resolving}: ${reference}: not found`);
}

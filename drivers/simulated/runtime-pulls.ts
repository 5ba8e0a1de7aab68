// Simulated image pulls: their duration, their progress, and registry and disk failures.

import type { Runtime } from '../../actors/node/ports/runtime.ts';
import type { Clock } from '../../messaging/ports.ts';
import { simulatedError } from './runtime-errors.ts';
import { DEFAULT_SIZE_BYTES, type SimulatedImage } from './runtime-images.ts';

type Pull = Parameters<Runtime['pullImage']>;

const STEPS = 4;

/** Reports progress and resolves when the download is complete. */
export async function simulateDownload(
  { pullMs = 0, sizeBytes = DEFAULT_SIZE_BYTES }: SimulatedImage,
  clock: Clock,
  onProgress: Pull[2],
  signal: Pull[3],
): Promise<void> {
  for (let step = 1; pullMs > 0 && step <= STEPS; step += 1) {
    await clock.sleep(pullMs / STEPS, signal);
    if (signal?.aborted) break;
    onProgress?.({ bytes: Math.floor((sizeBytes * step) / STEPS), totalBytes: sizeBytes });
  }
  if (signal?.aborted) throw simulatedError('other', 'PullImage', 'the pull was cancelled');
}

/** Throws the registry or disk error that the image's description specifies, if any. */
export function throwIfPullFails(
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
    const reason =
      auth?.password === undefined ? 'no basic auth credentials' : 'unexpected status: 401 Unauthorized';
    throw simulatedError('other', call, `${text}: ${resolving}: pull access denied: ${reason}`);
  }
  if (!exists) throw simulatedError('imageNotFound', call, `${text}: ${resolving}: ${reference}: not found`);
}

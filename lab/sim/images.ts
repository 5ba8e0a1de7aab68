// Matches the image patterns of a scenario, and decides when and how a simulated container exits.

import { completionMs } from '../../actors/node/drivers/simulated/completion.ts';
import type { SimulatedRun } from '../../actors/node/drivers/simulated/runtime-images.ts';
import type { Random } from '../../messaging/ports.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { ImageBehavior } from '../scenarios/scenario.ts';

/** `reference` is complete, such as `docker.io/library/nginx:latest`. A pattern may omit Docker Hub and the tag. */
export function matchesImage(pattern: string, reference: string): boolean {
  // A reference with a digest has no tag.
  const parts = pattern.replace(/:[^:/@]+@/, '@').split('*');
  const name = parts.map((part) => part.replace(/\W/g, '\\$&')).join('.*');
  return new RegExp(`^(docker\\.io/(library/)?)?${name}([:@][^/]*)?$`).test(reference);
}

/** A container that would complete fails instead if a dependency is unavailable when it starts. */
export function exitOf(
  { crashAfterMs, crashPercent = 100, completeAfterMs }: Partial<ImageBehavior>,
  container: { readonly pod: Pod | undefined; readonly name: string; readonly hasDependencies: boolean },
  random: Random,
): Pick<SimulatedRun, 'exitAfterMs' | 'exitCode'> {
  const { pod, name, hasDependencies } = container;
  const exitAfterMs = completeAfterMs ?? completionMs(pod, name);
  const canCrash = crashAfterMs !== undefined && crashAfterMs <= (completeAfterMs ?? crashAfterMs);
  if (canCrash && random.next() * 100 < crashPercent) return { exitAfterMs: crashAfterMs, exitCode: 1 };
  return { exitAfterMs, exitCode: hasDependencies ? 0 : 1 };
}

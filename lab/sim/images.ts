// Matches the image patterns of a scenario, and decides when and how a simulated container exits.

import { completionMs } from '../../drivers/simulated/completion.ts';
import type { SimulatedRun, SimulatedUsage } from '../../drivers/simulated/runtime-images.ts';
import type { Random } from '../../messaging/ports.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import type { Container } from '../../schemas/pod/container.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { bytesOf, compareQuantities, cpuMillis } from '../../schemas/quantity.ts';
import { matches, parseSelector } from '../../schemas/selector.ts';
import { OTHER_WORK_NAMESPACE } from '../engine/other-work.ts';
import type { ImageBehavior, UsagePeriod } from '../scenarios/scenario.ts';

/** A container that needs more memory than its limit is killed this long after its start. */
const OUT_OF_MEMORY_MS = 1_000;

/** `reference` is complete, such as `docker.io/library/nginx:latest`. A pattern may omit Docker Hub and the tag. */
export function matchesImage(pattern: string, reference: string): boolean {
  // A reference with a digest has no tag.
  const parts = pattern.replace(/:[^:/@]+@/, '@').split('*');
  const name = parts.map((part) => part.replace(/\W/g, '\\$&')).join('.*');
  return new RegExp(`^(docker\\.io/(library/)?)?${name}([:@][^/]*)?$`).test(reference);
}

/** The first entry that matches the container. The pods of the `cluster-full` fault match none. */
export function behaviorOf(
  images: readonly ImageBehavior[],
  reference: string,
  pod: Pod | undefined,
  name: string,
): ImageBehavior | undefined {
  const { namespace, labels } = pod?.metadata ?? {};
  if (namespace === OTHER_WORK_NAMESPACE) return undefined;
  return images.find(
    (one) =>
      (one.namespace ?? namespace) === namespace &&
      (one.container ?? name) === name &&
      matchesImage(one.image, reference) &&
      matches(orThrow(parseSelector(one.selector ?? '')), labels),
  );
}

export function outOfMemoryExit(
  { memory }: Partial<ImageBehavior>,
  spec: Container | undefined,
): SimulatedRun | undefined {
  const limit = spec?.resources?.limits?.memory;
  if (memory === undefined || limit === undefined || compareQuantities(limit, '0') === 0) return undefined;
  return compareQuantities(memory, limit) > 0
    ? { exitAfterMs: OUT_OF_MEMORY_MS, isOutOfMemory: true }
    : undefined;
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

/** The usage of one of `containers`. `elapsedMs` is negative during the setup, which counts as the start. */
export function usageAt(
  periods: readonly UsagePeriod[],
  elapsedMs: number,
  containers: number,
): SimulatedUsage {
  const begun = periods.filter(({ atMs }) => atMs <= Math.max(0, elapsedMs));
  const [cpu, sharedCpu, memory] = (['cpu', 'sharedCpu', 'memory'] as const).map(
    (field) => begun.findLast((one) => one[field] !== undefined)?.[field],
  );
  return {
    cpuMillis:
      (cpu ?? sharedCpu) ? cpuMillis(cpu ?? '0') + cpuMillis(sharedCpu ?? '0') / containers : undefined,
    memoryBytes: memory ? bytesOf(memory) : undefined,
  };
}

// Finds the faults that hit a machine, but none of the user's pods. Pure.
import type { ObjectIndex } from '../../engine/objects.ts';
import { isFinished } from '../../engine/state.ts';
import type { Injection, WorldFault } from '../../engine/world.ts';

const MACHINE_WIDE = ['node-kill', 'node-pause', 'disk-full', 'disk-stall', 'partition'];

/** Undefined in a lab without pods, where the fault tests something else, such as actors. */
export function idleNodeWarning(
  { type }: Pick<WorldFault, 'type'>,
  { targets, peers }: Pick<Injection, 'targets' | 'peers'>,
  objects: ObjectIndex,
): string | undefined {
  if (!MACHINE_WIDE.includes(type) || peers || targets.some(({ kind }) => kind !== 'Node')) return undefined;
  // The claim of a finished pod can still lose data.
  const used = objects
    .list('Pod')
    .filter((pod) => !isFinished(pod) || pod.spec?.volumes?.some((one) => one.persistentVolumeClaim))
    .flatMap(({ spec }) => spec?.nodeName || []);
  const names = targets.map(({ name }) => name);
  if (used.length === 0 || names.some((name) => used.includes(name))) return undefined;
  return `hit only ${names.join(', ')}, which ran no pod. For the node of a pod, set target to {kind: Pod, name: NAME}`;
}

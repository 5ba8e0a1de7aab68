// Follows the rollouts of workloads. A rollout starts when a template changes, whether a step or the user changes it.
import type { KubeObject } from '../../../schemas/object.ts';
import { convergenceProblem } from '../../engine/convergence.ts';
import { labelOf, type ObjectIndex } from '../../engine/objects.ts';
import type { ClusterState } from '../../engine/state.ts';
import type { LabWorld } from '../../engine/world.ts';

const WORKLOADS = ['Deployment', 'StatefulSet', 'DaemonSet'];

const templateOf = ({ spec }: KubeObject): string => JSON.stringify(Object(spec).template);

/** Returns a function that tells whether a changed object has started a rollout. Call that for every change. */
function rolloutDetector(objects: ObjectIndex): (object: KubeObject) => boolean {
  const workloads = WORKLOADS.flatMap((kind) => objects.list(kind));
  const templates = new Map(workloads.map((one) => [labelOf(one), templateOf(one)]));
  return (object) => {
    if (!WORKLOADS.includes(object.kind)) return false;
    const template = templateOf(object);
    const before = templates.get(labelOf(object)) ?? template;
    templates.set(labelOf(object), template);
    return before !== template;
  };
}

/** By the label of a workload, when its last rollout finished, or infinity. The map stays up to date. */
export function followRollouts(
  world: Pick<LabWorld, 'objects' | 'onChange'>,
  state: () => ClusterState,
  elapsedMs: () => number,
): ReadonlyMap<string, number> {
  const { objects } = world;
  const startsRollout = rolloutDetector(objects);
  const ends = new Map<string, number>();
  const noteEnds = (): void => {
    for (const [label, endMs] of ends)
      if (endMs === Number.POSITIVE_INFINITY && !convergenceProblem(state(), objects, label))
        ends.set(label, Math.round(elapsedMs()));
  };
  world.onChange(noteEnds);
  objects.onChange(({ object }) => {
    if (startsRollout(object)) ends.set(labelOf(object), Number.POSITIVE_INFINITY);
    noteEnds();
  });
  return ends;
}

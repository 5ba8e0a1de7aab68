// What a check was asked to test and did not.
import { isPlainObject } from '../../schemas/json.ts';
import { BUILT_IN } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { labelOf } from '../engine/objects.ts';
import type { Problem } from '../reports/model.ts';
import type { ImageBehavior } from '../scenarios/scenario.ts';
import { containerFields, type Workload } from './application.ts';
import { skippedText } from './input.ts';
import { valueAt } from './patch.ts';
import { behaviorFor } from './trial.ts';

/** `Deployment default/web` becomes `deployment/default/web`, as in the configuration. */
const nameOf = (label: string): string => label.toLowerCase().replace(' ', '/');

function gap(type: string, subjects: readonly string[], message: string): Problem {
  return { type, name: [type, ...subjects].join(':'), message };
}

export const skippedPath = (path: string): Problem => gap('skipped', [path], skippedText(path));

export const notStarted = (label: string): Problem =>
  gap(
    'not-started',
    [nameOf(label)],
    `${label} does not start, so no other experiment ran on it: fix its finding`,
  );

export const notRun = (experiment: string, label: string | undefined, reason: string): Problem =>
  gap(
    'not-run',
    label ? [experiment, nameOf(label)] : [experiment],
    `${experiment} did not run${label ? ` on ${label}` : ''}: ${reason}`,
  );

export const notApplicable = (experiment: string): Problem =>
  gap('not-applicable', [experiment], `${experiment} applies to no workload: remove it from --only`);

export function workloadGaps(workloads: readonly Workload[]): Problem[] {
  if (workloads.length === 0) {
    const advice = 'pass manifests that run pods, such as a Deployment';
    return [gap('no-workload', [], `The manifests contain no workload: ${advice}`)];
  }
  return workloads
    .filter(({ replicas }) => replicas === 0)
    .map(({ label }) =>
      gap('no-replicas', [nameOf(label)], `${label} has 0 replicas: set the number that it has when it runs`),
    );
}

/** The custom resources that run pods. No controller creates those in a check. */
export function customWorkloadGaps(objects: readonly KubeObject[]): Problem[] {
  const advice = 'pass a Deployment or a Job with that template in its place';
  return objects
    .filter((object) => !BUILT_IN.of(object) && hasPodTemplate(object.spec))
    .map(labelOf)
    .map((label) =>
      gap('custom-workload', [nameOf(label)], `${label} has a pod template that was not checked: ${advice}`),
    );
}

/** It does not search lists, in which policies have their patterns for pods. */
function hasPodTemplate(value: unknown): boolean {
  if (!isPlainObject(value)) return false;
  return (
    valueAt(value, 'template.spec.containers[0].image') !== undefined ||
    Object.values(value).some(hasPodTemplate)
  );
}

/** The images that the configuration describes and no workload has. */
export function imageGaps(workloads: readonly Workload[], images: readonly ImageBehavior[]): Problem[] {
  const isUsed = (behavior: ImageBehavior): boolean =>
    workloads.some((one) =>
      containerFields(one).some(({ container }) => behaviorFor([behavior], one, container)),
    );
  return images.flatMap((behavior, index) => {
    const message = `spec.images[${index}] of the Check matches no container: correct or remove "${behavior.image}"`;
    return isUsed(behavior) ? [] : gap('unused-image', [behavior.image], message);
  });
}

// Compares what an upgrade changed with what its run did: changes that never took effect, restarts that no change
// needed, and ports that lost requests.
import type { KubeObject } from '../../../schemas/object.ts';
import { isHook } from '../../engine/hooks.ts';
import { labelOf } from '../../engine/objects.ts';
import { pluralize } from '../../reports/report.ts';
import { isBatch, type Release, serverFields, type Workload } from '../application.ts';
import type { Observation } from '../findings.ts';
import { exitsOf, outdatedPods } from '../measure.ts';
import { fieldsOf, valueAt } from '../patch.ts';
import { referencesIn } from '../references.ts';
import { changedKeys, counterpart, firstDifference, sideOf } from '../release.ts';
import type { Run } from '../trial.ts';
import { hookPathOf } from './hooks.ts';
import { interruptedPorts } from './lost-requests.ts';
import { pullsAlways } from './restarts.ts';
import { readKeys } from './stale-config.ts';

/** Keys that describe a release. Any other label or annotation may be meant for a webhook or an agent. */
const RELEASE_KEY = /(^|[/.-])(chart|version|revision|commit|build|timestamp|date)$/i;
const CHECKSUM_KEY = /checksum|hash|sha\d/i;
const PARTITION = 'spec.updateStrategy.rollingUpdate.partition';

/** Only an upgrade between two given releases has real changes, and only one that finished has had all its effects. */
export function changeEffects(run: Run, release: Release, after: readonly KubeObject[]): Observation[] {
  if (release.origin !== 'given' || ['release', 'settle'].includes(run.violation?.invariant ?? '')) return [];
  const [old, next] = [sideOf(release.before), sideOf(after)];
  const changed = changedKeys(old.objects, next.objects);
  const compared = next.objects.filter((one) => counterpart(old.objects, one)).map(labelOf);
  const ofWorkloads = next.workloads.flatMap((workload) => {
    const was = old.workloads.find(({ label }) => label === workload.label);
    if (!was || isBatch(workload) || isHook(workload.object)) return [];
    return [
      ...interruptedPorts(run, was, next),
      ...keptPods(run, was, workload),
      ...needlessRestart(run, was, workload, { changed, compared }),
    ];
  });
  const intended = changed.filter((key) => !release.generated.includes(key));
  return [...ofWorkloads, ...next.objects.flatMap((object) => keptValues(run, object, intended))];
}

function keptPods(run: Run, was: Workload, workload: Workload): Observation[] {
  const field = firstDifference(was.object, workload.object, 'spec.template');
  const count = outdatedPods(run, was, workload);
  if (!field || count === 0) return [];
  const effect = `The upgrade succeeds, but the change of ${field} does not reach ${pluralize(count, 'pod')}`;
  return [
    {
      id: 'change-not-applied',
      severity: 'warning',
      object: workload.label,
      effect,
      run,
      ...whyKept(workload),
    },
  ];
}

/** Each of these can be deliberate, so there is no patch. */
function whyKept({ object, kind }: Workload): Pick<Observation, 'path' | 'cause' | 'advice'> {
  if (valueAt(object, 'spec.updateStrategy.type') === 'OnDelete') {
    const cause = 'With the OnDelete strategy, a pod changes only when something deletes it';
    const advice = 'Use RollingUpdate, or delete the pods one at a time after the upgrade';
    return { path: 'spec.updateStrategy.type', cause, advice };
  }
  if (valueAt(object, PARTITION)) {
    const cause = `Pods with an ordinal below the partition of ${valueAt(object, PARTITION)} are not updated`;
    return { path: PARTITION, cause, advice: 'Lower the partition to 0 to finish the rollout' };
  }
  const cause = `The ${kind} does not replace its pods when its template changes`;
  return { path: 'kind', cause, advice: 'Use a Deployment, or delete the pods after the upgrade' };
}

/** A run has no values of Secrets, so only ConfigMaps can be compared. */
function keptValues(run: Run, object: KubeObject, changed: readonly string[]): Observation[] {
  if (object.kind !== 'ConfigMap' || !isHook(object)) return [];
  const kept = changedKeys(run.snapshot.objects, [object]).find((key) => changed.includes(key));
  if (!kept) return [];
  return [
    {
      id: 'change-not-applied',
      severity: 'warning',
      object: labelOf(object),
      path: hookPathOf(object),
      effect: `The upgrade succeeds, but the cluster keeps the old ${kept.split(' ').at(-1)}`,
      cause: 'The ConfigMap is a hook that does not run in an upgrade',
      advice: 'Add pre-upgrade to its events, or make it an ordinary object of the release',
      run,
    },
  ];
}

/** A restart is needed if the pod's spec, its image, or anything that it reads or is selected by may have changed. */
function needlessRestart(
  run: Run,
  was: Workload,
  workload: Workload,
  { changed, compared }: Record<'changed' | 'compared', readonly string[]>,
): Observation[] {
  const { object, pod, podPath, services, namespace } = workload;
  const containers = serverFields(workload).map(({ container }) => container);
  const stopped = containers.filter(({ name }) => exitsOf(run, workload, name).some(({ atMs }) => atMs >= 0));
  const differs = (path: string): boolean => !!firstDifference(was.object, object, path);
  const keys = ['labels', 'annotations'].flatMap((field) => {
    const path = `spec.template.metadata.${field}`;
    const all = Object.keys({
      ...(valueAt(was.object, path) as object),
      ...(valueAt(object, path) as object),
    });
    return all.map((key) => ({ field, key, path: `${path}[${key}]` })).filter((one) => differs(one.path));
  });
  const exposed = [...fieldsOf(pod)].flatMap(([field, value]) => (field === 'fieldPath' ? [value] : []));
  const isUsed = ({ field, key }: (typeof keys)[number]): boolean =>
    [`metadata.${field}`, `metadata.${field}['${key}']`].some((path) => exposed.includes(path)) ||
    services.some(({ spec }) => Object.hasOwn(spec!.selector!, key));
  const isNeeded =
    differs(podPath) ||
    containers.some(pullsAlways) ||
    readKeys(workload, changed).length > 0 ||
    keys.some(isUsed);
  if (!keys[0] || stopped.length === 0 || isNeeded || outdatedPods(run, was, workload) > 0) return [];
  // A checksum can stand for a ConfigMap that the pods read through the API, or a Secret that an operator writes.
  const sources = [...referencesIn(pod, podPath, true)].map(
    ({ kind, name }) => `${kind} ${namespace}/${name}`,
  );
  const isUnchanged =
    changed.length === 0 && sources.length > 0 && sources.every((one) => compared.includes(one));
  const isInert = (key: string): boolean => RELEASE_KEY.test(key) || (CHECKSUM_KEY.test(key) && isUnchanged);
  return [
    {
      id: 'needless-restart',
      severity: 'warning',
      advisory: !keys.every(({ key }) => isInert(key)),
      object: workload.label,
      path: keys[0].path,
      effect: `Every pod restarts ${stopped.map(({ name }) => name).join(', ')} with the same image and configuration`,
      cause: `The pod template changes only in ${keys.map(({ key }) => key).join(', ')}`,
      advice: 'Keep what changes with every release out of the pod template and its checksums',
      run,
    },
  ];
}

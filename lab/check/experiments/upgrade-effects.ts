// Reads from the run of an upgrade what it did: downtime, lost claims and deleted definitions.
import { backendsOf } from '../../../schemas/diagnosis/requests.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Service } from '../../../schemas/service/kind.ts';
import { isHook } from '../../engine/hooks.ts';
import { labelOf, pathOf } from '../../engine/objects.ts';
import { type Application, isBatch, objectsOf, selects, type Workload } from '../application.ts';
import type { Observation } from '../findings.ts';
import { durationText, measurementsOf, readyCounts } from '../measure.ts';
import { hasClaims } from '../nodes.ts';
import { listAt, valueAt } from '../patch.ts';
import { counterpart, firstDifference, isDefinition } from '../release.ts';
import type { Run } from '../trial.ts';
import { hookPathOf } from './hooks.ts';
import { downtime } from './rollouts.ts';

type Explanation = Pick<Observation, 'object' | 'path' | 'cause' | 'advice' | 'edits'> & Partial<Observation>;

const serverOf = ({ workloads }: Application, service: Service): Workload | undefined =>
  workloads.find((one) => !isBatch(one) && counterpart(one.services, service));

export function downtimeOf(run: Run, old: Application, next: Application): Observation[] {
  const gaps = objectsOf(next.objects, 'services').flatMap((service): Observation[] => {
    const server = serverOf(next, service);
    const [measured] = measurementsOf(run, [service]);
    const was = counterpart(old.objects, service) as Service | undefined;
    if (!server) return [];
    if (!was) return switchedBackend(run, old, next, service);
    if (!measured?.longestGapMs || measured.failedRequests === 0) return [];
    // A Service that did not serve before the upgrade loses nothing by it.
    if (run.timeline.services.find((one) => one.service === pathOf(service))?.spans[0]?.available === false)
      return [];
    const explanation = explain(old, next, [was, service], server);
    if (!explanation) return run.violation?.subject === server.label ? [] : downtime(run, server);
    const { failedRequests, longestGapMs } = measured;
    const effect =
      `Service ${pathOf(service)} has no endpoint for ${durationText(longestGapMs)}, ` +
      `and ${failedRequests} requests fail`;
    return [
      { id: 'upgrade-downtime', severity: 'error', workload: server.label, effect, run, ...explanation },
    ];
  });
  return [...gaps, ...next.workloads.flatMap((workload) => lostReplicas(run, old, workload))];
}

function explain(
  old: Application,
  next: Application,
  [was, service]: Service[],
  server: Workload,
): Explanation | undefined {
  const previous = serverOf(old, was!);
  const object = labelOf(service!);
  const hook = [server.object, service!].find(isHook);
  if (hook) {
    const where = { object: labelOf(hook), path: hookPathOf(hook) };
    const cause = `${where.object} is a hook, which is deleted before it is created again`;
    return { ...where, cause, advice: 'Make it an ordinary object of the release', edits: [where] };
  }
  const namespace = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: server.namespace } };
  if (counterpart(old.objects, namespace) && !counterpart(next.objects, namespace)) {
    const cause = 'The release no longer has the Namespace, so it is deleted with everything in it';
    return { object: labelOf(namespace), path: 'metadata.name', cause, advice: KEEP };
  }
  if (server.replicas === 0) {
    const cause = 'The workload is scaled to zero';
    return {
      severity: 'warning',
      object: server.label,
      path: 'spec.replicas',
      cause,
      advice: 'Keep a replica',
    };
  }
  if (!previous) return undefined;
  const selector = service!.spec!.selector!;
  if (!selects({ matchLabels: selector }, previous.podLabels)) {
    const kept = Object.entries(selector).filter(([key, value]) => previous.podLabels[key] === value);
    const changed = Object.keys(selector).filter((key) => previous.podLabels[key] !== selector[key]);
    const cause =
      `The selector changes in ${changed.join(', ')} at once, ` +
      `while only pods with the old labels are ready`;
    const edits =
      kept.length > 0 ? [{ object, path: 'spec.selector', value: Object.fromEntries(kept) }] : undefined;
    return {
      object,
      path: 'spec.selector',
      cause,
      advice: 'Select only labels that both versions have',
      edits,
    };
  }
  if (previous.label !== server.label) {
    const cause = `${previous.label} is deleted as soon as ${server.label} is created, before its pods are ready`;
    return {
      object: server.label,
      path: 'metadata.name',
      cause,
      advice: 'Keep the name, or have both for one release',
    };
  }
  const path = firstDifference(was, service, 'spec.ports');
  if (!path?.endsWith('ort')) return undefined;
  const cause = 'The Service targets the new port at once, while only pods with the old port are ready';
  return { object, path, cause, advice: 'Target the port by a name that both versions of the pods have' };
}

const KEEP = 'Keep it, or first release it with the annotation helm.sh/resource-policy: keep';

/** An Ingress that changes to a new Service, whose pods are not ready yet. */
function switchedBackend(run: Run, old: Application, next: Application, service: Service): Observation[] {
  const [first] = run.timeline.services.find((one) => one.service === pathOf(service))?.spans ?? [];
  const isNew = !old.workloads.some(({ podLabels }) =>
    selects({ matchLabels: service.spec?.selector }, podLabels),
  );
  if (!first || first.available || !isNew) return [];
  const hostsOf = (one: KubeObject): string =>
    JSON.stringify(listAt(one, 'spec.rules').map((rule) => valueAt(rule, 'host')));
  return objectsOf(next.objects, 'ingresses').flatMap((ingress): Observation[] => {
    const backend = backendsOf(ingress).find(({ name }) => name === service.metadata.name);
    const was = objectsOf(old.objects, 'ingresses').find((one) => hostsOf(one) === hostsOf(ingress));
    const isSwitched =
      backend && was && backendsOf(was).length === backendsOf(ingress).length && valueAt(was, backend.path);
    if (!isSwitched || ingress.metadata.namespace !== service.metadata.namespace) return [];
    const effect = `Its backend has no endpoint for ${durationText(first.endMs - first.startMs)}`;
    const cause = `The Ingress changes to ${labelOf(service)} before the pods of that are ready`;
    const advice = 'Add the new Service in one release, and change the Ingress in the next';
    return [
      {
        id: 'upgrade-downtime',
        severity: 'error',
        object: labelOf(ingress),
        path: backend.path,
        effect,
        cause,
        advice,
        run,
      },
    ];
  });
}

function lostReplicas(run: Run, old: Application, workload: Workload): Observation[] {
  const { label: object, autoscaler } = workload;
  const was = Number(counterpart(old.objects, workload.object)?.spec?.replicas ?? 0);
  if (!autoscaler || was < 2 || workload.object.spec?.replicas !== undefined) return [];
  const least = Math.min(...readyCounts(run, workload).map(({ ready }) => ready));
  if (least >= Math.min(was, workload.replicas)) return [];
  const effect = `The ready pods drop from ${was} to ${least}`;
  const cause = 'The upgrade removes replicas, which resets it to 1 until the autoscaler acts';
  const advice =
    'Remove the field from the last applied configuration first, or upgrade when there is little load';
  return [
    {
      id: 'apply-resets-replicas',
      severity: 'warning',
      object,
      path: 'spec.replicas',
      effect,
      cause,
      advice,
      run,
    },
  ];
}

/** The claims that a workload's first pod mounts, and the fields that name them. */
function claimsOf({ object, pod, podPath, name, namespace }: Workload) {
  const templates = listAt(object, 'spec.volumeClaimTemplates').map((one) => valueAt(one, 'metadata.name'));
  const ofTemplates = templates.map((template, index) => ({
    name: `${template}-${name}-0`,
    path: `spec.volumeClaimTemplates[${index}]`,
  }));
  // A claim template replaces the volume of the same name.
  const ofVolumes = (pod.volumes ?? []).flatMap(({ name: volume, persistentVolumeClaim: claim }, index) =>
    claim && !templates.includes(volume)
      ? [{ name: claim.claimName, path: `${podPath}.volumes[${index}]` }]
      : [],
  );
  return [...ofTemplates, ...ofVolumes].map((one) => ({
    ...one,
    label: `PersistentVolumeClaim ${namespace}/${one.name}`,
  }));
}

export function deletions(run: Run, old: Application, next: Application): Observation[] {
  const stored = (label: string): KubeObject | undefined =>
    run.snapshot.objects.find((one) => labelOf(one) === label);
  const isGone = (label: string): boolean => !stored(label) || !!stored(label)!.metadata.deletionTimestamp;
  const labelsIn = ({ workloads }: Application): string[] =>
    workloads.flatMap(claimsOf).map(({ label }) => label);
  const [used, wanted] = [labelsIn(old), labelsIn(next)];
  const isRefused = run.violation?.details?.refusal !== undefined;
  const claims = old.workloads.flatMap((workload) =>
    claimsOf(workload).flatMap(({ label, path }): Observation[] => {
      if (isRefused || workload.replicas === 0 || (!isGone(label) && wanted.includes(label))) return [];
      const same = next.workloads.find((one) => one.label === workload.label);
      const isNew = (one: Workload): boolean =>
        !counterpart(old.objects, one.object) && one.kind === workload.kind;
      const successor = same ?? next.workloads.find((one) => isNew(one) && hasClaims(one));
      const fresh = successor && claimsOf(successor).find((one) => !used.includes(one.label));
      if (!successor && !isGone(label)) return [];
      const claim = next.objects.find((one) => labelOf(one) === label);
      const where =
        claim && isHook(claim)
          ? {
              object: label,
              path: hookPathOf(claim),
              cause: 'The claim is a hook, which is deleted before it is created again',
            }
          : successor && successor !== same
            ? {
                object: successor.label,
                path: 'metadata.name',
                cause: `${workload.label} is replaced by ${successor.label}`,
              }
            : {
                object: workload.label,
                path: fresh?.path ?? path,
                cause: 'The release no longer has this claim',
              };
      const effect =
        `${label} is ${isGone(label) ? 'deleted with its data' : 'left behind'}` +
        `${fresh ? `, and the pods start with the empty ${fresh.name}` : ''}`;
      const severity = successor && (fresh || isGone(label)) ? 'error' : 'warning';
      const advice = isGone(label) ? KEEP : 'Keep the names, or move the data first';
      return [
        {
          id: 'lost-claim',
          severity,
          ...where,
          workload: (successor ?? workload).label,
          effect,
          advice,
          run,
        },
      ];
    }),
  );
  return [...claims, ...deletedDefinitions(run, old, isGone)];
}

function deletedDefinitions(run: Run, old: Application, isGone: (label: string) => boolean): Observation[] {
  return old.objects
    .filter((one) => isDefinition(one) && isGone(labelOf(one)))
    .map((one): Observation => {
      const effect = `Every ${valueAt(one, 'spec.names.kind')} in the cluster is deleted`;
      const cause = 'The release no longer has the definition';
      return {
        id: 'deleted-definition',
        severity: 'error',
        object: labelOf(one),
        path: 'metadata.name',
        effect,
        cause,
        advice: KEEP,
        run,
      };
    });
}

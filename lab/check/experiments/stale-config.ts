// Finds the ConfigMaps and Secrets that an upgrade changes, while pods or their volumes keep the old values.
import { groupBy } from '../../../schemas/group-by.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { isHook } from '../../engine/hooks.ts';
import { labelOf, pathOf } from '../../engine/objects.ts';
import { containerFields, isBatch, type Release, type Workload } from '../application.ts';
import type { Observation } from '../findings.ts';
import { belongsTo, outdatedPods } from '../measure.ts';
import { hasClaims } from '../nodes.ts';
import { listAt, valueAt } from '../patch.ts';
import { referencesIn } from '../references.ts';
import { changedKeys, counterpart, firstDifference, sideOf } from '../release.ts';
import type { Run } from '../trial.ts';

const CREDENTIAL = /pass|secret|token|cookie|salt|key/i;
const CERTIFICATE = /\.(crt|key|pem)$|^tls|^ca\b/i;

/** The changed keys that the workload reads, and whether it gets them only when a container starts. */
export function readKeys(workload: Workload, changed: readonly string[]) {
  const { pod, podPath, namespace } = workload;
  const mounts = containerFields(workload).flatMap(({ container }) => container.volumeMounts ?? []);
  return [...referencesIn(pod, podPath, true)].flatMap(({ kind, name, key, path }) => {
    const source = `${kind} ${namespace}/${name}`;
    const volume = pod.volumes?.[Number(/\.volumes\[(\d+)\]/.exec(path)?.[1])];
    const isFixed = !volume || mounts.some((one) => one.name === volume.name && one.subPath);
    return changed
      .filter((one) => (key ? one === `${source} ${key}` : one.startsWith(`${source} `)))
      .map((one) => ({ source, key: one.slice(source.length + 1), path, isFixed, id: one }));
  });
}

export function staleConfig(run: Run, release: Release, after: readonly KubeObject[]): Observation[] {
  const { before, generated, reused, origin } = release;
  const old = sideOf(before);
  const changed = changedKeys(
    old.objects,
    after.filter((one) => !isHook(one) || /upgrade/.test(JSON.stringify(one.metadata.annotations))),
  );
  return sideOf(after).workloads.flatMap((workload): Observation[] => {
    const { label, object } = workload;
    const was = old.workloads.find((one) => one.label === label);
    if (isBatch(workload) || workload.replicas === 0 || !was) return [];
    const keys = readKeys(workload, changed);
    const random = keys.find(
      ({ id, source, key }) =>
        generated.includes(id) &&
        source.startsWith('Secret') &&
        !reused.includes(source) &&
        CREDENTIAL.test(key) &&
        !CERTIFICATE.test(key),
    );
    const rows = run.timeline.pods.filter(({ pod }) => belongsTo(run, pod, workload));
    const hasRestarted = rows.some(({ spans }) => spans.some(({ state }) => state === 'Terminating'));
    const stale =
      origin === 'given' &&
      !hasRestarted &&
      outdatedPods(run, was, workload) === 0 &&
      !run.violation?.details?.isTimeout &&
      keys.filter(({ id }) => !generated.includes(id));
    const isReloaded = /reloader\.|wave\.pusher/.test(JSON.stringify(object.metadata.annotations ?? {}));
    const observations = isReloaded ? [] : staleCertificate(run, release, workload);
    if (random) {
      const isStored = hasClaims(workload) && /pass|cookie/i.test(random.key);
      observations.push({
        ...{
          id: 'secret-regenerated',
          severity: 'warning',
          object: random.source,
          path: `data[${random.key}]`,
          workload: label,
          run,
        },
        effect:
          `${label} gets another ${random.key} at its next start` +
          `${isStored ? ', while its volume has the first one' : ''}`,
        cause:
          'The template generates a value each time it is rendered, and does not look up the current one',
        advice: 'Set the value, use an existing Secret, or keep it with lookup',
      });
    }
    for (const read of groupBy(stale && !isReloaded ? stale : [], ({ source }) => source).values()) {
      const first = read.find(({ isFixed }) => isFixed) ?? read[0]!;
      observations.push({
        id: 'config-restarts-nothing',
        severity: 'warning',
        object: label,
        path: first.path,
        run,
        advisory: !first.isFixed && workload.pod.containers.some(({ name }) => /reload|watch/.test(name)),
        effect:
          `No pod is replaced, so the pods keep the old ${first.key}` +
          `${first.isFixed ? '' : ' unless they read the file again'}`,
        cause: `${first.source} changes, but the pod template does not`,
        advice: 'Put a checksum of it in an annotation of the pod template, or in its name',
      });
    }
    return observations;
  });
}

/** The APIService or webhook configuration that calls the workload, and whose `caBundle` the upgrade changes. */
function callerWithNewAuthority({ before, after }: Release, { services }: Workload): KubeObject | undefined {
  return after.find((object) => {
    const paths =
      object.kind === 'APIService'
        ? ['spec']
        : listAt(object, 'webhooks').map((_, index) => `webhooks[${index}].clientConfig`);
    return paths.some((path) => {
      const called = ['namespace', 'name']
        .map((field) => valueAt(object, `${path}.service.${field}`))
        .join('/');
      return (
        services.map(pathOf).includes(called) &&
        firstDifference(counterpart(before, object), object, `${path}.caBundle`)
      );
    });
  });
}

/** The pods still run with the previous certificate when the API server starts to trust only the new authority. */
function staleCertificate(run: Run, release: Release, workload: Workload): Observation[] {
  const { before, after, generated, reused } = release;
  const read = readKeys(workload, generated).find(
    ({ source, key }) => source.startsWith('Secret') && CERTIFICATE.test(key) && !reused.includes(source),
  );
  const caller = read && callerWithNewAuthority(release, workload);
  // The run can leave a rollout out, so the templates of the release decide whether the pods stay.
  const [was, is] = [before, after].map((side) => counterpart(side, workload.object));
  if (!caller || firstDifference(was, is, 'spec.template')) return [];
  return [
    {
      id: 'secret-regenerated',
      severity: 'warning',
      object: read.source,
      path: `data[${read.key}]`,
      workload: workload.label,
      effect: `No pod is replaced, so calls for ${labelOf(caller)} fail until the pods load the new certificate`,
      cause: 'The template generates a certificate and its authority each time it is rendered',
      advice: 'Keep the certificate with lookup, or put its checksum in an annotation of the pod template',
      run,
    },
  ];
}

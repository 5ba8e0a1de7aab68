// Maps the reason why a workload's pods do not run to a kind of finding, and to the field that causes it.
import type { KubeObject } from '../../schemas/object.ts';
import { labelOf } from '../engine/objects.ts';
import { type Application, objectsOf, type Workload } from './application.ts';
import { type Cause, mentions } from './cause.ts';
import { keysOf } from './created-stubs.ts';
import type { Edit, Observation } from './findings.ts';
import { needsOwnNode } from './nodes.ts';
import { type Reference, referencesIn } from './references.ts';

export type Attribution = Pick<
  Observation,
  'id' | 'object' | 'path' | 'cause' | 'advice' | 'edits' | 'unverifiable' | 'workload'
>;

const PLACEHOLDER = 'CHANGE-ME';
const unverifiable = 'The patch has a placeholder instead of the real value';

export function attribute(app: Application, workload: Workload, cause: Cause): Attribution {
  if (workload.object.spec?.paused) {
    const where = { object: workload.label, path: 'spec.paused' };
    return {
      id: 'never-ready',
      ...where,
      cause: 'A paused Deployment creates no pod of a new template',
      advice: 'Resume the rollout',
    };
  }
  const { type, message, field } = cause;
  const { label: object, podPath, pod, namespace } = workload;
  const base = { object, path: field ? `${podPath}.${field}` : podPath, cause: message };
  const claim = pod.volumes?.findIndex((volume) => volume.persistentVolumeClaim) ?? -1;
  const claimPath = claim < 0 ? 'spec.volumeClaimTemplates' : `${podPath}.volumes[${claim}]`;
  const quota = objectsOf(app.objects, 'resourcequotas').find(
    ({ metadata }) => metadata.namespace === namespace && metadata.name === cause.quota,
  );
  if (quota) {
    const advice = 'Raise the quota, or lower the requests';
    return {
      ...base,
      id: 'quota-exceeded',
      object: labelOf(quota),
      path: 'spec.hard',
      workload: object,
      advice,
    };
  }
  switch (type) {
    case 'config':
      return { ...base, id: 'missing-config', ...missingConfig(app, workload, cause) };
    case 'attachment': {
      const advice = 'Give each pod its own volume with a StatefulSet, or use a ReadWriteMany volume';
      return { ...base, id: 'rwo-volume-conflict', path: claimPath, advice };
    }
    case 'volume':
      return {
        ...base,
        id: 'missing-volume',
        path: claimPath,
        advice: 'Add the claim, or a class that provisions it',
      };
    case 'scheduling': {
      const path = (cause.isPortTaken && needsOwnNode(workload)) || base.path;
      return { ...base, id: 'unschedulable', path, advice: 'Relax the rule that excludes the nodes' };
    }
    case 'memory':
      return { ...base, id: 'oom-killed', advice: 'Raise the memory limit' };
    case 'probe':
      return { ...base, id: 'liveness-kills-slow-start', advice: 'Allow for the start with a startup probe' };
    case 'other':
      return { ...base, id: 'never-ready', advice: 'Correct what the message names' };
    default:
      if (field === 'serviceAccountName')
        return { ...base, id: 'pods-rejected', ...missingAccount(app, workload) };
      return {
        ...base,
        id: 'pods-rejected',
        advice: 'Add what the message names, or change the pod to comply',
      };
  }
}

function missingAccount({ objects }: Application, { namespace, pod }: Workload) {
  const others = objects
    .filter(({ kind, metadata }) => kind === 'ServiceAccount' && metadata.namespace === namespace)
    .map(({ metadata }) => metadata.name);
  const metadata = { name: pod.serviceAccountName ?? pod.serviceAccount ?? 'default', namespace };
  const value = { apiVersion: 'v1', kind: 'ServiceAccount', metadata };
  return {
    advice: `Add the ServiceAccount${others.length > 0 ? `, or use one of: ${others.slice(0, 10).join(', ')}` : ''}`,
    edits: [{ object: labelOf(value), path: '', value }],
    unverifiable: 'A new ServiceAccount has none of the permissions that the pods may need',
  };
}

function missingConfig(app: Application, workload: Workload, cause: Cause) {
  const { namespace, pod, podPath } = workload;
  const find = ({ kind, name }: Reference): KubeObject | undefined =>
    app.objects.find((one) => labelOf(one) === `${kind} ${namespace}/${name}`);
  const references = [...referencesIn(pod, podPath)];
  const missing = references.find((reference) => {
    const { name, key } = reference;
    const found = find(reference);
    return found
      ? key !== undefined && mentions(cause, key) && !keysOf(found).includes(key)
      : mentions(cause, name);
  });
  if (!missing) return { advice: 'Add what the message names' };
  const { kind, name, key, path } = missing;
  const object = `${kind} ${namespace}/${name}`;
  const field = kind === 'Secret' ? 'stringData' : 'data';
  const found = find(missing);
  if (found) {
    const edits: Edit[] = [{ object, path: `${field}[${key}]`, value: PLACEHOLDER }];
    const keys = keysOf(found).slice(0, 10).join(', ') || 'none';
    return {
      path: `${path}.key`,
      advice: `Add the key, or use one that ${object} has: ${keys}`,
      edits,
      unverifiable,
    };
  }
  const used = references.flatMap((one) => (one.kind === kind && one.name === name && one.key) || []);
  const data = Object.fromEntries(used.map((one) => [one, PLACEHOLDER]));
  const value = { apiVersion: 'v1', kind, metadata: { name, namespace }, [field]: data };
  return {
    path,
    advice: `Add ${object}, or correct the name`,
    edits: [{ object, path: '', value }],
    unverifiable,
  };
}

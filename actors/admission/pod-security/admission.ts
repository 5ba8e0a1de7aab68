// Pod Security Admission: applies a namespace's labels to pods and workload templates, and validates those labels.
// Audit violations are recorded as Kubernetes Events.

import { keyOf } from '../../../messaging/identity.ts';
import { sameJson } from '../../../schemas/json.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { invalid } from '../../../schemas/validate.ts';
import {
  type AdmissionHost,
  type AdmissionPlugin,
  type AdmissionRequest,
  findObject,
  forbidden,
  summarize,
} from '../../resources/index.ts';
import { sortedEntriesIn } from '../namespaced.ts';
import {
  allContainers,
  isStricter,
  type Modes,
  modesOf,
  nameOf,
  type PodOrTemplate,
  type Standard,
  violationsOf,
} from './standard.ts';
import { plural } from './subject.ts';

/** Limit on the existing pods that are checked when a namespace's level changes. */
const MAX_CHECKED_PODS = 3_000;

/** The places in a workload's spec that can hold a pod template. */
interface WorkloadSpec {
  readonly template?: PodOrTemplate;
  readonly jobTemplate?: { readonly spec?: WorkloadSpec };
}

const inSpec = ({ spec }: KubeObject<WorkloadSpec>) => spec?.template;
export const TEMPLATES: Readonly<
  Record<string, (object: KubeObject<WorkloadSpec>) => PodOrTemplate | undefined>
> = {
  pods: (pod) => pod as PodOrTemplate,
  podtemplates: ({ template }) => template as PodOrTemplate,
  cronjobs: ({ spec }) => spec?.jobTemplate?.spec?.template,
  daemonsets: inSpec,
  deployments: inSpec,
  jobs: inSpec,
  replicasets: inSpec,
  replicationcontrollers: inSpec,
  statefulsets: inSpec,
};

const modesIn = summarize(({ record }) => modesOf(record.object.metadata.labels));

export const POD_SECURITY: readonly AdmissionPlugin[] = [
  {
    name: 'PodSecurity',
    kinds: Object.keys(TEMPLATES),
    validate(request, host) {
      const id = { plural: 'namespaces', namespace: '', name: request.id.namespace };
      const entry = host.view.get(keyOf(id));
      if (entry) return admit(request, modesIn(entry), host);
      return findObject(host, id).then((found) => admit(request, modesOf(found?.metadata.labels), host));
    },
  },
  { name: 'PodSecurityLabels', kinds: ['namespaces'], validate: admitNamespace },
];

function admit(request: AdmissionRequest, modes: Modes | undefined, { recorder }: AdmissionHost): void {
  if (!modes || request.subresource === 'status') return;
  const { id, object, oldObject } = request;
  const isPod = id.plural === 'pods';
  if (isPod && oldObject && sameJson(checkedOnUpdate(object), checkedOnUpdate(oldObject))) return;
  const templateOf = TEMPLATES[id.plural]!;
  const violated = (standard: Standard) => {
    const found = violationsOf(templateOf(object) ?? {}, standard).map(
      ([reason, detail]) => `${reason} (${detail})`,
    );
    return found.length > 0 && `PodSecurity ${nameOf(standard)}: ${found.join(', ')}`;
  };
  const isChanged = !oldObject || !sameJson(templateOf(object), templateOf(oldObject));
  const audited = isChanged && !request.dryRun && violated(modes.audit);
  if (audited) {
    const {
      kind,
      apiVersion,
      metadata: { uid = '' },
    } = object;
    recorder.record(
      { kind, apiVersion, namespace: id.namespace, name: id.name, uid },
      { type: 'Warning', reason: 'PodSecurityAudit', message: `would violate ${audited}` },
    );
  }
  const denied = isPod && violated(modes.enforce);
  if (denied) throw forbidden(id, `violates ${denied}`);
  const warned = violated(modes.warn);
  if (warned) request.warn(`would violate ${warned}`);
}

/** A pod that predates the level can still be updated, unless the update changes its containers or images. */
function checkedOnUpdate({ spec }: Pod): unknown {
  return allContainers(spec!).map(({ name, image }) => [name, image]);
}

function admitNamespace(
  { id, kind, object, oldObject, warn }: AdmissionRequest,
  { view }: AdmissionHost,
): void {
  const [modes, before] = [modesOf(object.metadata.labels), modesOf(oldObject?.metadata.labels)];
  if (!modes) return;
  const { enforce, errors } = modes;
  if (errors.length > 0 && !sameJson(errors, before?.errors)) throw invalid(kind, id.name, errors);
  if (!oldObject || enforce.level === 'privileged') return;
  if (before?.enforce.version === enforce.version && !isStricter(enforce, before.enforce)) return;
  const pods = sortedEntriesIn(view, 'pods', id.name);
  const namesByReasons = new Map<string, string[]>();
  for (const entry of pods.slice(0, MAX_CHECKED_PODS)) {
    const pod = entry.record.object;
    entry.compact();
    const reasons = violationsOf(pod, enforce)
      .map(([reason]) => reason)
      .join(', ');
    if (reasons === '') continue;
    if (!namesByReasons.has(reasons)) namesByReasons.set(reasons, []);
    namesByReasons.get(reasons)!.push(pod.metadata.name);
  }
  if (pods.length > MAX_CHECKED_PODS) {
    warn(
      `new PodSecurity enforce level only checked against ` +
        `the first ${MAX_CHECKED_PODS} of ${pods.length} existing pods`,
    );
  }
  if (namesByReasons.size === 0) return;
  warn(
    `existing pods in namespace "${id.name}" violate the new PodSecurity enforce level ${nameOf(enforce)}`,
  );
  for (const [reasons, [first, ...others]] of namesByReasons) {
    const more = others.length > 0 ? ` (and ${others.length} other ${plural('pod', others)})` : '';
    warn(`${first}${more}: ${reasons}`);
  }
}

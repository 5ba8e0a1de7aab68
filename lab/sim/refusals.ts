// The admission plugin of the Kubernetes profile: it refuses writes that Troupe accepts and kube-apiserver does not.
// specs/system/profile-refusals.spec.ts compares the result with a real control plane.
import { serviceAccountNameOf } from '../../actors/access/service-account/automount.ts';
import {
  type AdmissionHost,
  type AdmissionPlugin,
  type AdmissionRequest,
  findObject,
  forbidden,
} from '../../actors/resources/index.ts';
import { KINDS } from '../../schemas/built-in-kinds.ts';
import { Findings } from '../../schemas/findings.ts';
import { groupOf } from '../../schemas/kind.ts';
import { labelErrors, labelValueErrors } from '../../schemas/names.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { PodSpec } from '../../schemas/pod/pod-spec.ts';
import { DEFAULT_ACCOUNT, type ServiceAccount } from '../../schemas/service-account.ts';
import { invalid } from '../../schemas/validate.ts';
import { REVISION_LABEL } from '../../schemas/workload/well-known-keys.ts';
import { rejectedEmptyStrings } from '../../schemas/zero-values.ts';

/** The groups whose validation requires a domain in the name of a finalizer. */
const GROUPS = ['', 'apps', 'batch', 'autoscaling', 'networking.k8s.io', 'rbac.authorization.k8s.io'];
const STANDARD_FINALIZERS = ['kubernetes', 'orphan', 'foregroundDeletion'];
const TOLERATED = /^(.*?): Kubernetes would reject this (?:value|schedule): (.*)$/s;
const ENFORCE_MOUNTABLE_SECRETS = 'kubernetes.io/enforce-mountable-secrets';
/** The texts that Go's `strconv.ParseBool` reads as true. */
const TRUE = /^(1|t|T|true|True|TRUE)$/;

export const kubernetesRefusals: AdmissionPlugin = {
  name: 'KubernetesProfile',
  kinds: KINDS.filter((kind) => GROUPS.includes(groupOf(kind))).map(({ plural }) => plural),
  validate(request, host) {
    if (request.subresource) return undefined;
    checkFields(request);
    const isNewPod = request.id.plural === 'pods' && !request.oldObject;
    return isNewPod ? checkReferences(request as AdmissionRequest<Pod>, host) : undefined;
  },
};

function checkFields({ id, kind, body, object, oldObject }: AdmissionRequest<KubeObject>): void {
  const [lenient, findings] = [new Findings(), new Findings()];
  const { finalizers = [], labels, ownerReferences } = object.metadata;
  for (const [index, name] of finalizers.entries()) {
    if (name.includes('/') || STANDARD_FINALIZERS.includes(name)) continue;
    const detail = 'name is neither a standard finalizer name nor is it fully qualified';
    findings.invalid(`metadata.finalizers[${index}]`, name, detail);
  }
  for (const path of rejectedEmptyStrings(body, kind))
    findings.invalid(path, '', 'must not be empty if it is set');
  if (id.plural === 'statefulsets') findings.invalidEach('metadata.name', id.name, labelErrors(id.name));
  // Troupe labels a StatefulSet's pod with the hash alone if the name of the revision is too long for a label.
  const set = ownerReferences?.find((owner) => owner.controller && owner.kind === 'StatefulSet');
  const revision = id.plural === 'pods' && !oldObject && labels?.[REVISION_LABEL];
  if (set && revision && !revision.startsWith(`${set.name}-`)) {
    const name = `${set.name}-${revision}`;
    findings.invalidEach('metadata.labels', name, labelValueErrors(name));
  }
  if (object.spec) kind.rules?.(object, lenient, oldObject);
  const tolerated = lenient.warnings.flatMap((warning) => {
    const [, field, detail] = TOLERATED.exec(warning) ?? [];
    return field
      ? [{ reason: 'FieldValueInvalid' as const, field, message: `Invalid value: ${detail}` }]
      : [];
  });
  const causes = [...findings.causes, ...tolerated];
  if (causes.length > 0) throw invalid(kind, id.name, causes);
}

/** The rules of the ServiceAccount and RuntimeClass admission plugins that Troupe turns into warnings or omits. */
async function checkReferences({ id, object }: AdmissionRequest<Pod>, host: AdmissionHost): Promise<void> {
  const spec = object.spec!;
  const { namespace } = id;
  const name = serviceAccountNameOf(spec);
  const account = await findObject(host, { plural: 'serviceaccounts', namespace, name });
  // A namespace is about to create its default account.
  if (!account && name !== DEFAULT_ACCOUNT) {
    const cause = `serviceaccount "${name}" not found`;
    throw forbidden(id, `error looking up service account ${namespace}/${name}: ${cause}`);
  }
  const unlisted = account && unlistedSecret(spec, account);
  if (unlisted) throw forbidden(id, unlisted);
  const { runtimeClassName, overhead = {} } = spec;
  if (runtimeClassName) {
    if (await findObject(host, { plural: 'runtimeclasses', namespace: '', name: runtimeClassName })) return;
    throw forbidden(id, `pod rejected: RuntimeClass "${runtimeClassName}" not found`);
  }
  if (Object.keys(overhead).length > 0)
    throw forbidden(id, 'pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead');
}

/** Describes the first Secret that the pod uses, if its account enforces mountable secrets and does not list it. */
function unlistedSecret(spec: PodSpec, account: ServiceAccount): string | undefined {
  const { metadata, secrets = [], imagePullSecrets = [] } = account;
  if (!TRUE.test(metadata.annotations?.[ENFORCE_MOUNTABLE_SECRETS] ?? '')) return undefined;
  const because = `is not allowed because service account ${metadata.name} does not reference that`;
  for (const [user, secret] of secretUses(spec)) {
    if (secret && !secrets.some(({ name }) => name === secret))
      return `${user} secret.secretName="${secret}" ${because} secret`;
  }
  for (const [index, { name }] of (spec.imagePullSecrets ?? []).entries()) {
    if (!imagePullSecrets.some((listed) => listed.name === name))
      return `imagePullSecrets[${index}].name="${name}" ${because} imagePullSecret`;
  }
  return undefined;
}

function* secretUses(spec: PodSpec): Iterable<[user: string, secret: string | undefined]> {
  for (const { secret } of spec.volumes ?? []) yield ['volume with', secret?.secretName];
  for (const list of ['initContainers', 'containers'] as const) {
    for (const { name, env = [], envFrom = [] } of spec[list] ?? []) {
      const container = `${list === 'containers' ? '' : 'init '}container ${name}`;
      for (const one of env)
        yield [`${container} with envVar ${one.name} referencing`, one.valueFrom?.secretKeyRef?.name];
      for (const { secretRef } of envFrom) yield [`${container} with envFrom referencing`, secretRef?.name];
    }
  }
}

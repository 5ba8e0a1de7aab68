// Secrets that CSI drivers need for their calls. A class names them in its parameters, which can contain template
// variables for the claim, as with Kubernetes' external provisioner. Provisioned volumes refer to the Secrets by name
// only. The values are read for each call and never appear in a record, Event, error or log line.

import { TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { CONTENT_SECRET } from '../../schemas/volume/restic.ts';
import {
  SECRET_REF_FIELDS,
  type SecretReference,
  secretTexts,
} from '../../schemas/volume/secret-references.ts';
import type { EffectScope } from '../machines/index.ts';
import { objectBucket, readPlainRecord } from '../runtime/index.ts';

type StringMap = Readonly<Record<string, string>>;

const PREFIX = 'csi.storage.k8s.io/';
const DELETION = 'volume.kubernetes.io/provisioner-deletion-secret';

/** Returns the Secret for provisioning and deleting volumes. Errors: INVALID. */
export function provisionerSecret(parameters: StringMap, claim: KubeObject): SecretReference | undefined {
  return secretRefForCall('provisioner', parameters, claim);
}

/** Returns the Secret for creating and deleting snapshots. Errors: INVALID. */
export function snapshotterSecret(
  parameters: StringMap,
  { metadata }: KubeObject,
  contentName: string,
): SecretReference | undefined {
  const namespaceVars = {
    'volumesnapshotcontent.name': contentName,
    'volumesnapshot.namespace': metadata.namespace ?? '',
  };
  return resolveSecretRef('snapshotter', parameters, namespaceVars, {
    ...namespaceVars,
    'volumesnapshot.name': metadata.name,
  });
}

/** Returns the Secret reference fields for a volume's `csi` source. Errors: INVALID. */
export function csiSecretRefs(parameters: StringMap, claim: KubeObject): Record<string, SecretReference> {
  const refs = Object.entries(SECRET_REF_FIELDS).flatMap(([call, field]) => {
    const secret = secretRefForCall(call, parameters, claim);
    return secret ? [[field, secret] as const] : [];
  });
  return Object.fromEntries(refs);
}

function secretRefForCall(
  call: string,
  parameters: StringMap,
  { metadata }: KubeObject,
): SecretReference | undefined {
  const namespaceVars = { 'pv.name': `pvc-${metadata.uid}`, 'pvc.namespace': metadata.namespace ?? '' };
  const annotations = Object.entries(metadata.annotations ?? {});
  return resolveSecretRef(call, parameters, namespaceVars, {
    ...namespaceVars,
    'pvc.name': metadata.name,
    ...Object.fromEntries(annotations.map(([key, value]) => [`pvc.annotations['${key}']`, value])),
  });
}

/**
 * The namespace may use only `namespaceVars`, while the name may use `nameVars`. The author of an object must not be
 * able to choose the namespace.
 */
function resolveSecretRef(
  call: string,
  parameters: StringMap,
  namespaceVars: StringMap,
  nameVars: StringMap,
): SecretReference | undefined {
  const [nameKey, namespaceKey] = [`${PREFIX}${call}-secret-name`, `${PREFIX}${call}-secret-namespace`];
  const [name, namespace] = [parameters[nameKey], parameters[namespaceKey]];
  if (!name && !namespace) return undefined;
  if (!name || !namespace) {
    throw invalid(
      name ? namespaceKey : nameKey,
      'Required value: a Secret reference needs both a name and a namespace',
    );
  }
  return {
    name: expandTemplate(nameKey, name, nameVars),
    namespace: expandTemplate(namespaceKey, namespace, namespaceVars),
  };
}

/** Substitutes each `${…}` template variable. */
function expandTemplate(key: string, text: string, namespaceVars: StringMap): string {
  return text.replaceAll(/\$\{([^}]*)\}/g, (placeholder, variable: string) => {
    if (Object.hasOwn(namespaceVars, variable)) return namespaceVars[variable]!;
    throw invalid(key, `Invalid value: "${text}": there is no ${placeholder}`);
  });
}

function invalid(key: string, why: string): TroupeError {
  return new TroupeError('INVALID', `parameters[${key}]: ${why}`);
}

/** Returns Kubernetes' annotations that name the Secret for deleting the volume. */
export function deletionAnnotations(secret: SecretReference | undefined): Record<string, string> {
  return annotationsFor(DELETION, secret);
}

export function deletionSecret(volume: KubeObject): SecretReference | undefined {
  return annotatedSecret(DELETION, volume);
}

/** Returns the annotations that name the Secret for deleting a snapshot. */
export function snapshotSecretAnnotations(secret: SecretReference | undefined): Record<string, string> {
  return annotationsFor(CONTENT_SECRET, secret);
}

export function secretOfContent(content: KubeObject): SecretReference | undefined {
  return annotatedSecret(CONTENT_SECRET, content);
}

function annotationsFor(key: string, secret: SecretReference | undefined): Record<string, string> {
  return secret ? { [`${key}-name`]: secret.name!, [`${key}-namespace`]: secret.namespace! } : {};
}

function annotatedSecret(key: string, { metadata }: KubeObject): SecretReference | undefined {
  const { [`${key}-name`]: name, [`${key}-namespace`]: namespace } = metadata.annotations ?? {};
  return name ? { name, namespace } : undefined;
}

/**
 * Reads the `secrets` field for a request to a node. Empty without a reference. Errors: REFUSED when the Secret does
 * not exist.
 */
export async function readDriverSecrets(
  reference: SecretReference | undefined,
  { world, cluster }: Pick<EffectScope, 'world' | 'cluster'>,
): Promise<{ secrets?: Record<string, string> }> {
  if (!reference) return {};
  const { name = '', namespace = 'default' } = reference;
  const bucket = await objectBucket({ world, cluster });
  const stored = await readPlainRecord(bucket, { plural: 'secrets', namespace, name });
  if (stored) return { secrets: secretTexts(stored.record.object) };
  throw new TroupeError('REFUSED', `secret "${namespace}/${name}" not found`);
}

// Secrets that CSI drivers want with their calls. A class names them in its parameters, where parts of the claim may
// stand, as Kubernetes' external provisioner has it; volumes of the class refer to them. Objects hold names alone: the
// values are read for each call, and are in no record, Event, error or line of a trace.

import { bucketsOf } from '../../messaging/subjects.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import {
  SECRET_REF_FIELDS,
  type SecretReference,
  secretTexts,
} from '../../schemas/volume/secret-references.ts';
import type { EffectScope } from '../kernel/registry/definition.ts';
import { readKept } from '../kernel/store/kept.ts';

type Texts = Readonly<Record<string, string>>;

const PREFIX = 'csi.storage.k8s.io/';
const DELETION = 'volume.kubernetes.io/provisioner-deletion-secret';
const SNAPSHOT_DELETION = 'snapshot.storage.kubernetes.io/deletion-secret';

/** The Secret for making and removing volumes. Errors: INVALID. */
export function provisionerSecret(parameters: Texts, claim: KubeObject): SecretReference | undefined {
  return namedFor('provisioner', parameters, claim);
}

/** The Secret for taking and removing snapshots. Errors: INVALID. */
export function snapshotterSecret(
  parameters: Texts,
  { metadata }: KubeObject,
  contentName: string,
): SecretReference | undefined {
  const parts = {
    'volumesnapshotcontent.name': contentName,
    'volumesnapshot.namespace': metadata.namespace ?? '',
  };
  return named('snapshotter', parameters, parts, { ...parts, 'volumesnapshot.name': metadata.name });
}

/** What a volume's `csi` says of its Secrets. Errors: INVALID. */
export function secretMembers(parameters: Texts, claim: KubeObject): Record<string, SecretReference> {
  const members = Object.entries(SECRET_REF_FIELDS).flatMap(([call, member]) => {
    const secret = namedFor(call, parameters, claim);
    return secret ? [[member, secret] as const] : [];
  });
  return Object.fromEntries(members);
}

function namedFor(call: string, parameters: Texts, { metadata }: KubeObject): SecretReference | undefined {
  const parts = { 'pv.name': `pvc-${metadata.uid}`, 'pvc.namespace': metadata.namespace ?? '' };
  const annotations = Object.entries(metadata.annotations ?? {});
  return named(call, parameters, parts, {
    ...parts,
    'pvc.name': metadata.name,
    ...Object.fromEntries(annotations.map(([key, value]) => [`pvc.annotations['${key}']`, value])),
  });
}

/** `parts` may stand in the namespace, `all` in the name: whoever writes an object must not choose the namespace. */
function named(call: string, parameters: Texts, parts: Texts, all: Texts): SecretReference | undefined {
  const [nameKey, namespaceKey] = [`${PREFIX}${call}-secret-name`, `${PREFIX}${call}-secret-namespace`];
  const [name, namespace] = [parameters[nameKey], parameters[namespaceKey]];
  if (!name && !namespace) return undefined;
  if (!name || !namespace) {
    throw invalid(
      name ? namespaceKey : nameKey,
      'Required value: a Secret reference needs both a name and a namespace',
    );
  }
  return { name: filled(nameKey, name, all), namespace: filled(namespaceKey, namespace, parts) };
}

/** Puts what is meant in the place of each `${…}`. */
function filled(key: string, text: string, parts: Texts): string {
  return text.replaceAll(/\$\{([^}]*)\}/g, (written, part: string) => {
    if (Object.hasOwn(parts, part)) return parts[part]!;
    throw invalid(key, `Invalid value: "${text}": there is no ${written}`);
  });
}

function invalid(key: string, why: string): TroupeError {
  return new TroupeError('INVALID', `parameters[${key}]: ${why}`);
}

/** Kubernetes' annotations for the Secret that removing the volume takes. */
export function deletionAnnotations(secret: SecretReference | undefined): Record<string, string> {
  return annotationsFor(DELETION, secret);
}

export function deletionSecret(volume: KubeObject): SecretReference | undefined {
  return annotatedSecret(DELETION, volume);
}

/** Those for the Secret of a snapshot. */
export function keptSecret(secret: SecretReference | undefined): Record<string, string> {
  return annotationsFor(SNAPSHOT_DELETION, secret);
}

export function secretOfContent(content: KubeObject): SecretReference | undefined {
  return annotatedSecret(SNAPSHOT_DELETION, content);
}

function annotationsFor(key: string, secret: SecretReference | undefined): Record<string, string> {
  return secret ? { [`${key}-name`]: secret.name!, [`${key}-namespace`]: secret.namespace! } : {};
}

function annotatedSecret(key: string, { metadata }: KubeObject): SecretReference | undefined {
  const { [`${key}-name`]: name, [`${key}-namespace`]: namespace } = metadata.annotations ?? {};
  return name ? { name, namespace } : undefined;
}

/** `secrets` for an order to a node; nothing without a reference. Errors: REFUSED when there is no such Secret. */
export async function secretsFor(
  reference: SecretReference | undefined,
  { world, cluster }: Pick<EffectScope, 'world' | 'cluster'>,
): Promise<{ secrets?: Record<string, string> }> {
  if (!reference) return {};
  const { name = '', namespace = 'default' } = reference;
  const bucket = await world.store.bucket(bucketsOf(cluster).objects);
  const kept = await readKept(bucket, { plural: 'secrets', namespace, name });
  if (kept) return { secrets: secretTexts(kept.record.object) };
  throw new TroupeError('REFUSED', `secret "${namespace}/${name}" not found`);
}

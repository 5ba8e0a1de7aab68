// Computes the files of a projected volume from the pod and the objects that it references, with kubelet's error
// messages. Pure. Errors never contain a Secret's value.
import type { KubeObject } from '../../../../schemas/object.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Volume, VolumeProjection } from '../../../../schemas/pod/volume.ts';
import type { ReferencedPlural } from '../../ports/references.ts';
import { type Payload, type VolumeFile, VolumeProblem } from '../../ports/volumes.ts';
import { type DownwardContext, fieldText, resourceText } from '../pod/downward.ts';
import { projectionsOf } from './sources.ts';

const DEFAULT_MODE = 0o644;
const PRIVATE_MODE = 0o600;

export interface PayloadView {
  readonly pod: Pod;
  readonly downwardContext: DownwardContext;
  /** The volume's ServiceAccount tokens by path. */
  readonly tokens?: ReadonlyMap<string, string>;
  /** Returns the object, or undefined if it does not exist. */
  object(plural: ReferencedPlural, name: string): KubeObject | undefined;
}

/** Throws a {@link VolumeProblem} if a required object or key is missing. Later sources override earlier ones. */
export function payloadOf(volume: Volume, view: PayloadView): Payload {
  const { configMap, secret, downwardAPI, projected } = volume;
  const source = configMap ?? secret ?? downwardAPI ?? projected;
  const defaultMode = source?.defaultMode ?? DEFAULT_MODE;
  const files = new Map<string, VolumeFile>();
  for (const projection of projectionsOf(volume)) {
    for (const [path, file] of filesOf(projection, defaultMode, view)) files.set(path, file);
  }
  return files;
}

function filesOf(projection: VolumeProjection, defaultMode: number, view: PayloadView): Payload {
  const { configMap, secret, downwardAPI, serviceAccountToken } = projection;
  if (configMap) {
    const object = view.object('configmaps', configMap.name ?? '');
    return projectKeys(
      configMap,
      { object, kind: 'configmap', keys: 'configmap', key: 'config key' },
      defaultMode,
    );
  }
  if (secret) {
    const object = view.object('secrets', secret.name ?? '');
    return projectKeys(secret, { object, kind: 'secret', keys: '', key: 'secret key' }, defaultMode);
  }
  const files = new Map<string, VolumeFile>();
  const token = serviceAccountToken && view.tokens?.get(serviceAccountToken.path);
  if (token)
    files.set(serviceAccountToken!.path, { content: bytes(token), ...tokenAccess(view.pod, defaultMode) });
  for (const item of downwardAPI?.items ?? []) {
    const content = bytes(downwardText(item, view));
    files.set(item.path, { content, mode: item.mode ?? defaultMode });
  }
  return files;
}

/**
 * As in Kubernetes, a token is private if the pod says who reads it: the `runAsUser` that all its containers share, or
 * its `fsGroup`, which gets read access to every file of the volume.
 */
export function tokenAccess({ spec }: Pod, defaultMode = DEFAULT_MODE): Pick<VolumeFile, 'mode' | 'user'> {
  const { containers, initContainers = [], ephemeralContainers = [], securityContext = {} } = spec!;
  const [user, ...others] = [...containers, ...initContainers, ...ephemeralContainers].map(
    (container) => container.securityContext?.runAsUser ?? securityContext.runAsUser,
  );
  if (user !== undefined && others.every((other) => other === user)) return { mode: PRIVATE_MODE, user };
  return { mode: securityContext.fsGroup === undefined ? defaultMode : PRIVATE_MODE };
}

type DownwardFile = NonNullable<NonNullable<VolumeProjection['downwardAPI']>['items']>[number];

function downwardText({ fieldRef, resourceFieldRef }: DownwardFile, view: PayloadView): string {
  const { pod, downwardContext } = view;
  if (resourceFieldRef) {
    try {
      return resourceText(resourceFieldRef, pod, undefined, downwardContext.allocatable);
    } catch (error) {
      throw new VolumeProblem((error as RangeError).message);
    }
  }
  const path = fieldRef?.fieldPath ?? '';
  const text = fieldText(path, withLatestMetadata(view), downwardContext);
  if (text === undefined) throw new VolumeProblem(`unsupported fieldPath: ${path}`);
  return text;
}

/** The pod that the node accepted, with its latest metadata from the cluster. */
function withLatestMetadata({ pod, object }: PayloadView): Pod {
  const metadata = object('pods', pod.metadata.name)?.metadata;
  return metadata?.uid === pod.metadata.uid ? { ...pod, metadata: metadata! } : pod;
}

interface KeySelection {
  readonly name?: string;
  readonly items?: readonly { readonly key: string; readonly path: string; readonly mode?: number }[];
  readonly optional?: boolean;
}

interface KeySource {
  readonly object: KubeObject | undefined;
  /** Terms for the error messages. */
  readonly kind: string;
  readonly keys: string;
  readonly key: string;
}

function projectKeys(
  { name, items, optional }: KeySelection,
  keySource: KeySource,
  defaultMode: number,
): Payload {
  const files = new Map<string, VolumeFile>();
  if (!keySource.object) {
    if (optional) return files;
    throw new VolumeProblem(`${keySource.kind} "${name}" not found`);
  }
  const contents = contentsOf(keySource.object);
  if (!items?.length) {
    for (const [key, content] of contents) files.set(key, { content, mode: defaultMode });
    return files;
  }
  for (const { key, path, mode } of items) {
    const content = contents.get(key);
    if (content) files.set(path, { content, mode: mode ?? defaultMode });
    else if (!optional) {
      throw new VolumeProblem(
        `${keySource.keys} references non-existent ${keySource.key}: ${key}`.trimStart(),
      );
    }
  }
  return files;
}

/** The values of a ConfigMap or Secret by key. */
function contentsOf(object: KubeObject): ReadonlyMap<string, Uint8Array> {
  const { data = {}, binaryData = {} } = object as KubeObject & Record<string, Record<string, string>>;
  const isSecret = object.kind === 'Secret';
  const contents = new Map<string, Uint8Array>();
  for (const [key, value] of Object.entries(data))
    contents.set(key, isSecret ? decoded(value) : bytes(value));
  for (const [key, value] of Object.entries(binaryData)) contents.set(key, decoded(value));
  return contents;
}

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const decoded = (base64: string): Uint8Array => new Uint8Array(Buffer.from(base64, 'base64'));

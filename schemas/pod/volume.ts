// Volumes of a pod that Troupe or a CSI driver provides. Sources of old in-tree drivers are in
// legacy-volume.ts.
import type * as t from 'io-ts';
import { meta } from '../meta.ts';
import { templateMeta } from '../object.ts';
import { labelSelector, localObjectReference } from '../references.ts';
import { anyText, choice, flag, int32, int64, quantity, text } from '../scalars.ts';
import { list, map, struct } from '../shape.ts';
import { claimSpec } from '../volume/claim-spec.ts';
import { fieldSelector, resourceFieldSelector } from './container.ts';
import { legacyVolumeSources } from './legacy-volume.ts';

const atomic = { listType: 'atomic' } as const;
const mode = meta(int32, { description: 'Permission bits of the files.', minimum: 0, maximum: 0o777 });

const keyToPath = struct(
  'KeyToPath',
  { key: meta(text, 'The key.'), path: meta(text, 'Relative path of the file for the key.') },
  { mode },
);

const downwardFile = struct(
  'DownwardAPIVolumeFile',
  { path: meta(text, 'Relative path of the file.') },
  {
    fieldRef: meta(fieldSelector, 'The field of the pod that the file holds.'),
    resourceFieldRef: meta(resourceFieldSelector, 'The request or limit of a container that the file holds.'),
    mode,
  },
);

const items = meta(list(keyToPath), {
  description: 'Which keys become which files; all when absent.',
  ...atomic,
});
const optional = meta(flag, 'True when the object or its keys may be missing.');

export const configMapVolume = struct(
  'ConfigMapVolumeSource',
  {},
  { name: meta(text, 'A ConfigMap in the namespace of the pod.'), defaultMode: mode, items, optional },
);
export const secretVolume = struct(
  'SecretVolumeSource',
  {},
  { secretName: meta(text, 'A Secret in the namespace of the pod.'), defaultMode: mode, items, optional },
);
export const downwardVolume = struct(
  'DownwardAPIVolumeSource',
  {},
  { defaultMode: mode, items: meta(list(downwardFile), { description: 'The files to create.', ...atomic }) },
);

export const emptyDirVolume = struct(
  'EmptyDirVolumeSource',
  {},
  {
    medium: meta(text, 'Empty for disk, Memory for RAM.'),
    sizeLimit: meta(quantity, 'Maximum size of the volume.'),
  },
);

export const hostPathVolume = struct(
  'HostPathVolumeSource',
  { path: meta(text, 'Path on the node.') },
  {
    type: meta(
      choice(
        '',
        'BlockDevice',
        'CharDevice',
        'Directory',
        'DirectoryOrCreate',
        'File',
        'FileOrCreate',
        'Socket',
      ),
      'Required type of the path, and whether to create it.',
    ),
  },
);

const tokenProjection = struct(
  'ServiceAccountTokenProjection',
  { path: meta(text, 'The file, relative to the mount point.') },
  {
    audience: meta(text, 'The service that should accept the token. Default: the API.'),
    expirationSeconds: meta(int64, {
      description: 'How long each token is valid; at least 600.',
      default: 3600,
    }),
  },
);

const trustBundle = struct(
  'ClusterTrustBundleProjection',
  { path: text },
  { labelSelector, name: text, optional: flag, signerName: text },
);

const certificateProjection = struct(
  'PodCertificateProjection',
  { keyType: text, signerName: text },
  {
    certificateChainPath: text,
    credentialBundlePath: text,
    keyPath: text,
    maxExpirationSeconds: int32,
    userAnnotations: map(text),
  },
);

export const volumeProjection = struct(
  'VolumeProjection',
  {},
  {
    clusterTrustBundle: trustBundle,
    configMap: meta(
      struct(
        'ConfigMapProjection',
        {},
        { name: meta(text, 'A ConfigMap in the namespace of the pod.'), items, optional },
      ),
      'Files from the keys of a ConfigMap.',
    ),
    downwardAPI: meta(
      struct(
        'DownwardAPIProjection',
        {},
        { items: meta(list(downwardFile), { description: 'The files to create.', ...atomic }) },
      ),
      'Files from the fields of the pod.',
    ),
    podCertificate: certificateProjection,
    secret: meta(
      struct(
        'SecretProjection',
        {},
        { name: meta(text, 'A Secret in the namespace of the pod.'), items, optional },
      ),
      'Files from the keys of a Secret.',
    ),
    serviceAccountToken: meta(
      tokenProjection,
      "A file with a token of the pod's ServiceAccount, which is renewed before it expires.",
    ),
  },
);

export const projectedVolume = struct(
  'ProjectedVolumeSource',
  {},
  {
    defaultMode: mode,
    sources: meta(list(volumeProjection), {
      description: 'The sources whose files share the directory.',
      ...atomic,
    }),
  },
);

export const nfsVolume = struct(
  'NFSVolumeSource',
  { path: meta(text, 'The exported directory.'), server: meta(text, 'Name or address of the server.') },
  { readOnly: meta(flag, 'If true, containers cannot write to the volume.') },
);

const sources = {
  configMap: meta(configMapVolume, 'Files from a ConfigMap.'),
  csi: meta(
    struct(
      'CSIVolumeSource',
      { driver: meta(text, 'Name of the CSI driver.') },
      {
        fsType: meta(text, 'The file system, such as ext4. Without it, the driver chooses.'),
        nodePublishSecretRef: meta(
          localObjectReference,
          'A Secret that the driver gets when it mounts the volume.',
        ),
        readOnly: meta(flag, 'If true, containers cannot write to the volume.'),
        volumeAttributes: meta(map(anyText), 'Settings that the driver defines.'),
      },
    ),
    'A volume that a CSI driver provides for the life of the pod, without a claim.',
  ),
  downwardAPI: meta(downwardVolume, 'Files from fields of the pod.'),
  emptyDir: meta(emptyDirVolume, 'A directory that lives as long as the pod.'),
  ephemeral: meta(
    struct(
      'EphemeralVolumeSource',
      {},
      {
        volumeClaimTemplate: meta(
          struct(
            'PersistentVolumeClaimTemplate',
            { spec: meta(claimSpec, 'The storage that the claim asks for.') },
            { metadata: meta(templateMeta, 'Labels and annotations for the claim.') },
          ),
          'The claim to create. Its name joins those of the pod and the volume.',
        ),
      },
    ),
    'A claim that is created for the pod and deleted with it.',
  ),
  hostPath: meta(hostPathVolume, 'A path of the node.'),
  image: struct(
    'ImageVolumeSource',
    {},
    { reference: text, pullPolicy: choice('Always', 'IfNotPresent', 'Never') },
  ),
  nfs: meta(nfsVolume, 'A directory of an NFS server.'),
  persistentVolumeClaim: meta(
    struct(
      'PersistentVolumeClaimVolumeSource',
      { claimName: meta(text, 'A claim in the namespace of the pod.') },
      { readOnly: meta(flag, 'If true, containers cannot write to the volume.') },
    ),
    'The volume of an existing claim, which outlives the pod.',
  ),
  projected: meta(projectedVolume, 'Files from several sources in one directory.'),
  secret: meta(secretVolume, 'Files from a Secret.'),
};

/** The source fields of a volume. Exactly one must be set. */
const VOLUME_SOURCES: readonly string[] = [...Object.keys(sources), ...Object.keys(legacyVolumeSources)];

/** The source fields that a volume has, in a fixed order. */
export function sourcesOf(volume: object): string[] {
  return Object.keys(volume)
    .filter((field) => VOLUME_SOURCES.includes(field))
    .sort((left, right) => VOLUME_SOURCES.indexOf(left) - VOLUME_SOURCES.indexOf(right));
}

export const volume = meta(
  struct(
    'Volume',
    { name: meta(text, 'Name, a DNS label, unique in the pod.') },
    { ...sources, ...legacyVolumeSources },
  ),
  'A directory or device that containers of the pod can mount. Exactly one source must be given.',
);

export type Volume = t.TypeOf<typeof volume>;
export type VolumeProjection = t.TypeOf<typeof volumeProjection>;

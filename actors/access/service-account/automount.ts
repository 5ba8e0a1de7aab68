// Pure helpers for the projected volume that gives a pod its API token, the CA certificate and its namespace.
import { hashOf } from '../../../messaging/identity.ts';
import type { VolumeMount } from '../../../schemas/pod/container.ts';
import type { PodSpec } from '../../../schemas/pod/pod-spec.ts';
import type { Volume } from '../../../schemas/pod/volume.ts';
import { DEFAULT_ACCOUNT, ROOT_CA } from '../../../schemas/service-account.ts';

/** The lifetime by which Kubernetes recognizes an automounted token. */
export const AUTOMOUNT_SECONDS = 3_607;
export const TOKEN_PATH = '/var/run/secrets/kubernetes.io/serviceaccount';
const PREFIX = 'kube-api-access-';
/** The volume name for a pod that was created before its account, which may still disable automounting. */
export const PROVISIONAL_VOLUME = `${PREFIX}early`;
const CONTAINER_LISTS = ['initContainers', 'containers', 'ephemeralContainers'] as const;

/** The volume, and its mounts by container name. */
export interface Automount {
  readonly volume: Volume;
  readonly mounts: readonly (readonly [container: string, mount: VolumeMount])[];
}

/** A template, and a pod that is not admitted yet, may name no account. */
export function serviceAccountNameOf(spec: PodSpec | undefined): string {
  return spec?.serviceAccountName || DEFAULT_ACCOUNT;
}

export function isAutomounted({ name, projected }: Volume): boolean {
  return name.startsWith(PREFIX) && projected?.sources?.[0]?.serviceAccountToken !== undefined;
}

export function volumeNameFor(pod: string): string {
  return PREFIX + hashOf(pod).toString(16).padStart(5, '0').slice(-5);
}

export function tokenVolume(name: string): Volume {
  const fieldRef = { apiVersion: 'v1', fieldPath: 'metadata.namespace' };
  const sources = [
    { serviceAccountToken: { expirationSeconds: AUTOMOUNT_SECONDS, path: 'token' } },
    { configMap: { name: ROOT_CA, items: [{ key: 'ca.crt', path: 'ca.crt' }] } },
    { downwardAPI: { items: [{ path: 'namespace', fieldRef }] } },
  ];
  return { name, projected: { defaultMode: 0o644, sources } };
}

/** Separates the volume and its mounts from a spec, which stays unchanged. Undefined when it has none. */
export function splitAutomount(whole: PodSpec): { spec: PodSpec; automount: Automount } | undefined {
  const volume = whole.volumes?.find(isAutomounted);
  if (!volume) return undefined;
  const mounts: [string, VolumeMount][] = [];
  const spec: PodSpec = Object.assign({}, whole, { volumes: whole.volumes!.filter((one) => one !== volume) });
  for (const list of CONTAINER_LISTS) {
    spec[list] &&= spec[list].map((container) => {
      const volumeMounts: VolumeMount[] = [];
      for (const mount of container.volumeMounts ?? []) {
        if (mount.name === volume.name) mounts.push([container.name, mount]);
        else volumeMounts.push(mount);
      }
      return Object.assign({}, container, { volumeMounts });
    });
  }
  return { spec, automount: { volume, mounts } };
}

/** Adds the volume and its mounts to the spec where they are missing. Modifies the spec. */
export function addAutomount(spec: PodSpec, { volume, mounts }: Automount): void {
  if (!spec.volumes?.some(({ name }) => name === volume.name))
    spec.volumes = [...(spec.volumes ?? []), volume];
  const byContainer = new Map<string, Map<string, VolumeMount>>();
  for (const [name, mount] of mounts)
    byContainer.set(name, (byContainer.get(name) ?? new Map()).set(mount.mountPath, mount));
  for (const container of CONTAINER_LISTS.flatMap((list) => spec[list] ?? [])) {
    const own = container.volumeMounts ?? [];
    const paths = new Set(own.map(({ mountPath }) => mountPath));
    const missing = [...(byContainer.get(container.name)?.values() ?? [])].filter(
      ({ mountPath }) => !paths.has(mountPath),
    );
    if (missing.length > 0) container.volumeMounts = [...own, ...missing];
    // Names can repeat until validation, and each copy would multiply the mounts.
    byContainer.delete(container.name);
  }
}

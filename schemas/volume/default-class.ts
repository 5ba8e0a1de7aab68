// Identifies the default StorageClass.
import type { KubeObject } from '../object.ts';

/** The annotation that marks the class for claims that specify none. */
export const DEFAULT_CLASS = 'storageclass.kubernetes.io/is-default-class';

export function isDefaultClass({ metadata }: KubeObject): boolean {
  return metadata.annotations?.[DEFAULT_CLASS] === 'true';
}

/** Marks a default class that a claim gets only when a pod needs the claim and no classless volume fits. */
const FALLBACK = 'troupe.dev/fallback-class';

export function isFallbackClass({ metadata }: KubeObject): boolean {
  return metadata.annotations?.[FALLBACK] === 'true';
}

/** The built-in default. The prefix leaves the name `local-path` to users' own manifests. */
export const FALLBACK_CLASS: KubeObject = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  metadata: { name: 'troupe-local-path', annotations: { [DEFAULT_CLASS]: 'true', [FALLBACK]: 'true' } },
  provisioner: 'troupe.dev/local-path',
  volumeBindingMode: 'WaitForFirstConsumer',
  allowVolumeExpansion: true,
};

// What an agent may know of the objects that its pods refer to: ConfigMaps, Secrets, claims with their volumes, and
// the newest labels of the pods themselves. Read from the cluster when they are needed and followed while a pod uses
// them. It never lists, and it never keeps a Secret on disk.
import type { KubeObject } from '../../../schemas/object.ts';

export type ConfigPlural = 'configmaps' | 'secrets';
export type ReferencedPlural = ConfigPlural | 'pods' | 'persistentvolumeclaims' | 'persistentvolumes';

export interface Reference {
  readonly plural: ReferencedPlural;
  readonly namespace: string;
  readonly name: string;
}

export interface References {
  /** The object as the cluster holds it now, undefined when there is none. Rejects with UNAVAILABLE or TIMEOUT. */
  get(reference: Reference): Promise<KubeObject | undefined>;
  /**
   * Calls `changed` soon after the object was made, changed or deleted, also when the news of it was lost; it may call
   * for nothing. Ends when the returned function is called. Follow first and get then, so that nothing falls between.
   */
  follow(reference: Reference, changed: () => void): () => void;
}

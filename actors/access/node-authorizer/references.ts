// Lists the ConfigMaps, Secrets and claims that a pod's spec references, which its node may therefore read. Pure.

import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { configurationSourcesOf } from '../../../schemas/pod/configuration.ts';
import { type Pod, podSpecOf } from '../../../schemas/pod/kind.ts';
import { claimNameOf } from '../../../schemas/pod/volume-claims.ts';

type Plural = 'configmaps' | 'secrets' | 'persistentvolumeclaims';

/** The keys of the referenced objects. */
export function referencedKeys(pod: Pod): ReadonlySet<string> {
  const keys = new Set<string>();
  const namespace = pod.metadata.namespace ?? 'default';
  const add = (plural: Plural, name: string | undefined) => {
    const id: ActorId = { plural, namespace, name: name ?? '' };
    if (name) keys.add(keyOf(id));
  };
  const spec = podSpecOf(pod);
  for (const { name } of spec.imagePullSecrets ?? []) add('secrets', name);
  for (const { plural, name } of configurationSourcesOf(spec)) add(plural, name);
  for (const volume of spec.volumes ?? []) {
    add('persistentvolumeclaims', claimNameOf(pod, volume));
    add('secrets', volume.csi?.nodePublishSecretRef?.name);
  }
  return keys;
}

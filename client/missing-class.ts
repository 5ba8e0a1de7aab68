// Explains a wait that timed out because a claim has no StorageClass, which a pod's Events do not say.
import type { KubeObject } from '../schemas/object.ts';
import type { Pod } from '../schemas/pod/kind.ts';

/** Repeated here, because `troupe/actors` loads the client, and must not load the schemas of volumes. */
const DEFAULT_CLASS = 'storageclass.kubernetes.io/is-default-class';

/** The names of the claims that a pending pod uses, or the name of a pending claim. */
export function awaitedClaims({ kind, metadata, spec, status }: KubeObject): string[] {
  if (status?.phase !== 'Pending') return [];
  if (kind === 'PersistentVolumeClaim') return [metadata.name];
  if (kind !== 'Pod') return [];
  return ((spec as Pod['spec'])?.volumes ?? []).flatMap((volume) =>
    volume.ephemeral ? `${metadata.name}-${volume.name}` : (volume.persistentVolumeClaim?.claimName ?? []),
  );
}

/** A line for an error message, or '' unless one of the claims needs a default class that the cluster lacks. */
export async function missingClassAdvice(
  claims: ReadonlySet<string>,
  existing: (kind: string) => AsyncIterable<KubeObject>,
): Promise<string> {
  if (claims.size === 0) return '';
  for await (const { metadata } of existing('storageclasses'))
    if (metadata.annotations?.[DEFAULT_CLASS] === 'true') return '';
  for await (const { metadata, spec } of existing('persistentvolumeclaims')) {
    if (!claims.has(metadata.name) || spec?.volumeName || spec?.storageClassName !== undefined) continue;
    return (
      `\nThe claim "${metadata.name}" names no StorageClass, and the cluster has no default class. ` +
      'Create one, or pass defaultStorageClass: true to startCluster.'
    );
  }
  return '';
}

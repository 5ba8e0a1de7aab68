// Names the imported images that a restored cluster lacks. A backup has only their names. Pure.

import { fullImageName } from '../../client/images/names.ts';
import type { Backup } from '../../daemon/store/backup-file.ts';
import { savedObjects } from '../../daemon/store/saved-objects.ts';
import { orElse } from '../../schemas/errors.ts';
import type { Pod } from '../../schemas/pod/kind.ts';

/** `replaced` is undefined for a new store. `location` has the flags with which a client reaches the cluster. */
export function missingImageAdvice(backup: Backup, replaced: Backup | undefined, location: string): string[] {
  const needed = new Set([...(backup.images ?? []), ...(replaced ? [] : neverPulled(backup))]);
  const missing = [...needed].filter((image) => !replaced?.images?.includes(image)).sort();
  if (missing.length === 0) return [];
  return [
    `The backup does not hold these imported images: ${missing.join(', ')}. Once the cluster runs, import each again:`,
    `  troupe image import FILE${location}`,
  ];
}

/** Covers the imports that the backup does not name, such as those for a single node. */
function neverPulled(backup: Backup): string[] {
  return savedObjects<Pod>(backup, 'pods')
    .flatMap(({ spec }) => [...(spec?.initContainers ?? []), ...(spec?.containers ?? [])])
    .filter(({ imagePullPolicy }) => imagePullPolicy === 'Never')
    .map(({ image = '' }) => orElse(image, () => fullImageName(image)));
}

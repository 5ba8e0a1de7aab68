// Waits until this host's view shows everything stored so far. Used by effects that read the view.
import type { EffectScope } from '../machines/index.ts';
import { objectBucket } from '../runtime/index.ts';

export async function catchUp({ world, cluster, view }: EffectScope): Promise<void> {
  const bucket = await objectBucket({ world, cluster });
  await view.reach(await bucket.lastRevision());
}

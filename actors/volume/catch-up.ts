// Waits until this host's view shows everything stored so far. Used by effects that read the view.
import { bucketsOf } from '../../messaging/subjects.ts';
import type { EffectScope } from '../machines/index.ts';

export async function catchUp({ world, cluster, view }: EffectScope): Promise<void> {
  const bucket = await world.store.bucket(bucketsOf(cluster).objects);
  await view.reach(await bucket.lastRevision());
}

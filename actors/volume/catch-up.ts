// For effects that ask this host's view: everything that was stored before is seen.
import { bucketsOf } from '../../messaging/subjects.ts';
import type { EffectScope } from '../kernel/registry/definition.ts';

export async function catchUp({ world, cluster, view }: EffectScope): Promise<void> {
  const bucket = await world.store.bucket(bucketsOf(cluster).objects);
  await view.reach(await bucket.lastRevision());
}

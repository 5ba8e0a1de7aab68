// Compacts a running cluster's store at once, as its compactor would after the retention and the grace period.
import { RUNTIME_LIMITS } from '../../actors/runtime/limits.ts';
import { Compaction } from '../../actors/runtime/store/compaction/compaction.ts';
import type { World } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';

const LIMITS = { ...RUNTIME_LIMITS, tombstoneGraceMs: 0, secretHistoryMs: 0 };

/** Removes all history and every tombstone that no actor needs. No request may be waiting for a retry. */
export async function compactStore(world: Pick<World, 'clock' | 'store'>, cluster: string): Promise<void> {
  const bucket = await world.store.bucket(bucketsOf(cluster).objects, { create: false });
  const compaction = new Compaction(bucket, { world, limits: LIMITS, secretPlural: 'secrets' }, false);
  const revision = await bucket.lastRevision();
  while (await compaction.pass(revision, { maxBytes: 0 }));
  await compaction.recordRemovals();
  await world.clock.sleep(2);
  while (await compaction.pass(revision, { maxBytes: 0 }));
}

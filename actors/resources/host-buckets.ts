// Opens the buckets of a cluster. Only the objects are stored on disk. Leases and Events are in memory, and are
// recreated if the servers lose them.
import type { Bucket, World } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { recordEarlierRemovals } from '../../migrations/store/removal-list.ts';
import { type ClusterSettings, ensureCluster, objectBucket, readMark } from '../runtime/index.ts';
import { type LimitOverrides, resolveLimits } from './limits.ts';

export interface HostBuckets {
  readonly objects: Bucket;
  readonly leases: Bucket;
  readonly events: Bucket;
}

export interface OpenBuckets {
  readonly buckets: HostBuckets;
  /** The settings that were fixed when the cluster was created. */
  readonly settings: ClusterSettings;
}

export interface OpenBucketsOptions {
  readonly world: World;
  readonly cluster: string;
  readonly replicas?: number;
  readonly limits?: LimitOverrides;
}

/** `defaults` are the cluster settings to store if they are not set yet. Errors: those of the store, `CONFLICT`. */
export async function openBuckets(
  { world, cluster, replicas, limits: overrides }: OpenBucketsOptions,
  defaults: Readonly<Record<string, unknown>> = {},
): Promise<OpenBuckets> {
  const limits = resolveLimits(overrides);
  const names = bucketsOf(cluster);
  const inMemory = { history: 1, storage: 'memory', replicas } as const;
  const objects = await objectBucket({ world, cluster }, { replicas, maxAgeMs: 0 });
  const opening = [
    world.store.bucket(names.leases, { ...inMemory, maxAgeMs: 0 }),
    world.store.bucket(names.events, { ...inMemory, maxAgeMs: limits.eventTtlMs }),
    ensureCluster(objects.raw, world, cluster, { shards: limits.shards, ...defaults }),
  ] as const;
  // After a failure the caller closes the connection, on which the others would keep retrying.
  await Promise.allSettled(opening);
  const [leases, events, settings] = await Promise.all(opening);
  if (objects.recordRemovals) await recordEarlierRemovals(objects, readMark, world);
  return { buckets: { objects, leases, events }, settings };
}

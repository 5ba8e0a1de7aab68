// The cluster record: the cluster's identity and the settings that are fixed at its first start. A bucket that has
// objects but no cluster record is damaged, and is rejected.

import { keyOf } from '../../../../messaging/identity.ts';
import type { Bucket, World } from '../../../../messaging/ports.ts';
import { exponential, onCodes, retry } from '../../../../messaging/retry.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { timestamp } from '../../../../schemas/time.ts';
import { DEFAULT_RETENTION } from '../compaction/retention.ts';
import { decodeRecord, encodeRecord } from './record.ts';

/** Longer than a NATS leader election. */
const RETRY_TIMEOUT_MS = 15_000;
const RETRY_DELAY = exponential(20, 1_000);

/** Cluster-wide settings. Once stored, they take precedence over the options of later hosts. */
export interface ClusterSettings {
  readonly shards: number;
  readonly [field: string]: unknown;
}

/**
 * Stores the requested settings that are not stored yet, and resolves to the effective ones. It retries for a while,
 * because NATS may be electing a leader, as after a power cut. Errors: those of the store, `CONFLICT`.
 */
export function ensureCluster(
  bucket: Bucket,
  world: World,
  cluster: string,
  wanted: ClusterSettings,
): Promise<ClusterSettings> {
  const retryIf = onCodes('STALE_REVISION', 'UNSURE', 'UNAVAILABLE', 'TIMEOUT');
  const policy = { clock: world.clock, delayMs: RETRY_DELAY, withinMs: RETRY_TIMEOUT_MS, retryIf };
  return retry(policy, undefined, () => storeSettings(bucket, world, cluster, wanted));
}

async function storeSettings(
  bucket: Bucket,
  world: World,
  cluster: string,
  wanted: ClusterSettings,
): Promise<ClusterSettings> {
  const key = keyOf({ plural: 'clusters', namespace: '', name: cluster });
  const entry = await bucket.get(key);
  const stored = entry?.operation === 'put' ? decodeRecord(entry.value, key) : undefined;
  const before = stored?.object.spec ?? {};
  const spec: ClusterSettings = { ...wanted, ...(stored ? before : { historyRetention: DEFAULT_RETENTION }) };
  if (stored && Object.keys(wanted).every((field) => field in before)) return spec;
  if (!entry && (await bucket.lastRevision()) > 0) await rejectDamagedBucket(bucket, key);
  const { actor, object } = stored ?? clusterRecord(world, cluster);
  const revision = stored ? entry!.revision : 0;
  await bucket.update(key, encodeRecord({ actor, object: { ...object, spec } }), revision);
  return spec;
}

async function rejectDamagedBucket(bucket: Bucket, key: string): Promise<void> {
  if ((await bucket.get(key)) !== undefined) return;
  const message = `bucket "${bucket.name}" holds objects but not "${key}": it is damaged or not Troupe's. `;
  throw new TroupeError(
    'CONFLICT',
    `${message}Restore it from a backup, or remove it to start an empty cluster`,
  );
}

function clusterRecord(world: World, cluster: string) {
  const metadata = {
    name: cluster,
    uid: world.random.uuid(),
    creationTimestamp: timestamp(world.clock.now()),
    generation: 1,
  };
  const actor = { value: 'up', context: {}, deadlines: {}, settled: true, createdBy: '', applied: '' };
  return { object: { apiVersion: 'troupe.dev/v1', kind: 'Cluster', metadata }, actor };
}

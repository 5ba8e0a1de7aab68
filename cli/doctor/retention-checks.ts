// Checks that the object store's history and age are bounded, and that old Secret values can be erased.

import {
  clusterId,
  DEFAULT_RETENTION,
  type Retention,
  readMark,
  readPlainRecord,
  retentionIn,
  toleratedRemovals,
} from '../../actors/runtime/index.ts';
import { type Check, ok, warning } from '../../daemon/checks/check.ts';
import type { Bucket, BucketUsage } from '../../messaging/ports.ts';
import { shortDuration } from '../../schemas/time.ts';

/** A busy store exceeds the limit by the writes of its history, and by those during a round of the cleaner. */
const AGE_ALLOWANCE = 2_000_000;

export async function retentionChecks(bucket: Bucket, cluster: string): Promise<Check[]> {
  const retention = retentionIn((await readPlainRecord(bucket, clusterId(cluster)))?.record);
  const usage = await bucket.usage();
  const { sizeBytes, entries, canErase } = usage;
  const { compactedRevision } = await readMark(bucket);
  const size = `the store holds ${mebibytes(sizeBytes)} in ${entries} entries`;
  const compacted = compactedRevision > 0 ? `, compacted up to revision ${compactedRevision}` : '';
  const history = retention
    ? ok('history', `${policyText(retention)}; ${size}${compacted}`)
    : warning(
        'history',
        `deleted objects are kept for ever; ${size}`,
        'troupe up --detach --history-retention 1h',
      );
  const age = ageCheck(usage, retention !== undefined);
  if (canErase) return [history, age];
  const found = `bucket ${bucket.name} has deny_delete set, so removed Secret values are not overwritten on disk`;
  return [
    history,
    age,
    warning('secrets', found, 'troupe backup FILE, then troupe restore FILE into a new store'),
  ];
}

function ageCheck(usage: BucketUsage, hasPolicy: boolean): Check {
  const { removed = 0 } = usage;
  const limit = toleratedRemovals(usage);
  const found = `nats-server tracks ${removed} removed entries, and cleaning starts above ${limit}`;
  if (removed <= limit + AGE_ALLOWANCE) return ok('store age', found);
  const cure = hasPolicy
    ? 'upgrade every host and replica, and search their logs for "clean" and "compaction"'
    : 'set a history retention, without which the store is not cleaned';
  return warning('store age', found, cure);
}

function policyText({ maxAgeMs, maxBytes = DEFAULT_RETENTION.maxBytes }: Retention): string {
  return `kept ${maxAgeMs === undefined ? '' : `for ${shortDuration(maxAgeMs)}, `}up to ${mebibytes(maxBytes)}`;
}

function mebibytes(bytes: number): string {
  return `${Number((bytes / 2 ** 20).toFixed(1))} MiB`;
}

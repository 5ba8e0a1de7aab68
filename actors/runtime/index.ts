// The actor runtime: mailboxes, commits, request outcomes, shards, the store and timers. README.md has its map.
export { cloudEvent } from './facts/facts.ts';
export { checkedFactRetention, saveFactSetting } from './facts/stored-facts.ts';
export { KERNEL_LIMITS, type LimitOverrides, resolveLimits } from './limits.ts';
export { Router } from './sharding/router.ts';
export { hasHost } from './sharding/shard-groups.ts';
export { preferredHost } from './sharding/shards.ts';
export { isHostResponding } from './sharding/unique-name.ts';
export { backlogLimits } from './store/backlog.ts';
export type { ClusterSettings } from './store/cluster-record.ts';
export { CompactedLog, type LogEvent } from './store/compacted-log.ts';
export { readMark } from './store/compaction-mark.ts';
export { Compactor } from './store/compactor.ts';
export { succeedsWithin } from './store/freshness.ts';
export { type OpenBuckets, type OpenBucketsOptions, openBuckets } from './store/host-buckets.ts';
export type { IdleSummaryJson } from './store/idle.ts';
export {
  deletePlainRecord,
  listPlainRecords,
  plainRecord,
  readPlainRecord,
  updatePlainRecord,
  writePlainRecord,
} from './store/plain-records.ts';
export {
  type ActorRecord,
  decodeRecord,
  encodeRecord,
  type MachineRecord,
  objectRevisionOf,
  type RecordOf,
  type RecordPacking,
  type RecordUpgrade,
  stateOf,
} from './store/record.ts';
export {
  checkedRetention,
  clusterId,
  DEFAULT_RETENTION,
  MIN_RETENTION,
  type Retention,
  retentionIn,
} from './store/retention.ts';
export { inNewestVersion } from './store/versions.ts';
export { View } from './store/view.ts';
export { type Change, type EntryOf, isChangeOf, pluralOf, ViewEntry } from './store/view-entry.ts';

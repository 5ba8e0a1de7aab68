// The actor runtime: mailboxes, commits, request outcomes, shards, the store and timers. README.md has its map.
export { commit } from './activation/commit.ts';
export { OutsideWriter } from './activation/outside-writer.ts';
export { storedRefusal } from './activation/repeated-requests.ts';
export type {
  ActorEffect,
  ActorHandle,
  Behavior,
  CommitListener,
  Decider,
  Decision,
  Release,
  RunningWork,
} from './behavior.ts';
export { ANNOUNCE, cloudEvent, factName } from './facts/facts.ts';
export { checkedFactRetention, factSettingIn, factsIn, saveFactSetting } from './facts/stored-facts.ts';
export { HeldMessages, REPLY_MS } from './held-messages.ts';
export { type DeliveryResult, isOvertaken, NAMED, senderOf, stampOf, UNSTORED } from './ledger/deliveries.ts';
export {
  DEFAULT_KEY_RETENTION,
  OUTCOME_WINDOW_MS,
  outcomesAtRevision,
  smallestOutcomes,
} from './ledger/outcomes.ts';
export type { Completion, PendingRequest } from './ledger/pending.ts';
export type { KeyRetention } from './ledger/receipts.ts';
export { digestOfJson } from './ledger/request-shape.ts';
export { type ActorLimits, DEFAULT_LIMITS, RUNTIME_LIMITS, type RuntimeLimits } from './limits.ts';
export {
  type ActorEvent,
  type ActorMessage,
  type ActorReply,
  actorMovedError,
  CREATE,
  commitFailedError,
  DEADLINE,
  DELETE,
  EFFECT_FAILED,
  FORGET,
  hasKey,
  hostMessage,
  messageIdOf,
  type Origin,
  originOf,
  PROGRESS,
  parseNumberHeader,
  parseOptionsHeader,
  REFUSED,
  requestIdentityOf,
  respond,
  type StreamOrigin,
  UPGRADE,
  VERBS,
  type Verb,
  verbOf,
  WAKE,
} from './message.ts';
export { Runtime } from './runtime.ts';
export { ACK_DELAY_MS } from './sharding/ack-queue.ts';
export { heartbeatIn, releaseFields, releaseOf } from './sharding/heartbeat.ts';
export type { NodeAuthorizer } from './sharding/mailbox-listener.ts';
export { preferredHost } from './sharding/owners.ts';
export type { OldestRelease } from './sharding/peer-releases.ts';
export { ReplicaMail } from './sharding/replica-mail.ts';
export { type ActorResponse, Router, type Sender } from './sharding/router.ts';
export { hasHost } from './sharding/shard-groups.ts';
export { isHostResponding, untilNameIsFree } from './sharding/unique-name.ts';
export { OUTSIDE_WRITE } from './sharding/unseen-writes.ts';
export { Waker } from './sharding/waker.ts';
export { backlogLimits, type PastChange } from './store/backlog.ts';
export {
  followEntries,
  headersAfter,
  MANY_WATCHES,
  readEntries,
  untilCurrent,
} from './store/bucket-reads.ts';
export { type ClusterSettings, ensureCluster } from './store/cluster-record.ts';
export { CompactedLog, type LogEvent } from './store/compacted-log.ts';
export { MARK_KEY, markIn, readCompactedAt, readMark } from './store/compaction-mark.ts';
export { Compactor } from './store/compactor.ts';
export { epochIn, epochStartMs, nextEpoch, withEpoch } from './store/epoch.ts';
export { type Erasure, eraseEntries } from './store/erasure.ts';
export type { Follower } from './store/followers.ts';
export { succeedsWithin, throwNoLeader } from './store/freshness.ts';
export { allowsSelection, hostView } from './store/host-view.ts';
export type { IdleSummaryJson } from './store/idle-totals.ts';
export { readCheckpoint } from './store/index-checkpoint.ts';
export { IndexReader } from './store/index-reader.ts';
export {
  decodeTerms,
  GC_TERM,
  type IndexRules,
  STUCK_TERM,
  WAKE_TERM,
  wakeTerms,
} from './store/index-terms.ts';
export { lacksInputs, upgradable, withInputs, withPages } from './store/input-pages.ts';
export { KeySearch } from './store/key-search.ts';
export { isLargeByHeaders, SNAPSHOT_LIMITS } from './store/kind-size.ts';
export {
  type CommittedLog,
  committedLog,
  currentLog,
  EMPTY_LOG,
  LOG_BLOCK,
  lastOfPage,
  lastPaged,
  writePages,
} from './store/log-pages.ts';
export { readLog } from './store/log-reader.ts';
export { lastRemovable, removeLog, removePages, removePagesOf } from './store/log-removal.ts';
export {
  type LogPage,
  positionsOf,
  type StoredLog,
  slotIn,
  slotsOf,
  withFirst,
  withLast,
} from './store/log-runs.ts';
export type { Move } from './store/moves.ts';
export { objectBucket } from './store/object-bucket.ts';
export { isLogKey, ownerOfPage, pageKindOf } from './store/pages.ts';
export {
  deletePlainRecord,
  listPlainRecords,
  plainRecord,
  readPlainRecord,
  updatePlainRecord,
  writePlainRecord,
} from './store/plain-records.ts';
export { RecentCache } from './store/recent.ts';
export {
  type ActorRecord,
  type ActorState,
  type BeforeFailure,
  type Call,
  type CallLabel,
  type CallLog,
  type CallNotes,
  type Cause,
  type CommittedFact,
  type DeferredEvent,
  decodeRecord,
  decodeTombstone,
  type EventMessage,
  encodeRecord,
  encodeTombstone,
  type FailedMachine,
  type FailedRun,
  isErasure,
  isPending,
  KEPT_KEY,
  type KeptValue,
  type LateCall,
  type LoadedRecord,
  type NewMessage,
  type ObjectIn,
  type OutboxMessage,
  objectRevisionOf,
  type Publication,
  type Quarantine,
  type RecordOf,
  type Ref,
  type Restarts,
  recordIn,
  type StoredCauses,
  type StoredChild,
  type StoredFailure,
  type StoredMachine,
  type StoredOutbox,
  type StoredSnapshot,
  type StoredTimer,
  type StuckCause,
  type StuckSource,
  type Visits,
} from './store/record.ts';
export { renameFields } from './store/rename-fields.ts';
export {
  checkedRetention,
  clusterId,
  DEFAULT_RETENTION,
  type FactSetting,
  MIN_RETENTION,
  type Retention,
  retentionIn,
} from './store/retention.ts';
export type { MachineShape, Shape } from './store/shape.ts';
export { ShapeSamples } from './store/shape-samples.ts';
export {
  inputPagesOf,
  type LargeInput,
  type SharedForm,
  type Tags,
} from './store/shared-values.ts';
export { CLEANER_LIMITS, toleratedRemovals } from './store/store-age.ts';
export {
  ownerOfPosition,
  POSITION_KIND,
  POSITIONS,
  positionId,
  positionRecord,
  type StreamPosition,
} from './store/stream-positions.ts';
export {
  downgradeRecord,
  inNewestVersion,
  newestVersion,
  oldestVersion,
  type RecordCodec,
  type RecordPacking,
  type RecordUpgrade,
  upgradeRecord,
  upOnly,
  versionOf,
} from './store/versions.ts';
export { View } from './store/view.ts';
export { type Change, type EntryOf, isChangeOf, pluralOf, ViewEntry } from './store/view-entry.ts';
export { WriteFailures } from './store/write-failures.ts';
export { ActorCounts } from './telemetry/actor-counts.ts';
export { actorAttributes, objectAttributes, stateName } from './telemetry/actor-spans.ts';
export { MessageLog } from './telemetry/message-log.ts';
export { isClockAhead, localDeadlines } from './timers/clock-skew.ts';
export { OUTBOX_DUE } from './timers/deadlines.ts';

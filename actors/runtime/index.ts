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
export { digestOfJson, digestOfWrite } from './ledger/request-shape.ts';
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
export { heartbeatIn, releaseOf } from './sharding/heartbeat.ts';
export type { NodeAuthorizer } from './sharding/mailbox-listener.ts';
export { preferredHost } from './sharding/owners.ts';
export type { OldestRelease } from './sharding/peer-releases.ts';
export { ReplicaMail } from './sharding/replica-mail.ts';
export { type ActorResponse, Router, type Sender } from './sharding/router.ts';
export { hasHost } from './sharding/shard-groups.ts';
export { isHostResponding, untilNameIsFree } from './sharding/unique-name.ts';
export { OUTSIDE_WRITE } from './sharding/unseen-writes.ts';
export { Waker } from './sharding/waker.ts';
export {
  followEntries,
  headersAfter,
  MANY_WATCHES,
  readEntries,
  untilCurrent,
} from './store/bucket-reads.ts';
export { MARK_KEY, markIn, readCompactedAt, readMark } from './store/compaction/compaction-mark.ts';
export { Compactor } from './store/compaction/compactor.ts';
export { type Erasure, eraseEntries } from './store/compaction/erasure.ts';
export {
  checkedRetention,
  clusterId,
  DEFAULT_RETENTION,
  type FactSetting,
  MIN_RETENTION,
  type Retention,
  retentionIn,
} from './store/compaction/retention.ts';
export { CLEANER_LIMITS, toleratedRemovals } from './store/compaction/store-age.ts';
export { epochIn, epochStartMs, nextEpoch, withEpoch } from './store/epoch.ts';
export { readCheckpoint } from './store/index/index-checkpoint.ts';
export { IndexReader } from './store/index/index-reader.ts';
export {
  decodeTerms,
  GC_TERM,
  type IndexRules,
  STUCK_TERM,
  WAKE_TERM,
  wakeTerms,
} from './store/index/index-terms.ts';
export { KeySearch } from './store/index/key-search.ts';
export { ShapeSamples } from './store/index/shape-samples.ts';
export { objectBucket } from './store/object-bucket.ts';
export { lacksInputs, upgradable, withInputs, withPages } from './store/pages/input-pages.ts';
export {
  type CommittedLog,
  committedLog,
  currentLog,
  EMPTY_LOG,
  LOG_BLOCK,
  lastOfPage,
  lastPaged,
  writePages,
} from './store/pages/log-pages.ts';
export { readLog } from './store/pages/log-reader.ts';
export { lastRemovable, removeLog, removePages, removePagesOf } from './store/pages/log-removal.ts';
export {
  type LogPage,
  positionsOf,
  type StoredLog,
  slotIn,
  slotsOf,
  withFirst,
  withLast,
} from './store/pages/log-runs.ts';
export { isLogKey, ownerOfPage, pageKindOf } from './store/pages/pages.ts';
export { RecentCache } from './store/recent.ts';
export { type ClusterSettings, ensureCluster } from './store/record/cluster-record.ts';
export {
  deletePlainRecord,
  listPlainRecords,
  plainRecord,
  readPlainRecord,
  updatePlainRecord,
  writePlainRecord,
} from './store/record/plain-records.ts';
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
  decodeEntry,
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
} from './store/record/record.ts';
export type { MachineShape, Shape } from './store/record/shape.ts';
export {
  inputPagesOf,
  type LargeInput,
  type SharedForm,
  type Tags,
} from './store/record/shared-values.ts';
export {
  ownerOfPosition,
  POSITION_KIND,
  POSITIONS,
  positionId,
  positionRecord,
  type StreamPosition,
} from './store/record/stream-positions.ts';
export {
  downgradeRecord,
  inNewestVersion,
  newestVersion,
  oldestVersion,
  type RecordCodec,
  type RecordPacking,
  type RecordUpgrade,
  upgradeRecord,
  versionOf,
} from './store/record/versions.ts';
export { backlogLimits, type PastChange } from './store/view/backlog.ts';
export { CompactedLog, type LogEvent } from './store/view/compacted-log.ts';
export type { Follower } from './store/view/followers.ts';
export { succeedsWithin, throwNoLeader } from './store/view/freshness.ts';
export { allowsSelection, hostView } from './store/view/host-view.ts';
export type { IdleSummaryJson } from './store/view/idle-totals.ts';
export { isLargeByHeaders, SNAPSHOT_LIMITS } from './store/view/kind-size.ts';
export type { Move } from './store/view/moves.ts';
export { View } from './store/view/view.ts';
export { type Change, type EntryOf, isChangeOf, pluralOf, ViewEntry } from './store/view/view-entry.ts';
export { WriteFailures } from './store/write-failures.ts';
export { ActorCounts } from './telemetry/actor-counts.ts';
export { actorAttributes, objectAttributes, stateName } from './telemetry/actor-spans.ts';
export { MessageLog } from './telemetry/message-log.ts';
export { isClockAhead, localDeadlines } from './timers/clock-skew.ts';
export { OUTBOX_DUE } from './timers/deadlines.ts';

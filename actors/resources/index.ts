// Kubernetes' objects on top of the runtime: verbs, admission, watches, reconciles and Events. README.md has the map.

export { decodeMutated, type PendingRequest, runPhase } from './admission/chain.ts';
export { checkCreation } from './admission/creation.ts';
export { findObject, forbidden } from './admission/objects.ts';
export { paced } from './admission/pacing.ts';
export { matchesCriteria, parseListCriteria } from './api/listing.ts';
export { generatedName } from './api/naming.ts';
export { MAX_EVENT_BATCH } from './api/node-events.ts';
export type { ClusterNetworks, ClusterShape } from './api/node-request-handler.ts';
export { encodeContinueToken, parseContinueToken } from './api/paging.ts';
export { finalizeRefusal } from './api/refusals.ts';
export type { ObservedRequest, RequestObserverHost } from './api/request-observer.ts';
export { apiOptionsOf, READ_VERBS, streamErrorHeaders } from './api/requests.ts';
export { replicasPatch, scaleOf } from './api/scale.ts';
export { selectEntries } from './api/selection.ts';
export { BATCH_BYTES, fanOutPauseMs } from './api/watch-events.ts';
export { withJsonBody, withPacedJsonBody } from './api/yaml-body.ts';
export {
  type Admission,
  type AdmissionHost,
  type AdmissionPlugin,
  type AdmissionRequest,
  WEBHOOK_ORDER,
} from './definition/admission.ts';
export {
  type ActorContext,
  type ActorDefinition,
  admissionOf,
  type ControllerKind,
  type DurableKind,
  defineActor,
  type KindVerb,
  type VerbHost,
  type WriteSubresource,
} from './definition/definition.ts';
export type { NodeApiRequest, NodeRules } from './definition/node-rules.ts';
export type { Observe, ObserveScope, SharedRule } from './definition/observation.ts';
export type {
  MappedWatch,
  Notify,
  ObjectName,
  Owns,
  ReferenceWatch,
  SelectorWatch,
  SourceHost,
  SourceWatch,
  Watch,
} from './definition/watch.ts';
export type { InvolvedObject } from './events/event-correlator.ts';
export { EventRecorder, type EventSink, type EventWrite } from './events/event-recorder.ts';
export { deadLetterExpiries } from './failure-metrics.ts';
export { FactRelay } from './history/fact-relay.ts';
export { firstMoves, readMoved } from './history/moved-values.ts';
export { checkNotBefore, isFormerDeletion, namespaceStart } from './history/namespace-start.ts';
export { readStorePage } from './history/store-page.ts';
export { Host } from './host.ts';
export { type OpenBuckets, type OpenBucketsOptions, openBuckets } from './host-buckets.ts';
export { hostFamilies, serveHostMetrics } from './host-metrics.ts';
export type { HostOptions } from './host-options.ts';
export { isCollected } from './index-rules.ts';
export { statechartOf } from './inspect/statechart.ts';
export { checkDroppedKinds } from './kinds/check-kinds.ts';
export { checkRelease } from './kinds/check-release.ts';
export { defaultObjects } from './kinds/default-objects.ts';
export { defineKind, type EffectsOf, type KindOptions } from './kinds/define-kind.ts';
export { type DerivedStates, derivedStates } from './kinds/derived-states.ts';
export {
  type ActionOf,
  builtInTypes,
  deleteSelf,
  eventOf,
  type KernelEvent,
  kernelEffect,
  kernelEffects,
  type MachineEvent,
  type MachineTypes,
  machineTypes,
  ownEffect,
  type RelatedChanged,
  type StampedEvent,
  type Unstamped,
  type WithContext,
} from './kinds/machine-types.ts';
export { KIND_OPTIONS } from './kinds/option-table.ts';
export { passiveActor, passiveMachine } from './kinds/passive.ts';
export type { UserAdmission, UserAdmissionRequest } from './kinds/user-admission.ts';
export { HANDLERS } from './kinds/user-kind.ts';
export type { ObjectOf, UserKindOptions, UserState, UserWatch } from './kinds/user-options.ts';
export type { UserScope } from './kinds/user-scope.ts';
export { KERNEL_LIMITS, type LimitOverrides, resolveLimits } from './limits.ts';
export { type Condition, conditionOf, conditionText, isUnmet } from './operations/condition.ts';
export { receiverOf } from './operations/letter-receiver.ts';
export { hasHandlers } from './operations/operated-record.ts';
export {
  failureOfRefusal,
  isRefusedChange,
  projectionId,
  type RefusedChange,
  type RefusedChanges,
  readRefusals,
  updateRefusals,
} from './operations/refused-changes.ts';
export { readModel } from './reconcile/read-model.ts';
export { POSTPONE_MS } from './reconcile/reconciler.ts';
export { ownedKinds, reconciledKinds, watchedKinds } from './reconcile/related-kinds.ts';
export { controlledEntries } from './reconcile/relations.ts';
export { namespaceIndex, summarize, ViewIndex } from './reconcile/view-index.ts';
export { type Processed, WorkQueue } from './reconcile/work-queue.ts';
export {
  createObject,
  type DependentsOutdated,
  deleteObject,
  outdated,
  patchMetadata,
  type Write,
  writeObjects,
} from './reconcile/writes.ts';
export { servedKind, unknownKind } from './registry/discovery.ts';
export { checkHosted } from './registry/hosted-kinds.ts';
export { Registry } from './registry/registry.ts';
export { withStoredParts } from './upgrades/shown-records.ts';
export { applyDocument, asApplied } from './verbs/merge.ts';
export { withImpliedManager } from './verbs/ownership/update.ts';
export { checkKindSize, MAX_OBJECT_BYTES } from './verbs/sizes.ts';
export { statusPartOf } from './verbs/status-writes.ts';
export { checkDepth, PROPAGATION } from './verbs/verbs.ts';

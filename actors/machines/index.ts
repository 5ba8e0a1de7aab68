// xstate machines as actors: their steps, effects, invocations, outboxes and upgrades. README.md has the map.
import './xstate/compatibility.ts';

export { controller } from './controller.ts';
export {
  accepted,
  CHILD_QUARANTINED,
  noChange,
  RECONCILE,
  storing,
  withoutDeadline,
} from './decisions/decide.ts';
export { isUserEvent } from './decisions/decide-durable.ts';
export { repairableWork } from './decisions/decide-repair.ts';
export { sortOfMethod } from './decisions/observed-calls.ts';
export { isQuery, noteOfCall, replyToWait } from './decisions/replies.ts';
export {
  type MachineDecider,
  type ObjectWrite,
  runStages,
  type Stage,
  type Turn,
} from './decisions/turn.ts';
export type { CallObserver, ObservedEnd, ObservedStart } from './definition/call-observer.ts';
export {
  asDurable,
  type ControllerDefinition,
  type DurableDefinition,
  type DurableOwner,
  type EffectScope,
  type EventDetails,
  isDurable,
  type MachineHost,
  type PerformEffect,
} from './definition/definition.ts';
export { type InvocationOptions, invocationLimitsOf } from './definition/invocation-limits.ts';
export { dataUseOf } from './definition/kind-functions.ts';
export { type LifecycleOptions, lifecycleOf } from './definition/lifecycle-options.ts';
export type { CallNote, HandlerMessages, OutboxFailed } from './definition/outbox-protocol.ts';
export {
  checkedSubscriptions,
  consumerOf,
  consumerPrefixOf,
  type StreamMessage,
  type StreamSubscription,
} from './definition/subscription.ts';
export { durableMachine } from './durable-machine.ts';
export { unpackEvent } from './failures/dead-letters.ts';
export { CALL_ACTIONS } from './handlers/call-actions.ts';
export { failureOf, isSendPending, replyToCallWait } from './handlers/call-outcomes.ts';
export { hasLostState, type RunStart } from './handlers/failed-runs.ts';
export { PartlyApplied, partlyAppliedIn } from './handlers/forced-deletion.ts';
export { storedWorkFor } from './handlers/stored-work.ts';
export { checkTimersOfState } from './handlers/timed-calls.ts';
export { purposeOfTimer } from './handlers/timer-names.ts';
export { scopeOfInvocation, startOfInvocation } from './invocations/live-actor.ts';
export { type Invocation, invocationOf, policyOf, type RetryPolicy, withRetry } from './invocations/retry.ts';
export { finishedWorkName } from './invocations/work.ts';
export { scheduledEvent, scheduleEvents } from './lifecycle/kernel-timers.ts';
export { isOutdated, releaseDigest } from './lifecycle/release.ts';
export { shapeText } from './lifecycle/shape-text.ts';
export { machineSources, sourceDigest } from './lifecycle/source-digest.ts';
export { upgradeStep } from './lifecycle/upgrade-record.ts';
export { canUpgradeAll } from './lifecycle/upgrade-shape.ts';
export { defineLog, type Log } from './log/define-log.ts';
export { type ActorTarget, actorOf, defer, isRefuseAction, publish, refuse } from './outbox/actions.ts';
export { type AskInput, askActor } from './outbox/ask-actor.ts';
export { watchAwait } from './outbox/call-notes.ts';
export { CallSends } from './outbox/call-sends.ts';
export type { StreamFitness } from './outbox/destinations.ts';
export { messagesOfInvocation } from './outbox/handler-messages.ts';
export { isFromStream, republish } from './outbox/publisher.ts';
export { targetOf } from './outbox/targets.ts';
export { READ } from './outbox/transport.ts';
export { startPresence } from './presence/presence.ts';
export {
  type CallEnd,
  type CallEvent,
  type CallResult,
  HANDLER,
  type HandlerSend,
  type HandlersContext,
  type HandlersDefinition,
  IDLE,
  internalMethodText,
  isInternalMethod,
  type MutationEnd,
  type MutationRun,
  NAMED_TIMER,
  RETURNED,
  Refusal,
  type Returned,
  RUNNING,
  runningCallOf,
  type TimerChange,
  withNewFields,
} from './record/stored-call.ts';
export { deferralError, hasOption, IS_OLDEST, isDeferral, RECALL } from './record/stored-deferred.ts';
export {
  appendedBytes,
  appending,
  checkAppendedBytes,
  type LogChange,
  type LogTrim,
  trimming,
} from './record/stored-log.ts';
export {
  digestIfIdle,
  hasFailed,
  type MachineRecord,
  messageOf,
  needsActivation,
  outboxOf,
  resultOf,
  type State,
  stateOf,
  timerEventType,
  wantedInvocations,
  withFields,
} from './record/stored-machine.ts';
export { isPresenceEvent, membersOf, type PresenceEvents } from './record/stored-members.ts';
export { bytesOf } from './record/stored-outbox.ts';
export { withCondition } from './record/stored-stuck.ts';
export { releasesIn } from './releases/kind-releases.ts';
export { followRollbacks, withMoves } from './releases/rollback.ts';
export type { Rerouted, RerouteRequest } from './subscriptions/rerouting.ts';
export { checkSubscriptions, isCatchingUp, startSubscriptions } from './subscriptions/subscriber.ts';
export { DataSchema, Misfit, UNDECLARED } from './upgrades/data-schema.ts';
export {
  DeclaredFields,
  type Field,
  fieldAt,
  type Holder,
  isMissing,
  MAX_PATH_BYTES,
  OPEN,
  typeOfValue,
  valueIn,
} from './upgrades/declared-fields.ts';
export { withNestedFields } from './upgrades/initial-context.ts';
export { keepingValues } from './upgrades/kept-values.ts';
export { outlineOf } from './upgrades/outline.ts';
export { unmatchedInvokes } from './upgrades/possible-states.ts';
export { checkPlaceholders, PLACEHOLDER } from './upgrades/printed-upgrades.ts';
export { renameInvokes, renameTimers } from './upgrades/rename-invokes.ts';
export { renameStates } from './upgrades/rename-states.ts';
export {
  checkNames,
  type Divergence,
  divergences,
  firstDifference,
  namesOf,
  UPGRADE_NAME,
} from './upgrades/upgrade-names.ts';
export { reachableStates } from './visits/reachable.ts';
export { checkUntil, reachedIn } from './visits/visits.ts';
export { counted, storedWaits } from './waits/stored-waits.ts';
export { failedRunIn, uidFrom } from './xstate/causes.ts';
export { type Charts, describes, type Microstep, nodesOf } from './xstate/charts.ts';
export { UpgradeNeeded, unknownState } from './xstate/declarations.ts';
export { DELETE_SELF, effect } from './xstate/declared-effects.ts';
export { handlersOf, REPLY, STREAMS, transitionTypes, WRITES } from './xstate/handlers.ts';
export { invokesOf, isRetryMachine } from './xstate/invoke-identity.ts';
export { fromJson, NotJsonError, readStored, refOf, showStored, toJson } from './xstate/json.ts';
export { type Layout, PLAIN_LAYOUT, SPEC_LAYOUT } from './xstate/layout.ts';
export { type Effect, Stepper } from './xstate/step.ts';
export { asCaller, callerOf, stepCaller } from './xstate/step-caller.ts';
export { stepTime } from './xstate/step-time.ts';
export { prepareMachine } from './xstate/user-machine.ts';

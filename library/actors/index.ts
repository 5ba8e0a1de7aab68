// The public exports of `troupe/actors`: durable state machines on NATS, without a cluster.

export {
  type ActorTarget,
  type AskInput,
  actorOf,
  askActor,
  defer,
  defineLog,
  type Invocation,
  invocationOf,
  type Log,
  type OutboxFailed,
  publish,
  type RetryPolicy,
  refuse,
  renameInvokes,
  renameStates,
  renameTimers,
  type StreamMessage,
  type StreamSubscription,
  stepCaller,
  stepTime,
  withRetry,
} from '../../actors/machines/index.ts';
export {
  type ActorDefinition,
  deleteSelf,
  type ObjectOf,
  type UserKindOptions,
  type UserScope,
} from '../../actors/resources/index.ts';
export type { ActorLimits, Publication, RecordUpgrade } from '../../actors/runtime/index.ts';
export type { ActorSelector, ActorSet, BulkOptions } from '../../client/actor-set.ts';
export type { BulkProgress } from '../../client/bulk-operations.ts';
export type { ActorDiagnosis, ActorFinding } from '../../client/diagnosis.ts';
export type { Failure, FailuresOptions } from '../../client/failures.ts';
export type { ActorRef, TypedKind } from '../../client/handle.ts';
export type { ActorAddress } from '../../messaging/actor-address.ts';
export type { LogQuery, LogRange } from '../../messaging/actor-log.ts';
export type { ErrorSource } from '../../messaging/error-hook.ts';
export { idOf } from '../../schemas/custom/actor-name.ts';
export { ERRORS, type ErrorCode, TroupeError } from '../../schemas/errors.ts';
export { defineKind } from '../definitions.ts';
export type { Handler } from '../http/handler.ts';
export { toNodeListener } from '../http/node-adapter.ts';
export type { Access, HandlerLimits, HandlerOptions } from '../http/options.ts';
export type { Logger } from '../logger.ts';
export { type Progress, progressOf } from '../progress/writer.ts';
export type { Projection } from '../projection/projection.ts';
export type { ActorChange, ProjectionOptions, ProjectionStatus } from '../projection/types.ts';
export type { App } from './app.ts';
export {
  type CallOptions,
  defineHandlers,
  type HandlersKind,
} from './handlers/define-handlers.ts';
export type { HandlersOptions } from './handlers/options.ts';
export type {
  HandlerContext,
  HandlerScope,
  MutationScope,
  QueryContext,
  RefusedSend,
  Refusing,
  Timing,
} from './handlers/types.ts';
export { upgradeState } from './handlers/upgrade-state.ts';
export type { ConnectAppOptions, ServeLimits, ServeOptions } from './options.ts';
export { connectApp, serve } from './serve.ts';
export type { Health } from './tier.ts';

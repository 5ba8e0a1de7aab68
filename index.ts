// The public exports of the library.

export type { AuditEvent } from './actors/access/audit/event.ts';
export type { AuditPolicy } from './actors/access/audit/policy.ts';
export type { RunningHost, StartHostOptions } from './actors/host.ts';
export {
  type ActorTarget,
  type AskInput,
  actorOf,
  askActor,
  defer,
  defineLog,
  type EffectScope,
  effect,
  type Invocation,
  invocationOf,
  type Log,
  type OutboxFailed,
  type PerformEffect,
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
} from './actors/machines/index.ts';
export type { Agent, AgentOptions } from './actors/node/agent/agent.ts';
export {
  type ActorDefinition,
  type Admission,
  type AdmissionRequest,
  deleteSelf,
  eventOf,
  type KernelEvent,
  kernelEffects,
  type MachineEvent,
  type MachineTypes,
  machineTypes,
  type ObjectOf,
  type RelatedChanged,
  type UserAdmission,
  type UserAdmissionRequest,
  type UserKindOptions,
  type UserScope,
  type UserWatch,
} from './actors/resources/index.ts';
export type { ActorLimits, Publication, RecordUpgrade, Retention } from './actors/runtime/index.ts';
export * as toolkit from './actors/workload/toolkit.ts';
export type { ActorSelector, ActorSet, BulkOptions } from './client/actor-set.ts';
export type { BulkProgress } from './client/bulk-operations.ts';
export type { ActorDiagnosis, ActorFinding } from './client/diagnosis.ts';
export type { Failure, FailuresOptions } from './client/failures.ts';
export type { ActorRef, TypedKind } from './client/handle.ts';
export {
  Client,
  type RemoteConnection,
  type RemoteInput,
  type RemoteProcess,
} from './client/index.ts';
export type * from './client/kind-types.ts';
export type { ObjectRef } from './client/object-ref.ts';
export type { RefOf, Resource, ResourceOptions } from './client/resource.ts';
export { CommandTimeoutError } from './client/run.ts';
export type * from './client/types.ts';
export type { AuditOptions } from './daemon/audit/options.ts';
export {
  connectNats,
  memoryNetwork,
  simulatedDrivers,
  startAgent,
  startHost,
  startNatsServer,
  startSimulatedNode,
  systemClock,
} from './library/building-blocks.ts';
export {
  type CloseOptions,
  Cluster,
  type ClusterOptions,
  type NatsTarget,
  type NodeSettings,
  startCluster,
} from './library/cluster.ts';
export type { ActiveFault, ClusterFaults } from './library/cluster-faults.ts';
export type { ClusterStreams } from './library/cluster-streams.ts';
export { type ConnectOptions, connect, type HostKindsOptions, hostKinds } from './library/connect.ts';
export type { Dashboard, DashboardClient, DashboardOptions } from './library/dashboard-client.ts';
export { defineActor, defineKind } from './library/definitions.ts';
export type { Logger } from './library/logger.ts';
export type { SimulatedNodeOptions } from './library/simulated-node.ts';
export type { ActorAddress } from './messaging/actor-address.ts';
export type { LogQuery, LogRange } from './messaging/actor-log.ts';
export { ManualClock, seededRandom } from './messaging/memory/index.ts';
export type { Bus, Clock, Random, Store, Trace, World } from './messaging/ports.ts';
export { silentTrace, systemRandom } from './messaging/system/index.ts';
export { idOf } from './schemas/custom/actor-name.ts';
export { ERRORS, type ErrorCode, type Status, TroupeError } from './schemas/errors.ts';
export type { KubeObject, ObjectMeta } from './schemas/object.ts';
export type { PlacementReport } from './schemas/placement-report.ts';
export type { Pod } from './schemas/pod/kind.ts';
export type { MetricsList, NodeMetrics, PodMetrics } from './schemas/usage.ts';

// The dashboard's data source: a cluster, or the recording of a simulation.
import type { LogRange } from '../../messaging/actor-log.ts';
import type { ActorInspection } from '../../messaging/inspection.ts';
import type { RecordedCalls } from '../../messaging/recorded-call.ts';
import type { Kind } from '../../schemas/kind.ts';
import type { KindTable } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { PlacementReport } from '../../schemas/placement-report.ts';
import type { PodMetrics } from '../../schemas/usage.ts';
import type {
  ActorFailures,
  ActorHistory,
  DeletedPods,
  EventList,
  EventRow,
  FailureReport,
  OperationRow,
  SessionInfo,
  Snapshot,
  TablePage,
  TableQuery,
  Update,
} from '../model/protocol.ts';

export interface FoundObject {
  readonly object: KubeObject;
  readonly kind: Kind;
  readonly kinds: KindTable;
  /** The time at which the object was like this. */
  readonly nowMs?: number;
}

/**
 * An empty namespace means all namespaces. Every method can throw a TroupeError, such as `FORBIDDEN` or `NOT_FOUND`.
 */
export interface Source {
  session(): Promise<SessionInfo>;
  /** Changes are merged until the next update is requested. */
  follow(namespace: string, signal: AbortSignal): AsyncIterable<Update>;
  snapshot(namespace: string, atMs: number): Promise<Snapshot>;
  /** The start of the retained history. */
  oldestMs(namespace: string): Promise<number>;
  object(key: string, atMs: number | undefined): Promise<FoundObject>;
  inspect(key: string): Promise<ActorInspection>;
  history(key: string): Promise<ActorHistory>;
  /** The keys of an object's descendants before its last update. They may have been deleted since. */
  descendantsBeforeUpdate(key: string): Promise<string[]>;
  events(key: string): Promise<EventRow[]>;
  logs(key: string, container: string | undefined, isPrevious: boolean): Promise<string>;
  why(key: string): Promise<PlacementReport>;
  /** Absent in a replay, as are the other optional methods. */
  failures?(namespace: string): Promise<FailureReport>;
  allEvents?(namespace: string, isWarningsOnly: boolean): Promise<EventList>;
  /** `uid` selects the pod whose last lines are shown. */
  deletedPods?(key: string, uid: string | undefined): Promise<DeletedPods>;
  usage?(key: string): Promise<PodMetrics['containers']>;
  traffic?(key: string): Promise<Pick<PodMetrics, 'nats'>>;
  operations?(namespace: string): Promise<OperationRow[]>;
  /** The cause of a dead letter that is addressed to a user's actor, if there is one. */
  deadLetter?(key: string): Promise<ActorFailures>;
  /** The newest entries of the log of a user's actor, or those before a position. */
  log?(key: string, before: number | undefined): Promise<LogRange>;
  /** Makes the hosts record the calls of handlers for a while. An open page repeats it. */
  recordCalls?(namespace: string): Promise<object>;
  calls?(key: string): Promise<RecordedCalls>;
  table?(query: TableQuery): Promise<TablePage>;
  /** By name, the allowed requests that change something. */
  readonly writes?: ReadonlyMap<string, Write>;
}

export type Write = (params: URLSearchParams, body: unknown) => Promise<unknown>;

// The result of one run of a scenario, as plain JSON. Times are milliseconds since the start of the fault phase.
import type { KubeObject } from '../../schemas/object.ts';
import type { Scenario } from '../scenarios/scenario.ts';

export type Seed = number | string;

export interface Span {
  readonly startMs: number;
  readonly endMs: number;
}

/** The result of one fault or user step. */
export interface StepResult {
  /** Unique in the run: `stepId`, with a suffix such as `#2` if a `random` group drew the step. */
  readonly id: string;
  /** The step's path in the scenario. */
  readonly stepId: string;
  readonly type: string;
  readonly name?: string;
  readonly isFault: boolean;
  /** When the step was active, per target. Empty if it found no target or the run ended before it. */
  readonly spans: readonly (Span & { readonly target?: string })[];
  /** When a fault was in force on its last target, if that was later than the start of its span. */
  readonly injectedAtMs?: number;
  /** The number of nodes, pods, messages, probes and so on that it affected. */
  readonly hits: number;
  /** `hits` by affected target, such as `{ n2: 1 }` or `{ 'beat messages': 31 }`. */
  readonly hitCounts: Readonly<Record<string, number>>;
  /** Why a step had no effect, if it knows, such as an event that its actor did not handle. */
  readonly noEffect?: string;
}

export interface Violation {
  /**
   * The path of a built-in invariant or of a step that timed out, the name of a user's invariant, or `setup` if the
   * manifests never settled.
   */
  readonly id: string;
  /** The invariant's name, or else its type. */
  readonly invariant: string;
  /** The subject of the violation, such as a Service. Failures with the same `id` and `subject` are grouped. */
  readonly subject: string;
  readonly message: string;
  /** When the condition became false. */
  readonly sinceMs: number;
  readonly atMs: number;
  /** The objects involved, such as `Pod default/web`. */
  readonly related: readonly string[];
  /** The root cause, if one of those objects has a failure. */
  readonly cause?: string;
  readonly details?: ViolationDetails;
  /** What the option `accept` calls it. Without a name, it cannot be accepted. */
  readonly name?: string;
}

/** A finding or a gap of a run. */
export interface RunProblem {
  readonly type: string;
  /** One line. For a gap, it also says what to change. */
  readonly message: string;
  /** What the option `accept` calls it. Without a name, it cannot be accepted. */
  readonly name?: string;
  readonly details?: readonly string[];
  /** For a finding: `strict: false` makes it a warning, as it does every gap. */
  readonly needsStrict?: boolean;
}

/** Why a step has failed, for programs. */
export interface ViolationDetails {
  /** The step has waited until its timeout. */
  readonly isTimeout?: boolean;
  /** The subject is a hook of a release. */
  readonly isHook?: boolean;
  /** Why a release could not write the subject. `OwnedByHook`: an earlier release created it as a hook. */
  readonly refusal?: 'HookExists' | 'OwnedByHook' | 'ImmutableField' | 'WebhookFailed' | 'Other';
  /** The path of the immutable field, if the API names it. */
  readonly field?: string;
}

/** `NotServing`: the pod's status is Ready, but its containers are dead, unreachable or still starting. */
export type PodState =
  | 'Pending'
  | 'NotReady'
  | 'Ready'
  | 'NotServing'
  | 'Terminating'
  | 'Succeeded'
  | 'Failed';

/** A `lost` write was acknowledged, and is absent. An `unknown` one failed or timed out. */
export type WriteOutcome = 'acknowledged' | 'unknown' | 'lost' | 'duplicated' | 'never-sent';

/** The latencies are those of acknowledged requests. */
export interface LoadMeasurement {
  readonly requests: number;
  /** The requests that failed or timed out. */
  readonly failed: number;
  readonly longestOutageMs: number;
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  /** The highest latency in each part of the run. */
  readonly latency: readonly (Span & { readonly maxMs: number })[];
}

/** An `unanswered` run timed out, or threw a network error or a `NoAnswerError`. */
export type CheckOutcome = 'held' | 'broken' | 'unanswered';

export interface CheckResult {
  readonly name: string;
  /** Each span holds consecutive runs with the same outcome. */
  readonly spans: readonly (Span & { readonly outcome: CheckOutcome; readonly count: number })[];
  /** Why the check has failed. */
  readonly error?: string;
  /** The error of the last run that did not answer. */
  readonly lastError?: string;
}

export interface RunTimeline {
  readonly pods: readonly {
    /** `namespace/name`. A pod that is created again has another row. */
    readonly pod: string;
    readonly node?: string;
    readonly spans: readonly (Span & { readonly state: PodState })[];
  }[];
  readonly services: readonly {
    readonly service: string;
    readonly spans: readonly (Span & { readonly available: boolean })[];
  }[];
  /** The writes that a test has checked. Each span holds consecutive writes with the same outcome. */
  readonly writes?: readonly {
    readonly name: string;
    readonly spans: readonly (Span & { readonly outcome: WriteOutcome; readonly count: number })[];
    /** The test has given no `read`. */
    readonly isLoad?: boolean;
    readonly measured?: LoadMeasurement;
    /** Why its check has failed. */
    readonly error?: string;
  }[];
  /** The named checks of a test. */
  readonly checks?: readonly CheckResult[];
  /** The run had more changes than a timeline holds, so the spans end early. */
  readonly isTruncated: boolean;
}

/** Why a client's request failed. */
export interface RequestFailures {
  /** The Service had no endpoint for the port. */
  readonly noEndpoint: number;
  /** The pod had stopped, had not finished starting, or does not listen on the port. */
  readonly refused: number;
  /** The pod's node was down or cut off, or the Service had an outage. */
  readonly unreachable: number;
  /** The pod lacked a dependency or its quorum. */
  readonly error: number;
}

/** What one client saw of a Service, from the start of the fault phase to the end of the run. */
export interface ServiceMeasurement {
  /** `namespace/name`. */
  readonly service: string;
  readonly port?: number;
  /** The total time without a ready endpoint that serves, and the longest such period. */
  readonly unavailableMs: number;
  readonly longestGapMs: number;
  readonly requests: number;
  readonly failedRequests: number;
  readonly errorPercent: number;
  readonly failures: RequestFailures;
  /** Why a port of the Service can never serve, such as `selects no pod`. */
  readonly misconfiguration?: string;
}

export interface ContainerExit {
  /** Negative during setup. */
  readonly atMs: number;
  /** `namespace/name`. */
  readonly pod: string;
  readonly container: string;
  readonly exitCode: number;
  readonly reason?: 'OOMKilled';
}

/** The cluster at the violation, or else at the end of the fault phase, before the faults are healed. */
export interface ClusterSnapshot {
  readonly atMs: number;
  readonly objects: readonly KubeObject[];
  /** Includes the Events of deleted objects. */
  readonly events: readonly KubeObject[];
  readonly exits: readonly ContainerExit[];
}

export interface RunEvent {
  /** When it was last seen, to a second. Negative during setup. */
  readonly atMs: number;
  readonly type: string;
  readonly reason: string;
  /** Such as `Pod default/web`. */
  readonly object: string;
  readonly message: string;
  readonly count: number;
}

/** The last lines that one start of a container has printed. */
export interface ContainerLog {
  /** `namespace/name`. */
  readonly pod: string;
  readonly container: string;
  readonly restartCount: number;
  readonly text: string;
  /** Why the last read failed. `text` is then empty, or from an earlier read. */
  readonly error?: string;
  /** The path of the whole log in the report's directory. */
  readonly file?: string;
  /** The size of the oldest lines, which the file lacks because the run's logs were too large. */
  readonly droppedBytes?: number;
}

export interface ExcerptLine extends Pick<ContainerLog, 'pod' | 'container' | 'restartCount' | 'text'> {
  /** Negative during setup. */
  readonly atMs: number;
}

/** The result of a run, in the simulation or on lab machines. */
export interface RunResult {
  readonly scenario: string;
  readonly seed: Seed;
  /** The end of the run: the violation, or the end of the recovery that follows the fault phase. */
  readonly endMs: number;
  readonly steps: readonly StepResult[];
  readonly timeline: RunTimeline;
  /** Only the simulation measures Services. */
  readonly services?: readonly ServiceMeasurement[];
  /** Only runs on machines have Events and logs. */
  readonly events?: readonly RunEvent[];
  readonly logs?: readonly ContainerLog[];
  /** The lines of all containers around the violation, in the order of time. */
  readonly logExcerpt?: readonly ExcerptLine[];
  /** The violation that ended the run. */
  readonly violation?: Violation;
  /** For a failure: the faults, their consequences and the violated check, in chronological order. */
  readonly explanation: readonly string[];
  /** What is wrong and did not end the run, such as an exit that no fault caused. */
  readonly findings: readonly RunProblem[];
  /** What the run did not test. A report adds the gaps of the steps, since those depend on all seeds. */
  readonly gaps: readonly RunProblem[];
  readonly warnings: readonly string[];
}

/** The result in the simulation. */
export interface SimResult extends RunResult {
  /** Empty if the manifests did not settle. */
  readonly services: readonly ServiceMeasurement[];
  /** Present with `snapshot`. */
  readonly snapshot?: ClusterSnapshot;
  /** A digest of every message, commit and user effect. */
  readonly traceHash: string;
  /** `skippedMs` is the part of `virtualMs` that was skipped as idle time. */
  readonly stats: {
    readonly virtualMs: number;
    readonly skippedMs: number;
    readonly messages: number;
    readonly commits: number;
  };
  /** Present for a failure, and with `record` or `snapshot`. */
  readonly replay?: ReplayFile;
  /** Present with `record`. */
  readonly recording?: Recording;
  /** Set by `replay`, `shrink` and `checkDeterminism` if the same input gave another trace. */
  readonly divergence?: Divergence;
}

/** Everything that is needed to repeat a run, except the user's code. Secret values are placeholders. */
export interface ReplayFile {
  readonly apiVersion: 'lab.troupe.dev/v1';
  readonly kind: 'Replay';
  readonly seed: Seed;
  readonly scenario: Scenario;
  readonly objects: readonly KubeObject[];
  /** The ids of the steps that shrinking removed. */
  readonly skip: readonly string[];
  /** The names of the user's kinds and invariants, which a replay must be given again. */
  readonly requires: { readonly kinds: readonly string[]; readonly invariants: readonly string[] };
  readonly traceHash: string;
  /** Base64 of the trace hash after each step, truncated to 16 bits per step. */
  readonly stepHashes: string;
}

export interface Divergence {
  /** The first step of the trace that differs, counted from 1. */
  readonly step: number;
  readonly message: string;
}

/** The trace of a run without heartbeats, message bodies and Secret values. Setup has negative times. */
export interface Recording {
  readonly events: readonly TraceEvent[];
  /** The number of early events that were discarded to bound the size. */
  readonly discarded: number;
}

export type TraceEvent = { readonly step: number; readonly atMs: number } & (
  | {
      readonly type: 'message';
      readonly from: string;
      readonly to: string;
      readonly subject: string;
      /** The `Troupe-From` header, such as the key of an actor. */
      readonly sender?: string;
      /** The type of the event in a message to an actor. */
      readonly event?: string;
      /** What the simulated network did with the message. */
      readonly fate: 'delivered' | 'dropped' | 'duplicated';
      readonly delayMs: number;
    }
  | {
      readonly type: 'change';
      readonly key: string;
      /** Such as `Pod default/web`. */
      readonly label: string;
      readonly revision: number;
      /** The state of the actor's machine. Absent, like `object`, for a deletion. */
      readonly state?: unknown;
      readonly object?: KubeObject;
      /** The step of the message that caused the change. Absent for timers and the results of effects. */
      readonly cause?: number;
    }
  | { readonly type: 'effect'; readonly label: string; readonly effect: string; readonly host: string }
);

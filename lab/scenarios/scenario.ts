// A parsed scenario: the cluster, the faults and steps, and the invariants. It is plain JSON with all defaults filled
// in. A duration field of the file, such as `maxGap: 60s`, becomes milliseconds here: `maxGapMs: 60000`.
import type { NodeLayout } from '../../library/node-groups.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { KindStep, WorkFault, WorkInvariant } from './kind-schema.ts';
import type { UsagePeriod } from './pod-schema.ts';

export interface Scenario {
  readonly name: string;
  readonly cluster: ClusterLayout;
  /** The length of the fault phase, which starts when the manifests have settled. All faults end with it. */
  readonly durationMs: number;
  /** The fault phase ends as soon as all steps have ended. */
  readonly endAfterSteps?: boolean;
  /** The time for the manifests to settle. Absent: 10 minutes, plus the pull and start times of the images. */
  readonly setupTimeoutMs?: number;
  readonly images: readonly ImageBehavior[];
  /** Absent for a Service: it gets the default rate on its first port. */
  readonly clients?: readonly ClientSpec[];
  /** Subjects by the name of a JetStream stream. Absent for a stream: those that the kinds subscribe to. */
  readonly streams?: Readonly<Record<string, readonly string[]>>;
  /** These run in parallel: each entry of `spec.faults`, and one `serial` step that holds `spec.steps`. */
  readonly steps: readonly Step[];
  /** Those of the file, and then the defaults that they do not replace. */
  readonly invariants: readonly InvariantSpec[];
  /** The option `accept` of the test. A violation with one of these names is a finding, and does not end the run. */
  readonly accept?: readonly string[];
  /** Its faults are the default mix, of which not each fits every application. */
  readonly isDefault?: boolean;
}

export interface ClusterLayout {
  /** `nodes: 3` becomes n1, n2 and n3. */
  readonly nodes: readonly NodeLayout[];
  /** The number of hosts, which are named h1, h2 and so on. */
  readonly hosts: number;
  /** Nodes without a zone label are assigned to this many zones in turn. Absent: they get no zone. */
  readonly zones?: number;
  /** Whose behaviour the simulation follows where the two differ. Absent, as in old replay files: `troupe`. */
  readonly profile?: ProfileName;
  /** The time until a change of a Service's endpoints reaches its clients. Absent: that of the profile. */
  readonly proxyDelayMs?: number;
  /** False runs every heartbeat, probe and resync of an idle cluster. Absent: true in the simulation. */
  readonly skipIdleTime?: boolean;
}

/** Where a scenario runs. */
export type WorldName = 'simulation' | 'machines';

export const PROFILE_NAMES = ['troupe', 'kubernetes'] as const;
export type ProfileName = (typeof PROFILE_NAMES)[number];

/** Sends requests to a Service at a constant rate, without retries. */
export interface ClientSpec {
  /** `namespace/name`. */
  readonly service: string;
  /** The number or name of a port of the Service. Absent: its first port. */
  readonly port?: number | string;
  /** Requests per second. */
  readonly rate: number;
}

export type { NodeLayout, UsagePeriod, WorkFault };

/** How simulated containers behave. The first entry that matches a container applies. */
export interface ImageBehavior {
  /** The image as the manifests name it. `*` matches any text, and a name without a tag matches all tags. */
  readonly image: string;
  /** These three limit the entry to some of the image's containers. `selector` matches the labels of the pod. */
  readonly namespace?: string;
  readonly selector?: string;
  readonly container?: string;
  readonly pullTimeMs?: number;
  /** The time from the start of a container until it serves requests and passes probes. */
  readonly startTimeMs?: number;
  /** The container exits with code 1 after this time. */
  readonly crashAfterMs?: number;
  /** The share of starts that `crashAfterMs` applies to. Default: 100. */
  readonly crashPercent?: number;
  /** The container exits with code 0 after this time. */
  readonly completeAfterMs?: number;
  /** Services, as `namespace/name`. The container serves and passes probes only while all are available. */
  readonly dependsOn?: readonly string[];
  /** The ports on which it listens. Absent: inferred from the pod's spec. */
  readonly ports?: readonly number[];
  /** How long it keeps accepting requests after SIGTERM. */
  readonly shutdownDelayMs?: number;
  /** The time from SIGTERM to its exit. It is at least `shutdownDelayMs`. */
  readonly shutdownTimeMs?: number;
  /** A quantity. With a lower memory limit, the container is OOM-killed while it starts. */
  readonly memory?: string;
  /** What it uses over time, for autoscalers. */
  readonly usage?: readonly UsagePeriod[];
  /** It serves only while this many pods of its workload have started, including its own. */
  readonly quorum?: number;
  /** The first entry that matches a probe's request applies. */
  readonly probes?: readonly ProbeBehavior[];
}

/** How a container answers the probe requests that match all of `probe`, `path`, `port` and `command`. */
export interface ProbeBehavior {
  /** The request that this probe sends. Another probe that sends the same request gets the same answer. */
  readonly probe?: 'startup' | 'liveness' | 'readiness';
  readonly path?: string;
  readonly port?: number;
  /** A part of the command of an `exec` probe. */
  readonly command?: string;
  /** These two replace the fields of the container. */
  readonly startTimeMs?: number;
  readonly dependsOn?: readonly string[];
  readonly needsQuorum?: boolean;
  readonly responseTimeMs?: number;
  readonly fails?: boolean;
}

/** Selects objects that match all given fields. A node fault with a Pod as its target hits the pod's node. */
export interface Target {
  /** `Node`, `Host`, `Pod` or any other kind. The default depends on the fault type. */
  readonly kind: string;
  /** Absent: all namespaces. */
  readonly namespace?: string;
  readonly name?: string;
  /** A label selector, such as `app=shop,tier!=db`. */
  readonly selector?: string;
  /** A state of the actor's machine. The fault waits until a matching actor enters it. */
  readonly state?: string;
}

export interface StepBase {
  /** The step's path in the file, such as `spec.faults[0]`. It identifies the step in results. */
  readonly id: string;
  /** A label for reports. */
  readonly name?: string;
  /**
   * The delay after the start of the enclosing group, or after the previous step of a `serial` group. Absent: no delay
   * inside a group. At the top level the seed picks the start time, unless the fault lasts for the whole phase.
   */
  readonly atMs?: number;
}

interface WithDuration {
  /** Absent: until the end of the fault phase. */
  readonly durationMs?: number;
}

/** A percentage of the matching targets is rounded down, unless the step has `roundsUp`. */
export type Count = number | 'all' | `${number}%`;

interface Targeted {
  readonly target: Target;
  /** How many of the matching targets the seed picks. */
  readonly count: Count;
  /** Percentages of targets and peers are rounded up, as in Chaos Mesh. A scenario file cannot set it. */
  readonly roundsUp?: boolean;
}

interface TrafficFields extends Targeted {
  /** The other side, without the step's own targets. Absent: everything. */
  readonly peers?: Omit<Target, 'state'>;
  /** How many of the matching peers the seed picks. Absent: all. */
  readonly peerCount?: Count;
  /** `in` is the packets or connections to the target, and `out` those from it. */
  readonly direction: 'both' | 'in' | 'out';
  /** The port on which the server listens, which can differ from that of its Service. Absent: all ports. */
  readonly port?: number;
}

interface TrafficFaultFields extends TrafficFields, WithDuration {}

interface MessageFaultFields extends WithDuration {
  readonly percent: number;
  /** A NATS subject pattern without the cluster's prefix, such as `node.*.run`. Absent: all messages. */
  readonly subject?: string;
}

/** The share of the store's operations that fail in each way. Absent: none. */
export interface StoreDegradation {
  readonly writeLossPercent?: number;
  readonly writeDelayPercent?: number;
  readonly readLossPercent?: number;
  /** Reads that are served by a former leader that does not know of its successor yet. */
  readonly staleReadPercent?: number;
  readonly watchDelayPercent?: number;
}

/** The simulated NATS cluster has one server at each site. Sites are numbered from 1. */
export const SITES = 3;

export type StepOf<Type extends string, Fields = unknown> = StepBase & { readonly type: Type } & Fields;

export type FaultStep =
  | WorkFault
  | StepOf<'node-kill' | 'node-pause' | 'node-drain' | 'disk-full', Targeted & WithDuration>
  | StepOf<'agent-crash' | 'agent-pause', Targeted & WithDuration>
  | StepOf<'host-crash' | 'host-pause' | 'host-restart', Targeted & WithDuration>
  /** The host runs for `percent` of the time. */
  | StepOf<'host-throttle', Targeted & WithDuration & { readonly percent: number }>
  | StepOf<'pod-kill', Targeted & { readonly graceful?: boolean }>
  | StepOf<'pod-outage', Targeted & WithDuration>
  | StepOf<'pod-pause', Targeted & WithDuration>
  | StepOf<'disk-stall', Targeted & WithDuration>
  /** Without `zone`, the seed picks one. */
  | StepOf<'zone-outage', WithDuration & { readonly zone?: string }>
  /** `service` is `namespace/name`. */
  | StepOf<'service-outage', WithDuration & { readonly service: string }>
  | StepOf<'cluster-full', WithDuration & { readonly priority: number }>
  | StepOf<'container-kill', Targeted & { readonly container?: string }>
  | StepOf<'probe-failure', Targeted & WithDuration & { readonly container?: string }>
  | StepOf<'pull-failure', Targeted & WithDuration & { readonly image?: string }>
  | StepOf<'partition', TrafficFaultFields>
  /** These two apply to each packet, in each of the given directions. */
  | StepOf<'network-delay', TrafficFaultFields & { readonly delayMs: number }>
  | StepOf<'network-loss', TrafficFaultFields & { readonly percent: number }>
  | StepOf<'connection-refusal', TrafficFaultFields>
  | StepOf<'connection-reset', TrafficFields>
  | StepOf<'message-loss' | 'message-duplication', MessageFaultFields>
  /** `message-delay` adds `delayMs`. `message-reordering` adds a random delay of up to `delayMs`. */
  | StepOf<'message-delay' | 'message-reordering', MessageFaultFields & { readonly delayMs: number }>
  | StepOf<'write-ack-loss' | 'watch-break', WithDuration & { readonly percent: number }>
  | StepOf<'store-outage', WithDuration>
  | StepOf<'store-restart'>
  | StepOf<'store-degradation', WithDuration & StoreDegradation>
  | StepOf<'site-partition', WithDuration & { readonly site: number | 'all' }>
  | StepOf<'lease-rollback' | 'leader-disk-full', WithDuration & { readonly site: number }>
  /** Unlike a skew, a jump is never healed. */
  | StepOf<'clock-jump', Targeted & { readonly offsetMs: number }>
  /** A negative offset sets the clock back. */
  | StepOf<'clock-skew', Targeted & WithDuration & { readonly offsetMs: number }>;

export type FaultType = FaultStep['type'];

/** `object: deployment/shop` in the file. `kind` is any name that the client resolves. */
export interface ObjectName {
  readonly kind: string;
  readonly namespace: string;
  readonly name: string;
}

/** A user action during the run. */
export type ActionStep =
  | Extract<KindStep, { type: 'publish' }>
  | StepOf<'apply', { readonly objects: readonly KubeObject[] }>
  | StepOf<'delete', { readonly object: ObjectName }>
  | StepOf<'scale', { readonly object: ObjectName; readonly replicas: number }>
  /** Sets the image of `container` (default: the first). Without `image`, it restarts the pods. */
  | StepOf<'rollout', { readonly object: ObjectName; readonly image?: string; readonly container?: string }>
  /** Sends an event to the actor of a user's kind. */
  | StepOf<'send', { readonly object: ObjectName; readonly event: { readonly type: string } }>
  | StepOf<'wait', { readonly durationMs: number }>;

export const RELEASE_ACTIONS = ['install', 'upgrade', 'rollback'] as const;
export type ReleaseAction = (typeof RELEASE_ACTIONS)[number];

/** Replaces the `previous` objects as Helm does. `timeoutMs` applies to each hook, and to `wait`. */
export type ReleaseStep = StepOf<
  'release',
  {
    readonly action: ReleaseAction;
    readonly objects: readonly KubeObject[];
    readonly previous?: readonly KubeObject[];
    readonly wait?: boolean;
    /** Writes with server-side apply instead of a three-way patch. */
    readonly serverSide?: boolean;
    readonly timeoutMs: number;
  }
>;

/** Runs a command in pods. An exit code other than 0 fails the run. */
export type ExecStep = StepOf<
  'exec',
  Targeted & { readonly container?: string; readonly command: readonly string[]; readonly timeoutMs: number }
>;

/** A step that waits for the cluster, and fails the run if it times out. */
export type AwaitedStep =
  | Extract<KindStep, { type: 'deploy' }>
  | ReleaseStep
  | ExecStep
  /** Without `object`, it waits for the whole cluster. */
  | StepOf<'settle', { readonly timeoutMs: number; readonly object?: ObjectName }>
  /** `timeoutMs` applies to each drain. An empty node stays cordoned for `upgradeTimeMs`. */
  | StepOf<
      'node-upgrade',
      { readonly timeoutMs: number; readonly upgradeTimeMs: number; readonly nodes?: readonly string[] }
    >;

export type GroupStep =
  /** In a `serial` group, a step starts when the previous one has ended. */
  | StepOf<'serial' | 'parallel', { readonly steps: readonly Step[] }>
  /** The seed draws `count` steps, with repetition, and a start time for each. */
  | StepOf<'random', { readonly steps: readonly Step[]; readonly count: number }>;

export type Step = FaultStep | ActionStep | AwaitedStep | GroupStep;

export type Check<Type extends string, Fields = unknown> = {
  /** The path in the file, such as `spec.invariants[0]`. */
  readonly id: string;
  readonly name?: string;
  readonly type: Type;
} & Fields;

export type InvariantSpec =
  | WorkInvariant
  /** `service` is `namespace/name`. Absent: every Service that has a selector, `except` some. */
  | Check<
      'service-available',
      { readonly service?: string; readonly except?: readonly string[]; readonly maxGapMs: number }
    >
  | Check<
      'min-ready',
      {
        readonly namespace: string;
        readonly selector: string;
        readonly min: number;
        readonly maxGapMs: number;
      }
    >
  /** Without `service`, it applies to each Service. */
  | Check<'error-rate', { readonly service?: string; readonly maxPercent: number }>
  | Check<'drains-finish', { readonly maxGapMs: number }>
  | Check<'disruption-budgets'>
  | Check<'single-writer'>
  | Check<'jobs-succeed'>
  | Check<'request-outcomes', { readonly callers: number; readonly intervalMs: number }>
  /** `withinMs` counts from the end of the fault phase. */
  | Check<'converges', { readonly withinMs: number }>;

/** False for a default. */
export const isListed = ({ id }: InvariantSpec): boolean => id.startsWith('spec.');

/** All steps of a tree, with each group before its members. */
export function flattenSteps(steps: readonly Step[]): Step[] {
  return steps.flatMap((step) => ('steps' in step ? [step, ...flattenSteps(step.steps)] : [step]));
}

/** The objects of all `apply` and `release` steps. */
export function appliedObjects(steps: readonly Step[]): KubeObject[] {
  return flattenSteps(steps).flatMap((step) => ('objects' in step ? step.objects : []));
}

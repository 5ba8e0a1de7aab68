// The result of `troupe sim check`, as plain JSON.
import type { ReplayFile, Seed } from '../engine/result.ts';
import type { Problem } from '../reports/model.ts';

/** The kinds of cause, by the `id` of their findings. */
export const CAUSES = {
  'missing-config': 'A pod needs a ConfigMap, a Secret or a key that does not exist',
  'missing-volume': 'A pod needs a volume that does not exist',
  'pods-rejected': 'The API server refuses to create the pods',
  'quota-exceeded': 'A ResourceQuota has no room for the pods',
  unschedulable: 'No node can take the pods',
  'never-ready': 'The pods do not become ready',
  'service-selector': 'A Service selects no pod',
  'service-port': 'A Service targets a port that its pods do not have',
  'service-overlap': 'A Service also selects pods that do not serve its port',
  'local-traffic': 'A Service is reachable only on the nodes of its pods',
  'missing-backend': 'An Ingress, a route or a webhook names a Service or port that does not exist',
  'missing-certificate': 'An Ingress names a TLS Secret that does not exist',
  'network-policy': 'A NetworkPolicy drops requests',
  'wrong-address': 'A pod is given an address that no Service has',
  'variable-order': 'An environment variable refers to one that is defined after it',
  'probe-port': 'A probe uses a port on which the container does not listen',
  'hook-order': 'A hook needs an object that the release creates later',
  'hook-exists': 'A hook is not deleted, so it cannot be created again',
  'wait-deadlock': 'The release waits for something that comes after the wait',
  'release-refused': 'An object of the release is refused',
  'immutable-field': 'An upgrade changes a field that is immutable',
  'upgrade-downtime': 'Requests fail during an upgrade',
  'rollback-fails': 'The previous release cannot be restored',
  'lost-claim': 'An upgrade deletes or abandons a PersistentVolumeClaim',
  'deleted-definition': 'An upgrade deletes a CustomResourceDefinition, and with it all its objects',
  'config-restarts-nothing': 'A changed ConfigMap or Secret restarts no pod',
  'change-not-applied': 'An upgrade succeeds, but a change does not take effect',
  'needless-restart': 'An upgrade restarts containers for which nothing has changed',
  'secret-regenerated': 'Every upgrade generates a new value for a Secret',
  'start-deadlock': 'Pods wait for each other when all start at once',
  'autoscaler-inactive': 'An autoscaler cannot scale its target',
  'apply-resets-replicas': 'Applying the manifests overrides the autoscaler',
  'anti-affinity-blocks-rollout': 'A rollout has no node for its additional pod',
  'rwo-volume-conflict': 'Pods on different nodes need the same ReadWriteOnce volume',
  'rollout-downtime': 'A rollout stops all pods at once',
  'ephemeral-data': 'A database loses its data with its pod',
  'missing-prestop': 'Pods stop while they still receive requests',
  'short-grace-period': 'The preStop hook uses up the grace period',
  'missing-readiness-probe': 'Pods count as ready before they can serve',
  'full-cluster-blocks-rollout': 'A rollout needs spare capacity',
  'pdb-blocks-drain': 'A PodDisruptionBudget keeps a drain from finishing',
  'missing-pdb': 'Drains can evict all pods at once',
  'unmanaged-pod': 'Nothing replaces an evicted pod',
  'single-replica': 'The only pod is lost with its node',
  'single-node': 'All pods run on one node',
  'single-zone': 'All pods run in one zone',
  'liveness-kills-slow-start': 'A probe kills a container that starts slowly',
  'liveness-on-dependency': 'The liveness probe restarts containers when a dependency is down',
  'oom-killed': 'The memory limit is below what the container is configured to use',
  'restart-needs-registry': 'Containers cannot restart while the registry is down',
  'webhook-deadlock': 'An admission webhook blocks its own pods',
  'job-sidecar': 'A sidecar keeps a Job from completing',
  'job-hangs': 'Nothing ends a Job that hangs',
} as const;

export type CauseId = keyof typeof CAUSES;

/** In descending order. */
export const SEVERITIES = ['error', 'warning', 'info'] as const;
export type Severity = (typeof SEVERITIES)[number];

/** Sets a field, or removes it if there is no `value`. The empty path is the whole object. */
export interface Edit {
  /** Such as `Deployment default/web`. */
  readonly object: string;
  readonly path: string;
  readonly value?: unknown;
}

/** What an experiment found. */
export interface Observation {
  readonly id: CauseId;
  readonly severity: Severity;
  /** The object to change, and the field in it. */
  readonly object: string;
  readonly path: string;
  /** The affected workload, if it is not `object`. */
  readonly workload?: string;
  readonly effect: string;
  readonly cause: string;
  readonly advice: string;
  readonly edits?: readonly Edit[];
  /** Why no rerun can show that the edits are right, as a sentence without its full stop. */
  readonly unverifiable?: string;
  /** It rests on a guess about an image or the cluster. Notes are always advisory, and errors never. */
  readonly advisory?: boolean;
  /** What must hold for it not to be an error, as a sentence without its full stop. */
  readonly assumption?: string;
  /** The workload does not start. */
  readonly isBlocking?: boolean;
  readonly run: { readonly description: string; readonly replay: ReplayFile };
}

export interface Patch {
  readonly edits: readonly Edit[];
  /** Whether the requests succeeded with the edits, and the whole check had neither the finding nor a new one. */
  readonly fixed: boolean;
  /** Why `fixed` is false. */
  readonly reason?: string;
}

export interface Finding
  extends Omit<Observation, 'edits' | 'unverifiable' | 'assumption' | 'isBlocking' | 'run' | 'workload'> {
  readonly advisory: boolean;
  readonly workload: string;
  /** The experiment, the effect and the cause as one text. */
  readonly message: string;
  readonly file: string;
  /** The line of `path`, or of its nearest ancestor if the field is absent. */
  readonly line: number;
  /** The key of a chart's values that the template uses for the field. */
  readonly valuesKey?: string;
  readonly experiment: { readonly name: string; readonly description: string };
  readonly seed: Seed;
  /** How to repeat the run. */
  readonly replay: string;
  readonly patch?: Patch;
  /** With a previous release: whether that lacks the finding, or has it with a lower severity. */
  readonly isNew?: boolean;
  /** Where the finding was accepted, and why. */
  readonly acceptedBy?: string;
}

/** What a check found, without a verdict. */
export interface CheckReport {
  /** Which errors count. Default: all. */
  readonly failOn?: 'all' | 'new';
  /** Grouped by workload, the most severe first. */
  readonly findings: readonly Finding[];
  readonly accepted: readonly Finding[];
  /** Each experiment that ran, for each workload. */
  readonly experiments: readonly { readonly name: string; readonly workload: string }[];
  readonly gaps: readonly Problem[];
  readonly assumptions: readonly string[];
  readonly warnings: readonly string[];
  readonly seed: Seed;
  /** The number of simulated runs, with margin searches and reruns. */
  readonly runs: number;
}

export const isAdvisory = ({ severity, advisory }: Pick<Observation, 'severity' | 'advisory'>): boolean =>
  severity === 'info' || (severity === 'warning' && advisory === true);

export const isFailure = ({ severity, acceptedBy, isNew }: Finding, failOn: CheckReport['failOn']): boolean =>
  severity === 'error' && acceptedBy === undefined && (failOn !== 'new' || isNew !== false);

/** Observations with the same key are the same finding. */
export const keyOf = ({ id, object, path }: Pick<Observation, 'id' | 'object' | 'path'>): string =>
  `${id} ${object} ${path}`;

// Decides whether a cluster has converged: every object has reached its desired state, and nodes run only the pods
// bound to them.
import { findCondition } from '../../schemas/conditions.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { TRIAL_CONDITION } from '../../schemas/trial-annotation.ts';
import type { Problem } from './check.ts';
import { hasCondition, type KindsByName, labelOf, type ObjectIndex } from './objects.ts';
import { serviceSelector } from './service-ports.ts';
import { type ClusterState, isFinished } from './state.ts';

/** Returns why the object has not converged, if it has not. */
type Rule<T> = (object: T, state: ClusterState) => string | false | undefined;
type ReplicatedWorkload = KindsByName['Deployment' | 'StatefulSet' | 'ReplicaSet' | 'ReplicationController'];

/** The fields of a Deployment, StatefulSet or DaemonSet that limit a rollout. */
interface RolloutSpec {
  readonly paused?: boolean;
  readonly updateStrategy?: {
    type?: string;
    rollingUpdate?: { partition?: number; maxUnavailable?: unknown };
  };
}

const scaled: Rule<ReplicatedWorkload> = ({ spec, status }) => {
  const { replicas = 0, readyReplicas = 0 } = status ?? {};
  const isScaled = replicas === spec!.replicas && readyReplicas === replicas;
  return !isScaled && `has ${replicas} pods, ${readyReplicas} of them ready, but wants ${spec!.replicas}`;
};

const replicated: Rule<ReplicatedWorkload> = (object, state) =>
  (object.status?.observedGeneration ?? 0) < object.metadata.generation!
    ? 'has not observed its latest spec'
    : scaled(object, state);

function outdated(spec: RolloutSpec, desired: number, updated = 0): string | false {
  const { type, rollingUpdate } = spec.updateStrategy ?? {};
  const isBehind = !spec.paused && type !== 'OnDelete' && updated < desired - (rollingUpdate?.partition ?? 0);
  return isBehind && `has updated ${updated} of ${desired} pods`;
}

const rolledOut: Rule<KindsByName['Deployment' | 'StatefulSet']> = (object, state) =>
  replicated(object, state) || outdated(object.spec!, object.spec!.replicas!, object.status?.updatedReplicas);

/** The counts do not show a trial at zero replicas, and `observedGeneration` can stay behind until the verdict. */
const released: Rule<KindsByName['Deployment']> = (deployment, state) => {
  const trial = findCondition(deployment.status?.conditions, TRIAL_CONDITION);
  if (!trial || trial.status === 'True') return rolledOut(deployment, state);
  if (trial.status === 'False') return `has a rejected release: ${trial.message}`;
  return deployment.spec!.paused ? scaled(deployment, state) : `has a release on trial: ${trial.message}`;
};

/** Causes come before their consequences, because only the first problem is reported. */
const RULES: { readonly [Name in keyof KindsByName]?: Rule<KindsByName[Name]> } = {
  Node: (node) => !hasCondition(node, 'Ready') && 'is not Ready',
  Pod: (pod, state) => podProblem(pod, state),
  Deployment: released,
  StatefulSet: rolledOut,
  ReplicaSet: replicated,
  ReplicationController: replicated,
  DaemonSet: (set) => {
    const { observedGeneration = 0, desiredNumberScheduled: desired = 0, numberReady = 0 } = set.status ?? {};
    if (observedGeneration < set.metadata.generation!) return 'has not observed its latest spec';
    if (numberReady !== desired) return `has ${numberReady} ready pods, but wants ${desired}`;
    return outdated(set.spec!, desired, set.status?.updatedNumberScheduled);
  },
  Job: (job) => {
    const isIdle = job.spec!.suspend || job.spec!.parallelism === 0;
    const hasEnded = hasCondition(job, 'Complete') || hasCondition(job, 'Failed');
    return !isIdle && !hasEnded && !job.status?.active && 'is unfinished and has no active pod';
  },
  Service: (service, state) => {
    const { namespace, name } = service.metadata;
    const selector = serviceSelector(service);
    if (!selector || state.isAvailable(`${namespace}/${name}`) || state.isMisconfigured(service))
      return false;
    if (state.readyPods({ namespace, selector }).length === 0) return false;
    const ports = (service.spec?.ports ?? []).map(({ port, targetPort = port }) => targetPort).join(', ');
    const advice = ports && `. Check that they listen on its targetPort ${ports}`;
    return `is unavailable although it selects ready pods${advice}`;
  },
};

/** The first reason why the cluster has not converged, or only the object with the label `root` and its dependents. */
export function convergenceProblem(
  state: ClusterState,
  objects: ObjectIndex,
  root?: string,
): Problem | undefined {
  const [first] = convergenceProblems(state, objects, root);
  return first;
}

export function* convergenceProblems(
  state: ClusterState,
  objects: ObjectIndex,
  root?: string,
): Iterable<Problem> {
  const isCovered = (object: KubeObject): boolean =>
    root === undefined || [object, ...objects.controllersOf(object)].some((one) => labelOf(one) === root);
  const problem = (object: KubeObject, reason: string): Problem => {
    const related = [object, ...objects.controllersOf(object)].map(labelOf);
    return { subject: related.at(-1)!, message: `${labelOf(object)} ${reason}`, related };
  };
  for (const { object, quarantine } of objects.all()) {
    if (!isCovered(object)) continue;
    if (quarantine !== undefined) yield problem(object, `is quarantined: ${quarantine}`);
    if (object.metadata.deletionTimestamp) yield problem(object, 'is still terminating');
  }
  for (const [kind, rule] of Object.entries(RULES) as [string, Rule<KubeObject>][]) {
    for (const object of objects.list(kind).filter(isCovered)) {
      const reason = rule(object, state);
      if (reason) yield problem(object, reason);
    }
  }
  for (const { node, namespace, pod, podUid } of root === undefined ? state.containers : []) {
    const stored = objects.get('Pod', `${namespace}/${pod}`)?.object;
    if (stored?.metadata.uid === podUid && stored.spec?.nodeName === node) continue;
    const label = `Pod ${namespace}/${pod}`;
    yield {
      subject: 'orphans',
      message: `${node} runs ${label}, which is not bound to it`,
      related: [label],
    };
  }
}

function podProblem(pod: Pod, state: ClusterState): string | false {
  if (isFinished(pod)) return false;
  if (hasCondition(pod, 'Ready')) return !state.isServing(pod) && 'is reported Ready, but does not serve';
  const { phase, conditions = [], initContainerStatuses = [], containerStatuses = [] } = pod.status ?? {};
  const waiting = [...initContainerStatuses, ...containerStatuses].find((one) => one.state?.waiting);
  const cause = waiting?.state?.waiting ?? conditions.find(({ status }) => status === 'False');
  return [`is ${phase} and not ready`, cause?.reason, cause?.message].filter(Boolean).join(': ');
}

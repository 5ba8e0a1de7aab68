// What is wrong with an object of each kind, and which objects may have caused it. Pure.

import { stuckConditionOf } from '../custom/stuck.ts';
import type { Kinds } from '../kind-types.ts';
import { BUILT_IN } from '../kinds.ts';
import { DNS_UNAVAILABLE, HEARTBEAT_LATE, POD_NETWORK_UNAVAILABLE, SHARES_UNAVAILABLE } from '../node.ts';
import type { KubeObject } from '../object.ts';
import type { Pod } from '../pod/kind.ts';
import { matches, selectorOf } from '../selector.ts';
import { ASSIGNED } from '../service/address-moves.ts';
import { TWO_WRITERS, twoWritersMessage } from '../volume/restic.ts';
import {
  type ClusterObjects,
  childrenOf,
  conditionOf,
  eventAbout,
  type Finding,
  failure,
  indexedBy,
  lookUp,
  neighbors,
  type Problem,
  type Rule,
  waiting,
} from './cause.ts';
import { claimRule, volumeRule } from './claims.ts';
import { lastingEvictedPod, lastingFailedJob, lastingFailedPod } from './failed-runs.ts';
import { podRule } from './pod.ts';
import type { Peer } from './policies.ts';
import {
  backendsOf,
  blockageOf,
  controllersFor,
  otherProtocol,
  portOf,
  type ServicePort,
  strayPods,
  unknownPortText,
} from './requests.ts';
import { workProblem } from './running.ts';
import { autoscalerRule, jetStreamRule, scalingProblem } from './scaling.ts';
import { trialProblem } from './trial.ts';

/** The kinds in which the children of a custom resource are sought. */
const CHILD_KINDS = ['Deployment', 'StatefulSet', 'DaemonSet', 'Job', 'Pod', 'PersistentVolumeClaim'];
const REFUSALS = [
  [/quota/, 'QuotaExceeded'],
  [/webhook/, 'WebhookRefused'],
  [/PodSecurity/, 'PodSecurityViolated'],
] as const;

/** Why the API refuses the object's children. */
function refusedCreation(object: KubeObject, objects: ClusterObjects): Problem | undefined {
  const { message } =
    conditionOf(object, 'ReplicaFailure') ?? eventAbout(object, ['FailedCreate'], objects) ?? {};
  if (message === undefined) return undefined;
  return failure(REFUSALS.find(([text]) => text.test(message))?.[1] ?? 'FailedCreate', message);
}

interface Counts {
  readonly desired?: number;
  readonly ready?: number;
  /** Undefined if the kind does not roll out, or is not meant to now. */
  readonly updated?: number;
}

/** A ReplicaSet that has been scaled to zero, as by a rollout, replaces no more pods. */
function evictionLoop(object: KubeObject, objects: ClusterObjects): Pod | undefined {
  const sets = object.kind === 'Deployment' ? childrenOf(object, ['ReplicaSet'], objects) : [object];
  return sets
    .filter(({ spec }) => spec?.replicas)
    .map((set) => lastingEvictedPod(childrenOf(set, ['Pod'], objects) as Pod[], objects))
    .find(Boolean);
}

function workload(object: KubeObject, counts: Counts, objects: ClusterObjects): Finding | undefined {
  const { desired = 0, ready = 0, updated = desired } = counts;
  const isSurging =
    object.kind === 'Deployment' && !object.spec?.paused && Number(object.status?.replicas) > desired;
  const evicted = evictionLoop(object, objects);
  if (evicted) return waiting('PodsEvicted', 'its pods are evicted one after another', [evicted]);
  if (ready >= desired && updated >= desired && !isSurging)
    return workProblem(object, objects) ?? scalingProblem(object, objects);
  const all = childrenOf(object, [object.kind === 'Deployment' ? 'ReplicaSet' : 'Pod'], objects);
  const live = all.filter(({ status }) => status?.phase !== 'Failed');
  // A pod that has been replaced, as after an eviction, is no cause.
  const children = live.length >= desired ? live : all;
  const isShort = object.kind !== 'Deployment' && children.length < desired;
  const refused = isShort && refusedCreation(object, objects);
  if (refused) return refused;
  const message =
    updated < desired || isSurging
      ? `its rollout has updated ${updated} of ${desired} pods, and ${ready} pods are ready`
      : `${ready} of ${desired} pods are ready`;
  const stalled = conditionOf(object, 'Progressing', 'False');
  return stalled
    ? { ...failure(stalled.reason ?? 'Stalled', message), suspects: children }
    : waiting(ready < desired ? 'NotReady' : 'RollingOut', message, children);
}

const replicated: Rule<Kinds['replicasets']> = (set, objects) =>
  workload(set, { desired: set.spec?.replicas, ready: set.status?.readyReplicas }, objects);

const deployment: Rule<Kinds['deployments']> = (object, objects) => {
  const { spec, status } = object;
  if (
    spec?.paused &&
    spec.replicas &&
    neighbors(object, 'ReplicaSet', objects) &&
    childrenOf(object, ['ReplicaSet'], objects).length === 0
  )
    return failure('Paused', 'it creates no pods until it is resumed', 'spec.paused');
  const updated = spec?.paused ? undefined : (status?.updatedReplicas ?? 0);
  const counts = { desired: spec?.replicas, ready: status?.readyReplicas, updated };
  return trialProblem(object, objects) ?? workload(object, counts, objects);
};

const statefulSet: Rule<Kinds['statefulsets']> = (set, objects) => {
  const { type, rollingUpdate } = set.spec?.updateStrategy ?? {};
  const { updatedReplicas = 0, readyReplicas: ready } = set.status ?? {};
  const updated = type === 'OnDelete' ? undefined : updatedReplicas + (rollingUpdate?.partition ?? 0);
  return workload(set, { desired: set.spec?.replicas, ready, updated }, objects);
};

const daemonSet: Rule<Kinds['daemonsets']> = (set, objects) => {
  const {
    desiredNumberScheduled: desired,
    numberReady: ready,
    updatedNumberScheduled = 0,
  } = set.status ?? {};
  const updated = set.spec?.updateStrategy?.type === 'OnDelete' ? undefined : updatedNumberScheduled;
  return workload(set, { desired, ready, updated }, objects);
};

const job: Rule<Kinds['jobs']> = (object, objects) => {
  if (conditionOf(object, 'Complete') || object.spec?.suspend) return undefined;
  const [failed, suspects] = [conditionOf(object, 'Failed'), childrenOf(object, ['Pod'], objects)];
  if (failed) return { ...failure(failed.reason ?? 'Failed', failed.message), suspects };
  if (object.status?.ready) {
    const retried = lastingFailedPod(suspects as Pod[], objects);
    return retried
      ? waiting('Retrying', 'it goes on after the failure of a pod', [retried])
      : workProblem(object, objects);
  }
  const refused = !object.status?.active && refusedCreation(object, objects);
  const succeeded = suspects.findIndex(({ status }) => status?.phase === 'Succeeded');
  const current = suspects.filter(
    ({ status }, index) => status?.phase !== 'Failed' || succeeded < 0 || index < succeeded,
  );
  return refused || waiting('NotRunning', 'it has no running pod', current);
};

const cronJob: Rule<Kinds['cronjobs']> = (object, objects) => {
  const [newest] = childrenOf(object, ['Job'], objects);
  if (!newest) return refusedCreation(object, objects);
  const failed = lastingFailedJob(object, objects);
  if (failed && failed !== newest)
    return waiting('JobFailed', 'no Job has completed since one failed', [failed]);
  const isHealthy = conditionOf(newest, 'Failed') ? !failed : !job(newest as Kinds['jobs'], objects);
  return isHealthy ? undefined : waiting('JobNotComplete', 'its newest Job has not completed', [newest]);
};

const withLabel = indexedBy<Pod>(({ metadata }) => Object.entries(metadata.labels ?? {}).map(String));
const withPodLabel = indexedBy<Kinds['deployments']>(({ spec }) =>
  Object.entries(spec?.template.metadata?.labels ?? {}).map(String),
);

/** The objects with the label of the selector that the fewest have. */
function withRarest<T>(
  find: ReturnType<typeof indexedBy<T>>,
  all: readonly T[] | undefined,
  selector: readonly [string, string][],
): readonly T[] {
  return selector.map((label) => find(all, String(label))).sort((a, b) => a.length - b.length)[0] ?? [];
}

function selectedPods(object: Kinds['services'], objects: ClusterObjects): Pod[] {
  const selector = Object.entries(object.spec?.selector ?? {});
  return withRarest(withLabel, neighbors<Pod>(object, 'Pod', objects), selector).filter(({ metadata }) =>
    selector.every(([name, value]) => metadata.labels?.[name] === value),
  );
}

const isServing = (pod: Pod): boolean => !!conditionOf(pod, 'Ready') && !pod.metadata.deletionTimestamp;

/** Why no ready pod accepts the port from any of the peers. */
function blockedRequests(
  object: Kinds['services'],
  servicePort: ServicePort,
  peers: readonly Peer[],
  objects: ClusterObjects,
): Problem | undefined {
  const pods = selectedPods(object, objects).filter(isServing);
  const blockageAt = (pod: Pod) =>
    blockageOf({ isolated: pod, direction: 'ingress' }, { peers, servicePort, to: pod }, objects);
  const first = pods[0] && blockageAt(pods[0]);
  if (!first || !pods.slice(1).every(blockageAt)) return undefined;
  return failure(
    'BlockedByNetworkPolicy',
    `NetworkPolicy "${first.policy.metadata.name}" ${first.message} (${first.path})`,
  );
}

/** Why requests to the Service reach no pod. */
const endpoints: Rule<Kinds['services']> = (object, objects) => {
  const [selector, all] = [
    Object.entries(object.spec?.selector ?? {}),
    neighbors<Pod>(object, 'Pod', objects),
  ];
  if (selector.length === 0 || !all) return undefined;
  const pods = selectedPods(object, objects);
  if (pods.length === 0) {
    const selects = (labels: Record<string, string> = {}) =>
      selector.every(([name, value]) => labels[name] === value);
    const owners = ['Deployment', 'StatefulSet', 'DaemonSet']
      .flatMap((kind) =>
        withRarest(withPodLabel, neighbors<Kinds['deployments']>(object, kind, objects), selector),
      )
      .filter(({ spec }) => selects(spec?.template.metadata?.labels));
    if (owners.length > 0) return waiting('NoEndpoints', 'its workload has no pod', owners);
    const text = selector.map(([name, value]) => `${name}=${value}`).join();
    return failure('SelectorMatchesNoPod', `no pod has the labels ${text}`, 'spec.selector');
  }
  const ports = pods.flatMap(({ spec }) => [...spec!.containers, ...(spec!.initContainers ?? [])]);
  const names = new Set(ports.flatMap(({ ports = [] }) => ports.map(({ name }) => name)));
  for (const [index, port] of (object.spec?.ports ?? []).entries()) {
    const { targetPort, protocol: own = 'TCP' } = port;
    const protocol = otherProtocol(object, port, pods);
    // A container port without a protocol is TCP, so only its name shows that a UDP port is a mistake.
    if (protocol && (protocol !== 'TCP' || typeof targetPort === 'string'))
      return failure(
        'ProtocolMismatch',
        `port ${port.port} is ${own}, but its pods declare ${protocol}`,
        `spec.ports[${index}].protocol`,
      );
    if (typeof targetPort === 'string' && !names.has(targetPort))
      return failure(
        'UnknownPort',
        `no pod has a port named "${targetPort}"`,
        `spec.ports[${index}].targetPort`,
      );
  }
  if (!pods.some(isServing)) return waiting('NoEndpoints', `none of its ${pods.length} pods is ready`, pods);
  const [first] = object.spec?.ports ?? [];
  if (!first || object.spec?.clusterIP === 'None') return undefined;
  const [stray] = strayPods(first, pods.filter(isServing));
  if (stray) {
    const text = `it also selects pod ${stray.metadata.name}, which does not declare port ${first.targetPort}`;
    return failure('SelectsOtherPods', text, 'spec.selector');
  }
  const blocked = object.spec!.ports!.map((port) =>
    blockedRequests(object, port, [{ type: 'anyone' }], objects),
  );
  return blocked.includes(undefined) ? undefined : blocked[0];
};

const loadBalancer: Rule<Kinds['services']> = (object) => {
  const { spec, status } = object;
  if (spec?.type !== 'LoadBalancer') return undefined;
  const refused = conditionOf(object, ASSIGNED, 'False');
  if (refused) return failure('SyncLoadBalancerFailed', refused.message);
  const assigned = conditionOf(object, ASSIGNED);
  if (assigned?.reason === 'NoNode') return failure('NoNode', assigned.message);
  if (status?.loadBalancer?.ingress?.length) return undefined;
  const owner = spec.loadBalancerClass
    ? `the load balancer "${spec.loadBalancerClass}"`
    : 'the load balancer';
  return waiting('NotAssigned', `${owner} has given it no address yet`);
};

const service: Rule<Kinds['services']> = (object, objects) =>
  endpoints(object, objects) ?? loadBalancer(object, objects);

const ingress: Rule<Kinds['ingresses']> = (object, objects) => {
  for (const { name, port, path, portPath } of backendsOf(object)) {
    const found = lookUp('Service', object.metadata.namespace ?? '', name, objects);
    const backend = found.object as Kinds['services'] | undefined;
    if (found.isMissing) return failure('ServiceNotFound', `Service "${name}" does not exist`, path);
    if (!backend || backend.spec?.type === 'ExternalName') continue;
    const servicePort = portOf(backend, port);
    if (!servicePort) return failure('ServicePortNotFound', unknownPortText(backend, port), portPath);
    if (endpoints(backend, objects))
      return waiting('BackendUnavailable', `Service "${name}" is unavailable`, [backend]);
    const blocked = blockedRequests(backend, servicePort, controllersFor(object, objects), objects);
    if (blocked)
      return { ...blocked, message: `its controller cannot reach Service "${name}": ${blocked.message}` };
  }
  return undefined;
};

const snapshot: Rule<Kinds['volumesnapshots']> = ({ status }) => {
  if (status?.error) return failure('SnapshotFailed', status.error.message);
  return status?.readyToUse ? undefined : waiting('NotReady', 'it is not ready to use yet');
};

const snapshotClass: Rule<KubeObject> = (object) =>
  object.metadata.annotations?.[TWO_WRITERS] === undefined
    ? undefined
    : failure('TwoWriters', twoWritersMessage(object));

/** The content of a terminating snapshot has the reason why its data is not deleted yet. */
function failedSnapshotDeletion({ status }: KubeObject, objects: ClusterObjects): Finding | undefined {
  const name = (status as Kinds['volumesnapshots']['status'])?.boundVolumeSnapshotContentName;
  const content = name ? lookUp('VolumeSnapshotContent', '', name, objects).object : undefined;
  const error = (content as Kinds['volumesnapshotcontents'] | undefined)?.status?.error;
  return error && failure('SnapshotDeleteError', error.message);
}

const node: Rule<KubeObject> = (object) => {
  if (!conditionOf(object, 'Ready'))
    return failure(
      'NotReady',
      (conditionOf(object, 'Ready', 'False') ?? conditionOf(object, 'Ready', 'Unknown'))?.message,
    );
  const type = [
    HEARTBEAT_LATE,
    'MemoryPressure',
    'DiskPressure',
    'PIDPressure',
    POD_NETWORK_UNAVAILABLE,
    'NetworkPolicyUnavailable',
    DNS_UNAVAILABLE,
    SHARES_UNAVAILABLE,
  ].find((one) => conditionOf(object, one));
  return type ? failure(type, conditionOf(object, type)!.message) : undefined;
};

const budget: Rule<Kinds['poddisruptionbudgets']> = (object, objects) => {
  const { disruptionsAllowed, currentHealthy, desiredHealthy, expectedPods = 0 } = object.status ?? {};
  if (disruptionsAllowed || expectedPods === 0) return undefined;
  const healthy = `${currentHealthy} of ${expectedPods} pods are healthy`;
  const message = `it allows no eviction: ${healthy}, and it needs ${desiredHealthy}`;
  const field = object.spec?.maxUnavailable === undefined ? 'minAvailable' : 'maxUnavailable';
  if (desiredHealthy! >= expectedPods) return failure('BlocksEvictions', message, `spec.${field}`);
  const [selector, pods = []] = [selectorOf(object.spec?.selector), neighbors(object, 'Pod', objects)];
  const selected = pods.filter(
    ({ metadata }) => selector._tag === 'Right' && matches(selector.right, metadata.labels),
  );
  return waiting('InsufficientPods', message, selected);
};

const namespace: Rule<KubeObject> = (object, objects) => {
  const types = [
    'NamespaceDeletionContentFailure',
    'NamespaceFinalizersRemaining',
    'NamespaceContentRemaining',
  ];
  const { reason, message } = types.map((type) => conditionOf(object, type)).find(Boolean) ?? {};
  const snapshots = reason ? objects.list('VolumeSnapshot', object.metadata.name) : undefined;
  return reason ? waiting(reason, message ?? reason, snapshots) : undefined;
};

/** Any other kind is judged by the conditions that Kubernetes' conventions give it. */
const generic: Rule<KubeObject> = (object, objects) => {
  const suspects = childrenOf(object, CHILD_KINDS, objects);
  for (const type of ['Ready', 'Available', 'AbleToScale', 'ScalingActive']) {
    const condition = conditionOf(object, type, 'False');
    if (condition)
      return waiting(
        String(condition.reason ?? `Not${type}`),
        String(condition.message ?? `${type} is False`),
        suspects,
      );
  }
  const failing = suspects.filter((child) => RULES[child.kind]?.(child as never, objects));
  return failing.length > 0
    ? waiting('ChildNotReady', 'an object that it owns is not ready', failing)
    : undefined;
};

const RULES: Readonly<Record<string, Rule<never>>> = {
  Pod: podRule,
  Deployment: deployment,
  ReplicaSet: replicated,
  ReplicationController: replicated,
  StatefulSet: statefulSet,
  DaemonSet: daemonSet,
  Job: job,
  CronJob: cronJob,
  Service: service,
  Ingress: ingress,
  PersistentVolumeClaim: claimRule,
  PersistentVolume: volumeRule,
  VolumeSnapshot: snapshot,
  VolumeSnapshotClass: snapshotClass,
  Node: node,
  PodDisruptionBudget: budget,
  Namespace: namespace,
  HorizontalPodAutoscaler: autoscalerRule,
  NatsStream: jetStreamRule,
  NatsConsumer: jetStreamRule,
  NatsBucket: jetStreamRule,
};

export function findProblem(object: KubeObject, objects: ClusterObjects): Finding | undefined {
  const quarantine = conditionOf(object, 'Quarantined');
  if (quarantine) return failure('Quarantined', quarantine.message);
  const stuck = stuckConditionOf(object);
  if (stuck)
    return failure('Stuck', [`${stuck.reason}: ${stuck.message}`, ...firstFrame(stuck.stack)].join(' '));
  // A custom kind can have the name of a built-in one.
  const rule = (BUILT_IN.of(object) && RULES[object.kind]) || generic;
  const { deletionTimestamp, finalizers = [] } = object.metadata;
  const finding =
    (!deletionTimestamp || rule === podRule || rule === namespace) && rule(object as never, objects);
  if (finding || !deletionTimestamp) return finding || undefined;
  const failedDeletion = rule === snapshot && failedSnapshotDeletion(object, objects);
  if (failedDeletion) return failedDeletion;
  const held = finalizers.length > 0 ? `, and waits for the finalizers ${finalizers.join(', ')}` : '';
  return waiting(
    'Terminating',
    `it is being deleted${held}`,
    childrenOf(object, ['ReplicaSet', ...CHILD_KINDS], objects),
  );
}

function firstFrame(stack: unknown): string[] {
  return typeof stack === 'string' ? [stack.trim().split('\n', 1)[0]!] : [];
}

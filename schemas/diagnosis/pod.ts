// What is wrong with a pod: its scheduling, its node, its volumes, one of its containers, or its work in NATS. Pure.
import type { Event } from '../event.ts';
import { HEARTBEAT_LATE } from '../node.ts';
import type { Pod } from '../pod/kind.ts';
import { NOT_SUBSCRIBED, SUBSCRIBED } from '../pod/subscribed-gate.ts';
import { claimNameOf } from '../pod/volume-claims.ts';
import type { VolumeClaim } from '../volume/claim.ts';
import {
  ageOf,
  type ClusterObjects,
  conditionOf,
  eventAbout,
  eventsNear,
  type Finding,
  failure,
  indexedBy,
  lookUp,
  newestOf,
  type Problem,
  type Rule,
  START_MS,
  waiting,
} from './cause.ts';
import { containerProblem, SETUP_EVENTS } from './containers.ts';
import { lostVolume } from './lost-volume.ts';
import { runningProblem, throttlingProblem } from './running.ts';
import { refusalProblem, trafficProblem } from './traffic.ts';

/** The scheduler's words for a claim that may only be new. */
const AWAITS_CLAIM = /unbound immediate PersistentVolumeClaims|waiting for ephemeral volume controller/;
const MISSING_CLAIM = /persistentvolumeclaim "([^"]+)" not found/;

export const podRule: Rule<Pod> = (pod, objects) => {
  const { phase, reason, message } = pod.status ?? {};
  if (phase === 'Succeeded') return undefined;
  if (phase === 'Failed' && reason) return failure(reason, message);
  const { nodeName } = pod.spec!;
  const node = nodeName ? lookUp('Node', '', nodeName, objects).object : undefined;
  if (node && phase !== 'Failed' && !conditionOf(node, 'Ready'))
    return {
      ...failure('NodeNotReady', `its node ${nodeName} is not ready`),
      suspects: [...lostClaimsOf(pod, objects), node],
    };
  if (pod.metadata.deletionTimestamp) {
    const disruption = conditionOf(pod, 'DisruptionTarget');
    if (disruption) return failure(disruption.reason ?? 'Evicted', disruption.message);
    // A Job that fails deletes its active pods, which hold the cause.
    const isOfJob = pod.metadata.ownerReferences?.some(({ kind }) => kind === 'Job');
    return isOfJob ? containerProblem(pod, objects) : undefined;
  }
  if (node && phase !== 'Failed' && conditionOf(node, HEARTBEAT_LATE))
    return { ...failure('NodeLate', `its node ${nodeName} is late`), suspects: [node] };
  if (conditionOf(pod, 'Ready')) return runningProblem(pod, objects);
  if (!nodeName) return schedulingProblem(pod, objects);
  const problem = containerProblem(pod, objects) ?? setupProblem(pod, objects);
  if (!problem || problem.isWaiting) {
    const others = [trafficProblem(pod, objects), throttlingProblem(pod), gateProblem(pod, objects)];
    return others.find((one) => one && !one.isWaiting) ?? problem ?? others.at(-1) ?? readinessProblem(pod);
  }
  // A refusal can end a program, or keep it from becoming ready.
  const refusal = refusalProblem(pod, objects);
  return refusal ? { ...problem, message: `${problem.message}; in NATS, ${refusal.message}` } : problem;
};

function claimsOf(pod: Pod, objects: ClusterObjects): VolumeClaim[] {
  const { namespace = '' } = pod.metadata;
  return (pod.spec!.volumes ?? []).flatMap((volume) => {
    const claim = claimNameOf(pod, volume);
    return claim ? (lookUp('PersistentVolumeClaim', namespace, claim, objects).object ?? []) : [];
  });
}

function lostClaimsOf(pod: Pod, objects: ClusterObjects): VolumeClaim[] {
  return claimsOf(pod, objects).filter((claim) => lostVolume(claim, objects));
}

/** By the name of the victim, and by that name without its generated end. */
const preemptionsOf = indexedBy<Event>(({ reason, involvedObject: { name = '' } = {} }) =>
  reason === 'Preempted' ? [name, name.replace(/[^-]+$/, '')] : [],
);

function schedulingProblem(pod: Pod, objects: ClusterObjects): Finding {
  const { name, generateName } = pod.metadata;
  const condition = conditionOf(pod, 'PodScheduled', 'False');
  if (condition?.reason !== 'Unschedulable') {
    const { schedulerName } = pod.spec!;
    return waiting(condition?.reason ?? 'Pending', condition?.message ?? `it waits for ${schedulerName}`);
  }
  const claims = claimsOf(pod, objects);
  const preempted = newestOf(
    [name, generateName].flatMap(
      (term) => (term && newestOf(preemptionsOf(eventsNear(pod, objects), term))) || [],
    ),
  );
  if (!preempted) {
    const { message = '' } = condition;
    const missing = MISSING_CLAIM.exec(message)?.[1];
    const awaitsClaim =
      AWAITS_CLAIM.test(message) || claims.some(({ metadata }) => metadata.name === missing);
    const isStarting = awaitsClaim && ageOf(pod.metadata.creationTimestamp, objects) < START_MS;
    return { ...failure('Unschedulable', message), ...(isStarting && { isWaiting: true }), suspects: claims };
  }
  const text = `it replaces ${preempted.involvedObject?.name}, which a pod of higher priority preempted`;
  return failure('Preempted', `${text}: ${condition.message}`, 'spec.priorityClassName');
}

/** A problem that keeps all containers from being created. */
function setupProblem(pod: Pod, objects: ClusterObjects): Finding | undefined {
  const { containerStatuses = [], initContainerStatuses = [] } = pod.status ?? {};
  if ([...initContainerStatuses, ...containerStatuses].some(({ state }) => !state?.waiting)) return undefined;
  for (const [index, { secret, configMap }] of (pod.spec!.volumes ?? []).entries()) {
    const [kind, name] = secret ? ['Secret', secret.secretName] : ['ConfigMap', configMap?.name];
    if (!name || (secret ?? configMap)?.optional) continue;
    if (lookUp(kind, pod.metadata.namespace ?? '', name, objects).isMissing)
      return failure('FailedMount', `${kind} "${name}" does not exist`, `spec.volumes[${index}]`);
  }
  const event = eventAbout(pod, SETUP_EVENTS, objects);
  return event && { ...failure(event.reason!, event.message), suspects: lostClaimsOf(pod, objects) };
}

function gateProblem(pod: Pod, objects: ClusterObjects): Problem | undefined {
  const { reason, message = '' } = conditionOf(pod, SUBSCRIBED, 'False') ?? {};
  const ready = conditionOf(pod, 'ContainersReady');
  if (!reason || (reason === NOT_SUBSCRIBED && !ready)) return undefined;
  const isLate = reason !== NOT_SUBSCRIBED || ageOf(ready!.lastTransitionTime, objects) >= START_MS;
  return isLate ? failure(reason, message, 'spec.readinessGates') : waiting(reason, message);
}

function readinessProblem(pod: Pod): Finding {
  const { reason, message } = conditionOf(pod, 'Ready', 'False') ?? {};
  return waiting(reason ?? 'Starting', message ?? 'it is starting');
}

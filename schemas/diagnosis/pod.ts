// What is wrong with a pod: its scheduling, its node, its volumes, one of its containers, or its work in NATS. Pure.
import { lastSeen } from '../columns/events.ts';
import { HEARTBEAT_LATE } from '../node.ts';
import type { Container } from '../pod/container.ts';
import type { Pod } from '../pod/kind.ts';
import { NOT_SUBSCRIBED, SUBSCRIBED } from '../pod/subscribed-gate.ts';
import { claimNameOf } from '../pod/volume-claims.ts';
import type { VolumeClaim } from '../volume/claim.ts';
import {
  type ClusterObjects,
  conditionOf,
  eventAbout,
  type Finding,
  failure,
  lookUp,
  newestEvent,
  type Problem,
  type Rule,
  waiting,
} from './cause.ts';
import { type ContainerStatus, currentExit } from './exit.ts';
import { lostVolume } from './lost-volume.ts';
import { refusalProblem, trafficProblem } from './traffic.ts';

const SETUP_EVENTS = ['FailedMount', 'FailedAttachVolume', 'FailedCreatePodSandBox'];
const IMAGE_REASONS = ['ErrImagePull', 'ImagePullBackOff', 'ErrImageNeverPull', 'InvalidImageName'];
const STARTING_REASONS = ['ContainerCreating', 'PodInitializing'];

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
  if (conditionOf(pod, 'Ready')) return trafficProblem(pod, objects);
  if (!nodeName) return schedulingProblem(pod, objects);
  const problem = containerProblem(pod, objects) ?? setupProblem(pod, objects);
  if (!problem) return trafficProblem(pod, objects) ?? gateProblem(pod) ?? readinessProblem(pod);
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

function schedulingProblem(pod: Pod, objects: ClusterObjects): Finding {
  const { name, generateName } = pod.metadata;
  const condition = conditionOf(pod, 'PodScheduled', 'False');
  if (condition?.reason !== 'Unschedulable') {
    const { schedulerName } = pod.spec!;
    return waiting(condition?.reason ?? 'Pending', condition?.message ?? `it waits for ${schedulerName}`);
  }
  const claims = claimsOf(pod, objects);
  const preempted = newestEvent(pod, objects, ({ reason, involvedObject }) => {
    const victim = involvedObject?.name ?? '';
    return reason === 'Preempted' && (victim === name || (!!generateName && victim.startsWith(generateName)));
  });
  if (!preempted) return { ...failure('Unschedulable', condition.message), suspects: claims };
  const text = `it replaces ${preempted.involvedObject?.name}, which a pod of higher priority preempted`;
  return failure('Preempted', `${text}: ${condition.message}`, 'spec.priorityClassName');
}

function containerProblem(pod: Pod, objects: ClusterObjects): Problem | undefined {
  const lists = [
    ['initContainers', pod.status?.initContainerStatuses],
    ['containers', pod.status?.containerStatuses],
  ] as const;
  for (const [field, statuses = []] of lists) {
    for (const [index, container] of (pod.spec![field] ?? []).entries()) {
      const status = statuses.find(({ name }) => name === container.name);
      const problem = status && !status.ready && problemOf(pod, container, status, objects);
      if (!problem) continue;
      const path = [`spec.${field}[${index}]`, problem.path].filter(Boolean).join('.');
      return { ...problem, message: `container ${container.name}: ${problem.message}`, path };
    }
  }
  return undefined;
}

/** Paths are relative to the container. */
function problemOf(pod: Pod, container: Container, status: ContainerStatus, objects: ClusterObjects) {
  const { reason = 'ContainerCreating', message } = status.state?.waiting ?? {};
  if (IMAGE_REASONS.includes(reason)) {
    const detail = eventAbout(pod, ['Failed'], objects, /^Failed to pull/)?.message;
    return failure('ImagePullFailed', detail ?? message, 'image');
  }
  if (![...STARTING_REASONS, 'CrashLoopBackOff'].includes(reason)) return failure(reason, message);
  if (status.state?.terminated?.exitCode === 0) return undefined;
  const probeEvent = (reasons: string[], text: RegExp) =>
    newestEvent(
      pod,
      objects,
      ({ involvedObject: about, reason = '', message = '' }) =>
        about?.uid === pod.metadata.uid &&
        about?.fieldPath?.endsWith(`{${container.name}}`) === true &&
        reasons.includes(reason) &&
        text.test(message),
    )?.message;
  const exit = currentExit(pod, status);
  if (status.state?.waiting && STARTING_REASONS.includes(reason)) {
    // After a restart of the node, a volume or sandbox that has failed since the last exit is the cause.
    const setup = eventAbout(pod, SETUP_EVENTS, objects);
    if (setup && Date.parse(lastSeen(setup) ?? '') >= Date.parse(exit?.finishedAt ?? '')) return undefined;
  }
  if (exit?.reason === 'OOMKilled') {
    const limit = container.resources?.limits?.memory;
    const text = limit ? `it exceeded its memory limit of ${limit}` : 'its node ran out of memory';
    return failure('OOMKilled', text, 'resources.limits.memory');
  }
  const startError = exit?.reason === 'StartError' && exit.message;
  const killed =
    exit &&
    !startError &&
    /failed (liveness|startup) probe/.exec(probeEvent(['Killing'], /failed \w+ probe/) ?? '');
  if (killed) {
    const probe = killed[1]!;
    const detail = probeEvent(['Unhealthy'], new RegExp(`^${probe} probe`, 'i'));
    const text = `its ${probe} probe killed it${detail ? `: ${detail}` : ''}`;
    return failure(
      probe === 'liveness' ? 'LivenessProbeFailed' : 'StartupProbeFailed',
      text,
      `${probe}Probe`,
    );
  }
  if (exit && !status.state?.running) {
    const text = `it exited with code ${exit.exitCode}, after ${status.restartCount} restarts`;
    return failure('ContainerExited', startError ? `${text}: ${startError}` : text);
  }
  const isStarting = status.started === false && container.startupProbe;
  const failed = status.state?.running && probeEvent(['Unhealthy'], isStarting ? /^Startup/ : /^Readiness/);
  if (!failed) return undefined;
  return isStarting
    ? { ...waiting('Starting', failed), path: 'startupProbe' }
    : failure('ReadinessProbeFailed', failed, 'readinessProbe');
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

function gateProblem(pod: Pod): Problem | undefined {
  const { reason, message = '' } = conditionOf(pod, SUBSCRIBED, 'False') ?? {};
  if (reason === NOT_SUBSCRIBED) return conditionOf(pod, 'ContainersReady') && waiting(reason, message);
  return reason ? failure(reason, message, 'spec.readinessGates') : undefined;
}

function readinessProblem(pod: Pod): Finding {
  const { reason, message } = conditionOf(pod, 'Ready', 'False') ?? {};
  return waiting(reason ?? 'Starting', message ?? 'it is starting');
}

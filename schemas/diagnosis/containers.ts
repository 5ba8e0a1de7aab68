// What is wrong with one of a pod's containers: its image, its last exit or its probes. Pure.
import { lastSeen } from '../columns/events.ts';
import type { Container } from '../pod/container.ts';
import type { Pod } from '../pod/kind.ts';
import {
  ageOf,
  type ClusterObjects,
  eventAbout,
  eventsAbout,
  failure,
  newestOf,
  type Problem,
  START_MS,
  waiting,
} from './cause.ts';
import { type ContainerStatus, currentExit, lastingExit } from './exit.ts';

export const SETUP_EVENTS = ['FailedMount', 'FailedAttachVolume', 'FailedCreatePodSandBox'];
const IMAGE_REASONS = ['ErrImagePull', 'ImagePullBackOff', 'ErrImageNeverPull', 'InvalidImageName'];
const STARTING_REASONS = ['ContainerCreating', 'PodInitializing'];

/** That of the first container that fails, or else of the first that may only need time. */
export function containerProblem(pod: Pod, objects: ClusterObjects): Problem | undefined {
  const lists = [
    ['initContainers', pod.status?.initContainerStatuses],
    ['containers', pod.status?.containerStatuses],
  ] as const;
  let first: Problem | undefined;
  for (const [field, statuses = []] of lists) {
    for (const [index, container] of (pod.spec![field] ?? []).entries()) {
      const status = statuses.find(({ name }) => name === container.name);
      const problem = status && problemOf(pod, container, status, objects);
      if (!problem) continue;
      const path = [`spec.${field}[${index}]`, problem.path].filter(Boolean).join('.');
      const found = { ...problem, message: `container ${container.name}: ${problem.message}`, path };
      if (!found.isWaiting) return found;
      first ??= found;
    }
  }
  return first;
}

/** Paths are relative to the container. */
function problemOf(
  pod: Pod,
  container: Container,
  status: ContainerStatus,
  objects: ClusterObjects,
): Problem | undefined {
  const { ready, state, restartCount } = status;
  const lasting = lastingExit(pod, status, objects.nowMs);
  if (ready && !lasting) return undefined;
  const { reason = 'ContainerCreating', message } = state?.waiting ?? {};
  if (IMAGE_REASONS.includes(reason)) {
    const detail = eventAbout(pod, ['Failed'], objects, /^Failed to pull/)?.message;
    return failure('ImagePullFailed', detail ?? message, 'image');
  }
  if (![...STARTING_REASONS, 'CrashLoopBackOff'].includes(reason)) return failure(reason, message);
  if (state?.terminated?.exitCode === 0 && !lasting) return undefined;
  const probeEvent = (wanted: string, text: RegExp) =>
    newestOf(
      eventsAbout(pod, objects).filter(
        ({ involvedObject: about, reason, message = '' }) =>
          about?.fieldPath?.endsWith(`{${container.name}}`) && reason === wanted && text.test(message),
      ),
    )?.message;
  const exit = lasting?.exit ?? currentExit(pod, status);
  if (state?.waiting && STARTING_REASONS.includes(reason)) {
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
    /failed (liveness|startup) probe/.exec(probeEvent('Killing', /failed \w+ probe/) ?? '');
  if (killed) {
    const probe = killed[1]!;
    const detail = probeEvent('Unhealthy', new RegExp(`^${probe} probe`, 'i'));
    const text = `its ${probe} probe killed it${detail ? `: ${detail}` : ''}`;
    return failure(
      probe === 'liveness' ? 'LivenessProbeFailed' : 'StartupProbeFailed',
      text,
      `${probe}Probe`,
    );
  }
  if (exit && (!state?.running || lasting?.isLoop)) {
    const text = `it exited with code ${exit.exitCode}, after ${restartCount} restarts`;
    return failure('ContainerExited', startError ? `${text}: ${startError}` : text);
  }
  if (ready) return waiting('Restarted', `it has just restarted after exit code ${exit!.exitCode}`);
  const isStarting = status.started === false && container.startupProbe;
  const failed = state?.running && probeEvent('Unhealthy', isStarting ? /^Startup/ : /^Readiness/);
  if (!failed) return undefined;
  if (isStarting) return { ...waiting('Starting', failed), path: 'startupProbe' };
  const probedMs =
    ageOf(state.running!.startedAt, objects) - 1_000 * (container.readinessProbe?.initialDelaySeconds ?? 0);
  const problem = failure('ReadinessProbeFailed', failed, 'readinessProbe');
  return probedMs < START_MS ? { ...problem, isWaiting: true } : problem;
}

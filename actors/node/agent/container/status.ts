// Converts the container machine's state to a v1 ContainerStatus, as kubelet reports it. Pure.
import type { Container } from '../../../../schemas/pod/container.ts';
import type { ContainerState, ContainerStatus } from '../../../../schemas/pod/pod-status.ts';
import { timestamp } from '../../../../schemas/time.ts';
import type { State } from '../../../machines/index.ts';
import type { ContainerContext, Observation } from './run.ts';

const RUNTIME_NAME = 'containerd';
const ALIVE_STATES: readonly unknown[] = ['running', 'inspecting', 'preStopping', 'stopping'];

/** `placeholder` is the waiting reason of a container that has not been started yet. */
export function containerStatusOf(
  container: Container,
  state: State<ContainerContext> | undefined,
  placeholder: string,
): ContainerStatus {
  if (!state) return notStarted(container, placeholder);
  const { context } = state;
  const { current, last, restarts, waiting, imageRef } = context;
  const running = isAlive(state);
  const seen = current ?? last;
  const shown = stateOf(state, placeholder);
  const before = shown.waiting && current?.state === 'exited' ? current : last;
  return {
    name: container.name,
    image: seen?.image || (container.image ?? ''),
    imageID: seen?.imageRef || (waiting ? '' : imageRef),
    ...(context.settings?.init
      ? { ready: shown.terminated?.exitCode === 0, started: false }
      : { ready: running && context.isStarted && context.isReady, started: running && context.isStarted }),
    restartCount: restarts,
    state: shown,
    lastState: before ? { terminated: terminated(before) } : {},
    ...(seen?.id ? { containerID: containerId(seen.id) } : {}),
  };
}

/** True if the container runs and has not been told to stop. */
export function isRunning({ value, context }: State<ContainerContext>): boolean {
  const { current, graceEndsAt } = context;
  if (current?.state !== 'running' || graceEndsAt !== undefined) return false;
  return value === 'running' || value === 'inspecting';
}

/**
 * As in Kubernetes, a container that is being stopped stays ready until it exits or fails its readiness probe. A
 * Service whose pods are all terminating sends its traffic to those that are still ready.
 */
function isAlive({ value, context }: State<ContainerContext>): boolean {
  return context.current?.state === 'running' && ALIVE_STATES.includes(value);
}

/**
 * True from the exit of a container that has a new image until its replacement runs or fails to start. kubelet does all
 * that in one sync and reports nothing in between, so the pod stays Ready. A replacement that has to pass a probe or a
 * hook makes it unready in any case.
 */
export function isBeingReplaced({ value, context }: State<ContainerContext>): boolean {
  if (!context.isReplacement || context.isStopRequested) return false;
  const { hasReadinessProbe, hasStartupProbe, hasPostStart } = context.settings;
  if (hasReadinessProbe || hasStartupProbe || hasPostStart) return false;
  return value === 'pulling' || value === 'creating' || value === 'starting';
}

function notStarted(container: Container, reason: string): ContainerStatus {
  return {
    name: container.name,
    image: container.image ?? '',
    imageID: '',
    ready: false,
    started: false,
    restartCount: 0,
    state: { waiting: { reason } },
    lastState: {},
  };
}

function stateOf({ value, context }: State<ContainerContext>, placeholder: string): ContainerState {
  const { current, waiting } = context;
  if (value === 'terminated') return finalState(current);
  // As in Kubernetes, a container is not reported as running until its postStart hook has finished.
  if (value === 'postStarting') return { waiting: waiting ? { ...waiting } : { reason: placeholder } };
  if (current?.state === 'running') return { running: { startedAt: timestamp(current.startedAt) } };
  if (waiting) return { waiting: { ...waiting } };
  if (current?.state === 'exited') return { terminated: terminated(current) };
  return { waiting: { reason: placeholder } };
}

/** A container that was stopped before it ran is reported as ContainerStatusUnknown, as in Kubernetes. */
function finalState(current: Observation | undefined): ContainerState {
  if (current?.state === 'exited') return { terminated: terminated(current) };
  const message = 'The container could not be located when the pod was terminated';
  return { terminated: { exitCode: 137, reason: 'ContainerStatusUnknown', message } };
}

function terminated(run: Observation): NonNullable<ContainerState['terminated']> {
  return {
    exitCode: run.exitCode,
    reason: run.reason || (run.exitCode === 0 ? 'Completed' : 'Error'),
    ...(run.message ? { message: run.message } : {}),
    ...(run.startedAt ? { startedAt: timestamp(run.startedAt) } : {}),
    ...(run.finishedAt ? { finishedAt: timestamp(run.finishedAt) } : {}),
    ...(run.id ? { containerID: containerId(run.id) } : {}),
  };
}

function containerId(id: string): string {
  return `${RUNTIME_NAME}://${id}`;
}

// Performs the container machine's effects against the runtime. All are idempotent: the container name and attempt
// identify a run, and an existing run counts as created.

import type { AnyEventObject } from 'xstate';
import { asTroupeError } from '../../../../messaging/envelope.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Effect } from '../../../machines/index.ts';
import type { ActionOf } from '../../../resources/index.ts';
import { type ContainerStatus, failedBeforeRunning, runtimeErrorKind } from '../../ports/runtime.ts';
import { awaitImage, ensureImage, inspectImage } from '../images/ensure.ts';
import { ephemeralOf } from '../pod/containers.ts';
import type { NodeScope } from '../scope.ts';
import { readTerminationMessage } from '../volumes/termination.ts';
import { containerConfig } from './config.ts';
import { buildEnvironment, type Environment, environmentReferences } from './environment.ts';
import type { containerMachine } from './machine.ts';
import { CONFIG_RETRY_MS, type ContainerEvent, type Observation, type StartedRun } from './run.ts';
import type { ContainerScope } from './scope.ts';
import { checkSeccompProfile } from './seccomp.ts';
import { ConfigProblem, checkNotRoot, needsImageUser } from './security.ts';
import { serviceVariables } from './service-variables.ts';
import type { StartParams } from './setup-machine.ts';
import { unsupportedField } from './unsupported.ts';

export async function performContainer(
  effect: Effect,
  scope: ContainerScope,
): Promise<AnyEventObject | undefined> {
  const { type, params } = effect as ActionOf<typeof containerMachine>;
  switch (type) {
    case 'ensureImage':
      return refuseUnsupported(scope) ?? ensureImage(scope);
    case 'awaitImage':
      return awaitImage(scope);
    case 'createContainer':
      return createContainer(scope, params);
    case 'startContainer':
      return startContainer(scope, params);
    case 'inspect':
      return { type: 'container.observed', ...(await inspectContainer(scope.node, params.id)) };
    case 'stopContainer':
      return stopContainer(scope, params);
    case 'awaitChange':
      return awaitReferenceChange(scope);
    case 'runPostStart':
      return postStart(scope, params.id);
    case 'runPreStop':
      return preStop(scope, params);
    case 'watch':
      scope.watch(params);
      return undefined;
    case 'unwatch':
    case 'watchReadinessOnly':
      scope[type]();
      return undefined;
    case 'recordEvent':
      scope.recordEvent(params.type ?? 'Warning', params.reason, params.message);
      return undefined;
    case 'reportTermination':
      scope.onTerminated(params.ok);
      return undefined;
    default:
      throw new TroupeError('INTERNAL', `unknown container effect "${effect.type}"`);
  }
}

function refuseUnsupported({ pod, container, recordEvent }: ContainerScope): ContainerEvent | undefined {
  const field = unsupportedField(pod, container);
  if (!field) return undefined;
  const message = `${field}: not supported`;
  recordEvent('Warning', 'Failed', `Error: ${message}`);
  return { type: 'container.refused', reason: 'CreateContainerConfigError', message, permanent: true };
}

interface Creation {
  readonly attempt: number;
  readonly crashCount: number;
  readonly imageRef: string;
}

/** The pod with the labels and annotations that it has now, if a variable reads them and the cluster answers. */
async function withCurrentMetadata({ pod, container, references }: ContainerScope): Promise<Pod> {
  if (!container.env?.some(({ valueFrom }) => valueFrom?.fieldRef?.fieldPath.includes('['))) return pod;
  const { namespace = 'default', name, uid } = pod.metadata;
  const current = await references.get({ plural: 'pods', namespace, name }).catch(() => undefined);
  return current && current.metadata.uid === uid ? { ...pod, metadata: current.metadata } : pod;
}

async function createContainer(scope: ContainerScope, run: Creation): Promise<ContainerEvent> {
  const { node, pod, container, downwardContext, references, recordEvent } = scope;
  try {
    const read = references.get.bind(references);
    let services = await serviceEnvironment(scope);
    const nats = scope.natsVariables();
    if (nats) services = new Map([...services, ...(await nats)]);
    const env = await buildEnvironment({
      pod: await withCurrentMetadata(scope),
      container,
      downwardContext: downwardContext(),
      read,
      services,
    });
    const image = needsImageUser(pod, container) ? await inspectImage(scope) : undefined;
    checkNotRoot(pod, container, image);
    await checkSeccompProfile(node.files, pod, container);
    const config = containerConfig(node, pod, container, {
      fence: scope.fence,
      image,
      env,
      pidTarget: pidTargetOf(scope),
      ...run,
    });
    const protecting = scope.awaitNetworkPolicies();
    if (protecting) await protecting;
    await scope.ensureFolder();
    const mounts = await scope.mounts(run.attempt, env);
    const id = await node.runtime.call((runtime) =>
      runtime
        .createContainer(scope.sandboxId, Object.assign(config, { mounts }), scope.sandbox)
        .catch((error) => existingContainerId(scope, run, error)),
    );
    scope.recordId(id);
    recordEvent('Normal', 'Created', `Created container: ${container.name}`);
    for (const old of scope.outdated()) removeInBackground(node, old);
    return { type: 'container.created', observation: createdObservation(scope, id, run) };
  } catch (error) {
    const reason = error instanceof ConfigProblem ? 'CreateContainerConfigError' : 'CreateContainerError';
    const message = error instanceof Error ? error.message : String(error);
    recordEvent('Warning', 'Failed', `Error: ${message}`);
    return { type: 'container.refused', reason, message, permanent: false };
  }
}

function pidTargetOf({ pod, container, runningId }: ContainerScope): string | undefined {
  const target = ephemeralOf(pod, container.name)?.targetContainerName;
  if (!target || pod.spec!.hostPID || pod.spec!.shareProcessNamespace) return undefined;
  const id = runningId(target);
  if (id === undefined) throw new ConfigProblem(`target container "${target}" is not running`);
  return id;
}

/** Errors: a `ConfigProblem` with kubelet's message if the Services have not been listed yet. */
async function serviceEnvironment({ node, pod }: ContainerScope): Promise<Environment> {
  const { services, clock, limits } = node;
  if (!services.hasSynced) {
    const timeout = new AbortController();
    const timeoutTimer = clock.after(limits.requestMs, () => timeout.abort());
    await services.waitForSync(timeout.signal);
    timeoutTimer.cancel();
  }
  if (!services.hasSynced) {
    throw new ConfigProblem('services have not yet been read at least once, cannot construct envs');
  }
  return serviceVariables(
    services,
    pod.metadata.namespace ?? 'default',
    pod.spec?.enableServiceLinks !== false,
  );
}

/**
 * Waits for a change to a ConfigMap or Secret that the environment references, so that the container is retried early.
 * The error stays in the status for at least `errorDisplayMs`.
 */
async function awaitReferenceChange(scope: ContainerScope): Promise<ContainerEvent | undefined> {
  const { pod, container, references } = scope;
  const { clock, limits } = scope.node;
  const wanted = environmentReferences(pod, container);
  if (wanted.length === 0) return undefined;
  const since = clock.monotonic();
  const until = new AbortController();
  const timer = clock.after(CONFIG_RETRY_MS, () => until.abort());
  const hasChanged = await references.changed(wanted, until.signal);
  timer.cancel();
  if (!hasChanged) return undefined;
  await clock.sleep(Math.max(0, limits.errorDisplayMs - (clock.monotonic() - since)));
  return { type: 'references.changed' };
}

/**
 * Handles "already exists" by returning the ID of the container that an earlier call created before its reply was lost.
 */
async function existingContainerId(scope: ContainerScope, run: Creation, error: unknown): Promise<string> {
  if (runtimeErrorKind(error) !== 'alreadyExists' || !hasCode(error, 'RUNTIME')) throw error;
  if (typeof error.details.id === 'string') return error.details.id;
  const { sandboxId, container } = scope;
  const all = await scope.node.runtime.call((runtime) => runtime.listContainers({ sandboxId }));
  const same = all.find(({ name, attempt }) => name === container.name && attempt === run.attempt);
  if (!same) throw error;
  return same.id;
}

function removeInBackground(node: NodeScope, id: string): void {
  node.runtime
    .call((runtime) => runtime.removeContainer(id))
    .catch((error: unknown) =>
      node.trace.log('debug', 'failed to remove an old container', { id, error: String(error) }),
    );
}

function createdObservation(scope: ContainerScope, id: string, { attempt, imageRef }: Creation): Observation {
  const image = scope.container.image ?? '';
  return Object.assign({}, BLANK, { id, state: 'created', attempt, image, imageRef } as const);
}

/**
 * A start is sent once, because a runtime that went down during it may have left the container half started. If the
 * container never ran, it is removed, so that the same attempt can be created again.
 */
async function startContainer(
  scope: ContainerScope,
  { id, attempt, isAdopted }: StartParams,
): Promise<ContainerEvent | undefined> {
  const { node, pod, container, recordEvent } = scope;
  try {
    if (!(await scope.saveStart({ id, attempt }))) return undefined;
  } catch (error) {
    const message = `failed to store the start of the container: ${asTroupeError(error).message}`;
    // Without the record, a power cut can make the container run twice. For other pods it only costs a restart count.
    if (pod.spec?.restartPolicy === 'Never') {
      recordEvent('Warning', 'Failed', `Error: ${message}`);
      return { type: 'container.refused', reason: 'CreateContainerError', message, permanent: false };
    }
    node.trace.log('warn', message, { pod: pod.metadata.uid, container: container.name });
  }
  let calls = 0;
  let failure: string | undefined;
  try {
    await node.runtime.call((runtime) => (++calls === 1 ? runtime.startContainer(id) : Promise.resolve()));
  } catch (error) {
    failure = asTroupeError(error).message;
  }
  const { observation, at } = await inspectContainer(node, id);
  // The previous agent may have sent a start for an adopted container.
  const wasInterrupted = calls > 1 || (isAdopted && observation.state === 'exited');
  if (wasInterrupted && hasNeverRun(observation)) {
    // A record that stays only makes a restarted agent count the run as lost.
    await scope.saveStart(undefined).catch(() => {});
    await node.runtime.call((runtime) => runtime.removeContainer(id));
    scope.forgetId(id);
    recordEvent(
      'Warning',
      'StartInterrupted',
      `The start of container ${container.name} was interrupted, it will be created again`,
    );
    return { type: 'container.discarded' };
  }
  if (observation.reason === 'StartError') failure ??= observation.message;
  if (failure === undefined || observation.state === 'running') {
    recordEvent('Normal', 'Started', `Started container ${container.name}`);
    return { type: 'container.started', observation, at };
  }
  recordEvent('Warning', 'Failed', `Error: ${failure}`);
  const end = observation.state === 'exited' ? observation : startErrorObservation(observation, at, failure);
  return { type: 'container.startFailed', observation: end, message: failure, at };
}

/** A missing start time proves nothing: the runtime records it only after the process has started. */
function hasNeverRun({ state, reason, message }: Observation): boolean {
  return state === 'created' || (reason === 'StartError' && failedBeforeRunning(message));
}

function startErrorObservation(observation: Observation, at: number, message: string): Observation {
  return { ...observation, state: 'exited', finishedAt: at, exitCode: 128, reason: 'StartError', message };
}

async function postStart(scope: ContainerScope, id: string): Promise<ContainerEvent> {
  const { clock, limits } = scope.node;
  const message = await scope.hook('postStart', id, limits.postStartSeconds);
  if (message === undefined) return { type: 'postStart.done' };
  recordHookFailure(scope, 'PostStart', message);
  return { type: 'postStart.failed', message, at: clock.now() };
}

async function preStop(
  scope: ContainerScope,
  { id, graceSeconds }: { id: string; graceSeconds: number },
): Promise<ContainerEvent> {
  const message = await scope.hook('preStop', id, graceSeconds);
  if (message !== undefined) recordHookFailure(scope, 'PreStop', message);
  return { type: 'preStop.done', at: scope.node.clock.now() };
}

/** A hook's output may contain secrets, so it is logged but left out of the Event. */
function recordHookFailure(
  { node, pod, container, recordEvent }: ContainerScope,
  hook: string,
  message: string,
): void {
  const fields = { pod: pod.metadata.uid, container: container.name, message };
  node.trace.log('warn', `${hook}Hook failed`, fields);
  recordEvent('Warning', `Failed${hook}Hook`, `${hook}Hook failed`);
}

async function stopContainer(
  scope: ContainerScope,
  { id, graceSeconds }: { id: string; graceSeconds: number },
): Promise<ContainerEvent> {
  await scope.node.runtime.call((runtime) => runtime.stopContainer(id, graceSeconds));
  return { type: 'container.exited' };
}

/** Inspects a run. A container that no longer exists is reported as exited with an unknown status. */
export async function inspectContainer(
  node: NodeScope,
  id: string,
): Promise<{ observation: Observation; at: number }> {
  try {
    const status = await node.runtime.call((runtime) => runtime.containerStatus(id));
    return { observation: await observeStatus(node, status), at: node.clock.now() };
  } catch (error) {
    if (runtimeErrorKind(error) !== 'notFound') throw error;
    return { observation: lostRun({ id, attempt: 0 }, node.clock.now()), at: node.clock.now() };
  }
}

const BLANK: Omit<Observation, 'id' | 'state'> = {
  attempt: 0,
  image: '',
  imageRef: '',
  startedAt: 0,
  finishedAt: 0,
  exitCode: 0,
  reason: '',
  message: '',
  logPath: '',
};

/** A run that the runtime no longer knows. */
export function lostRun(run: StartedRun, finishedAt: number): Observation {
  const message = 'The container could not be located when the pod was terminated';
  return {
    ...BLANK,
    ...run,
    state: 'exited',
    finishedAt,
    exitCode: 137,
    reason: 'ContainerStatusUnknown',
    message,
  };
}

/** Converts the runtime's status to an observation, including the termination message. */
export async function observeStatus(
  node: Pick<NodeScope, 'files' | 'volumes' | 'trace'>,
  status: ContainerStatus,
): Promise<Observation> {
  return observationOf({ ...status, message: await readTerminationMessage(node, status) });
}

function observationOf(status: ContainerStatus): Observation {
  const { id, attempt, image, imageRef, startedAt, finishedAt, exitCode, reason, message, logPath } = status;
  const lost = status.state === 'unknown';
  return {
    id,
    state: status.state === 'unknown' ? 'exited' : status.state,
    attempt,
    image,
    imageRef,
    startedAt,
    finishedAt,
    exitCode: lost ? 137 : exitCode,
    reason: lost ? 'ContainerStatusUnknown' : reason,
    message,
    logPath,
    ...(status.isKillInjected && { isKillInjected: true }),
  };
}

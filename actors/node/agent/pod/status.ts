// Computes a v1 PodStatus from the states of the pod and container machines, as kubelet does. Pure: transition times
// come from the previous status or from `now`.

import type { Container } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { PodSpec } from '../../../../schemas/pod/pod-spec.ts';
import type { ContainerStatus, PodStatus } from '../../../../schemas/pod/pod-status.ts';
import { qosClassOf } from '../../../../schemas/pod/qos.ts';
import { isSidecar } from '../../../../schemas/pod/resource-amounts.ts';
import { CPU_THROTTLED, THROTTLED } from '../../../../schemas/pod/throttled.ts';
import { timestamp } from '../../../../schemas/time.ts';
import type { State } from '../../../machines/index.ts';
import type { ContainerContext } from '../container/run.ts';
import { containerStatusOf, isBeingReplaced } from '../container/status.ts';
import {
  type ConditionValue,
  disruptionCondition,
  hasRun,
  lastTermination,
  type Phase,
  type PodContainerStatuses,
  podConditionsOf,
  trueCondition,
} from './conditions.ts';
import type { PodContext, PodFailure } from './events.ts';
import type { ResizeCondition } from './resizer.ts';

export interface PodView {
  readonly pod: Pod;
  readonly state: State<PodContext>;
  readonly containers: ReadonlyMap<string, State<ContainerContext>>;
  /** The spec with which a container runs. It differs from the pod's during a resize. */
  readonly runSpecOf?: (name: string) => Container | undefined;
  readonly resize?: readonly ResizeCondition[];
  /** Set if the pod has the readiness gate for NATS subscriptions. */
  readonly subscribed?: ConditionValue;
  readonly throttling?: string;
  readonly startedAt: number;
  readonly hostIP: string;
  readonly now: number;
  /** The previously computed status. */
  readonly before: PodStatus | undefined;
}

export function podStatusOf(view: PodView): PodStatus {
  const spec = view.pod.spec!;
  const { context } = view.state;
  const { initContainers = [] } = spec;
  const before = statusesOf(view, initContainers, 'PodInitializing');
  const hasInit = before.length > 0;
  const main = statusesOf(view, spec.containers, hasInit ? 'PodInitializing' : 'ContainerCreating');
  const statuses = {
    main,
    init: before.filter((_, index) => !isSidecar(initContainers[index]!)),
    sidecars: before.filter((_, index) => isSidecar(initContainers[index]!)),
  };
  // The sandbox can die before a container has started in it.
  const isIncomplete = view.state.value === 'ended' && main.some(({ state }) => state?.waiting);
  const phase = context.failure || isIncomplete ? 'Failed' : phaseOf(spec, statuses, isTerminating(view));
  const { generation } = view.pod.metadata;
  const observed = generation ? { observedGeneration: generation } : {};
  const { isDisruption = false, ...failure }: Partial<PodFailure> = context.failure ?? {};
  const ips = context.sandbox?.ips ?? [];
  const podIPs = spec.hostNetwork && context.sandbox ? [view.hostIP] : ips;
  return {
    phase,
    ...observed,
    conditions: [
      ...podConditionsOf(view, phase, statuses, !isTerminating(view) && context.sandbox !== undefined),
      ...(isDisruption ? [disruptionCondition(view, failure.message ?? '')] : []),
      ...(view.resize ?? []).map((condition) => trueCondition(view, condition)),
      ...(view.throttling && phase === 'Running'
        ? [trueCondition(view, { type: THROTTLED, reason: CPU_THROTTLED, message: view.throttling })]
        : []),
    ].map((condition) => Object.assign(condition, observed)),
    hostIP: view.hostIP,
    hostIPs: [{ ip: view.hostIP }],
    ...(podIPs.length > 0 ? { podIP: podIPs[0], podIPs: podIPs.map((ip) => ({ ip })) } : {}),
    startTime: timestamp(view.startedAt),
    ...(hasInit ? { initContainerStatuses: before } : {}),
    containerStatuses: main,
    ...(spec.ephemeralContainers && {
      ephemeralContainerStatuses: statusesOf(view, spec.ephemeralContainers, 'ContainerCreating').map(
        (status) => ({ ...status, ready: false }),
      ),
    }),
    qosClass: qosClassOf(spec),
    ...failure,
  };
}

/** The status of a pod whose node began to shut down at `since`. */
export function shutdownStatusOf(status: PodStatus, since: number): PodStatus {
  const notReady = { status: 'False', reason: 'NodeShutdown', lastTransitionTime: timestamp(since) } as const;
  const conditions = status.conditions?.map((one) =>
    ['Ready', 'ContainersReady'].includes(one.type) && one.status === 'True' ? { ...one, ...notReady } : one,
  );
  const containerStatuses = status.containerStatuses?.map((one) => ({ ...one, ready: false }));
  return { ...status, conditions, containerStatuses };
}

/** True if no more containers will be started. */
function isTerminating({ state }: PodView): boolean {
  return state.context.graceSeconds !== undefined || state.value === 'ended';
}

function statusesOf(view: PodView, containers: readonly Container[], placeholder: string): ContainerStatus[] {
  return containers.map((container) => {
    const state = view.containers.get(container.name);
    const kept = state && isBeingReplaced(state) ? readyStatusIn(view.before, container.name) : undefined;
    return kept ?? withResources(containerStatusOf(container, state, placeholder), container, view);
  });
}

/** `allocatedResources` are reserved on the node, and `resources` are those that the container runs with. */
function withResources(status: ContainerStatus, allocated: Container, view: PodView): ContainerStatus {
  const { resources = {} } = (status.state?.running && view.runSpecOf?.(status.name)) || allocated;
  const { requests } = allocated.resources ?? {};
  return Object.assign(status, { resources }, requests && { allocatedResources: requests });
}

function readyStatusIn(status: PodStatus | undefined, container: string): ContainerStatus | undefined {
  const all = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
  return all.find(({ name, ready }) => name === container && ready);
}

/**
 * kubelet's rules, in the same order. A sidecar keeps a pod running but does not affect whether it succeeds or fails.
 */
function phaseOf(spec: PodSpec, { init, sidecars, main }: PodContainerStatuses, terminating: boolean): Phase {
  const policy = spec.restartPolicy ?? 'Always';
  const pendingInit = init.filter((status) => lastTermination(status)?.exitCode !== 0);
  const failedInit = pendingInit.some((status) => (lastTermination(status)?.exitCode ?? 0) !== 0);
  if (failedInit && (policy === 'Never' || terminating)) return 'Failed';
  const isInitializing = pendingInit.length > 0 || sidecars.some(({ started }) => !started);
  if (isInitializing && !terminating && !main.some(hasRun)) return 'Pending';
  const running = [...sidecars, ...main].some(({ state }) => state?.running !== undefined);
  const waiting = main.filter((status) => status.state?.waiting !== undefined);
  if (waiting.some((status) => !lastTermination(status))) return 'Pending';
  if (running) return 'Running';
  if (!terminating && (policy === 'Always' || waiting.length > 0)) return 'Running';
  if (main.every((status) => lastTermination(status)?.exitCode === 0)) return 'Succeeded';
  return policy === 'Never' || terminating ? 'Failed' : 'Running';
}

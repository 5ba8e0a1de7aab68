// Computes a Pod actor's context after a node report, a user's status update or a change in node health. The Ready
// condition depends on the containers, the readiness gates and the node. Pure.

import { isConditionTrue } from '../../schemas/conditions.ts';
import { withDeletionCounted, withDeletionTimestamp } from '../../schemas/deletion.ts';
import type { Toleration } from '../../schemas/pod/affinity.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { qosClassOf } from '../../schemas/pod/qos.ts';
import { timestamp } from '../../schemas/time.ts';
import { kernelEffect } from '../resources/index.ts';
import type { PodContext } from './context.ts';
import {
  applyNodeReadiness,
  BY_TAINT,
  type CurrentNodeHealth,
  observedNodeOf,
  taintEvictionDeadline,
} from './disruption.ts';
import type { PodEvent, PodEvict } from './events.ts';
import { externalConditions, keepTransitionTimes, podReadyCondition } from './readiness-gates.ts';
import type { Condition, ReportedContainer, ReportedStatus } from './reported-status.ts';
import { isEnded } from './status.ts';
import { factsForStatusChange } from './status-facts.ts';

export type NodeReportEvent = Extract<PodEvent, { type: 'node.reported' }>;

/** True when the report shows that the pod's node missed the stop request, because it was down or partitioned. */
export function missedStop(object: Pod, { uid, node, gone, ending }: NodeReportEvent): boolean {
  return uid === object.metadata.uid && node === boundNodeName(object) && !gone && ending === false;
}

export function boundNodeName(object: Pod): string {
  return object.spec?.nodeName ?? '';
}

type ReportedContext = Pick<PodContext, 'reported' | 'ready'>;

/** Keeps `lastTransitionTime` if readiness has not changed. */
function withTransitionTime(
  ready: Condition | undefined,
  before: Condition | undefined,
  at: string,
): Condition | undefined {
  if (!ready) return undefined;
  const since = before?.status === ready.status ? before.lastTransitionTime : undefined;
  return { ...ready, lastTransitionTime: since ?? at };
}

export function contextAfterReport(
  { object, reported, ready, clientConditions = [], node, clientPhase }: PodContext,
  { status: given, at }: Pick<NodeReportEvent, 'at'> & { readonly status: ReportedStatus },
): ReportedContext {
  const status = clientPhase === undefined ? given : { ...given, phase: clientPhase };
  const next = keepTransitionTimes(status, reported?.conditions ?? []);
  const now = applyNodeReadiness(node, podReadyCondition(object, next, clientConditions));
  return { reported: next, ready: withTransitionTime(now, ready, now?.lastTransitionTime ?? timestamp(at)) };
}

/** A report that only confirms the pod's removal carries no status. */
export function fieldsToStore(
  { counter, status }: NodeReportEvent,
  after: ReportedContext,
): Partial<PodContext> {
  return Object.assign({}, 'phase' in status ? after : {}, { counter, attempts: 0, nominated: undefined });
}

export function contextAfterStatusUpdate(
  { object, reported, ready, clientConditions = [], node }: PodContext,
  at: number,
) {
  const next = externalConditions(object, clientConditions, at);
  const now = applyNodeReadiness(node, podReadyCondition(object, reported, next));
  return { clientConditions: next, ready: withTransitionTime(now, ready, timestamp(at)) };
}

/** Takes over the terminal phase that a client wrote, and marks the pod as not ready. */
export function contextAfterClientPhase(context: PodContext, at: number) {
  const { object, reported = { qosClass: qosClassOf(object.spec!) } } = context;
  const clientPhase = object.status!.phase;
  const reason = clientPhase === 'Failed' ? 'PodFailed' : 'PodCompleted';
  const status = asUnready(reported, at, reason);
  return {
    ...contextAfterReport({ ...context, clientPhase }, { status, at }),
    clientPhase,
    nominated: undefined,
  };
}

/** The reported containers no longer run, so the pod is not ready until its next report. */
export function contextAfterContainerLoss(context: PodContext, at: number): ReportedContext {
  return context.reported ? contextAfterReport(context, { status: asUnready(context.reported, at), at }) : {};
}

/** True for a pod that never restarts, once its node has reported the start of a container. */
export function mustNotRunAgain({ object, reported }: PodContext): boolean {
  const containers = [...(reported?.initContainerStatuses ?? []), ...(reported?.containerStatuses ?? [])];
  return (
    object.spec?.restartPolicy === 'Never' &&
    containers.some(({ state, lastState }) => state?.running ?? state?.terminated ?? lastState?.terminated)
  );
}

/** Fails a pod of which its node has no trace. Its running containers get the state that kubelet gives to lost ones. */
export function contextAfterLostRun(context: PodContext, at: number): ReportedContext {
  const terminated = {
    exitCode: 137,
    reason: 'ContainerStatusUnknown',
    message: 'The container could not be located when the pod was terminated',
    finishedAt: timestamp(at),
  };
  const asLost = (container: ReportedContainer) =>
    container.state?.running
      ? {
          ...container,
          ready: false,
          started: false,
          state: { terminated: { ...container.state.running, ...terminated } },
        }
      : container;
  const reported = asUnready(context.reported!, at, 'PodFailed');
  const { containerStatuses, initContainerStatuses: init } = reported;
  const status = {
    ...reported,
    phase: 'Failed',
    containerStatuses: containerStatuses?.map(asLost),
    ...(init && { initContainerStatuses: init.map(asLost) }),
  };
  return contextAfterReport(context, { status, at });
}

function asUnready(reported: ReportedStatus, at: number, reason = 'ContainersNotReady'): ReportedStatus {
  const conditions = reported.conditions?.map((condition) =>
    ['Ready', 'ContainersReady'].includes(condition.type)
      ? { type: condition.type, status: 'False', reason, lastTransitionTime: timestamp(at) }
      : condition,
  );
  return { ...reported, ...(conditions && { conditions }) };
}

/** A node that returns in another epoch has rebooted or was replaced, so an earlier report makes no pod ready. */
export function contextAfterNodeChange(
  context: PodContext,
  state: CurrentNodeHealth,
  at: number,
): Partial<PodContext> {
  const { object, reported, ready, clientConditions = [], node, counter } = context;
  const epoch = node?.lastReport?.counter === counter ? node.lastReport.epoch : state.epoch;
  const observed = observedNodeOf(state, node, at, tolerationsOf(object));
  const next =
    observed?.ready === false && epoch !== undefined
      ? { ...observed, lastReport: { counter, epoch } }
      : observed;
  const hasNewEpoch = state.ready && state.epoch !== undefined && state.epoch !== epoch;
  if (hasNewEpoch && isConditionTrue(reported?.conditions, 'Ready')) {
    // If the view lagged, the report is from the new epoch. The lower counter lets the node's confirmation restore it.
    return { ...contextAfterContainerLoss(context, at), node: next, counter: counter - 1 };
  }
  const now = applyNodeReadiness(next, podReadyCondition(object, reported, clientConditions));
  return { node: next, ready: withTransitionTime(now, ready, timestamp(at)) };
}

/** True if the node was deleted or is out of service, so that it will not confirm that the pod has terminated. */
export function isNodeGone({ node }: PodContext): boolean {
  return node?.exists === false || node?.isOutOfService === true;
}

/**
 * The last state of a pod that a finalizer keeps, as Kubernetes' pod garbage collector leaves it. No report follows,
 * and the finalizer's controller may wait for a deletion timestamp and a terminal phase.
 */
export function contextAfterRemoval(
  context: PodContext,
  at: number,
): Pick<PodContext, 'object' | 'reported'> {
  const { object, reported = { qosClass: qosClassOf(object.spec!) } } = context;
  const isForced = isNodeGone(context) || context.scheduledAt === undefined;
  return {
    object: isForced ? withDeletionCounted(object, withDeletionTimestamp(object, 0, at)) : object,
    reported: isEnded(reported) ? reported : { ...reported, phase: 'Failed' },
  };
}

/** Returns when the node's taints evict the pod, in epoch milliseconds, or undefined if they never do. */
export function evictionDeadline({ object, node }: PodContext): number | undefined {
  return taintEvictionDeadline(node, tolerationsOf(object));
}

function tolerationsOf({ spec }: Pod): readonly Toleration[] | undefined {
  return spec?.tolerations;
}

export function isDeletionRequested({ object }: PodContext): boolean {
  return object.metadata.deletionTimestamp !== undefined;
}

/** Identifies one of this pod's run requests. */
export function runRequestId({ scheduledAt = 0, attempts }: Omit<PodContext, 'object'>): string {
  return `${scheduledAt}/${attempts}`;
}

/** Returns the reason and grace period of an eviction. */
export function evictionDetails(
  event: PodEvent,
): Pick<PodEvict, 'reason' | 'message' | 'graceSeconds' | 'by'> {
  return event.type === 'pod.evict' ? event : BY_TAINT;
}

export function announceStatusChange(
  before: PodContext,
  after: ReportedContext,
  enqueue: (action: () => void) => void,
): void {
  const { reported, ready } = before;
  const facts = factsForStatusChange({ reported, ready }, { reported: after.reported, ready: after.ready });
  for (const fact of facts)
    enqueue(kernelEffect({ type: 'announce', params: { ...fact, node: boundNodeName(before.object) } }));
}

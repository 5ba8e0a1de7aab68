// Updates of a Pod actor's context for binding, unbinding and failed scheduling, and the scheduling backoff. Pure.

import { backOff } from '../../schemas/back-off.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { EventDetails } from '../machines/index.ts';
import type { PodContext } from './context.ts';
import { boundNodeName } from './context-updates.ts';
import type { PodEvent } from './events.ts';
import { schedulerEvent } from './scheduler-event.ts';

type Granted = Extract<PodEvent, { type: 'pod.granted' }>;
type Unschedulable = Extract<PodEvent, { type: 'pod.unplaced' }>;
type Refused = Extract<PodEvent, { type: 'pod.refused' }>;

const UNBOUND = { reported: undefined, ready: undefined, scheduledAt: undefined } as const;

/** Binds the pod to the node that reserved resources for it. */
export function contextAfterBinding(
  context: PodContext,
  { node, at, decision }: Granted,
): Partial<PodContext> {
  const spec = Object.assign({}, context.object.spec, { nodeName: node });
  const object = Object.assign({}, context.object, { spec });
  const counter = context.counterNode === node ? context.counter : 0;
  const hasUserNodeName = boundNodeName(context.object) !== '';
  const scheduling = {
    schedulingFailure: undefined,
    schedulingFailedAt: undefined,
    nodeRefusals: undefined,
    queueingHints: undefined,
    decision,
  };
  // The nomination applies again if the binding is undone before the pod starts.
  const nomination = { nominated: context.nominated === node ? node : undefined, victims: undefined };
  return {
    attempts: 0,
    scheduledAt: at,
    ...scheduling,
    ...nomination,
    object,
    counter,
    counterNode: node,
    hasUserNodeName,
  };
}

/** Unbinds the pod after its node refused to run it. A pod keeps a `nodeName` that the user set. */
export function contextAfterRefusal(context: PodContext, { message, at }: Refused): Partial<PodContext> {
  const object = context.hasUserNodeName ? context.object : withoutNode(context.object);
  const attempts = context.attempts + 1;
  return { object, ...UNBOUND, schedulingFailure: message, schedulingFailedAt: at, attempts };
}

/** Unbinds the pod after its node has removed it, so that it can be scheduled again. */
export function contextAfterConflict(context: PodContext): Partial<PodContext> {
  return { object: withoutNode(context.object), ...UNBOUND, attempts: 0 };
}

/** Records a failed scheduling attempt. */
export function contextAfterUnschedulable(context: PodContext, event: Unschedulable): Partial<PodContext> {
  const { message, at, nodeRefusals, nominated, victims, queueingHints } = event;
  const since = context.schedulingFailure === message ? context.schedulingFailedAt : at;
  const attempts = nominated && nominated !== context.nominated ? 1 : context.attempts + 1;
  return {
    schedulingFailure: message,
    schedulingFailedAt: since,
    nodeRefusals,
    nominated,
    victims,
    queueingHints,
    attempts,
  };
}

export function failedScheduling({ context }: { context: PodContext }): EventDetails {
  return schedulerEvent('Warning', 'FailedScheduling', context.schedulingFailure ?? '');
}

/** True if the view alone shows that no node fits. The scheduling queue rechecks such a pod without a write. */
export function isParked({ queueingHints, nodeRefusals = {}, nominated }: Partial<PodContext>): boolean {
  return queueingHints !== undefined && nominated === undefined && Object.keys(nodeRefusals).length === 0;
}

/** The stored retry delay. For a parked pod it is only a last resort, because each deadline costs two writes. */
export function schedulingRetryMs(context: PodContext): number {
  return isParked(context) ? 24 * 3_600_000 : schedulingBackOffMs(context);
}

/**
 * The bounds are kube-scheduler's. A pod retries sooner if a node seemed to fit and refused, or if it is nominated,
 * because its victims may not have been evicted yet.
 */
export function schedulingBackOffMs({
  attempts,
  nodeRefusals = {},
  nominated,
}: Pick<PodContext, 'attempts' | 'nodeRefusals' | 'nominated'>): number {
  const maxMs = nominated !== undefined || Object.keys(nodeRefusals).length > 0 ? 10_000 : 300_000;
  return backOff(Math.max(attempts - 1, 0), 1_000, maxMs);
}

function withoutNode(object: Pod): Pod {
  const { nodeName: _node, ...spec } = object.spec!;
  return { ...object, spec };
}

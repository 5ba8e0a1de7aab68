// Computes a Pod actor's context after a node report, a user's status update or a change in node health. The Ready
// condition depends on the containers, the readiness gates and the node. Pure.

import type { Toleration } from '../../schemas/pod/affinity.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { timestamp } from '../../schemas/time.ts';
import { kernelEffect } from '../kernel/registry/machine-types.ts';
import { BY_TAINT, leavesAt, type NodeNow, readyOn, seenOf } from './disruption.ts';
import type { PodEvent, PodEvict } from './events.ts';
import { foreignConditions, readyOf, withKnownTimes } from './gates.ts';
import type { PodContext } from './machine.ts';
import { type Condition, factOf, type ReportedStatus } from './status.ts';

export type Reported = Extract<PodEvent, { type: 'node.reported' }>;

/** True when the report shows that the pod's node missed the stop request, because it was down or partitioned. */
export function isUntold(object: Pod, { uid, node, gone, ending }: Reported): boolean {
  return uid === object.metadata.uid && node === nodeOf(object) && !gone && ending === false;
}

export function nodeOf(object: Pod): string {
  return object.spec?.nodeName ?? '';
}

type Known = Pick<PodContext, 'reported' | 'ready'>;

/** Keeps `lastTransitionTime` if readiness has not changed. */
function settled(
  ready: Condition | undefined,
  before: Condition | undefined,
  at: string,
): Condition | undefined {
  if (!ready) return undefined;
  const since = before?.status === ready.status ? before.lastTransitionTime : undefined;
  return { ...ready, lastTransitionTime: since ?? at };
}

export function knownAfter(
  { object, reported, ready, foreign = [], node }: PodContext,
  { status, at }: Reported,
): Known {
  const next = withKnownTimes(status as ReportedStatus, reported?.conditions ?? []);
  const now = readyOn(node, readyOf(object, next, foreign));
  return { reported: next, ready: settled(now, ready, now?.lastTransitionTime ?? timestamp(at)) };
}

export function foreignAfter({ object, reported, ready, foreign = [], node }: PodContext, at: number) {
  const next = foreignConditions(object, foreign, at);
  const now = readyOn(node, readyOf(object, reported, next));
  return { foreign: next, ready: settled(now, ready, timestamp(at)) };
}

export function nodeAfter(
  { object, reported, ready, foreign = [], node }: PodContext,
  state: NodeNow,
  at: number,
) {
  const next = seenOf(state, node, at, tolerationsOf(object));
  const now = readyOn(next, readyOf(object, reported, foreign));
  return { node: next, ready: settled(now, ready, timestamp(at)) };
}

/** Returns when the node's taints evict the pod, in epoch milliseconds, or undefined if they never do. */
export function leaving({ object, node }: PodContext): number | undefined {
  return leavesAt(node, tolerationsOf(object));
}

function tolerationsOf({ spec }: Pod): readonly Toleration[] | undefined {
  return spec?.tolerations;
}

export function isEnding({ object }: PodContext): boolean {
  return object.metadata.deletionTimestamp !== undefined;
}

/** Identifies one of this pod's run requests. */
export function orderOf({ scheduledAt = 0, attempts }: PodContext): string {
  return `${scheduledAt}/${attempts}`;
}

/** Returns the reason and grace period of an eviction. */
export function orderToLeave(event: PodEvent): Pick<PodEvict, 'reason' | 'message' | 'graceSeconds' | 'by'> {
  return event.type === 'pod.evict' ? event : BY_TAINT;
}

export function announceNews(
  before: PodContext,
  after: PodContext,
  enqueue: (action: () => void) => void,
): void {
  const { reported, ready } = before;
  const fact = factOf({ reported, ready }, { reported: after.reported, ready: after.ready });
  if (fact) enqueue(kernelEffect({ type: 'announce', params: { fact, node: nodeOf(before.object) } }));
}

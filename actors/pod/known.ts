// What a pod's actor knows after a word of its node, of its users, or about its node: the report, and whether
// the pod is ready by its containers, its gates and the machine it runs on. Pure.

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

/** From the pod's own node, which has not heard that the pod is to end: it was off, or cut off. */
export function isUntold(object: Pod, { uid, node, gone, ending }: Reported): boolean {
  return uid === object.metadata.uid && node === nodeOf(object) && !gone && ending === false;
}

export function nodeOf(object: Pod): string {
  return object.spec?.nodeName ?? '';
}

type Known = Pick<PodContext, 'reported' | 'ready'>;

/** A readiness that has not turned keeps its time. */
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

/** When the taints of its node make it leave, epoch milliseconds; undefined: not at all. */
export function leaving({ object, node }: PodContext): number | undefined {
  return leavesAt(node, tolerationsOf(object));
}

function tolerationsOf({ spec }: Pod): readonly Toleration[] | undefined {
  return spec?.tolerations;
}

export function isEnding({ object }: PodContext): boolean {
  return object.metadata.deletionTimestamp !== undefined;
}

/** Names one order to run, among all that this pod has given. */
export function orderOf({ scheduledAt = 0, attempts }: PodContext): string {
  return `${scheduledAt}/${attempts}`;
}

/** Why and in how long the pod has to leave. */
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

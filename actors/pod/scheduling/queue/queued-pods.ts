// The pods that a host's view shows as unschedulable or being scheduled, in scheduling order. It covers the whole
// cluster, regardless of which host owns a pod. Pure.
//
// The trigger `room` means that resources were freed. A parked pod is one for which the view alone shows that no node
// fits.
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { ViewEntry } from '../../../runtime/index.ts';
import { isParked } from '../../binding.ts';
import type { PodContext } from '../../context.ts';
import { podInfoOf } from '../parse-pod.ts';
import type { PodInfo } from '../pod-info.ts';
import { QUEUEING_HINTS } from '../queueing-hints.ts';
import { podPriorityOf } from '../refusals.ts';
import type { NodesToCheck, RequeueTriggers, TriggerKind } from './requeue-triggers.ts';

const ALL_TRIGGERS: ReadonlySet<TriggerKind> = new Set(QUEUEING_HINTS);

export class QueuedPod {
  readonly key: string;
  readonly revision: number;
  /** The pod is being scheduled now. It cannot be requeued, and it keeps its position in the queue. */
  readonly isBeingScheduled: boolean;
  readonly priority: number;
  readonly mayPreempt: boolean;
  readonly createdAt: string;
  readonly queueingHints: ReadonlySet<TriggerKind>;
  /** Nodes that appeared feasible refused the pod, so it retries soon on its own timer. */
  readonly wasRefused: boolean;
  /** The nodes to evaluate for the pod. Undefined when no relevant change has happened. */
  nodesToCheck: NodesToCheck | undefined;
  /** This host owned the pod at the last ownership check. */
  isOwned = false;
  readonly isParked: boolean;
  /** Scheduling attempts, including the rechecks that were not stored. */
  attempts: number;
  /** Monotonic time of the next recheck of a parked pod. */
  recheckAt = Infinity;
  private readonly object: Pod;
  private cachedInfo: PodInfo | undefined;

  constructor({ key, revision, record }: ViewEntry<Pod>, before: QueuedPod | undefined) {
    const { object, actor } = record;
    const context = actor.context as Partial<PodContext>;
    const { nodeRefusals = {}, queueingHints, attempts = 0 } = context;
    const { priority, preemptionPolicy } = podPriorityOf(object);
    this.key = key;
    this.revision = revision;
    this.object = object;
    this.isBeingScheduled = actor.value === 'placing';
    this.isParked = !this.isBeingScheduled && isParked(context);
    this.attempts = attempts;
    this.priority = priority;
    this.mayPreempt = preemptionPolicy !== 'Never';
    this.createdAt = object.metadata.creationTimestamp ?? '';
    this.wasRefused = Object.keys(nodeRefusals).length > 0;
    this.queueingHints = this.isBeingScheduled
      ? ALL_TRIGGERS
      : triggersFor(queueingHints as TriggerKind[] | undefined, this.wasRefused);
    // The attempt may have missed concurrent changes, so evaluate all nodes. After a refusal by a node, only recorded
    // changes count.
    this.nodesToCheck = this.wasRefused || this.isBeingScheduled ? before?.nodesToCheck : 'allNodes';
    if (this.isBeingScheduled && !before?.isBeingScheduled) this.nodesToCheck = undefined;
  }

  get podInfo(): PodInfo {
    this.cachedInfo ??= podInfoOf(this.object);
    return this.cachedInfo;
  }
}

/**
 * A refused offer does not requeue pods that were themselves refused. They would otherwise trigger each other's retries
 * forever.
 */
function triggersFor(
  queueingHints: readonly TriggerKind[] = QUEUEING_HINTS,
  wasRefused: boolean,
): ReadonlySet<TriggerKind> {
  return new Set(
    !wasRefused && queueingHints.includes('room') ? [...queueingHints, 'offerRefused'] : queueingHints,
  );
}

export class QueuedPods {
  private readonly pods = new Map<string, QueuedPod>();

  get size(): number {
    return this.pods.size;
  }

  get(key: string): QueuedPod | undefined {
    return this.pods.get(key);
  }

  all(): Iterable<QueuedPod> {
    return this.pods.values();
  }

  /** Applies a change of a pod. Returns the pod if it is unschedulable or being scheduled. */
  applyChange(key: string, now: ViewEntry<Pod> | undefined): QueuedPod | undefined {
    const value = now?.record.actor.value;
    const isTerminating = now?.record.object.metadata.deletionTimestamp !== undefined;
    if (!now || isTerminating || (value !== 'unschedulable' && value !== 'placing')) {
      this.pods.delete(key);
      return undefined;
    }
    const queued = new QueuedPod(now, this.pods.get(key));
    this.pods.set(key, queued);
    return queued;
  }

  applyTriggers(triggers: RequeueTriggers): void {
    for (const pod of this.pods.values()) {
      const nodesToCheck = triggers.nodesToCheck(pod.queueingHints, pod.nodesToCheck);
      if (nodesToCheck === 'allNodes' || nodesToCheck.size > 0) pod.nodesToCheck = nodesToCheck;
    }
  }

  /** Returns the pods to evaluate, together with those already being scheduled: highest priority first, then oldest. */
  queue(): QueuedPod[] {
    const all = [...this.pods.values()];
    if (!all.some(({ isBeingScheduled, nodesToCheck }) => !isBeingScheduled && nodesToCheck !== undefined))
      return [];
    return all
      .filter(({ isBeingScheduled, nodesToCheck }) => isBeingScheduled || nodesToCheck !== undefined)
      .sort(byQueueOrder);
  }
}

export function byQueueOrder(left: QueuedPod, right: QueuedPod): number {
  return (
    right.priority - left.priority || compare(left.createdAt, right.createdAt) || compare(left.key, right.key)
  );
}

const compare = (left: string, right: string) => (left < right ? -1 : left > right ? 1 : 0);

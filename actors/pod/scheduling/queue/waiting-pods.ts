// The pods that a host's view shows as unschedulable or being scheduled, in scheduling order. It covers the whole
// cluster, regardless of which host owns a pod. Pure.
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { ViewEntry } from '../../../kernel/store/view-entry.ts';
import { isParked } from '../../binding.ts';
import type { PodContext } from '../../machine.ts';
import { HELPS } from '../helps.ts';
import { rankOf } from '../refusals.ts';
import { type Wanted, wantedOf } from '../wanted.ts';
import type { Change, Stirs, Where } from './stirs.ts';

const ANYTHING: ReadonlySet<Change> = new Set(HELPS);

export class Waiting {
  readonly key: string;
  readonly revision: number;
  /** The pod is being scheduled now. It cannot be requeued, and it keeps its position in the queue. */
  readonly isPlacing: boolean;
  readonly priority: number;
  readonly mayPreempt: boolean;
  readonly createdAt: string;
  readonly helpedBy: ReadonlySet<Change>;
  /** Nodes that appeared feasible refused the pod, so it retries soon on its own timer. */
  readonly wasAsked: boolean;
  /** The nodes to evaluate for the pod. Undefined when no relevant change has happened. */
  where: Where | undefined;
  /** This host owned the pod at the last ownership check. */
  isMine = false;
  readonly isParked: boolean;
  /** Scheduling attempts, including the rechecks that were not stored. */
  attempts: number;
  /** Monotonic time of the next recheck of a parked pod. */
  recheckAt = Infinity;
  private readonly object: Pod;
  private known: Wanted | undefined;

  constructor({ key, revision, record }: ViewEntry<Pod>, before: Waiting | undefined) {
    const { object, actor } = record;
    const { asked = {}, helpedBy, attempts = 0 } = actor.context as Partial<PodContext>;
    const { priority, preemptionPolicy } = rankOf(object);
    this.key = key;
    this.revision = revision;
    this.object = object;
    this.isPlacing = actor.value === 'placing';
    this.isParked = !this.isPlacing && isParked(actor.context);
    this.attempts = attempts;
    this.priority = priority;
    this.mayPreempt = preemptionPolicy !== 'Never';
    this.createdAt = object.metadata.creationTimestamp ?? '';
    this.wasAsked = Object.keys(asked).length > 0;
    this.helpedBy = this.isPlacing ? ANYTHING : helpsOf(helpedBy as Change[] | undefined, this.wasAsked);
    // The attempt may have missed concurrent changes, so evaluate all nodes. After a refusal by a node, only recorded
    // changes count.
    this.where = this.wasAsked || this.isPlacing ? before?.where : 'everywhere';
    if (this.isPlacing && !before?.isPlacing) this.where = undefined;
  }

  get wanted(): Wanted {
    this.known ??= wantedOf(this.object);
    return this.known;
  }
}

/**
 * A refused offer does not requeue pods that were themselves refused. They would otherwise trigger each other's retries
 * forever.
 */
function helpsOf(helpedBy: readonly Change[] = HELPS, wasAsked: boolean): ReadonlySet<Change> {
  return new Set(!wasAsked && helpedBy.includes('room') ? [...helpedBy, 'promise'] : helpedBy);
}

export class WaitingPods {
  private readonly pods = new Map<string, Waiting>();

  get size(): number {
    return this.pods.size;
  }

  get(key: string): Waiting | undefined {
    return this.pods.get(key);
  }

  all(): Iterable<Waiting> {
    return this.pods.values();
  }

  /** Applies a change of a pod. Returns the pod if it is unschedulable or being scheduled. */
  take(key: string, now: ViewEntry | undefined): Waiting | undefined {
    const value = now?.record.actor.value;
    const isEnding = now?.record.object.metadata.deletionTimestamp !== undefined;
    if (!now || isEnding || (value !== 'unschedulable' && value !== 'placing')) {
      this.pods.delete(key);
      return undefined;
    }
    const waiting = new Waiting(now as ViewEntry<Pod>, this.pods.get(key));
    this.pods.set(key, waiting);
    return waiting;
  }

  stir(stirs: Stirs): void {
    for (const pod of this.pods.values()) {
      const where = stirs.where(pod.helpedBy, pod.where);
      if (where === 'everywhere' || where.size > 0) pod.where = where;
    }
  }

  /** Returns the pods to evaluate, together with those already being scheduled: highest priority first, then oldest. */
  queue(): Waiting[] {
    const all = [...this.pods.values()];
    if (!all.some(({ isPlacing, where }) => !isPlacing && where !== undefined)) return [];
    return all.filter(({ isPlacing, where }) => isPlacing || where !== undefined).sort(byTurn);
  }
}

export function byTurn(left: Waiting, right: Waiting): number {
  return (
    right.priority - left.priority || compare(left.createdAt, right.createdAt) || compare(left.key, right.key)
  );
}

const compare = (left: string, right: string) => (left < right ? -1 : left > right ? 1 : 0);

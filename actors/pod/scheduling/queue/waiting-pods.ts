// The pods of which a host's view shows that no node takes them, or that they just look for one: all of the cluster's,
// whoever holds them, in the order in which they may have what comes up. Pure.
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
  /** It looks for a node at this moment: it cannot be woken, and keeps its place in the order. */
  readonly isPlacing: boolean;
  readonly priority: number;
  readonly mayPreempt: boolean;
  readonly createdAt: string;
  readonly helpedBy: ReadonlySet<Change>;
  /** Some nodes seemed to have room and refused: it asks again by itself soon. */
  readonly wasAsked: boolean;
  /** Where to look for it; undefined: nothing has changed that helps. */
  where: Where | undefined;
  /** This host holds it, and has looked at it since. */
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
    // What has changed while it was looking it has not seen, perhaps. Where nodes refused, only that counts.
    this.where = this.wasAsked || this.isPlacing ? before?.where : 'everywhere';
    if (this.isPlacing && !before?.isPlacing) this.where = undefined;
  }

  get wanted(): Wanted {
    this.known ??= wantedOf(this.object);
    return this.known;
  }
}

/**
 * A node that refuses gives no room back to those whom it has refused, too: they would have each other ask it without
 * end.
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

  /** Takes in a change of a pod; returns it when it waits or looks. */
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

  /** Who is to be looked at, with those before them who look already: the highest rank first, then the oldest. */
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

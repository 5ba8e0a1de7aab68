// Planning logic shared by DaemonSets and StatefulSets. Pure.
//
// As with ReplicaSets, a pod is committed here before it is requested, and counts as existing until the view shows the
// outcome. A pod whose deletion was requested counts as unavailable from then on. A plan also gives the time at which
// the same pods would produce a different plan, because `minReadySeconds` or a backoff has elapsed.

import { backOff } from '../../../schemas/back-off.ts';
import { isTerminalPhase } from '../../../schemas/pod/phase.ts';
import { sameJson } from '../../../schemas/same-json.ts';
import type { DaemonSet } from '../../../schemas/workload/daemon-set.ts';
import type { StatefulSet } from '../../../schemas/workload/stateful-set.ts';
import { creatable, type Refusal, retryAt } from '../back-off.ts';
import type { RolloutContext } from '../rollout.ts';
import type { PodSeen, PodsSeen } from './events.ts';

/** Number of consecutive failures, and the time of the last one in epoch milliseconds. */
interface Trouble {
  readonly times: number;
  readonly at: number;
}

export interface UpkeepContext<Asked = unknown> extends RolloutContext {
  readonly object: DaemonSet | StatefulSet;
  /** Number of pods requested so far. */
  readonly drawn: number;
  /** By name: the parameters of pods that were requested but that the view has not shown yet. */
  readonly making: Readonly<Record<string, Asked>>;
  /** UIDs, by name, of pods whose deletion was requested but that are not terminating yet. */
  readonly ending: Readonly<Record<string, string>>;
  /** Failures of pods that terminated on their own and were replaced, by node or pod name. */
  readonly failures: Readonly<Record<string, Trouble>>;
  /** Set while the API refuses to create pods. */
  readonly refusal?: Refusal;
  /** View revision and generation at the last reconcile. */
  readonly seenAt: number;
  readonly generation: number;
}

export interface Plan<C extends UpkeepContext> {
  readonly context: C;
  /** Time at which the same pods may produce a different plan, in epoch milliseconds. */
  readonly dueAt?: number;
}

export const NOTHING_YET = { drawn: 0, making: {}, ending: {}, failures: {}, seenAt: 0, generation: 0 };

/** Kubernetes' backoff between pods that fail on the same node or with the same name. */
const FIRST_DELAY_MS = 1_000;
const MOST_DELAY_MS = 900_000;
const FORGIVEN_MS = 2 * MOST_DELAY_MS;

/** One planning pass. It classifies the pods, collects creations and deletions, and tracks when to reconcile again. */
export class Look<Asked> {
  readonly making: Record<string, Asked>;
  readonly ending: Record<string, string>;
  /** Future times at which the plan may change, in epoch milliseconds. */
  private readonly waits: number[] = [];
  private readonly failures: Record<string, Trouble>;
  private readonly before: UpkeepContext<Asked>;
  private readonly seen: PodsSeen;
  private readonly minReadyMs: number;
  private readonly at: number;
  private drawn: number;

  constructor(before: UpkeepContext<Asked>, seen: PodsSeen, at: number) {
    const { minReadySeconds = 0 } = before.object.spec!;
    this.before = before;
    this.seen = seen;
    this.at = at;
    this.minReadyMs = minReadySeconds * 1_000;
    this.drawn = before.drawn;
    const shown = new Map(seen.pods.map((pod) => [pod.name, pod]));
    this.making = kept(before.making, (name) => !shown.has(name));
    this.ending = kept(before.ending, (name, uid) => {
      const pod = shown.get(name);
      return pod?.uid === uid && !pod.leaving;
    });
    this.failures = kept(before.failures, (_place, failure) => at < failure.at + FORGIVEN_MS);
  }

  /** True when the pod is running or pending, and its deletion has not been requested. */
  stays({ name, phase, leaving }: PodSeen): boolean {
    return !leaving && !isTerminalPhase(phase) && !Object.hasOwn(this.ending, name);
  }

  /** True when the pod is active and has been ready for `minReadySeconds`. */
  isUp(pod: PodSeen): boolean {
    if (!this.stays(pod) || pod.phase !== 'Running' || pod.readySince === 0) return false;
    return this.isPast(this.minReadyMs === 0 ? 0 : pod.readySince + this.minReadyMs);
  }

  end({ name, uid }: PodSeen): void {
    this.ending[name] = uid;
  }

  /** Deletes pods that terminated on their own, with a growing backoff for each node or pod name. */
  endFailed(placeOf: (pod: PodSeen) => string): void {
    for (const pod of this.seen.pods) {
      if (pod.leaving || !isTerminalPhase(pod.phase) || Object.hasOwn(this.ending, pod.name)) continue;
      const { times, at } = this.failures[placeOf(pod)] ?? { times: 0, at: 0 };
      if (!this.isPast(times && at + backOff(times - 1, FIRST_DELAY_MS, MOST_DELAY_MS))) continue;
      this.failures[placeOf(pod)] = { times: times + 1, at: this.at };
      this.end(pod);
    }
  }

  /** Number of pods that may be requested now. */
  get room(): number {
    const { refusal } = this;
    const most = creatable(Object.keys(this.making).length, refusal !== undefined);
    return refusal && most > 0 && !this.isPast(retryAt(refusal)) ? 0 : most;
  }

  /** Requests a pod. `nameOf` returns the name for a sequence number. */
  make(named: (number: number) => string, askedOf: (number: number) => Asked): void {
    this.drawn += 1;
    this.making[named(this.drawn)] = askedOf(this.drawn);
  }

  /** The context fields that both kinds store. */
  get context(): Omit<UpkeepContext<Asked>, 'object'> {
    const { drawn, making, ending, failures, refusal, seen } = this;
    const { revision: seenAt, generation } = seen;
    return { drawn, making, ending, failures, ...(refusal && { refusal }), seenAt, generation };
  }

  get dueAt(): { readonly dueAt?: number } {
    return this.waits.length > 0 ? { dueAt: this.waits.reduce((a, b) => Math.min(a, b)) } : {};
  }

  /** A created pod or a changed spec ends the backoff. */
  private get refusal(): Refusal | undefined {
    const { making, refusal, generation } = this.before;
    if (generation !== this.seen.generation) return undefined;
    return Object.keys(making).some((name) => !Object.hasOwn(this.making, name)) ? undefined : refusal;
  }

  private isPast(time: number): boolean {
    if (time > this.at) this.waits.push(time);
    return time <= this.at;
  }
}

function kept<T>(
  all: Readonly<Record<string, T>>,
  isKept: (name: string, value: T) => boolean,
): Record<string, T> {
  return Object.fromEntries(Object.entries(all).filter(([name, value]) => isKept(name, value)));
}

/** True when the observation is current for this object's UID and generation, and changes its context. */
export function isNews<C extends UpkeepContext>(context: C, seen: PodsSeen, next: C): boolean {
  const { uid, generation } = context.object.metadata;
  if (seen.uid !== uid || seen.generation !== generation || seen.revision < context.seenAt) return false;
  return !sameJson(shownBy(next), shownBy(context));
}

function shownBy({
  object: _object,
  seenAt: _seenAt,
  completedGeneration: _completed,
  ...context
}: UpkeepContext): object {
  return context;
}

// What the plans of DaemonSets and StatefulSets have in common. Pure.
//
// As with ReplicaSets, a pod is noted down here before it is asked for, and counts as one that is there until a view
// shows what has become of it; and one that was told to end counts as lost from then on. A plan also says when another
// would follow from the same pods, since some were ready or have waited for long enough by then.

import { backOff } from '../../../schemas/back-off.ts';
import { isTerminalPhase } from '../../../schemas/pod/phase.ts';
import { sameJson } from '../../../schemas/same-json.ts';
import type { DaemonSet } from '../../../schemas/workload/daemon-set.ts';
import type { StatefulSet } from '../../../schemas/workload/stateful-set.ts';
import { creatable, type Refusal, retryAt } from '../back-off.ts';
import type { RolloutContext } from '../rollout.ts';
import type { PodSeen, PodsSeen } from './events.ts';

/** What went wrong so many times in a row, last at epoch milliseconds. */
interface Trouble {
  readonly times: number;
  readonly at: number;
}

export interface UpkeepContext<Asked = unknown> extends RolloutContext {
  readonly object: DaemonSet | StatefulSet;
  /** How many pods were asked for so far. */
  readonly drawn: number;
  /** Pods that were asked for and that no view has shown yet, by name: what they are for. */
  readonly making: Readonly<Record<string, Asked>>;
  /** Uids, by name, of pods that were told to end and are not on their way out yet. */
  readonly ending: Readonly<Record<string, string>>;
  /** Pods that ended by themselves and were replaced, by their place. */
  readonly failures: Readonly<Record<string, Trouble>>;
  /** Pods that could not be made. */
  readonly refusal?: Refusal;
  /** Of the view, and of this object, when the pods were last seen. */
  readonly seenAt: number;
  readonly generation: number;
}

export interface Plan<C extends UpkeepContext> {
  readonly context: C;
  /** Epoch milliseconds from which on something else may follow from the same pods. */
  readonly dueAt?: number;
}

export const NOTHING_YET = { drawn: 0, making: {}, ending: {}, failures: {}, seenAt: 0, generation: 0 };

/** Kubernetes' delays between pods that fail in one place. */
const FIRST_DELAY_MS = 1_000;
const MOST_DELAY_MS = 900_000;
const FORGIVEN_MS = 2 * MOST_DELAY_MS;

/** One look at the pods: what is known of each, what is to be done, and when to look again. */
export class Look<Asked> {
  readonly making: Record<string, Asked>;
  readonly ending: Record<string, string>;
  /** Epoch milliseconds of what the look has to wait for. */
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

  /** It runs, or will, and nobody has told it to end. */
  stays({ name, phase, leaving }: PodSeen): boolean {
    return !leaving && !isTerminalPhase(phase) && !Object.hasOwn(this.ending, name);
  }

  /** It stays, and has been ready for long enough. */
  isUp(pod: PodSeen): boolean {
    if (!this.stays(pod) || pod.phase !== 'Running' || pod.readySince === 0) return false;
    return this.isPast(this.minReadyMs === 0 ? 0 : pod.readySince + this.minReadyMs);
  }

  end({ name, uid }: PodSeen): void {
    this.ending[name] = uid;
  }

  /** Has those that ended by themselves make way: the next in the same place ever later. */
  endFailed(placeOf: (pod: PodSeen) => string): void {
    for (const pod of this.seen.pods) {
      if (pod.leaving || !isTerminalPhase(pod.phase) || Object.hasOwn(this.ending, pod.name)) continue;
      const { times, at } = this.failures[placeOf(pod)] ?? { times: 0, at: 0 };
      if (!this.isPast(times && at + backOff(times - 1, FIRST_DELAY_MS, MOST_DELAY_MS))) continue;
      this.failures[placeOf(pod)] = { times: times + 1, at: this.at };
      this.end(pod);
    }
  }

  /** How many may be asked for now. */
  get room(): number {
    const { refusal } = this;
    const most = creatable(Object.keys(this.making).length, refusal !== undefined);
    return refusal && most > 0 && !this.isPast(retryAt(refusal)) ? 0 : most;
  }

  /** `named`: what the pod with this number is called. */
  make(named: (number: number) => string, askedOf: (number: number) => Asked): void {
    this.drawn += 1;
    this.making[named(this.drawn)] = askedOf(this.drawn);
  }

  /** What all plans keep. */
  get context(): Omit<UpkeepContext<Asked>, 'object'> {
    const { drawn, making, ending, failures, refusal, seen } = this;
    const { revision: seenAt, generation } = seen;
    return { drawn, making, ending, failures, ...(refusal && { refusal }), seenAt, generation };
  }

  get dueAt(): { readonly dueAt?: number } {
    return this.waits.length > 0 ? { dueAt: this.waits.reduce((a, b) => Math.min(a, b)) } : {};
  }

  /** A created pod or a changed spec ends the back-off. */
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

/** True when they are of the very set as it is now, and something follows from them. */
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

// Marks an actor as stuck when an entry effect has not succeeded for five minutes.
//
// A machine often retries by itself: the effect `charge` fails, and a timer enters its state again. Each attempt is
// short, so the five minutes are measured over a streak: the attempts of one effect, from the first that has not
// succeeded. A streak ends when an attempt succeeds. It also ends when an event other than a timer enters the state
// again, since that is new work. Streaks are in memory, so they start again with each activation.

import type { Timer } from '../../../messaging/ports.ts';
import type { DurableOwner } from '../definition/definition.ts';
import type { TimedEffect } from '../effects/retried-effects.ts';
import { shortMessageOf } from '../effects/user-code.ts';
import { isKernelTimer } from '../lifecycle/kernel-timers.ts';
import { noResultOf, STUCK_AFTER_MS } from '../record/stored-stuck.ts';
import type { Effect } from '../xstate/step.ts';
import type { StuckTracker } from './stuck.ts';

type Owner = DurableOwner & { readonly stuck: StuckTracker };

interface Attempt {
  /** Each entry into the state creates this object, so it identifies the attempt. */
  readonly effect: Effect;
  /** Aborted when the machine leaves the state. */
  readonly stateExit: AbortSignal;
}

interface Streak {
  latest: Attempt;
  attempts: number;
  /** It can be that of an earlier attempt than the latest. */
  lastFailure?: { readonly effect: Effect; readonly error: unknown };
  /** Set by `timer`, after five minutes. */
  isOverdue: boolean;
  readonly timer: Timer;
}

export class FailingEffects {
  private readonly owner: Owner;
  /** By the name of the effect. */
  private readonly streaks = new Map<string, Streak>();

  constructor(owner: Owner) {
    this.owner = owner;
  }

  /** Call it when an attempt starts. `ended` resolves after any call of {@link failed} for that attempt. */
  watch(effect: TimedEffect, stateExit: AbortSignal, ended: Promise<void>): void {
    const name = effect.type;
    const earlier = this.streaks.get(name);
    const isNewWork = earlier !== undefined && !isInState(earlier) && !effect.isByTimer;
    if (isNewWork) this.endStreak(name);

    const attempt = { effect, stateExit };
    const streak = this.streaks.get(name) ?? this.beginStreak(attempt);
    streak.latest = attempt;
    streak.attempts += 1;
    if (streak.isOverdue) this.markStuck(streak);
    void ended.then(() => this.onEnded(streak, attempt));
  }

  /** Call it when an attempt throws. */
  failed(effect: Effect, error: unknown): void {
    const streak = this.streaks.get(effect.type);
    if (streak) streak.lastFailure = { effect, error };
  }

  /** The names of the effects whose latest attempt has not ended, and whose state is active. */
  get running(): string[] {
    return [...this.streaks]
      .filter(([, streak]) => isInState(streak) && !hasThrown(streak, streak.latest))
      .map(([name]) => name);
  }

  /** True if the latest attempt of an effect has failed, and its state is still active. */
  get hasFailed(): boolean {
    return [...this.streaks.values()].some((streak) => isInState(streak) && hasThrown(streak, streak.latest));
  }

  close(): void {
    for (const name of this.streaks.keys()) this.endStreak(name);
  }

  private beginStreak(first: Attempt): Streak {
    const timer = this.owner.host.world.clock.after(STUCK_AFTER_MS, () => {
      streak.isOverdue = true;
      // A machine that has left the state may never retry. If it does, `watch` marks it then.
      if (isInState(streak)) this.markStuck(streak);
    });
    const streak: Streak = { latest: first, attempts: 0, isOverdue: false, timer };
    this.streaks.set(first.effect.type, streak);
    return streak;
  }

  private onEnded(streak: Streak, attempt: Attempt): void {
    const name = attempt.effect.type;
    if (this.streaks.get(name) !== streak) return;
    // An attempt that a retry has aborted may return without an error, which is not a success.
    const isReplaced = attempt.stateExit.aborted && streak.latest.effect !== attempt.effect;
    if (isReplaced || hasThrown(streak, attempt)) return;
    this.endStreak(name);
    this.owner.stuck.onEffectDone(name);
  }

  private endStreak(name: string): void {
    this.streaks.get(name)?.timer.cancel();
    this.streaks.delete(name);
  }

  private markStuck({ latest, lastFailure, attempts }: Streak): void {
    const { stuck } = this.owner;
    const name = latest.effect.type;
    const source = { type: 'effect', name } as const;
    if (lastFailure) {
      const thrown = lastFailure.error;
      stuck.mark(source, { reason: 'KeepsFailing', name, text: shortMessageOf(thrown), thrown });
      return;
    }
    // A machine with a timer of its own has decided how long the first attempt may take.
    const isWithinTimeout = attempts === 1 && this.hasOwnTimer;
    if (!isWithinTimeout) stuck.mark(source, noResultOf(name));
  }

  private get hasOwnTimer(): boolean {
    const deadlines = this.owner.actor.current?.record.actor.deadlines ?? {};
    return Object.keys(deadlines).some((id) => !isKernelTimer(id));
  }
}

/** True while the machine is in the state that started the latest attempt. */
function isInState({ latest }: Streak): boolean {
  return !latest.stateExit.aborted;
}

function hasThrown({ lastFailure }: Streak, { effect }: Attempt): boolean {
  return lastFailure?.effect === effect;
}

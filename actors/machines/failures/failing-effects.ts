// Finds the entry effects that have kept failing, or have had no result, for five minutes.
//
// The runs of an effect form a streak until one succeeds, or until something other than a timer enters its state again.

import type { Timer } from '../../../messaging/ports.ts';
import type { DurableOwner } from '../definition/definition.ts';
import { shortMessageOf } from '../effects/user-code.ts';
import { isKernelTimer } from '../lifecycle/kernel-timers.ts';
import { noResultOf, STUCK_AFTER_MS } from '../record/stored-stuck.ts';
import type { Effect } from '../xstate/step.ts';
import type { StuckTracker } from './stuck.ts';

interface Streak {
  readonly timer: Timer;
  /** The latest run, whose signal is aborted when its state is left. */
  effect: Effect;
  signal: AbortSignal;
  runs: number;
  failure?: { readonly effect: Effect; readonly error: unknown };
  isLong: boolean;
}

export class FailingEffects {
  private readonly owner: DurableOwner & { readonly stuck: StuckTracker };
  /** By the name of the effect. */
  private readonly streaks = new Map<string, Streak>();

  constructor(owner: DurableOwner & { readonly stuck: StuckTracker }) {
    this.owner = owner;
  }

  /** `running` settles when the run has ended, after any call of {@link failed}. */
  watch(effect: Effect & { readonly isByTimer?: true }, signal: AbortSignal, running: Promise<void>): void {
    const { type: name, isByTimer } = effect;
    if (!isByTimer && this.streaks.get(name)?.signal.aborted) this.end(name);
    const streak = this.streaks.get(name) ?? this.begin(effect, signal);
    Object.assign(streak, { effect, signal, runs: streak.runs + 1 });
    if (streak.isLong) this.report(streak);
    void running.then(() => {
      if (streak.failure?.effect === effect || this.streaks.get(name) !== streak) return;
      // A run that its timer has aborted may have ended for that reason.
      if (signal.aborted && streak.effect !== effect) return;
      this.end(name);
      this.owner.stuck.onEffectDone(name);
    });
  }

  /** The names of the effects whose latest run has not ended, and whose state is active. */
  get running(): string[] {
    const isRunning = ({ effect, signal, failure }: Streak) => !signal.aborted && failure?.effect !== effect;
    return [...this.streaks.values()].filter(isRunning).map(({ effect }) => effect.type);
  }

  /** True if the latest run of an effect has failed, and its state is still active. */
  get hasFailed(): boolean {
    return [...this.streaks.values()].some(
      ({ effect, signal, failure }) => !signal.aborted && failure?.effect === effect,
    );
  }

  failed(effect: Effect, error: unknown): void {
    const streak = this.streaks.get(effect.type);
    if (streak) streak.failure = { effect, error };
  }

  close(): void {
    for (const name of this.streaks.keys()) this.end(name);
  }

  private begin(effect: Effect, signal: AbortSignal): Streak {
    const timer = this.owner.host.world.clock.after(STUCK_AFTER_MS, () => {
      streak.isLong = true;
      if (!streak.signal.aborted) this.report(streak);
    });
    const streak: Streak = { timer, effect, signal, runs: 0, isLong: false };
    this.streaks.set(effect.type, streak);
    return streak;
  }

  private end(name: string): void {
    this.streaks.get(name)?.timer.cancel();
    this.streaks.delete(name);
  }

  private report({ effect: { type: name }, failure, runs }: Streak): void {
    const { actor, stuck } = this.owner;
    const source = { type: 'effect', name } as const;
    // A timer of the machine says how long its first run may take.
    const hasTimer = Object.keys(actor.current?.record.actor.deadlines ?? {}).some(
      (id) => !isKernelTimer(id),
    );
    if (failure)
      stuck.mark(source, {
        reason: 'KeepsFailing',
        name,
        text: shortMessageOf(failure.error),
        thrown: failure.error,
      });
    else if (runs > 1 || !hasTimer) stuck.mark(source, noResultOf(name));
  }
}

// Lets an entry effect finish although it is slower than the timer that retries it.
//
// Leaving a state aborts its entry effects. If only timers have left and entered the state since an effect started, and
// it has been requested again with the same parameters, then the new run is a retry of the same work. A result of the
// earlier run then counts as one of the new run.

import type { Decision } from '../../runtime/index.ts';
import { textIfJson } from '../xstate/json.ts';
import type { Effect } from '../xstate/step.ts';

/** Child machines that end after a timer leave their entries behind. The oldest are dropped. */
const MAX_STATES = 256;

export type TimedEffect = Effect & { readonly isByTimer?: true };

/** The runs of one effect that retry each other. */
interface Attempts {
  readonly params: string | undefined;
  /** That of the latest run. */
  signal: AbortSignal;
}

/** Marks the entry effects and exits of a step that a timer caused. */
export function asTimerStep(decision: Decision): Decision {
  const effects = decision.effects.map(
    (effect: Effect): TimedEffect =>
      effect.state === undefined && effect.exits === undefined ? effect : { ...effect, isByTimer: true },
  );
  return effects.length > 0 ? { ...decision, effects } : decision;
}

export class RetriedEffects {
  /** By state and by the type of the effect. */
  private readonly states = new Map<string, Map<string, Attempts>>();

  exited({ exits, isByTimer }: TimedEffect): void {
    if (exits !== undefined && !isByTimer) this.states.delete(exits);
  }

  /** Returns a function for the signal that guards the result of this run when it ends. */
  started({ state, type, slot = type, params: given, isByTimer }: TimedEffect, signal: AbortSignal) {
    const effects = this.states.get(state!) ?? new Map<string, Attempts>();
    this.states.set(state!, effects);
    if (this.states.size > MAX_STATES) this.states.delete(this.states.keys().next().value!);
    const params = textIfJson([given]);
    const earlier = effects.get(slot);
    const isRetry = isByTimer && params !== undefined && earlier?.params === params;
    const attempts = isRetry ? Object.assign(earlier, { signal }) : { params, signal };
    effects.set(slot, attempts);
    return (): AbortSignal => attempts.signal;
  }
}

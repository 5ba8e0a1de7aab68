// The step of a mutation: a call that starts and ends while its actor stays idle. It needs the machine only for sends
// and timers. Pure, if the mutation is.

import type { DurableOwner } from '../definition/definition.ts';
import { reportLateUse } from '../effects/user-code.ts';
import { type HandlersDefinition, IDLE, type MutationEnd } from '../record/stored-call.ts';
import type { State } from '../record/stored-machine.ts';
import { causeOf, notesOf } from '../xstate/causes.ts';
import { fromJson } from '../xstate/json.ts';
import { LOG } from '../xstate/protocol.ts';
import type { Effect, Step, StepOrigin, Steps } from '../xstate/step.ts';
import { MUTATED } from './call-actions.ts';

/** The first effect of the step, which passes its {@link MutationEnd} to the decision. It is never performed. */
export const MUTATION_ENDED = 'troupe.mutationEnded';

export type Mutated = MutationEnd & { readonly repeated?: ReadonlySet<string> };

const NO_TIMERS = new Map<string, number>();

export function withMutations(
  steps: Steps,
  machine: Steps,
  { mutations, mutate }: HandlersDefinition,
): Steps {
  return {
    start: steps.start.bind(steps),
    handles: steps.handles.bind(steps),
    resume: steps.resume.bind(steps),
    step(state, event, nowMs, origin) {
      if (!mutations.has(event.type) || state.value !== IDLE || state.machine?.status || !origin?.actor)
        return steps.step(state, event, nowMs, origin);
      const { id, context } = state;
      const failedRun = (origin.cause ?? causeOf(origin.message)).run;
      const repeated = failedRun === undefined ? undefined : new Set<string>();
      const end = mutate({
        id: id!,
        actor: origin.actor.id,
        event,
        nowMs: nowMs!,
        context,
        record: origin.before,
        failedRun,
        repeated,
        // The origin of an actor's step is its turn.
        onLateUse: (error, method) => reportLateUse(origin as StepOrigin & DurableOwner, error, method),
        dueAt: (origin.cause?.notes ?? notesOf(origin.message))?.dueAt,
      });
      const effects: Effect[] = [{ type: MUTATION_ENDED, params: { ...end, repeated } satisfies Mutated }];
      if (end.error) return stepTo(state, context, effects);
      const { output: _output, changes, ...others } = end.returned;
      if (Object.values(others).some(Boolean)) {
        const returned = { ...end.returned, state: fromJson(end.storedState, () => {}) };
        const step = machine.step(state, { type: event.type, [MUTATED]: returned }, nowMs, origin);
        return { ...step, effects: [...effects, ...step.effects] };
      }
      if (changes) effects.push({ type: LOG, params: { type: LOG, changes } });
      return stepTo(state, { ...context, state: end.storedState }, effects);
    },
  };
}

function stepTo({ id, value, machine }: State, context: object, effects: Effect[]): Step {
  return {
    id,
    value,
    context,
    machine,
    effects,
    changed: true,
    done: false,
    settled: true,
    arm: NO_TIMERS,
    disarm: [],
  };
}

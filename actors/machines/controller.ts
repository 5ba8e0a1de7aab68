// The behavior of a built-in kind. Its machine has no children, is supervised, and ends with its object.

import { sameJson } from '../../schemas/json.ts';
import type { Decision } from '../runtime/index.ts';
import {
  decideDeadline,
  decideSkipped,
  decideWrite,
  decisionFromStep,
  decodedEvent,
  noChange,
  stepOn,
} from './decisions/decide.ts';
import type { MachineBehavior, StepRules, Turn } from './decisions/turn.ts';
import type { ControllerDefinition, MachineHost } from './definition/definition.ts';
import { EffectRunner } from './effects/effect-runner.ts';
import { type State, stateOf } from './record/stored-machine.ts';
import { BUILT_IN_LAYOUT, PLAIN_LAYOUT } from './xstate/layout.ts';
import { type Step, Stepper } from './xstate/step.ts';

export function controller(definition: ControllerDefinition, host: MachineHost): MachineBehavior {
  const layout = definition.isPlain ? PLAIN_LAYOUT : BUILT_IN_LAYOUT;
  let rules: StepRules | undefined;
  // Built on first use, since a host registers many kinds that have no objects.
  const rulesOf = () => {
    rules ??= {
      stepper: new Stepper(definition.machine, definition.checkStep),
      layout,
      isFinished: ({ done }) => done,
    };
    return rules;
  };
  return {
    name: definition.kind.kind,
    limits: definition.limits,
    codec: definition,
    attach(actor) {
      const effects = new EffectRunner(host, actor, definition);
      return {
        turnOf(message, before, write) {
          const nowMs = host.world.clock.now();
          return { message, before, write, nowMs, host, actor, definition, rules: rulesOf() };
        },
        step: decideStep,
        perform: (effect, stored) => effects.perform(effect, stored),
      };
    },
    repeatReply: ({ event }, record) =>
      event.type.startsWith('object.')
        ? undefined
        : (definition.reply?.(event, record, stateOf(record).context) ?? { accepted: true }),
    effectsToResume: (record) => rulesOf().stepper.resume(layout.stateOf(record)).effects,
  };
}

function decideStep(turn: Turn & { readonly definition: ControllerDefinition }): Decision {
  if (turn.write) return decideWrite(turn, turn.write);
  const skipped = decideSkipped(turn);
  if (skipped) return skipped;
  const before = turn.before!;
  const { origin, event: given } = turn.message;
  if (origin.type === 'timer') return decideDeadline(turn, before, origin.deadline);
  const isObserved = origin.type === 'observation';
  const event = isObserved ? given : decodedEvent(turn);
  const step = stepOn(turn, before, event);
  if (isObserved && isSameState(turn.rules.layout.stateOf(before), step))
    return { ...noChange(), effects: step.effects };
  const value = turn.definition.reply?.(event, before, step.context) ?? { accepted: step.changed };
  return step.changed ? { ...decisionFromStep(turn, step), object: undefined, value } : noChange(value);
}

/** A commit triggers the next reconcile, so a reconcile that changes nothing must not commit. */
function isSameState(before: State, step: Step): boolean {
  if (step.arm.size > 0) return false;
  return !step.changed || (sameJson(before.value, step.value) && sameJson(before.context, step.context));
}

// The behavior of a built-in kind. Its machine has no children, is supervised, and ends with its object.

import { sameJson } from '../../schemas/json.ts';
import {
  decideEvent,
  decideWrite,
  decisionFromStep,
  type MachineBehavior,
  noChange,
  type StepRules,
} from './decisions/decide.ts';
import type { MachineDefinition, MachineHost } from './definition/definition.ts';
import { EffectRunner } from './effects/effect-runner.ts';
import { type State, stateOf } from './record/stored-machine.ts';
import { type Step, Stepper } from './xstate/step.ts';

const RULES: StepRules = {
  isTrusted: ({ type }) => type === 'observation',
  onEvent(step, event, before, message, context) {
    if (message.origin.type === 'observation' && isSameState(stateOf(before, context.definition), step))
      return { ...noChange(), effects: step.effects };
    const value = context.definition.reply?.(event, before, step.context) ?? { accepted: step.changed };
    if (!step.changed) return noChange(value);
    return { ...decisionFromStep(before, step, message, context), object: undefined, value };
  },
  isFinished: ({ done }) => done,
};

export function controller(definition: MachineDefinition, host: MachineHost): MachineBehavior {
  let created: Stepper | undefined;
  const stepper = () => {
    created ??= new Stepper(definition.machine, definition.checkStep);
    return created;
  };
  return {
    name: definition.kind.kind,
    limits: definition.limits,
    codec: definition,
    attach(actor) {
      const effects = new EffectRunner(host, actor, definition);
      return {
        step(message, loaded, nowMs, write) {
          const context = { id: actor.id, definition, stepper: stepper(), rules: RULES, nowMs };
          return write ? decideWrite(write, message, loaded, context) : decideEvent(message, loaded, context);
        },
        perform: (effect, stored) => effects.perform(effect, stored),
      };
    },
    repeatReply: ({ event }, record) =>
      event.type.startsWith('object.')
        ? undefined
        : (definition.reply?.(event, record, stateOf(record).context) ?? { accepted: true }),
    effectsToResume: (record) => stepper().resume(stateOf(record, definition)).effects,
  };
}

/** A commit triggers the next reconcile, so a reconcile that changes nothing must not commit. */
function isSameState(before: State, step: Step): boolean {
  if (step.arm.size > 0) return false;
  return !step.changed || (sameJson(before.value, step.value) && sameJson(before.context, step.context));
}

// Evaluates the initial context of a machine for an actor that exists already, to find the fields that it lacks.

import type { AnyStateMachine } from 'xstate';
import { taggedText } from '../../../schemas/custom/tagged-values.ts';
import { orElse } from '../../../schemas/errors.ts';
import { messageOf } from '../record/stored-machine.ts';
import { evaluate, UNKNOWN, UNKNOWN_TEXT } from '../xstate/context-probe.ts';
import { UpgradeNeeded } from '../xstate/declarations.ts';
import { type Data, type Field, valueIn, withValue } from './declared-fields.ts';

const FIX = 'append { up(record), down(record) } to `upgrades` that sets it';

function missingFrom(context: object, initial: Record<string, unknown>): [string, unknown][] {
  return Object.entries(initial).filter(([field]) => !Object.hasOwn(context, field));
}

/** The initial values of the fields that the root's `context` lacks. Throws `UpgradeNeeded`. */
export function newRootFields(
  machine: AnyStateMachine,
  context: object,
  input: unknown,
  self: unknown,
): object {
  let initial: Record<string, unknown>;
  try {
    initial = evaluate(machine, input, self);
  } catch (error) {
    const fix = 'append { up(record), down(record) } to `upgrades` that corrects `record.object.spec`';
    throw new UpgradeNeeded(
      `the machine's context function throws for a stored spec (${messageOf(error)}); ${fix}`,
    );
  }
  const missing = missingFrom(context, initial);
  for (const [field, value] of missing) {
    if (value === UNKNOWN || taggedText(value)?.includes(UNKNOWN_TEXT))
      throw new UpgradeNeeded(`the new context field "${field}" spawns a child; use \`invoke\`, or ${FIX}`);
  }
  return Object.fromEntries(missing);
}

/** Empty if the context function throws. */
export function initialContextOf(machine: AnyStateMachine, input: unknown, self: unknown): Data {
  return orElse({}, () => evaluate(machine, input, self));
}

/** A copy of `data` in which the nested fields have their initial values. Throws `UpgradeNeeded`. */
export function withNestedFields(data: Data, fields: readonly Field[], initial: Data): Data {
  return fields.reduce((whole, field) => {
    const value = valueIn(initial, field);
    if (value === UNKNOWN || taggedText(value)?.includes(UNKNOWN_TEXT))
      throw new UpgradeNeeded(`the new context field "${field.path}" needs an input or a child; ${FIX}`);
    return value === undefined ? whole : withValue(whole, field.names, value);
  }, data);
}

/** Like {@link newRootFields}. A child's input is not stored, so a new field must not depend on it. */
export function newChildFields(
  machine: AnyStateMachine,
  context: object,
  src: string,
  self: unknown,
): object {
  const [probed, empty] = [UNKNOWN, {}].map((input) =>
    orElse(undefined, () => evaluate(machine, input, self)),
  );
  const missing = missingFrom(context, probed ?? empty ?? {});
  for (const [field, value] of missing) {
    const text = taggedText(value);
    const dependsOnInput = !probed || (empty && text !== taggedText(empty[field])) || Number.isNaN(value);
    if (dependsOnInput || value === UNKNOWN || text?.includes(UNKNOWN_TEXT)) {
      const problem = `the new context field "${field}" of the machine "${src}" needs an input or a child`;
      throw new UpgradeNeeded(`${problem}; ${FIX} in \`record.actor.machine.actors\``);
    }
  }
  return Object.fromEntries(missing);
}

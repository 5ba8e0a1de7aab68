// `upgradeState`: an entry of `upgrades` that converts the state of a kind from `defineHandlers`.

import { checkPlaceholders, fromJson, toJson, UPGRADE_NAME } from '../../../actors/machines/index.ts';
import type { RecordUpgrade } from '../../../actors/runtime/index.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { isPlainObject } from '../../../schemas/json.ts';
import { checkDefinition, fields, mandatory, ofType } from '../../../schemas/options.ts';

interface StateUpgrade<Former, Next> {
  /** Identifies the entry in every later release, so it never changes. */
  readonly name: string;
  /** This pure function gets the state of the earlier release, and returns that of this one. */
  readonly up: (state: Former) => Next;
  /** Converts the state back, so that the earlier release can read it during a deploy and after a rollback. */
  readonly down: (state: Next) => Former;
}

export const UPGRADE_STATE_OPTIONS = fields<StateUpgrade<object, object>>({
  name: UPGRADE_NAME,
  up: mandatory(ofType('function')),
  down: mandatory(ofType('function')),
});

/**
 * An upgrade for the state of a kind from `defineHandlers`. Both functions get a copy of the state as a handler does,
 * with its dates, maps and sets. Errors: `INVALID`.
 *
 * @example
 * const centsToTotal = upgradeState({
 *   name: 'cents-to-total',
 *   up: ({ cents, ...others }: { cents: number }) => ({ ...others, total: cents }),
 *   down: ({ total, ...others }) => ({ ...others, cents: total }),
 * });
 */
// biome-ignore lint/suspicious/noExplicitAny: functions without types may use any field.
export function upgradeState<Former extends object = any, Next extends object = Former>(
  options: StateUpgrade<Former, Next>,
): RecordUpgrade {
  if (isPlainObject(options) && options.name === undefined)
    throw new TroupeError('INVALID', `upgradeState: name must be ${UPGRADE_NAME.expected}`);
  checkDefinition(UPGRADE_STATE_OPTIONS, options, 'upgradeState');
  checkPlaceholders(options, 'upgradeState');
  return { name: options.name, up: onState('up', options.up), down: onState('down', options.down) };
}

function onState<State>(name: string, convert: (state: State) => object): RecordUpgrade['up'] {
  return ({ object, actor }) => {
    if (!isPlainObject(actor.context.state))
      throw new TypeError('upgradeState: the actor has no state; it needs a kind from defineHandlers');
    const converted = convert(fromJson(actor.context.state, () => {}) as State);
    if (!isPlainObject(converted) || converted instanceof Promise)
      throw new TypeError(`upgradeState: ${name} must return the state as a plain object`);
    const state = toJson(converted, 'state', () => {});
    return { object, actor: { ...actor, context: { ...actor.context, state } } };
  };
}

// The user's code in a simulation: kinds from `defineKind`, and invariants.
import type { AnyStateNode } from 'xstate';
import { DEFINITIONS } from '../../actors/host.ts';
import type { ActorDefinition } from '../../actors/resources/index.ts';
import { isPlainObject } from '../../schemas/json.ts';
import { checkArgument, fields, must, ofType, type Rule } from '../../schemas/options.ts';
import { invalidField } from '../engine/input-errors.ts';
import { STATE_ALIASES } from '../engine/targets.ts';
import { type Invariant, isInvariant } from '../engine/user-invariants.ts';
import { flattenSteps, type Scenario } from '../scenarios/scenario.ts';

export interface RunCode {
  readonly definitions?: readonly ActorDefinition[];
  readonly invariants?: readonly Invariant[];
}

export interface UserCode extends RunCode {
  /** Called before each run. Create or reset state here, such as a fake service that effects and invariants share. */
  readonly setup?: (() => RunCode | Promise<RunCode>) | (() => void);
}

const RUN_RULES: Record<keyof RunCode, Rule> = {
  definitions: must(
    'an array of results of defineKind',
    (all) => Array.isArray(all) && all.every((one) => isPlainObject(one?.kind)),
  ),
  invariants: must(
    'an array of results of always or eventually',
    (all) => Array.isArray(all) && all.every(isInvariant),
  ),
};

export const CODE_RULES: Record<keyof UserCode, Rule> = { ...RUN_RULES, setup: ofType('function') };

/** Errors: `BAD_REQUEST`. */
export async function codeForRun({
  definitions = [],
  invariants = [],
  setup,
}: UserCode): Promise<Required<RunCode>> {
  const fresh: RunCode = (await setup?.()) ?? {};
  checkArgument(fields(RUN_RULES), fresh, 'setup()');
  return {
    definitions: [...definitions, ...(fresh.definitions ?? [])],
    invariants: [...invariants, ...(fresh.invariants ?? [])],
  };
}

/** Errors: `INVALID` for a target with a state that its machine does not have. */
export function checkTargetStates({ steps }: Scenario, definitions: readonly ActorDefinition[]): void {
  const pathsBelow = ({ states }: AnyStateNode): string[] =>
    Object.values<AnyStateNode>(states).flatMap((state) => [state.path.join('.'), ...pathsBelow(state)]);
  for (const step of flattenSteps(steps)) {
    if (!('target' in step) || step.target.state === undefined) continue;
    const { kind, state } = step.target;
    const definition = [...DEFINITIONS, ...definitions].find((one) => one.kind.kind === kind);
    if (!definition) continue;
    const known = [...pathsBelow(definition.machine.root), ...(STATE_ALIASES[kind]?.keys() ?? [])];
    if (!known.includes(state))
      throw invalidField(
        `${step.id}.target.state`,
        `${kind} has no state "${state}"; its states are ${known.join(', ')}`,
      );
  }
}

// The user's code in a simulation: kinds from `defineKind`, and invariants.
import type { AnyStateNode } from 'xstate';
import { DEFINITIONS } from '../../actors/host.ts';
import type { ActorDefinition } from '../../actors/resources/index.ts';
import { isPlainObject } from '../../schemas/json.ts';
import { checkArgument, fields, mapOf, must, ofType, type Rule } from '../../schemas/options.ts';
import { invalidField } from '../engine/input-errors.ts';
import { STATE_ALIASES } from '../engine/targets.ts';
import { type Invariant, isInvariant } from '../engine/user-invariants.ts';
import { FIRST_RELEASE } from '../scenarios/kind-schema.ts';
import { flattenSteps, type Scenario } from '../scenarios/scenario.ts';

export interface RunCode {
  /** The simulated cluster runs these kinds besides the built-in ones. Default: none. */
  readonly definitions?: readonly ActorDefinition[];
  /** Each run checks these conditions besides those of the scenario. Default: none. */
  readonly invariants?: readonly Invariant[];
  /** Each entry is another version of all `definitions`, which a `deploy` step selects by name. Default: none. */
  readonly releases?: Readonly<Record<string, readonly ActorDefinition[]>>;
}

export interface UserCode extends RunCode {
  /**
   * Called before each run. Create or reset state here, such as a fake service that effects and invariants
   * share, so that runs do not affect each other. Default: none.
   */
  readonly setup?: (() => RunCode | Promise<RunCode>) | (() => void);
}

const KINDS = must(
  'an array of results of defineKind',
  (all) => Array.isArray(all) && all.every((one) => isPlainObject(one?.kind)),
);

const RUN_RULES: Record<keyof RunCode, Rule> = {
  definitions: KINDS,
  releases: mapOf(
    KINDS,
    must(`a name other than ${FIRST_RELEASE}`, (name) => name !== FIRST_RELEASE),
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
  releases,
  setup,
}: UserCode): Promise<Required<RunCode>> {
  const fresh: RunCode = (await setup?.()) ?? {};
  checkArgument(fields(RUN_RULES), fresh, 'setup()');
  return {
    definitions: [...definitions, ...(fresh.definitions ?? [])],
    invariants: [...invariants, ...(fresh.invariants ?? [])],
    releases: { ...releases, ...fresh.releases },
  };
}

/** Errors: `INVALID` for a target with a state that its machine does not have. */
export function checkTargetStates({ steps }: Scenario, definitions: readonly ActorDefinition[]): void {
  const pathsBelow = ({ states }: AnyStateNode): string[] =>
    Object.values<AnyStateNode>(states).flatMap((state) => [state.path.join('.'), ...pathsBelow(state)]);
  for (const step of flattenSteps(steps)) {
    if (!('target' in step) || step.target.state === undefined) continue;
    const { kind, state } = step.target;
    const versions = [...DEFINITIONS, ...definitions].filter((one) => one.kind.kind === kind);
    if (versions.length === 0) continue;
    const known = [
      ...new Set(versions.flatMap(({ machine }) => pathsBelow(machine.root))),
      ...(STATE_ALIASES[kind]?.keys() ?? []),
    ];
    if (!known.includes(state))
      throw invalidField(
        `${step.id}.target.state`,
        `${kind} has no state "${state}"; its states are ${known.join(', ')}`,
      );
  }
}

/** Errors: `INVALID` for a step that names a release or a kind that the user's code does not have. */
export function checkKindSteps({ steps }: Scenario, { definitions, releases }: Required<RunCode>): void {
  const names = [FIRST_RELEASE, ...Object.keys(releases)];
  const kinds = [definitions, ...Object.values(releases)].flat().map(({ kind }) => kind.kind);
  for (const step of flattenSteps(steps)) {
    if (step.type === 'deploy' && !names.includes(step.release))
      throw invalidField(`${step.id}.release`, `the releases are ${names.join(', ')}`);
    if ('kind' in step && step.kind && !kinds.includes(step.kind))
      throw invalidField(`${step.id}.kind`, `${step.kind} is not one of your kinds`);
  }
}

// Makes the application for `explore` of a user's module: its default export, or else its kinds, or else its machines.
import type { AnyStateMachine } from 'xstate';
import { nodesOf } from '../../actors/machines/index.ts';
import { INVARIANTS } from '../../lab/explore/invariants.ts';
import type { AppSource, ExploreTools } from '../../lab/explore/options.ts';
import { isPlainObject } from '../../schemas/json.ts';
import { UsageError } from '../errors.ts';
import { freshModule, isKind, requireOwn } from './user-modules.ts';

type Exports = Record<string, unknown>;

export interface ExploredModule {
  readonly app: AppSource;
  /** By kind: the name of the exported machine that it was made of. */
  readonly machines?: Readonly<Record<string, string>>;
}

const isMachine = (value: unknown): value is AnyStateMachine =>
  typeof (value as AnyStateMachine | undefined)?.getStateNodeById === 'function';

/** A module with only machines is often a program that also starts them, so it is evaluated only once. */
export async function loadExplored(path: string): Promise<ExploredModule> {
  const load = freshModule(path);
  const first = await load();
  checkInvariantsAreUsed(first, path);
  if (!appOf(first)) return machinesOf(first, path);
  const app = async (tools: ExploreTools) => {
    const source = appOf(await load())!;
    return typeof source === 'function' ? source(tools) : source;
  };
  return { app };
}

/** Without this, a test whose application is not the default export would pass with only the built-in checks. */
function checkInvariantsAreUsed(module: Exports, path: string): void {
  const hasInvariant = (value: unknown): boolean =>
    isPlainObject(value) && INVARIANTS.some((name) => typeof value[name] === 'function');
  const given = module.default as AppSource | undefined;
  if (typeof given === 'function' || given?.kinds) return;
  const name = Object.keys(module).find(
    (one) => hasInvariant(module[one]) || hasInvariant({ [one]: module[one] }),
  );
  if (name)
    throw new UsageError(
      `the invariant in the export "${name}" of ${path} would not be checked: export default { kinds, always, … }`,
    );
}

function appOf(module: Exports): AppSource | undefined {
  const given = (Object.hasOwn(module, 'default') ? module.default : undefined) as AppSource | undefined;
  if (typeof given === 'function' || given?.kinds) return given;
  const kinds = [...new Set(Object.values(module).flat())].filter(isKind);
  return kinds.length > 0 ? { kinds } : undefined;
}

function machinesOf(module: Exports, path: string): ExploredModule {
  const { defineKind } = requireOwn('troupe/actors') as typeof import('../../library/actors/index.ts');
  const names = new Map(
    Object.entries(module).flatMap(([name, value]) => (isMachine(value) ? [[value, name]] : [])),
  );
  const children = [...names.keys()].flatMap((machine) => [
    ...Object.values(machine.implementations.actors),
    ...nodesOf(machine.root).flatMap(({ config }) => [config.invoke ?? []].flat().map(({ src }) => src)),
  ]);
  const machines: Record<string, string> = {};
  const kinds = [...names]
    .filter(([machine]) => !children.includes(machine))
    .map(([machine, name], at) => {
      const word = name
        .replace(/^default$|^[^a-z]+|[^a-z\d]|machine$/gi, '')
        .replace(/^./, (first) => first.toUpperCase());
      // The suffix keeps the name apart from those of the built-in kinds.
      const kind = `${word}Machine${`${word}Machine` in machines ? at : ''}`;
      machines[kind] = name;
      return defineKind({ kind, machine: withoutParent(machine) });
    });
  if (kinds.length > 0) return { app: { kinds }, machines };
  throw new UsageError(
    `${path} exports no kind and no machine, and its default export is no argument of explore()`,
  );
}

/** A module can export a child machine and keep its parent private. Its `sendParent` actions then do nothing. */
function withoutParent({ config, implementations }: AnyStateMachine): AnyStateMachine {
  const { createMachine, SpecialTargets } = requireOwn('xstate') as typeof import('xstate');
  const data = ['context', 'input', 'output', 'meta', 'params', 'src', 'schemas', 'types'];
  const copy = (value: unknown, hasUsersKeys = false): unknown => {
    if (typeof value === 'function')
      return Reflect.get(value, 'to') === SpecialTargets.Parent ? () => {} : value;
    if (Array.isArray(value)) return value.map((item) => copy(item));
    if (!isPlainObject(value)) return value;
    const entries = Object.entries(value).map(([key, inner]) => {
      if (hasUsersKeys) return [key, copy(inner)];
      return [key, data.includes(key) ? inner : copy(inner, ['states', 'on', 'after'].includes(key))];
    });
    return Object.fromEntries(entries);
  };
  const actions = copy(implementations.actions, true);
  return createMachine(copy(config) as never, { ...implementations, actions } as never);
}

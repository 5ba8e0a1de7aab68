// Finds the user's functions and retry policies in a kind's machines.
import type { AnyActorLogic, AnyStateMachine, AnyTransitionDefinition } from 'xstate';
import { isRetryMachine, nodesOf, policyOf } from '../../actors/machines/index.ts';
import type { DurableKind } from '../../actors/resources/index.ts';

/** `name` is that of the logic, or the ID of an invoke with inline logic. */
function logicOf({ stepper }: DurableKind, name: string): AnyActorLogic | undefined {
  for (const { machine, sources } of stepper.charts.all) {
    const invoke = nodesOf(machine.root)
      .flatMap((node) => node.invoke)
      .find(({ id }) => id === name);
    const logic = sources.get(name) ?? sources.get(String(invoke?.src));
    if (logic) return logic;
  }
  return undefined;
}

/** Undefined without `withRetry`. */
export function attemptsOf(definition: DurableKind, name: string): number | undefined {
  return policyOf(logicOf(definition, name))?.attempts;
}

/** The function that was passed to `fromPromise`. */
export function promiseCode(definition: DurableKind, name: string): unknown {
  const logic = logicOf(definition, name);
  if (!logic || !isRetryMachine(logic)) return logic?.config;
  return (Object.values((logic as AnyStateMachine).implementations.actors)[0] as AnyActorLogic).config;
}

/** The function with which these transitions assign a field of the context, or else the whole context. */
export function assignerCode(transitions: readonly AnyTransitionDefinition[], field: string): unknown {
  const assignments = transitions.flatMap(({ source, actions, target = [] }) =>
    [...actions, ...target.flatMap(({ entry }) => entry)].map((action) => {
      const name = typeof action === 'object' ? action.type : action;
      const resolved = typeof name === 'string' ? source.machine.implementations.actions[name] : action;
      return (resolved as { assignment?: Record<string, unknown> } | undefined)?.assignment;
    }),
  );
  return [...assignments.map((one) => one?.[field]), ...assignments].find((one) => typeof one === 'function');
}

// Prepares a user's machine for the kernel, and reports the mistakes that can be found before it runs.

import { type AnyStateMachine, type AnyStateNode, createMachine, type UnknownMachineConfig } from 'xstate';
import { TroupeError } from '../../../schemas/errors.ts';
import { actionsOf, type Chart, Charts, nameOf, nodesOf } from './charts.ts';
import { effect, isEffect, losableEffect } from './declared-effects.ts';
import type { ActionInternals, Implementations } from './internals.ts';
import type { MachineSteps } from './protocol.ts';
import { MachineStepper } from './stepper.ts';

/** With a `spec`, the machine's context includes `object`. Errors: `INVALID`. */
export function prepareMachine(
  kind: string,
  given: AnyStateMachine,
  effects: readonly string[],
  hasSpec: boolean,
): { machine: AnyStateMachine; stepper: MachineSteps } {
  if (!given?.config) throw new TroupeError('INVALID', `${kind}: machine must be an xstate 5 machine`);
  const charts = new Charts(hasSpec ? withObject(given) : given, effects, hasSpec);
  const problems = charts.all.flatMap((chart) =>
    nodesOf(chart.machine.root).flatMap((node) =>
      problemsIn(node, chart, charts).map((text) => `state ${node.id}: ${text}`),
    ),
  );
  if (problems.length > 0) throw new TroupeError('INVALID', `${kind}: ${[...new Set(problems)].join('\n')}`);
  return { machine: charts.root.machine, stepper: new MachineStepper(charts, hasSpec) };
}

/** The machine's input is the spec with the `object`. */
function withObject({ config, implementations }: AnyStateMachine): AnyStateMachine {
  const { context: given } = config;
  const context = (args: { readonly input: { readonly object: { readonly spec?: object } } }) => {
    const { object } = args.input;
    const input = { ...object.spec, object };
    return {
      ...(typeof given === 'function' ? given({ ...args, input } as Parameters<typeof given>[0]) : given),
      object,
    };
  };
  return createMachine({ ...config, context } as UnknownMachineConfig, implementations as Implementations);
}

function problemsIn(node: AnyStateNode, { sources }: Chart, { effects, isStrict }: Charts): string[] {
  const { delays, actions } = node.machine.implementations;
  const isMissing = (name: string) =>
    !isEffect(name, actions[name], effects) && (actions[name] === effect() || (isStrict && !actions[name]));
  return [
    node.entry.some((action) => effects.has(nameOf(action) ?? '') && readsEvent(action)) &&
      'an entry effect repeats after a restart, without its event; assign the values to the context first',
    ...losableEffectsIn(node, effects),
    ...node.after.map(
      ({ delay }) =>
        typeof delay === 'string' &&
        !(delay in delays) &&
        `the delay ${delay} is missing from setup({ delays })`,
    ),
    ...node.invoke.map(
      ({ src }) => !sources.has(src as string) && `the actor ${src} is missing from setup({ actors })`,
    ),
    ...actionsOf(node)
      .map(nameOf)
      .map(
        (name) => name !== undefined && isMissing(name) && `the effect ${name} is missing from \`effects\``,
      ),
  ].filter((problem) => typeof problem === 'string');
}

function losableEffectsIn(node: AnyStateNode, effects: ReadonlySet<string>): string[] {
  const among = (actions: readonly ActionInternals[], where: string) =>
    actions
      .map((action) => nameOf(action) ?? '')
      .flatMap((name) => (effects.has(name) ? losableEffect(name, where) : []));
  const transitions = [...node.transitions.values(), node.always ?? []].flat();
  const [always] = node.always ?? [];
  const isInside = (target: AnyStateNode | undefined): boolean =>
    !!target && (target === node || isInside(target.parent));
  const passes = always !== undefined && !always.guard && always.target?.some((target) => !isInside(target));
  return [
    ...among(
      transitions.flatMap(({ actions }) => actions),
      'on a transition',
    ),
    ...among(node.exit, 'on exit'),
    ...(node.type === 'final' ? among(node.entry, 'on entry to a final state') : []),
    ...(passes ? among(node.entry, 'on entry to a state that `always` leaves at once') : []),
  ];
}

function readsEvent({ params }: ActionInternals): boolean {
  let isRead = false;
  const args = {
    context: {},
    get event() {
      isRead = true;
      return {};
    },
  };
  try {
    if (typeof params === 'function') params(args);
  } catch {
    // The function needs a real context. If it destructures its argument, it has already read the event.
  }
  return isRead;
}

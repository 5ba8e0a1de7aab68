// Draws each machine as a Mermaid state diagram for the reference.
import type { AnyStateMachine } from 'xstate';
import { DEFINITIONS } from '../../actors/host.ts';
import { statechartOf } from '../../actors/kernel/inspect/statechart.ts';
import { Database } from '../../examples/kinds/database.ts';
import { Order } from '../../examples/kinds/order.ts';

function diagram(machine: AnyStateMachine): string {
  const { states, transitions } = statechartOf(machine);
  const edgesFrom = (id: string) =>
    transitions
      .filter(({ from }) => from === id)
      .map(({ to, events }) => [`${id || 'any'} --> ${to}`, events.join(', ')].filter(Boolean).join(': '));
  const fromAny = edgesFrom('');
  const lines = [
    `[*] --> ${machine.config.initial}`,
    ...states.flatMap(({ id, type }) => (type === 'final' ? `${id} --> [*]` : edgesFrom(id))),
    ...(fromAny.length > 0 ? ['state "any state" as any', ...fromAny] : []),
  ];
  return ['```mermaid', 'stateDiagram-v2', ...lines.map((line) => `  ${line}`), '```'].join('\n');
}

export function statecharts(): string {
  const active = [...DEFINITIONS, Order, Database].filter(({ machine }) => machine.id !== 'passive');
  return `${[
    '# Statecharts',
    'An arrow without a label is taken when the context calls for it. Kinds that only hold data are left out.\n' +
      'Order and Database are the [examples](../guides/custom-kinds.md).',
    ...active.map(({ kind, machine }) => `## ${kind.kind}\n\n${diagram(machine)}`),
  ].join('\n\n')}\n`;
}

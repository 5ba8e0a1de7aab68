// Draws each machine as a Mermaid state diagram for the reference.
import type { AnyStateMachine } from 'xstate';
import { DEFINITIONS } from '../../actors/host.ts';
import { statechartOf } from '../../actors/resources/index.ts';
import { Database } from '../../examples/kinds/database.ts';
import { Order } from '../../examples/kinds/order.ts';

function diagram(machine: AnyStateMachine): string {
  const { states, transitions } = statechartOf(machine);
  const edgesFrom = (id: string) =>
    transitions
      .filter(({ from }) => from === id)
      .map(({ to, events, guards = [] }) => {
        const label = [...events, ...guards.map((guard) => `[${guard}]`)].join(', ');
        return [`${id || 'any'} --> ${to}`, label].filter(Boolean).join(': ');
      });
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
    'An arrow names the events or the delay that trigger it. A name in brackets is a guard: the arrow is taken as soon as\n' +
      'the guard holds. Among the guards of a workload, `hasPendingWrites` comes first: it holds until the view shows every\n' +
      'creation, scaling and deletion that was requested. Kinds that only hold data are left out.\n' +
      'Order and Database are the [examples](kinds.md).',
    ...active.map(({ kind, machine }) => `## ${kind.kind}\n\n${diagram(machine)}`),
  ].join('\n\n')}\n`;
}

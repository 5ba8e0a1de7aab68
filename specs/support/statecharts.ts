// Draws each machine as a Mermaid state diagram for the reference.
import type { AnyStateMachine, AnyStateNode } from 'xstate';
import { DEFINITIONS } from '../../actors/host.ts';
import { Database } from '../../examples/kinds/database.ts';
import { Order } from '../../examples/kinds/order.ts';

function edgesOf(node: AnyStateNode, from: string): string[] {
  const labels = new Map<string, Set<string>>();
  for (const transition of [...node.transitions.values(), node.always ?? []].flat()) {
    const delay = 'delay' in transition ? transition.delay : undefined;
    const label =
      delay === undefined
        ? transition.eventType
        : `after ${typeof delay === 'number' ? `${delay / 1000} s` : delay}`;
    for (const { key } of transition.target ?? []) labels.set(key, (labels.get(key) ?? new Set()).add(label));
  }
  return [...labels].map(([to, all]) =>
    [`${from} --> ${to}`, [...all].filter(Boolean).join(', ')].filter(Boolean).join(': '),
  );
}

function diagram({ root, config }: AnyStateMachine): string {
  const fromAny = edgesOf(root, 'any');
  const states = Object.values(root.states).flatMap((node) =>
    node.type === 'final' ? `${node.key} --> [*]` : edgesOf(node, node.key),
  );
  const lines = [
    `[*] --> ${config.initial}`,
    ...states,
    ...(fromAny.length > 0 ? ['state "any state" as any', ...fromAny] : []),
  ];
  return ['```mermaid', 'stateDiagram-v2', ...lines.map((line) => `  ${line}`), '```'].join('\n');
}

export function statecharts(): string {
  const active = [...DEFINITIONS, Order, Database].filter(({ machine }) => machine.id !== 'passive');
  return `${[
    '# Statecharts',
    'An arrow without a label is taken when the context calls for it. Kinds that only hold data are left out.\n' +
      'Order and Database are the [examples](../guides/own-kinds.md).',
    ...active.map(({ kind, machine }) => `## ${kind.kind}\n\n${diagram(machine)}`),
  ].join('\n\n')}\n`;
}

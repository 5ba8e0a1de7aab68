// Describes a machine's states and transitions as data, for the dashboard and the reference.
import type { AnyStateMachine, AnyStateNode } from 'xstate';
import type { ChartState, ChartTransition, Statechart } from '../../../messaging/inspection.ts';
import { nodesOf } from '../../machines/index.ts';

const idOf = ({ path }: AnyStateNode): string => path.join('.');

export function statechartOf({ root }: AnyStateMachine): Statechart {
  const nodes = nodesOf(root).slice(1);
  return { states: nodes.map(stateOf), transitions: [...nodes, root].flatMap(transitionsOf) };
}

function stateOf(node: AnyStateNode): ChartState {
  const parent = node.parent!;
  const isInitial = parent.type === 'compound' && parent.initial.target.includes(node);
  return { id: idOf(node), name: node.key, parent: idOf(parent) || undefined, type: node.type, isInitial };
}

function transitionsOf(node: AnyStateNode): ChartTransition[] {
  const events = new Map<string, Set<string>>();
  for (const transition of [...node.transitions.values(), node.always ?? []].flat()) {
    const delay = 'delay' in transition ? transition.delay : undefined;
    const label =
      delay === undefined
        ? transition.eventType.replace(/^xstate\.(done|error)\..*/, '$1')
        : `after ${typeof delay === 'number' ? `${delay / 1000} s` : delay}`;
    for (const to of (transition.target ?? []).map(idOf))
      events.set(to, (events.get(to) ?? new Set()).add(label));
  }
  return [...events].map(([to, labels]) => {
    const guards = guardsOf(node, to);
    return {
      from: idOf(node),
      to,
      events: [...labels].filter(Boolean),
      ...(guards.length > 0 && { guards }),
    };
  });
}

/** The named guards of the eventless transitions from `node` to the state `to`. */
function guardsOf({ always = [] }: AnyStateNode, to: string): string[] {
  return always
    .filter(({ target }) => target?.some((state) => idOf(state) === to))
    .flatMap(({ guard }) =>
      typeof guard === 'string' ? guard : typeof guard === 'object' ? guard.type : [],
    );
}

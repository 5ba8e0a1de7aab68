// The states and transitions of a kind and of its child machines, under names that are the same in every run.

import type { AnyStateMachine, AnyStateNode, AnyTransitionDefinition } from 'xstate';
import { isRetryMachine, nodesOf } from '../../actors/machines/index.ts';
import type { DurableKind } from '../../actors/resources/index.ts';
import { shortDuration } from '../../schemas/time.ts';
import type { ExploreChart } from './result.ts';

export type Transitions = readonly AnyTransitionDefinition[];

export interface Edge {
  /** Such as `Booking.held: pay → charging`. */
  readonly name: string;
  readonly trigger: string;
  /** Empty if it stays in its state. */
  readonly target: string;
}

export class KindChart {
  /** Such as `Booking.held`, or `Booking/child.idle`. Each machine's root comes before its states. */
  readonly states = new Map<AnyStateNode, string>();
  readonly edges = new Map<AnyTransitionDefinition, Edge>();

  /** Empty for handlers, whose machine is not the user's. */
  constructor({ kind: { kind }, stepper, handlers }: DurableKind) {
    const { charts } = stepper;
    const machines = new Map<AnyStateMachine, string>(handlers ? [] : [[charts.root.machine, kind]]);
    for (const [machine, prefix] of machines) {
      for (const node of nodesOf(machine.root)) this.#add(node, [prefix, ...node.path].join('.'));
      for (const [name, logic] of charts.all.find((one) => one.machine === machine)!.sources) {
        const child =
          'root' in logic && !isRetryMachine(logic) && charts.of(logic as AnyStateMachine).machine;
        if (child && !machines.has(child)) machines.set(child, `${prefix}/${name}`);
      }
    }
  }

  #add(node: AnyStateNode, state: string): void {
    if (node.type === 'history') return;
    this.states.set(node, state);
    for (const branches of [...node.transitions.values(), node.always ?? []])
      for (const [at, transition] of branches.entries()) {
        const { guard } = transition;
        const named = typeof guard === 'object' ? guard.type : typeof guard === 'string' ? guard : undefined;
        const branch = named ?? (branches.length > 1 ? (guard ? `guard ${at + 1}` : 'else') : undefined);
        const trigger = `${triggerOf(transition)}${branch ? ` [${branch}]` : ''}`;
        const target = (transition.target ?? []).map(({ path }) => path.join('.')).join(', ');
        this.edges.set(transition, {
          name: `${state}: ${trigger}${target && ` → ${target}`}`,
          trigger,
          target,
        });
      }
  }
}

const CHARTS = new WeakMap<DurableKind, KindChart>();

export function chartOf(definition: DurableKind): KindChart {
  if (!CHARTS.has(definition)) CHARTS.set(definition, new KindChart(definition));
  return CHARTS.get(definition)!;
}

/** A transition to a history state points at the parent of that state. */
export function describeChart(definition: DurableKind): ExploreChart {
  const { states, edges } = chartOf(definition);
  const nameOf = (node: AnyStateNode) => states.get(node) ?? states.get(node.parent!)!;
  return {
    kind: definition.kind.kind,
    states: [...states].map(([{ key, parent, type }, name]) => ({
      name,
      key,
      ...(parent && { parent: nameOf(parent) }),
      type,
      isInitial: parent?.type === 'compound' && parent.initial.target[0]?.key === key,
    })),
    transitions: [...edges].map(([{ source, target = [] }, { name, trigger }]) => ({
      name,
      source: nameOf(source),
      targets: target.map(nameOf),
      trigger,
    })),
  };
}

function triggerOf(transition: AnyTransitionDefinition): string {
  const { eventType, source } = transition;
  if ('delay' in transition)
    return `after ${typeof transition.delay === 'number' ? durationText(transition.delay) : transition.delay}`;
  const [, outcome, id] = /^xstate\.(done|error|snapshot)\.(?:actor\.)?(.*)/.exec(eventType) ?? [];
  if (!outcome) return eventType || 'always';
  const src = source.invoke.find((one) => one.id === id)?.src;
  return typeof src === 'string' && !src.startsWith('xstate.') ? `${src} ${outcome}` : outcome;
}

/** Such as `2d3h` or `0.15s`. */
export const durationText = (ms: number): string => shortDuration(ms, 'd');

/** The node and those below it that are active in this state value. */
export function activeNodes(node: AnyStateNode, value: unknown): AnyStateNode[] {
  const children = typeof value === 'string' ? [[value, undefined] as const] : Object.entries(value ?? {});
  return [
    node,
    ...children.flatMap(([key, inner]) => (node.states[key] ? activeNodes(node.states[key], inner) : [])),
  ];
}

/**
 * The state that a machine without running work or timers cannot leave, although the success of its promise would have
 * left it. Any other transition with a target counts as a way out, and so does a child machine.
 */
export function deadEndOf(root: AnyStateNode, value: unknown): string | undefined {
  const nodes = activeNodes(root, value);
  const isWayOut = ({ eventType, target }: AnyTransitionDefinition) =>
    target && !/^xstate\.(done|error)\./.test(eventType);
  const mayMove = ({ transitions, always = [], invoke, machine }: AnyStateNode) =>
    [...transitions.values(), always].flat().some(isWayOut) ||
    invoke
      .map(({ src }) => (typeof src === 'string' ? machine.implementations.actors[src] : src))
      .some((logic) => logic && 'root' in logic && !isRetryMachine(logic));
  if (nodes.some(mayMove)) return undefined;
  const isWaiting = ({ invoke, transitions }: AnyStateNode) =>
    invoke.some(({ id }) =>
      transitions
        .get(`xstate.done.actor.${id}`)
        ?.every(({ guard, target }) => !guard && target?.some((one) => !nodes.includes(one))),
    );
  return nodes.find((node) => node.type === 'atomic' && isWaiting(node))?.path.join('.');
}

/** Draws each state with its transitions. Those of `path` are bold, and have their positions in it. */
export function drawPath({ states, edges }: KindChart, path: readonly string[], value: unknown): string[] {
  const [root] = states.keys();
  const active = activeNodes(root!, value);
  return [...states].flatMap(([node, name]) => {
    const indent = '  '.repeat(node.path.length);
    const arrows = [...edges]
      .filter(([{ source }]) => source === node)
      .map(([, edge]) => {
        const positions = path.flatMap((one, at) => (one === edge.name ? at + 1 : []));
        const [line, head] = positions.length > 0 ? ['━━', '▶'] : ['┄┄', '▷'];
        const taken = positions.length > 0 ? `  (${positions.join(', ')})` : '';
        return `${indent}    ${line} ${edge.trigger} ${line}${edge.target ? `${head} ${edge.target}` : '↺'}${taken}`;
      });
    if (node === root) return arrows;
    return [
      node.parent ? `${indent}${active.includes(node) ? '●' : '○'} ${node.key}` : `  ${name}:`,
      ...arrows,
    ];
  });
}

/** The node and those below it that are entered with it. */
export function initialNodes(node: AnyStateNode): AnyStateNode[] {
  const children = node.type === 'compound' ? node.initial.target : Object.values<AnyStateNode>(node.states);
  return [node, ...children.flatMap(initialNodes)];
}

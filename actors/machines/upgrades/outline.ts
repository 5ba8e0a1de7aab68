// Builds the outline of a release's machines. Pure.

import type { AnyStateNode, AnyTransitionDefinition } from 'xstate';
import { sha256 } from '../../../messaging/system/digest.ts';
import type { MachineOutline, Reaction } from '../../../schemas/custom/outline.ts';
import { type Chart, type Charts, nameOf, nodesOf } from '../xstate/charts.ts';
import { isMachine } from '../xstate/internals.ts';
import { HASH_LENGTH, identityOf, textOf } from '../xstate/invoke-identity.ts';
import { enteredBy, pathOf } from './state-graph.ts';

const outlines = new WeakMap<Chart, Required<MachineOutline>>();

export function outlineOf(charts: Charts, chart: Chart): Required<MachineOutline> {
  if (!outlines.has(chart)) outlines.set(chart, describe(charts, chart));
  return outlines.get(chart)!;
}

function describe(charts: Charts, chart: Chart): Required<MachineOutline> {
  const nodes = nodesOf(chart.machine.root);
  const sources = [...chart.sources];
  const machines = sources.flatMap(([name, logic]) =>
    isMachine(logic) ? [[name, charts.all.indexOf(charts.of(logic))]] : [],
  );
  const spawns = sources.filter(([name]) => name.startsWith('xstate.spawn.'));
  return {
    invokes: nodes.flatMap((node) =>
      node.invoke.map((invoke) => ({
        ...identityOf(chart, node, invoke),
        done: reactionTo(node, `xstate.done.actor.${invoke.id}`),
        error: reactionTo(node, `xstate.error.actor.${invoke.id}`),
      })),
    ),
    timers: nodes.flatMap((node) =>
      [...new Map(node.after.map(({ eventType, delay }) => [eventType, String(delay)]))].map(([id, src]) => ({
        id,
        src,
        state: pathOf(node),
        done: reactionTo(node, id),
      })),
    ),
    states: nodes.map((node) => ({
      path: pathOf(node),
      parent: nodes.indexOf(node.parent!),
      ...((node.type === 'parallel' || node.type === 'final') && { type: node.type }),
      enters: [...enteredBy(node)].map((one) => nodes.indexOf(one)),
      ...(node.config.onDone && { done: reactionTo(node, `xstate.done.state.${node.id}`) }),
    })),
    machines: Object.fromEntries(machines),
    spawns: Object.fromEntries(spawns.map(([name, logic]) => [name, hashOf([textOf(logic)])])),
    effects: [...chart.effectStates].flatMap(({ id, entry }) =>
      entry.flatMap((action) => {
        const type = nameOf(action) ?? '';
        return charts.effects.has(type) ? { state: id, type, params: hashOf([Object(action).params]) } : [];
      }),
    ),
  };
}

export function reactionTo(node: AnyStateNode, type: string): Reaction {
  return reactionOf(node.transitions.get(type) ?? []);
}

export function reactionOf(transitions: readonly AnyTransitionDefinition[]): Reaction {
  const actions = transitions.flatMap((one) => one.actions);
  // Only the last key of a target counts, which a new parent does not change.
  const targets = transitions.flatMap(({ target = [] }) => target.map(({ key }) => key));
  const guards = transitions.flatMap(({ guard, source }) =>
    guard ? [[guard, source.machine.implementations.guards[Object(guard).type ?? guard]]] : [],
  );
  return {
    ...(actions.length > 0 && { actions: hashOf(actions) }),
    ...(targets.length > 0 && { targets: hashOf(targets) }),
    ...(guards.length > 0 && { guards: hashOf(guards) }),
  };
}

const MAX_DEPTH = 6;

function hashOf(values: readonly unknown[]): string {
  return sha256(sourceOf(values, 0)).slice(0, HASH_LENGTH);
}

/** xstate's built-in actions and guards are functions with their arguments as fields. Their own text is left out. */
function sourceOf(value: unknown, depth: number): string {
  if (Object(value) !== value) return String(value);
  const {
    resolve,
    execute: _execute,
    retryResolve: _retry,
    check,
    ...fields
  } = value as Record<string, unknown>;
  if (typeof value === 'function' && !resolve && !check) return String(value);
  const isData = typeof value === 'function' || Array.isArray(value) || value?.constructor === Object;
  if (!isData || depth >= MAX_DEPTH) return '';
  return `{${Object.entries(fields).map(([name, one]) => `${name}:${sourceOf(one, depth + 1)}`)}}`;
}

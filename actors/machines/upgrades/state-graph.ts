// Which states of a machine can follow which. Every guard is assumed to pass. Pure.

import type { AnyStateNode, AnyTransitionDefinition } from 'xstate';
import type { StateOutline } from '../../../schemas/custom/outline.ts';
import { nodesOf } from '../xstate/charts.ts';

export const pathOf = (node: AnyStateNode): string => node.path.join('.');

/** Also true for the state itself. */
export const isWithin = (path: string, outer: string): boolean =>
  outer === '' || `${path}.`.startsWith(`${outer}.`);

function isInside(node: AnyStateNode | undefined, outer: AnyStateNode): boolean {
  return node !== undefined && (node === outer || isInside(node.parent, outer));
}

export function exitsSource({ source, target = [], reenter }: AnyTransitionDefinition): boolean {
  return target.some((one) => reenter || !isInside(one, source));
}

/** True if the event always exits the state, so that an actor that is still there has not taken its transition. */
export function leaves(node: AnyStateNode, type: string): boolean {
  const transitions = node.transitions.get(type) ?? [];
  return transitions.some(({ guard }) => !guard) && transitions.every(exitsSource);
}

/** The states that the transitions of this one can enter. */
export function enteredBy(node: AnyStateNode): Set<AnyStateNode> {
  const entered = new Set<AnyStateNode>();
  const enter = (one: AnyStateNode): void => {
    entered.add(one);
    if (one.type === 'history') for (const any of nodesOf(one.parent!).slice(1)) entered.add(any);
    else if (one.type === 'parallel') Object.values(one.states).forEach(enter);
    else if (one.type === 'compound') one.initial.target.forEach(enter);
  };
  for (const { target = [] } of [...node.transitions.values(), node.always ?? []].flat()) {
    target.forEach(enter);
    for (let at of target)
      for (; at.parent && !isInside(node, at); at = at.parent) {
        entered.add(at);
        if (at.parent.type === 'parallel')
          for (const region of Object.values(at.parent.states)) if (region !== at) enter(region);
      }
  }
  return entered;
}

/** True if an actor in the states `from` can later enter `path`. */
export function canEnter(states: readonly StateOutline[], from: readonly string[], path: string): boolean {
  const seen = new Set(states.filter((one) => from.includes(one.path)));
  // The set grows during the iteration.
  for (const { enters } of seen)
    for (const index of enters) {
      if (states[index]!.path === path) return true;
      seen.add(states[index]!);
    }
  return false;
}

/** False only if an actor in the states `active` has certainly never been in `path`. */
export function mayHaveLeft(
  states: readonly StateOutline[],
  active: readonly string[],
  path: string,
): boolean {
  const isAlternative = (one: StateOutline): boolean =>
    !isWithin(path, one.path) &&
    !isWithin(one.path, path) &&
    isWithin(path, states[one.parent]!.path) &&
    states[one.parent]!.type !== 'parallel';
  const alternatives = states.filter(isAlternative).map((one) => one.path);
  const concurrent = states
    .map((one) => one.path)
    .filter((one) => !alternatives.some((other) => isWithin(one, other)));
  return alternatives.every((one) => !active.includes(one) || canEnter(states, concurrent, one));
}

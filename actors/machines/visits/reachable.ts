// The states that a machine can still enter. Guards are assumed to pass, so a state that is missing from the result
// cannot be entered by any sequence of events. Pure.

import type { AnyStateNode } from 'xstate';
import type { ActorRecord } from '../../runtime/index.ts';
import type { DurableDefinition } from '../definition/definition.ts';
import { nodesOf } from '../xstate/charts.ts';
import { activeNodes, isFinalState } from '../xstate/declarations.ts';

/** Parallel states can have very many values. */
const MAX_CACHED = 256;
/** By the JSON of a state value. */
const cachedByRoot = new WeakMap<AnyStateNode, Map<string, ReadonlySet<string>>>();

/** The paths of the active states and of those that can follow. Throws `UpgradeNeeded`. */
export function reachableStates(
  { machine: { root } }: DurableDefinition,
  { actor }: ActorRecord,
): ReadonlySet<string> {
  if (actor.machine?.status !== undefined) return reachableFrom(root, actor.value, true);
  const cached = cachedByRoot.get(root) ?? new Map<string, ReadonlySet<string>>();
  cachedByRoot.set(root, cached);
  const key = JSON.stringify(actor.value);
  if (cached.size >= MAX_CACHED) cached.clear();
  if (!cached.has(key)) cached.set(key, reachableFrom(root, actor.value, isFinalState(root, actor.value)));
  return cached.get(key)!;
}

function reachableFrom(root: AnyStateNode, value: unknown, isOver: boolean): Set<string> {
  const reachable = new Set(activeNodes(root, value));
  // The set grows during the iteration.
  for (const source of isOver ? [] : reachable) {
    for (const { target = [], reenter } of [...source.transitions.values(), source.always ?? []].flat())
      for (const node of target.flatMap((one) => enteredBy(source, one, reenter))) reachable.add(node);
  }
  return new Set([...reachable].map(({ path }) => path.join('.')));
}

function enteredBy(source: AnyStateNode, target: AnyStateNode, reenter: boolean): AnyStateNode[] {
  const entered = target.type === 'history' ? nodesOf(target.parent!) : activeNodes(target, {});
  for (let region = target; region.parent; region = region.parent) {
    const { parent } = region;
    const staysInRegion =
      region.type !== 'parallel' &&
      isInside(target, region) &&
      (isInside(source, region) || (source === region && !reenter));
    if (staysInRegion) return [...entered, ...ancestorsOf(target)];
    entered.push(parent);
    // A transition into a parallel state also enters its other regions.
    if (parent.type !== 'parallel') continue;
    for (const other of Object.values(parent.states))
      if (other !== region) entered.push(...activeNodes(other, {}));
  }
  return entered;
}

function ancestorsOf({ parent }: AnyStateNode): AnyStateNode[] {
  return parent ? [parent, ...ancestorsOf(parent)] : [];
}

function isInside(node: AnyStateNode, ancestor: AnyStateNode): boolean {
  return ancestorsOf(node).includes(ancestor);
}

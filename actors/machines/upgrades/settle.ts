// Takes the transitions that an upgrade has enabled, so that no actor rests where xstate would not: `always`, and those
// for a state, an invoke or a timer that has already ended. xstate runs them, with their exit and entry actions. Pure.

import {
  type AnyEventObject,
  type AnyStateNode,
  type AnyTransitionDefinition,
  and,
  enqueueActions,
  raise,
} from 'xstate';
import type { Reaction } from '../../../schemas/custom/outline.ts';
import { orElse } from '../../../schemas/errors.ts';
import { UPGRADE } from '../../runtime/index.ts';
import { describes, nameOf, nodesOf } from '../xstate/charts.ts';
import { UpgradeNeeded } from '../xstate/declarations.ts';
import type { ActionInternals, GuardInternals, XSnapshot } from '../xstate/internals.ts';
import { isActive, type Member } from '../xstate/snapshots.ts';
import { noteDataUse } from './data-use.ts';
import { evaluate } from './evaluate.ts';
import type { Comparison } from './match.ts';
import { reactionTo } from './outline.ts';
import { exitsSource, leaves, pathOf } from './state-graph.ts';

/** The event with which a state, an invoke or a timer has ended. */
export interface Ending {
  readonly node: AnyStateNode;
  readonly type: string;
  /** The other fields of the event. */
  payload?(): object;
  /** The transitions that the former release had for it. Undefined if unknown. */
  readonly former?: Reaction;
  /** The upgrade has caused it, so the machine has never got the event. */
  readonly isNew?: boolean;
  /** Its actions may have run, or would need a result that is not stored. */
  readonly skipsActions?: boolean;
  /** Returns the error if it is not certain that the event is this release's. */
  doubt?(): UpgradeNeeded;
}

/** `ended` has the machine's finished invokes and fired timers. Throws `UpgradeNeeded`. */
export function settle(
  member: Member,
  comparison: Comparison,
  ended: readonly Ending[],
  nowMs: number,
): void {
  const { actor, chart } = member;
  if (!isActive(member)) return;
  const open = [...doneStates(member, comparison), ...ended].filter(
    (one) => isOpen(one) && !isIntercepted(one),
  );
  const endings = new Map(open.map((one) => [{ type: one.type, ...one.payload?.() }, one]));
  const transient = actor.getSnapshot()._nodes.find((node) => isTransient(node, actor.getSnapshot(), nowMs));
  if (!transient && endings.size === 0) return;
  noteDataUse();
  let refusal: UpgradeNeeded | undefined;
  const trigger = watchedEvent(nowMs, (field) => {
    if (field !== 'type' && transient) refusal ??= readsEvent(transient);
  });
  const { machine } = chart!;
  const select = machine.getTransitionData;
  const actions = [...endings.keys()].map((event) => raise(event));
  const left = new Set<AnyStateNode>();
  // The machine is a private copy, and the step is synchronous. No wildcard receives these events.
  machine.getTransitionData = (snapshot, event) => {
    if (event === trigger) return [{ source: machine.root, actions } as unknown as AnyTransitionDefinition];
    const ending = endings.get(event);
    if (!ending) return select.call(machine, snapshot, event);
    const taken = left.has(ending.node) ? [] : transitionsFor(ending, event, snapshot);
    if (taken.length > 0) refusal ??= ending.doubt?.();
    return taken;
  };
  const nodes = [...endings.values()].map(({ node }) => node);
  for (const node of nodes)
    node.exit.push(enqueueActions(({ self }) => self === (actor as unknown) && left.add(node)));
  try {
    actor._send(trigger);
  } finally {
    machine.getTransitionData = select;
    for (const node of nodes) node.exit.pop();
  }
  if (refusal) throw refusal;
}

/** False if the former release has had its chance to take a transition for the event. */
function isOpen({ node, type, former, isNew }: Ending): boolean {
  if (!node.transitions.has(type)) return false;
  return isNew || leaves(node, type) || (!!former && !former.targets && !!reactionTo(node, type).targets);
}

/** True if an inner state may have taken the event in place of a transition that has not changed. */
function isIntercepted({ node, type, former, isNew }: Ending): boolean {
  if (isNew || (former && former.targets !== reactionTo(node, type).targets)) return false;
  // The state was done when its own event was raised, so its other inner states were not active.
  if (node.type === 'compound' && type.startsWith('xstate.done.state.')) return false;
  const inner = nodesOf(node).slice(1);
  return inner.some(({ transitions }) => [...transitions.keys()].some((one) => describes(one, type)));
}

function transitionsFor(
  ending: Ending,
  event: AnyEventObject,
  snapshot: XSnapshot,
): AnyTransitionDefinition[] {
  const { node, type, former, isNew, skipsActions } = ending;
  const found = node.transitions.get(type)!.find((one) => passes(one, snapshot, event));
  if (!found || isNew) return found ? [found] : [];
  // A target inside the state must not take back an actor that has moved on.
  const isAtStart = node.type === 'compound' && snapshot._nodes.includes(node.initial.target[0]!);
  if (!exitsSource(found) && !(found.target && isAtStart)) return [];
  const haveRun = former && !former.guards && former.actions === reactionTo(node, type).actions;
  return [skipsActions || haveRun ? { ...found, actions: [] } : found];
}

/** A guard that reads the event is left to the next event, unless the state is exited in any case. */
function isTransient({ always = [] }: AnyStateNode, snapshot: XSnapshot, nowMs: number): boolean {
  const isExit = (one: AnyTransitionDefinition) => !mayRest(one, snapshot);
  const last = always.findIndex(({ guard }) => !guard);
  if (always[last]?.target && always.slice(0, last + 1).every(isExit)) return true;
  const event = watchedEvent(nowMs, () => {
    throw new Error('the event is not stored');
  });
  const enabled = orElse(undefined, () => always.find((one) => passes(one, snapshot, event)));
  return (enabled?.guard ?? enabled?.target) !== undefined && isExit(enabled!);
}

/** xstate rests after an `always` that changes neither the state nor the context, and repeats it after each event. */
function mayRest({ source, target = [], actions }: AnyTransitionDefinition, snapshot: XSnapshot): boolean {
  const isAtStart = (node: AnyStateNode): boolean =>
    snapshot._nodes.includes(node) &&
    (node.type === 'compound' ? node.initial.target : Object.values(node.states)).every(isAtStart);
  const continues = (given: ActionInternals) => {
    const { type, delay } = Object(source.machine.implementations.actions[nameOf(given) ?? ''] ?? given);
    return type === 'xstate.assign' || (type === 'xstate.raise' && delay === undefined);
  };
  return target.every(isAtStart) && !actions.some(continues);
}

function passes({ guard }: AnyTransitionDefinition, snapshot: XSnapshot, event: AnyEventObject): boolean {
  if (guard) noteDataUse();
  const all = and((guard ? [guard] : []) as never) as unknown as GuardInternals;
  return all.check(snapshot, { context: snapshot.context, event }, all);
}

/** Stands for the event that entered the state, which is not stored. */
function watchedEvent(at: number, onRead: (field: string) => void): AnyEventObject {
  return new Proxy<AnyEventObject>(
    { type: UPGRADE, at },
    {
      get(event, field) {
        if (typeof field === 'string' && field !== 'at') onRead(field);
        return Reflect.get(event, field);
      },
    },
  );
}

function readsEvent({ id }: AnyStateNode): UpgradeNeeded {
  return new UpgradeNeeded(
    `the transition \`always\` of the state ${id} reads the event that entered the state; ` +
      'compute it from the context, or append a renameStates() to `upgrades` that moves the actors out',
  );
}

/** The innermost first, as xstate raises their events. */
function doneStates(member: Member, { former, isEdited }: Comparison): Ending[] {
  const nodes: AnyStateNode[] = member.actor.getSnapshot()._nodes;
  const childrenOf = (node: AnyStateNode) => nodes.filter(({ parent }) => parent === node);
  const isDone = (node: AnyStateNode): boolean =>
    node.type === 'parallel'
      ? childrenOf(node).every(isDone)
      : [node, ...childrenOf(node)].some(({ type }) => type === 'final');
  const isMoved =
    isEdited || nodes.some((one) => one.type === 'final' && former.paths.get(pathOf(one)) !== pathOf(one));
  const done = nodes.filter((node) => node.type !== 'final' && isDone(node));
  return done
    .sort((left, right) => right.path.length - left.path.length)
    .map((node) => {
      const completion = former.completionOf(pathOf(node));
      const [last] = node.type === 'compound' ? childrenOf(node) : [];
      return {
        node,
        type: `xstate.done.state.${node.id}`,
        payload: () => ({ output: last && evaluate(last.output, member, last, 'the output') }),
        former: completion ?? (isMoved ? {} : undefined),
        isNew: former.outline?.states !== undefined && !completion,
      };
    });
}

/** Computes the output of a machine that the upgrade has left in a final state. */
export function complete(member: Member): void {
  const snapshot = member.actor.getSnapshot();
  const { root } = member.chart!.machine;
  if (root.output === undefined) return;
  const last = root.type === 'parallel' ? root : root.states[snapshot.value as string]!;
  const output = last === root ? undefined : evaluate(last.output, member, last, 'the output');
  const event = { type: `xstate.done.state.${last.id}`, output };
  snapshot.output = evaluate(root.output, member, root, 'the output', event);
}

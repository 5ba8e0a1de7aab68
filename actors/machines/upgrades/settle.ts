// Takes the transitions that an upgrade has enabled, so that no actor rests where xstate would not. Pure.
//
// A new release can enable two sorts of transition in a state that is already active:
//
//   an `always`   whose state the actor would have left at once
//   an ending     `onDone`, `onError` or `after`, for a state, an invoke or a timer that has already ended
//
// `settle` finds them, and sends the machine one event, the trigger. The trigger raises the event of each ending again,
// and xstate checks `always` as it does after any event. So xstate runs the exit, transition and entry actions in its
// usual order. Troupe only selects the transition for each ending, since the former release may have handled its event.

import {
  type AnyEventObject,
  type AnyStateMachine,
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
}

/** `ended` has the machine's finished invokes and fired timers. Throws `UpgradeNeeded`. */
export function settle(member: Member, comparison: Comparison, ended: readonly Ending[]): void {
  if (!isActive(member)) return;
  const endings = new Map<AnyEventObject, Ending>();
  const open = [...doneStates(member, comparison), ...ended].filter(
    (ending) => mayBeUnhandled(ending) && !mayBeIntercepted(ending),
  );
  for (const ending of open) endings.set({ type: ending.type, ...ending.payload?.() }, ending);
  const snapshot: XSnapshot = member.actor.getSnapshot();
  const transient = snapshot._nodes.find((node: AnyStateNode) => isTransient(node, snapshot));
  if (!transient && endings.size === 0) return;
  noteDataUse();
  takeTransitions(member, endings, transient);
}

/** Runs the step. `transient` is a state with an enabled `always`. Throws `UpgradeNeeded`. */
function takeTransitions(
  member: Member,
  endings: ReadonlyMap<AnyEventObject, Ending>,
  transient: AnyStateNode | undefined,
): void {
  // xstate would take an exception in the step for an error of the machine, so the first problem is thrown afterwards.
  let problem: UpgradeNeeded | undefined;
  const trigger = watchedEvent((field) => {
    if (field !== 'type' && transient) problem ??= readsEvent(transient);
  });
  const { machine } = member.chart!;
  const raiseEndings = { source: machine.root, actions: [...endings.keys()].map((event) => raise(event)) };
  const nodes = [...endings.values()].map(({ node }) => node);
  const exits = watchExits(member, nodes);
  const restoreSelection = overrideSelection(machine, (event, snapshot) => {
    if (event === trigger) return [raiseEndings as unknown as AnyTransitionDefinition];
    const ending = endings.get(event);
    if (!ending) return undefined;
    // An earlier transition of this step has left the state. If that is active again, the ending is not of this visit.
    if (exits.exited.has(ending.node)) return [];
    const transition = transitionFor(ending, event, snapshot);
    return transition ? [transition] : [];
  });
  try {
    member.actor._send(trigger);
  } finally {
    restoreSelection();
    exits.stop();
  }
  if (problem) throw problem;
}

/**
 * Lets `select` choose the transitions for an event, so that no wildcard receives it. If it returns undefined, xstate
 * chooses. The machine is a private copy and a step is synchronous, so no other actor sees the change.
 */
function overrideSelection(
  machine: AnyStateMachine,
  select: (event: AnyEventObject, snapshot: XSnapshot) => AnyTransitionDefinition[] | undefined,
): () => void {
  const usual = machine.getTransitionData;
  machine.getTransitionData = (snapshot, event) =>
    select(event, snapshot) ?? usual.call(machine, snapshot, event);
  return () => {
    machine.getTransitionData = usual;
  };
}

/** Collects which of these states the actor exits until `stop`. Other actors of the step can run the same machine. */
function watchExits(
  { actor }: Member,
  nodes: readonly AnyStateNode[],
): { readonly exited: ReadonlySet<AnyStateNode>; stop(): void } {
  const exited = new Set<AnyStateNode>();
  for (const node of nodes)
    node.exit.push(enqueueActions(({ self }) => self === (actor as unknown) && exited.add(node)));
  const stop = () => {
    for (const node of nodes) node.exit.pop();
  };
  return { exited, stop };
}

/** False if the former release has had its chance to take a transition for the event. */
function mayBeUnhandled({ node, type, former, isNew }: Ending): boolean {
  if (!node.transitions.has(type)) return false;
  if (isNew) return true;
  // The state is still active, so a transition that leaves it has not been taken.
  if (leaves(node, type)) return true;
  const hadNoTarget = former !== undefined && !former.targets;
  return hadNoTarget && !!reactionTo(node, type).targets;
}

/** True if an inner state may have taken the event in place of a transition that has not changed. */
function mayBeIntercepted({ node, type, former, isNew }: Ending): boolean {
  if (isNew) return false;
  const hasOtherTargets = former !== undefined && former.targets !== reactionTo(node, type).targets;
  if (hasOtherTargets) return false;
  // The state was done when its own event was raised, so its other inner states were not active.
  if (node.type === 'compound' && type.startsWith('xstate.done.state.')) return false;
  const inner = nodesOf(node).slice(1);
  return inner.some(({ transitions }) => [...transitions.keys()].some((one) => describes(one, type)));
}

/** The first enabled transition. If the machine has got the event before, only one that moves the actor on counts. */
function transitionFor(
  { node, type, former, isNew, skipsActions }: Ending,
  event: AnyEventObject,
  snapshot: XSnapshot,
): AnyTransitionDefinition | undefined {
  const enabled = node.transitions.get(type)!.find((one) => passesGuard(one, snapshot, event));
  if (!enabled || isNew) return enabled;
  // A target inside the state must not take back an actor that has left the initial one.
  const isInInitialState = node.type === 'compound' && snapshot._nodes.includes(node.initial.target[0]!);
  const movesOn = exitsSource(enabled) || (!!enabled.target && isInInitialState);
  if (!movesOn) return undefined;
  // Without guards, the former release has run its actions for the event.
  const actionsHaveRun = former && !former.guards && former.actions === reactionTo(node, type).actions;
  return skipsActions || actionsHaveRun ? { ...enabled, actions: [] } : enabled;
}

/** True if the state has an `always` that xstate would take now. */
function isTransient({ always = [] }: AnyStateNode, snapshot: XSnapshot): boolean {
  const hasEffect = (transition: AnyTransitionDefinition) => !mayRestAfter(transition, snapshot);
  // If every branch up to one without a guard moves the actor, the guards do not matter.
  const fallback = always.findIndex(({ guard }) => !guard);
  if (always[fallback]?.target && always.slice(0, fallback + 1).every(hasEffect)) return true;
  // Otherwise a guard that reads the event is left to the next event.
  const event = watchedEvent(() => {
    throw new Error('the event is not stored');
  });
  const enabled = orElse(undefined, () => always.find((one) => passesGuard(one, snapshot, event)));
  if (!enabled || (enabled.guard === undefined && enabled.target === undefined)) return false;
  return hasEffect(enabled);
}

/** xstate rests after an `always` that changes neither the state nor the context, and repeats it after each event. */
function mayRestAfter(
  { source, target = [], actions }: AnyTransitionDefinition,
  snapshot: XSnapshot,
): boolean {
  const isAsEntered = (node: AnyStateNode): boolean => {
    const entered = node.type === 'compound' ? node.initial.target : Object.values(node.states);
    return snapshot._nodes.includes(node) && entered.every(isAsEntered);
  };
  const continuesStep = (action: ActionInternals) => {
    const named = source.machine.implementations.actions[nameOf(action) ?? ''];
    const { type, delay } = Object(named ?? action);
    return type === 'xstate.assign' || (type === 'xstate.raise' && delay === undefined);
  };
  return target.every(isAsEntered) && !actions.some(continuesStep);
}

/** xstate does not export its evaluation of guards, but `and` calls it. */
function passesGuard(
  { guard }: AnyTransitionDefinition,
  snapshot: XSnapshot,
  event: AnyEventObject,
): boolean {
  if (guard) noteDataUse();
  const all = and((guard ? [guard] : []) as never) as unknown as GuardInternals;
  return all.check(snapshot, { context: snapshot.context, event }, all);
}

/** Stands for the event that entered the state, which is not stored. */
function watchedEvent(onRead: (field: string) => void): AnyEventObject {
  return new Proxy<AnyEventObject>(
    { type: UPGRADE },
    {
      get(event, field) {
        if (typeof field === 'string') onRead(field);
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

/** The endings of the active states that are done. The innermost comes first, as xstate raises their events. */
function doneStates(member: Member, { former, isEdited }: Comparison): Ending[] {
  const active: AnyStateNode[] = member.actor.getSnapshot()._nodes;
  const activeIn = (node: AnyStateNode) => active.filter(({ parent }) => parent === node);
  const isFinal = ({ type }: AnyStateNode) => type === 'final';
  const isDone = (node: AnyStateNode): boolean =>
    node.type === 'parallel' ? activeIn(node).every(isDone) : isFinal(node) || activeIn(node).some(isFinal);
  const isRenamed = (node: AnyStateNode) => former.paths.get(pathOf(node)) !== pathOf(node);
  // An edit or a rename has put the actor into its final state, so no transition was taken for that.
  const wasPutThere = isEdited || active.some((node) => isFinal(node) && isRenamed(node));
  const knowsFormerStates = former.outline?.states !== undefined;
  const endingOf = (node: AnyStateNode): Ending => {
    const completion = former.completionOf(pathOf(node));
    const final = node.type === 'compound' ? activeIn(node)[0] : undefined;
    return {
      node,
      type: `xstate.done.state.${node.id}`,
      payload: () => ({ output: final && evaluate(final.output, member, final, 'the output') }),
      former: completion ?? (wasPutThere ? {} : undefined),
      isNew: knowsFormerStates && !completion,
    };
  };
  return active
    .filter((node) => !isFinal(node) && isDone(node))
    .sort((left, right) => right.path.length - left.path.length)
    .map(endingOf);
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

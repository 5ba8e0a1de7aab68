// Adapts a state that another release of a machine stored: it adds new context fields, starts the timers and invokes
// that active states have gained, and stops those that they have lost. That runs no entry or exit actions. Then the
// machine settles. Pure.

import { type ActorOptions, type AnyActorLogic, createActor } from 'xstate';
import { orElse } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import { ROOT, type State } from '../record/stored-machine.ts';
import { UNKNOWN } from '../xstate/context-probe.ts';
import { type ActiveMachine, activeMachines } from '../xstate/declarations.ts';
import { isMachine, isStopped, type XActor } from '../xstate/internals.ts';
import { ATTEMPT } from '../xstate/invoke-identity.ts';
import { toJson } from '../xstate/json.ts';
import { isActive, type Member } from '../xstate/snapshots.ts';
import type { Step } from '../xstate/step.ts';
import type { MachineStepper } from '../xstate/stepper.ts';
import type { System } from '../xstate/system.ts';
import { adjustTimers, pendingTimers } from './adjust-timers.ts';
import { continueChildren, type FormerRelease, hasState, type Replaced } from './continue-children.ts';
import type { DataSchema, Misfit } from './data-schema.ts';
import { noteDataUse } from './data-use.ts';
import { type DeclaredFields, type Field, isMissing } from './declared-fields.ts';
import { evaluate } from './evaluate.ts';
import { initialContextOf, newChildFields, newRootFields, withNestedFields } from './initial-context.ts';
import type { ContinuedMachine } from './match.ts';
import { complete, type Ending, settle } from './settle.ts';

export interface Upgrade extends FormerRelease {
  readonly deadlines: Readonly<Record<string, number>>;
  /** The root machine's input. */
  readonly input: unknown;
  readonly fields: DeclaredFields;
  readonly dataSchema: DataSchema | undefined;
  /** The nested fields to add where they are missing. */
  readonly newNested: readonly Field[];
  readonly nowMs: number;
  /** Leaves the enabled transitions to the actor's next event. */
  readonly skipsSettling?: boolean;
}

/** Throws `UpgradeNeeded`. */
export function upgradeMachine(stepper: MachineStepper, stored: State, upgrade: Upgrade): Step {
  const { state, machines, replaced, disarm } = continueChildren(stepper.charts, stored, upgrade);
  const { deadlines, nowMs } = upgrade;
  const active = activeMachines(stepper.charts, state);
  const step = stepper.amend(withoutLostStates(stepper, state, active), nowMs, (system) => {
    const { members, root } = system;
    for (const { ref } of active) addFields(members.get(ref)!, upgrade);
    if (upgrade.dataSchema) {
      // The context of a machine that has ended must fit too.
      if (active.length === 0) addFields(root, upgrade);
      upgrade.dataSchema.check(storedForm(root.actor.getSnapshot().context));
    }
    for (const one of replaced) renewInput(system, one);
    const finished = active.flatMap(({ ref }) => (machines.has(ref) ? [] : members.get(ref)!));
    finished.forEach(complete);
    // The actor may have ended long ago, with an `output` that read its last event.
    if (active.length === 0 && !state.machine?.status && state.machine?.output === undefined)
      orElse(undefined, () => complete(root));
    const prepared = [...machines].map(([ref, machine]) => {
      const member = members.get(ref)!;
      const fired = adjustTimers(system, member, machine, pendingTimers(ref, state, deadlines, nowMs));
      const ended = [...finishedInvokes(member, machine, finished), ...fired];
      return { member, machine, ended, added: addInvokes(member, machine) };
    });
    if (!upgrade.skipsSettling)
      for (const { member, machine, ended } of prepared) settle(member, machine, ended);
    if (finished.length > 0 || prepared.some(({ added }) => added.length > 0)) noteDataUse();
    // As in xstate, the invoke of a state that is left at once does not start.
    for (const { member, added } of prepared)
      for (const child of added) if (isActive(member) && !isStopped(child)) child.start();
    for (const { actor, parent } of finished) {
      const { id } = actor;
      if (parent!.actor.getSnapshot().children[id] !== actor) continue;
      system.relay(parent!.actor, {
        type: `xstate.done.actor.${id}`,
        output: actor.getSnapshot().output,
        actorId: id,
      });
    }
  });
  return { ...step, disarm: [...disarm, ...step.disarm] };
}

/** The invokes that ended before the upgrade. `finished` has the child machines that end with it. */
function finishedInvokes(
  { actor }: Member,
  machine: ContinuedMachine,
  finished: readonly Member[],
): Ending[] {
  return [...machine.invokes].flatMap(([to, from]): Ending[] => {
    const { id } = to;
    const node = to.node!;
    if (from.storedId === undefined)
      return [{ node, type: `xstate.done.actor.${id}`, former: from.done, skipsActions: true }];
    const child: XActor | undefined = actor.getSnapshot().children[id];
    const { status, output, error } = child?.getSnapshot() ?? {};
    if ((status !== 'done' && status !== 'error') || finished.some((one) => one.actor === child)) return [];
    const payload = () => ({ actorId: id, ...(status === 'done' ? { output } : { error }) });
    return [{ node, type: `xstate.${status}.actor.${id}`, payload, former: from[status] }];
  });
}

/** A finished child forgets a last state that its machine no longer has. */
function withoutLostStates(
  { charts }: MachineStepper,
  state: State,
  active: readonly ActiveMachine[],
): State {
  if (!state.machine?.actors) return state;
  const chartOf = new Map([[ROOT, charts.root], ...active.map(({ ref, chart }) => [ref, chart] as const)]);
  const actors = Object.entries(state.machine.actors).map(([ref, child]) => {
    const logic = child.status && chartOf.get(child.parent)?.sources.get(child.src);
    if (!isMachine(logic)) return [ref, child];
    chartOf.set(Number(ref), charts.of(logic));
    return [ref, hasState(logic, child.value) ? child : { ...child, value: undefined }];
  });
  return { ...state, machine: { ...state.machine, actors: Object.fromEntries(actors) } };
}

function addFields(
  { ref, actor, chart, src }: Member,
  { input, fields, newNested, dataSchema }: Upgrade,
): void {
  const snapshot = actor.getSnapshot();
  const context = snapshot.context ?? {};
  const added =
    ref === ROOT
      ? newRootFields(chart!.machine, context, input, actor)
      : newChildFields(chart!.machine, context, src, actor);
  snapshot.context = { ...context, ...added };
  const owner = fields.ownerOf(chart!);
  const data = fields.dataOf(snapshot.context);
  const missing = newNested.filter(
    (field) => field.owner === owner && isMissing({ data, cleared: [] }, field),
  );
  if (missing.length === 0) return;
  const initial = initialContextOf(chart!.machine, ref === ROOT ? input : UNKNOWN, actor);
  const withFields = (some: readonly Field[]) =>
    fields.withData(snapshot.context, withNestedFields(data, some, fields.dataOf(initial)));
  const misfitWith = (some: readonly Field[]) => dataSchema?.misfitIn(storedForm(withFields(some)));
  snapshot.context = withFields((ref === ROOT && fitting(missing, misfitWith)) || missing);
}

/** Omits the fields that an object must not get, such as another member of a union. Undefined if that does not help. */
function fitting(
  fields: readonly Field[],
  misfitWith: (some: readonly Field[]) => Misfit | undefined,
): readonly Field[] | undefined {
  const misfit = misfitWith(fields);
  if (!misfit) return fields;
  const others = fields.filter(({ names }) =>
    names.slice(0, -1).some((name, at) => name !== misfit.keys[at]),
  );
  return others.length < fields.length ? fitting(others, misfitWith) : undefined;
}

function storedForm(context: unknown): object {
  return toJson(context, 'context', () => {}) as object;
}

/** Other logic gets a new input. Logic that may only be renamed keeps its input, unless that now has other fields. */
function renewInput({ members }: System, { ref, node, invoke, mayBeRenamed }: Replaced): void {
  const { actor, parent, chart } = members.get(ref)!;
  const snapshot = actor.getSnapshot();
  const holder = chart ? snapshot.context : snapshot;
  let input: unknown;
  try {
    input = evaluate(invoke.input, parent!, node, `the input of the changed invoke "${invoke.id}"`);
  } catch (error) {
    if (mayBeRenamed) return;
    throw error;
  }
  const fieldsOf = (value: unknown) =>
    typeof value === 'object'
      ? Object.keys({ ...value }).filter((key) => Object(value)[key] !== undefined)
      : [];
  if (mayBeRenamed && sameJson(fieldsOf(input).sort(), fieldsOf(holder.input).sort())) return;
  for (const one of [holder, chart && snapshot.children[ATTEMPT]?.getSnapshot()]) if (one) one.input = input;
}

/** Creates the children of the new invokes, without starting them. */
function addInvokes(member: Member, { nodes, invokes }: ContinuedMachine): XActor[] {
  const { actor: parent, chart } = member;
  const snapshot = parent.getSnapshot();
  const continued = new Set([...invokes.keys()].map(({ id }) => id));
  return nodes.flatMap((node) =>
    node.invoke.flatMap(({ id, src, systemId, onSnapshot, input: given }) => {
      if (continued.has(id) || snapshot.children[id]) return [];
      const input = evaluate(given, member, node, `the input of the new invoke "${id}"`);
      const options = { id, src, parent, systemId, syncSnapshot: !!onSnapshot, input };
      const child = createActor(
        chart!.sources.get(src as string)!,
        options as unknown as ActorOptions<AnyActorLogic>,
      );
      snapshot.children = { ...snapshot.children, [id]: child };
      return child as unknown as XActor;
    }),
  );
}

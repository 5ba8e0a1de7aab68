// Adapts a state that another release of a machine stored: it adds new context fields, starts the timers and invokes
// that active states have gained, and stops those that they have lost. It runs no entry or exit actions. Pure.

import { type ActorOptions, type AnyActorLogic, type AnyStateNode, createActor } from 'xstate';
import { sameJson } from '../../../schemas/json.ts';
import type { Ref } from '../../runtime/index.ts';
import { messageOf, ROOT, type State } from '../record/stored-machine.ts';
import {
  type ActiveMachine,
  activeMachines,
  invokeKey,
  timerKey,
  UpgradeNeeded,
} from '../xstate/declarations.ts';
import { isMachine } from '../xstate/internals.ts';
import { ATTEMPT } from '../xstate/invoke-identity.ts';
import { isActive, type Member } from '../xstate/snapshots.ts';
import type { Step } from '../xstate/step.ts';
import type { MachineStepper } from '../xstate/stepper.ts';
import type { System } from '../xstate/system.ts';
import { continueChildren, type FormerRelease, hasState, type Replaced } from './continue-children.ts';
import { newChildFields, newRootFields } from './initial-context.ts';

const AFTER = 'xstate.after.';

export interface Upgrade extends FormerRelease {
  readonly deadlines: Readonly<Record<string, number>>;
  /** The root machine's input. */
  readonly input: unknown;
  readonly nowMs: number;
}

/** Throws `UpgradeNeeded`. */
export function upgradeMachine(stepper: MachineStepper, stored: State, upgrade: Upgrade): Step {
  const { state, started, replaced, disarm } = continueChildren(stepper.charts, stored, upgrade);
  const machines = activeMachines(stepper.charts, state);
  const step = stepper.amend(withoutLostStates(stepper, state, machines), upgrade.nowMs, (system) => {
    for (const { ref } of machines) addFields(system.members.get(ref)!, upgrade.input);
    for (const one of replaced) renewInput(system, one);
    for (const machine of machines) adjustTimers(system, machine, state, upgrade);
    for (const { ref, nodes } of machines) {
      for (const node of nodes)
        for (const invoke of node.invoke)
          if (!started.has(invokeKey(ref, invoke.id))) startInvoke(system.members.get(ref)!, node, invoke);
    }
  });
  return { ...step, disarm: [...disarm, ...step.disarm] };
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

function addFields({ ref, actor, chart, src }: Member, input: unknown): void {
  const snapshot = actor.getSnapshot();
  const context = snapshot.context ?? {};
  const added =
    ref === ROOT
      ? newRootFields(chart!.machine, context, input, actor)
      : newChildFields(chart!.machine, context, src, actor);
  snapshot.context = { ...context, ...added };
}

/** The time at which each pending `after` of one machine is due, by its event type. */
function pendingTimers(ref: Ref, { machine }: State, deadlines: Upgrade['deadlines']): Map<string, number> {
  const pending = Object.entries(deadlines).flatMap(([id, at]) => {
    const { from = ROOT, id: type = id } = machine?.timers?.[id] ?? {};
    return from === ref && type.startsWith(AFTER) ? [[type, at] as const] : [];
  });
  return new Map(pending);
}

/** A timer that replaces a former one counts from the same start. Any other new timer counts from now. */
function adjustTimers(system: System, { ref, nodes }: ActiveMachine, state: State, upgrade: Upgrade): void {
  const member = system.members.get(ref)!;
  const { actor } = member;
  const pending = pendingTimers(ref, state, upgrade.deadlines);
  const own = upgrade.declared.filter((key) => key.startsWith(timerKey(ref, AFTER)));
  const former = new Set([...pending.keys(), ...own.map((key) => key.slice(timerKey(ref, '').length))]);
  const timers = new Map(
    nodes.flatMap((node) => node.after.map(({ eventType, delay }) => [eventType, { node, delay }] as const)),
  );
  const removed = [...former].filter((type) => !timers.has(type));
  for (const type of removed) system.scheduler.cancel(actor, type);
  for (const [type, { node, delay }] of timers) {
    if (former.has(type)) continue;
    const ofState = removed.findIndex((one) => one.endsWith(`.${node.id}`));
    const at = ofState >= 0 ? ofState : removed.findIndex((one) => one.startsWith(`${AFTER}${delay}.`));
    const replaced = at >= 0 ? removed.splice(at, 1)[0] : undefined;
    if (replaced && !pending.has(replaced)) continue;
    const formerMs = ofState >= 0 ? Number(replaced!.slice(AFTER.length, -node.id.length - 1)) : Number.NaN;
    const leftMs = replaced ? pending.get(replaced)! - upgrade.nowMs : 0;
    const keepsTime = replaced && Number.isNaN(formerMs);
    const delayMs = keepsTime ? leftMs : leftMs - (formerMs || 0) + delayOf(member, node, delay);
    system.scheduler.schedule(actor, actor, { type }, Math.max(0, delayMs), type);
  }
}

function delayOf(member: Member, node: AnyStateNode, delay: unknown): number {
  const given = typeof delay === 'string' ? member.chart!.machine.implementations.delays[delay] : delay;
  return Number(evaluate(given, member, node, `the new delay "${delay}"`));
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

function startInvoke(member: Member, node: AnyStateNode, invoke: AnyStateNode['invoke'][number]): void {
  const { actor: parent, chart } = member;
  const snapshot = parent.getSnapshot();
  // An earlier child may have sent an event that left the state.
  if (!isActive(member) || !snapshot._nodes.includes(node) || snapshot.children[invoke.id]) return;
  const { id, src, systemId, onSnapshot } = invoke;
  const input = evaluate(invoke.input, member, node, `the input of the new invoke "${id}"`);
  const options = { id, src, parent, systemId, syncSnapshot: !!onSnapshot, input };
  const child = createActor(
    chart!.sources.get(src as string)!,
    options as unknown as ActorOptions<AnyActorLogic>,
  );
  snapshot.children = { ...snapshot.children, [id]: child };
  child.start();
}

/** Calls a function that normally runs when its state is entered. The event that entered the state is not stored. */
function evaluate(given: unknown, { actor }: Member, node: AnyStateNode, what: string): unknown {
  if (typeof given !== 'function') return given;
  const refuse = () => {
    throw new Error('it reads the event that entered the state');
  };
  const event = new Proxy({}, { get: refuse, ownKeys: refuse });
  try {
    return given({ context: actor.getSnapshot().context, event, self: actor });
  } catch (error) {
    const fix =
      'compute it from the context, or append a renameStates() to `upgrades` that moves the actors out';
    throw new UpgradeNeeded(
      `${what} of the state ${node.id} cannot be computed (${messageOf(error)}); ${fix}`,
    );
  }
}

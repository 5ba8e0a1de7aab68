// The `release` of a record: a digest of its kind, with the timers and invokes of its active states. With them a later
// release can tell a timer that has fired from one that is new. Pure.

import type { AnyStateMachine, AnyStateNode } from 'xstate';
import { sha256 } from '../../../messaging/system/digest.ts';
import { isUnlistedFailure } from '../../../migrations/records/failed-machines.ts';
import { EDITED } from '../../../schemas/custom/failures.ts';
import type { MachineOutline } from '../../../schemas/custom/outline.ts';
import type { ActorRecord, ActorState } from '../../runtime/index.ts';
import type { DurableDefinition } from '../definition/definition.ts';
import { outboxOf, type State } from '../record/stored-machine.ts';
import { outlineOf, reactionOf, reactionTo } from '../upgrades/outline.ts';
import { type Charts, nameOf, nodesOf } from '../xstate/charts.ts';
import { contextFields } from '../xstate/context-probe.ts';
import { type ActiveMachine, activeMachines, invokeKey, timerKey } from '../xstate/declarations.ts';
import { type ActionInternals, isInvocation } from '../xstate/internals.ts';

/** Returns a function for the digest of everything that an upgrade depends on. `options` may contain functions. */
export function releaseDigest(given: AnyStateMachine, charts: Charts, options: () => unknown): () => string {
  const outline = () =>
    charts.all.map((chart) => [
      chart === charts.root ? given.config.context : chart.machine.config.context,
      contextFields(chart.machine),
      [...chart.sources].map(([name, logic]) => [name, isInvocation(logic)]),
      // The other transitions do not concern an actor at rest.
      { ...outlineOf(charts, chart), states: undefined, effects: effectsIn(outlineOf(charts, chart)) },
      nodesOf(chart.machine.root).map((node) => [
        [node.id, node.path, node.type],
        reactionOf(node.always ?? []),
        reactionTo(node, `xstate.done.state.${node.id}`),
        ...deferralsOf(node),
      ]),
    ]);
  // Initial values do not matter, and may differ between processes.
  const text = (_: string, value: unknown) => (typeof value === 'function' ? String(value) : value);
  const withoutValues = ([context, ...rest]: unknown[]) => [typeof context === 'function' && context, rest];
  let digest: string | undefined;
  return () => {
    digest ??= sha256(JSON.stringify([outline().map(withoutValues), options()], text)).slice(0, 12);
    return digest;
  };
}

/** Values may differ between processes, so they count only if nothing else tells two effects apart. */
function effectsIn({ effects = [] }: MachineOutline): unknown[] {
  const texts = effects.map(({ state, type, params }) => `${state} ${type} ${params}`);
  const hasTwin = (text: string) => texts.indexOf(text) < texts.lastIndexOf(text);
  return effects.map((one, at) => (hasTwin(texts[at]!) ? one : { ...one, values: undefined }));
}

/** The events that a state may defer, with the guards of their transitions. */
function deferralsOf(node: AnyStateNode): unknown[] {
  const { actions, guards } = node.machine.implementations;
  const isDefer = (action: ActionInternals) =>
    ((actions[nameOf(action) ?? ''] ?? action) as ActionInternals).isDefer;
  return [...node.transitions]
    .filter(([, transitions]) => transitions.some((one) => one.actions.some(isDefer)))
    .map(([type, transitions]) => [type, transitions.map(({ guard }) => guards[guard as string] ?? guard)]);
}

/**
 * True if the record must be upgraded before its machine runs. A digest cannot show every change of a schema, so that
 * also holds for data that does not fit. Its upgrade then fails.
 */
export function isOutdated(record: ActorRecord, { release, dataSchema }: DurableDefinition): boolean {
  const { actor } = record;
  if (isUnlistedFailure(record)) return true;
  const isOwn = actor.release?.digest === release() && actor.deadlines[EDITED] === undefined;
  if (isOwn && !dataSchema?.misfitIn(actor.context)) return false;
  // The machine of these actors does not run again: they failed on their deletion, or only wait for their outbox.
  return actor.quarantine?.event !== 'object.delete' && !outboxOf(record)?.isDeleted;
}

/** By machine and state value. Parallel regions multiply the values, so a full cache starts again. */
const declaredByValue = new WeakMap<Charts, Map<string, string[]>>();
const MAX_CACHED_VALUES = 256;

function declaredIn(charts: Charts, state: State): string[] {
  const { value, machine } = state;
  // Of the children, only machines declare anything.
  const hasMachines =
    machine?.actors && Object.values(machine.actors).some((child) => child.value !== undefined);
  if (hasMachines || machine?.status) return declarationsOf(activeMachines(charts, state));
  const cache = declaredByValue.get(charts) ?? new Map<string, string[]>();
  const key = JSON.stringify(value);
  if (!cache.has(key)) {
    if (cache.size >= MAX_CACHED_VALUES) cache.clear();
    declaredByValue.set(charts, cache.set(key, declarationsOf(activeMachines(charts, state))));
  }
  return cache.get(key)!;
}

function declarationsOf(machines: readonly ActiveMachine[]): string[] {
  const keys = machines.flatMap(({ ref, nodes }) =>
    nodes.flatMap(({ after, invoke }) => [
      ...after.map(({ eventType }) => timerKey(ref, eventType)),
      ...invoke.map(({ id }) => invokeKey(ref, id)),
    ]),
  );
  return [...new Set(keys)];
}

/** The `release` field for a record that this definition stores. */
export function releaseOf(record: ActorRecord, definition: DurableDefinition): ActorState['release'] {
  const declared = declaredIn(definition.stepper.charts, record.actor);
  const fields = definition.fields();
  const deleted = fields.deletedIn(record.actor);
  const hasUndeclared = fields.holdersIn(record.actor).some((one) => fields.undeclaredIn(one).length > 0);
  return {
    digest: definition.release(),
    ...(deleted && { deleted }),
    ...(hasUndeclared && { hasUndeclared }),
    ...(declared.length > 0 && { declared }),
    ...(definition.upgrades && { state: record.actor.value }),
  };
}

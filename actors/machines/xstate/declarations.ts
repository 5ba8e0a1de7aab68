// What a user's machine declares for a stored state: its active state nodes, and their `after` timers and invokes.
// A record lists these with a digest of its release, so that a later release can tell a timer that has fired from one
// that is new. Pure.

import type { AnyStateMachine, AnyStateNode } from 'xstate';
import { sha256 } from '../../../messaging/system/digest.ts';
import { sameJson } from '../../../schemas/json.ts';
import type { ActorRecord, ActorState, Ref, StoredChild } from '../../runtime/index.ts';
import { outboxOf, ROOT, type State } from '../record/stored-machine.ts';
import { type Chart, type Charts, nameOf, nodesOf } from './charts.ts';
import { contextFields } from './context-probe.ts';
import { type ActionInternals, isInvocation, isMachine } from './internals.ts';
import { identityOf } from './invoke-identity.ts';

/** A stored state that the machine cannot continue. The message says which upgrade to write. */
export class UpgradeNeeded extends Error {
  /** The state that the kind's own machine lacks, if that is the cause. */
  state: string | undefined;
}

/** The root machine or a child machine that is active. */
export interface ActiveMachine {
  readonly ref: Ref;
  readonly chart: Chart;
  readonly nodes: readonly AnyStateNode[];
}

export const timerKey = (ref: Ref, eventType: string): string => `${ref}/${eventType}`;
export const invokeKey = (ref: Ref, id: string): string => `${ref}/invoke/${id}`;

function declarationsOf(machines: readonly ActiveMachine[]): string[] {
  const keys = machines.flatMap(({ ref, nodes }) =>
    nodes.flatMap(({ after, invoke }) => [
      ...after.map(({ eventType }) => timerKey(ref, eventType)),
      ...invoke.map(({ id }) => invokeKey(ref, id)),
    ]),
  );
  return [...new Set(keys)];
}

/** Parents come before their children. Throws `UpgradeNeeded`. */
export function activeMachines(charts: Charts, { value, machine }: State): ActiveMachine[] {
  const root = { ref: ROOT, chart: charts.root, nodes: activeNodes(charts.root.machine.root, value) };
  if (machine?.status || isFinalState(charts.root.machine.root, value)) return [];
  const found = new Map<Ref, ActiveMachine>([[ROOT, root]]);
  for (const [key, child] of Object.entries(machine?.actors ?? {})) {
    const [ref, parent] = [Number(key), found.get(child.parent)];
    if (!parent || child.status) continue;
    if (!canContinue(child, parent.chart)) {
      const fix = 'keep it in setup({ actors }) until those children have finished';
      throw new UpgradeNeeded(
        `a child runs the actor "${child.src}", which the machine no longer has; ${fix}`,
      );
    }
    const logic = parent.chart.sources.get(child.src);
    if (!isMachine(logic)) continue;
    const chart = charts.of(logic);
    found.set(ref, { ref, chart, nodes: activeNodes(chart.machine.root, child.value, child.src) });
  }
  return [...found.values()];
}

/** True if the parent still has the child's logic, and it is of the same sort. */
export function canContinue(
  { src, value, isInvocation: wasInvocation }: StoredChild,
  parent: Chart,
): boolean {
  const logic = parent.sources.get(src);
  return !!logic && isMachine(logic) === (value !== undefined) && isInvocation(logic) === !!wasInvocation;
}

/** As in xstate, a state that has gained children continues in its initial one. Throws `UpgradeNeeded`. */
export function activeNodes(node: AnyStateNode, value: unknown, actor?: string): AnyStateNode[] {
  const stored: Record<string, unknown> =
    typeof value === 'string' ? { [value]: {} } : { ...(value as object) };
  const regions = Object.values(node.states).filter(({ type }) => type !== 'history');
  const keys = Object.keys(stored);
  const isKnown = (key: string, at: number) =>
    regions.some((child) => child.key === key) && (at === 0 || node.type === 'parallel');
  const unknown = keys.find((key, at) => !isKnown(key, at));
  if (unknown !== undefined) throw unknownState([...node.path, unknown].join('.'), actor);
  const initial = node.type === 'compound' && keys.length === 0 ? node.initial.target : [];
  const active = regions.filter(
    (child) => node.type === 'parallel' || keys.includes(child.key) || initial.includes(child),
  );
  return [node, ...active.flatMap((child) => activeNodes(child, stored[child.key], actor))];
}

export function unknownState(path: string, actor?: string): UpgradeNeeded {
  const [state, child] = [JSON.stringify(path), actor && JSON.stringify(actor)];
  const options = `${child ? `actor: ${child}, ` : ''}up: { ${state}: "NEW" }, down: { "NEW": ${state} }`;
  const error = new UpgradeNeeded(
    `the machine${child ? ` ${child}` : ''} has no state ${state}; append renameStates({ ${options} }) to \`upgrades\``,
  );
  return Object.assign(error, { state: actor ? undefined : path });
}

export function isFinalState(node: AnyStateNode, value: unknown): boolean {
  if (node.type === 'parallel') {
    const regions = Object.values(node.states).filter(({ type }) => type !== 'history');
    return regions.every((region) => isFinalState(region, (value as Record<string, unknown>)?.[region.key]));
  }
  return node.type === 'final' || (typeof value === 'string' && node.states[value]?.type === 'final');
}

/** The fields of a kind's definition that identify its release. */
interface Released {
  readonly release: () => string;
  readonly stepper: { readonly charts: Charts };
  readonly upgrades?: readonly unknown[];
}

/** Returns a function for the digest of everything that an upgrade depends on. `options` may contain functions. */
export function releaseDigest(given: AnyStateMachine, charts: Charts, options: unknown): () => string {
  const outline = () =>
    charts.all.map((chart) => [
      chart === charts.root ? given.config.context : chart.machine.config.context,
      contextFields(chart.machine),
      [...chart.sources].map(([name, logic]) => [name, isInvocation(logic)]),
      nodesOf(chart.machine.root).map((node) => [
        [node.id, node.path, node.type],
        node.after.map(({ eventType }) => eventType),
        // Only their code shows that two invokes of a state have changed places.
        node.invoke.map((one) => (node.invoke.length > 1 ? identityOf(chart, node, one) : [one.id, one.src])),
        ...deferralsOf(node),
      ]),
    ]);
  // Initial values do not matter, and may differ between processes.
  const text = (_: string, value: unknown) => (typeof value === 'function' ? String(value) : value);
  const withoutValues = ([context, ...rest]: unknown[]) => [typeof context === 'function' && context, rest];
  let digest: string | undefined;
  return () => {
    digest ??= sha256(JSON.stringify([outline().map(withoutValues), options], text)).slice(0, 12);
    return digest;
  };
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

/** The deadline of a record that an operator has edited. It wakes the actor, and the upgrade removes it. */
export const EDITED = 'troupe.edited';

/** True if the record must be upgraded before its machine runs. */
export function isOutdated(record: ActorRecord, { release }: Released): boolean {
  const { actor } = record;
  if (actor.release?.digest === release() && actor.deadlines[EDITED] === undefined) return false;
  // The machine of these actors does not run again: they failed on their deletion, or only wait for their outbox.
  return actor.quarantine?.event !== 'object.delete' && !outboxOf(record)?.isDeleted;
}

/** By machine, the declarations of the state value that was stored last. Most events leave it as it is. */
const lastDeclared = new WeakMap<Charts, { readonly value: unknown; readonly declared: string[] }>();

function declaredIn(charts: Charts, state: State): string[] {
  const { value, machine } = state;
  if (machine?.actors || machine?.status) return declarationsOf(activeMachines(charts, state));
  const last = lastDeclared.get(charts);
  if (last && sameJson(last.value, value)) return last.declared;
  const declared = declarationsOf(activeMachines(charts, state));
  lastDeclared.set(charts, { value, declared });
  return declared;
}

/** The `release` field for a record that this definition stores. */
export function releaseOf(record: ActorRecord, definition: Released): ActorState['release'] {
  const declared = declaredIn(definition.stepper.charts, record.actor);
  return {
    digest: definition.release(),
    ...(declared.length > 0 && { declared }),
    ...(definition.upgrades && { state: record.actor.value }),
  };
}

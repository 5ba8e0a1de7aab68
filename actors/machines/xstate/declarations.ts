// What a user's machine declares for a stored state: its active state nodes, and their `after` timers and invokes.
// Pure.

import type { AnyStateNode } from 'xstate';
import type { Ref, StoredChild } from '../../runtime/index.ts';
import { ROOT, type State } from '../record/stored-machine.ts';
import type { Chart, Charts } from './charts.ts';
import { isInvocation, isMachine } from './internals.ts';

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

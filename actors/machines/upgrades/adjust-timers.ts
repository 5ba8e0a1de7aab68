// Starts, moves and cancels the `after` timers of one machine in an upgrade. Pure.

import { sameJson } from '../../../schemas/json.ts';
import type { Ref } from '../../runtime/index.ts';
import { ROOT, type State } from '../record/stored-machine.ts';
import type { Member } from '../xstate/snapshots.ts';
import type { System } from '../xstate/system.ts';
import { evaluate } from './evaluate.ts';
import { AFTER, type Former } from './former-machine.ts';
import { type Comparison, type Current, locate, match } from './match.ts';
import type { Ending } from './settle.ts';

/** The time that is left of each pending `after` of one machine, by its event type. */
export function pendingTimers(
  ref: Ref,
  { machine }: State,
  deadlines: Readonly<Record<string, number>>,
  nowMs: number,
): Map<string, number> {
  const pending = Object.entries(deadlines).flatMap(([id, at]) => {
    const { from = ROOT, id: type = id } = machine?.timers?.[id] ?? {};
    return from === ref && type.startsWith(AFTER) ? [[type, at - nowMs] as const] : [];
  });
  return new Map(pending);
}

/**
 * A timer that continues a former one counts from the same start, and a new one from now. Returns those that have
 * fired. Throws `UpgradeNeeded`.
 */
export function adjustTimers(
  { scheduler }: System,
  member: Member,
  comparison: Comparison,
  pending: ReadonlyMap<string, number>,
): Ending[] {
  const { actor } = member;
  // The timers of a state start together, so one that replaces a pending timer counts from the same start.
  const keepsPlace = (from: Former, to: Current) => from.leftMs !== undefined && from.state === to.state;
  const pairs = match('timer', comparison.former.timers(pending), comparison, { keepsPlace });
  const formerById = new Map([...pairs].map(([to, from]) => [to.id, from]));
  const kept = [...pairs].flatMap(([to, from]) => (from.storedId === to.id ? to.id : []));
  for (const type of pending.keys()) if (!kept.includes(type)) scheduler.cancel(actor, type);
  const fired: Ending[] = [];
  for (const timer of locate(comparison.outline.timers, comparison.nodes)) {
    const { id: type, node } = timer;
    const from = formerById.get(type);
    if (!node) continue;
    if (from && from.leftMs === undefined) {
      // `cancel` also ends a timer, so one whose transitions are unchanged is left alone.
      const isSame = from.storedId === type && (!from.done || sameJson(from.done, timer.done));
      if (!isSame) fired.push({ node, type, former: from.done, skipsActions: !from.done || !from.storedId });
    } else if (!kept.includes(type)) {
      const [leftMs, formerMs] = [from?.leftMs ?? 0, Number(from?.src ?? 0)];
      const delayMs = Number.isNaN(formerMs) ? leftMs : leftMs - formerMs + delayOf(member, timer);
      scheduler.schedule(actor, actor, { type }, Math.max(0, delayMs), type);
    }
  }
  return fired;
}

function delayOf(member: Member, { src, node }: Current): number {
  const given = Number.isNaN(Number(src)) ? member.chart!.machine.implementations.delays[src] : src;
  return Number(evaluate(given, member, node!, `the new delay "${src}"`));
}

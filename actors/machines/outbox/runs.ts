// Identifies the effects and invocations that run again after a crash, so that their calls to other actors are made
// once. Pure.
//
// An entry effect has a slot, which names its state and its place there. The record maps each slot of an active state
// to the commit that entered it, and the two together are the effect's run. The run of an invocation is its ref.
import type { ActorRecord, Ref, StoredOutbox } from '../../runtime/index.ts';
import { outboxOf } from '../record/stored-machine.ts';
import { digestOf } from '../xstate/slots.ts';
import type { Effect } from '../xstate/step.ts';

const INVOCATION = 'invocation.';

/** The slots after the commit `applied`, which requests these effects. */
export function slotsAfter(
  before: StoredOutbox['slots'],
  effects: readonly Effect[],
  applied: string,
): StoredOutbox['slots'] {
  if (!before && !effects.some(({ slot }) => slot)) return undefined;
  const left = effects.flatMap(({ exits }) => (exits === undefined ? [] : digestOf(exits)));
  const slots = Object.entries(before ?? {}).filter(
    ([slot]) => !left.some((state) => slot.startsWith(state)),
  );
  for (const { slot } of effects) if (slot) slots.push([slot, digestOf(applied)]);
  return slots.length > 0 ? Object.fromEntries(slots) : undefined;
}

/** Follows an upgrade. `moved` has the new slot of each effect that continues its run, and so repeats no call. */
export function withMovedSlots(outbox: StoredOutbox, moved: ReadonlyMap<string, string>): StoredOutbox {
  const { slots = {}, calls, messages } = outbox;
  const taken = new Set(moved.values());
  // The calls of a removed effect must not pass to the one that has moved into its slot.
  const slotOf = (slot: string) => moved.get(slot) ?? (taken.has(slot) ? `removed.${slot}` : slot);
  const runOf = (run: string) => run.replace(/^.*(?=@)/, slotOf);
  return {
    ...outbox,
    slots: Object.fromEntries([...moved].map(([from, to]) => [to, slots[from]!])),
    calls: calls && Object.fromEntries(Object.entries(calls).map(([run, log]) => [runOf(run), log])),
    messages: messages?.map((one) =>
      'to' in one && one.call ? { ...one, call: { ...one.call, run: runOf(one.call.run) } } : one,
    ),
  };
}

/** Undefined for an effect that does not run again. It is resumed if another commit has requested it. */
export function runOfEffect(record: ActorRecord, slot: string | undefined) {
  const commit = slot === undefined ? undefined : outboxOf(record)?.slots?.[slot];
  return commit === undefined
    ? undefined
    : { id: `${slot}@${commit}`, isResumed: commit !== digestOf(record.actor.applied) };
}

export function runOfInvocation(ref: Ref): string {
  return INVOCATION + ref;
}

/** Undefined for the run of an entry effect. */
export function invocationOfRun(run: string): Ref | undefined {
  return run.startsWith(INVOCATION) ? Number(run.slice(INVOCATION.length)) : undefined;
}

export function isRunActive(record: ActorRecord, run: string): boolean {
  const ref = invocationOfRun(run);
  if (ref !== undefined) {
    const child = record.actor.machine?.actors?.[ref];
    return child !== undefined && child.status === undefined;
  }
  const at = run.lastIndexOf('@');
  return at > 0 && outboxOf(record)?.slots?.[run.slice(0, at)] === run.slice(at + 1);
}

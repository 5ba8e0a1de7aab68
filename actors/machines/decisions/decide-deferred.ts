// Stores the events that a state defers, and offers them to the machine again. Pure.
//
// Each commit tries the stored events on its new state, oldest first. If one is no longer deferred, the commit sets the
// deadline RECALL. That event then gets a commit of its own, before any new one.

import type { AnyStateMachine } from 'xstate';
import { HEADER } from '../../../messaging/envelope.ts';
import { busyError, TroupeError } from '../../../schemas/errors.ts';
import type { ActorRecord, Decision, DeferredEvent } from '../../runtime/index.ts';
import { callsOfRun, isOwnCall } from '../failures/dead-letters.ts';
import { failureMessage } from '../failures/failed-calls.ts';
import { unknownMethodAdvice } from '../handlers/unknown-method.ts';
import { recordLimitsOn } from '../outbox/progress.ts';
import { refusalMessage } from '../outbox/refusals.ts';
import { droppedError, isDeferral, RECALL } from '../record/stored-deferred.ts';
import { messageOf, outboxOf, withFields, withOutbox } from '../record/stored-machine.ts';
import { bytesOf, withMessages } from '../record/stored-outbox.ts';
import { causeOf, notesOf } from '../xstate/causes.ts';
import { nodesOf } from '../xstate/charts.ts';
import { localEffect, SEND } from '../xstate/protocol.ts';
import type { Step } from '../xstate/step.ts';
import { callerOf } from '../xstate/step-caller.ts';
import {
  accepted,
  decisionFromStep,
  noChange,
  recommitted,
  stepOn,
  storing,
  withoutDeadline,
} from './decide.ts';
import { traceOfStep } from './decide-work.ts';
import type { Commit, DurableTurn } from './turn.ts';

/** Each commit stores all of them. A larger event is taken if it is the only one. */
export const DEFERRAL_LIMITS = { events: 256, bytes: 64 * 1024 };

/** The oldest event that is no longer deferred, with its step or with the reason why the machine does not take it. */
export type Recalled = { readonly entry: DeferredEvent } & (
  | { readonly step: Step; readonly error?: undefined }
  | { readonly error: TroupeError }
);

/** Stores the event of a sender that needs no reply. Errors: `deferral` for an `ask`; `TOO_MANY_REQUESTS`. */
export function decideDeferral(turn: DurableTurn, before: ActorRecord, deferral: TroupeError): Decision {
  const { message, nowMs } = turn;
  const { id, from, event, options } = message;
  if (options?.mustHandle && options.wants !== 'nothing') throw deferral;
  const { type: cause, run } = causeOf(message);
  const deferred = [
    ...(before.actor.deferred ?? []),
    {
      id,
      from,
      caller: callerOf(message),
      cause,
      run,
      notes: notesOf(message),
      event,
      traceparent: traceOfStep(turn),
    },
  ];
  const { events, bytes } = DEFERRAL_LIMITS;
  if (
    deferred.length > events ||
    (deferred.length > 1 &&
      bytesOf(deferred.map(({ cause: _, caller: _caller, traceparent: _trace, ...sent }) => sent)) > bytes)
  ) {
    const text = `the actor is busy, and stores at most ${events} deferred events or ${bytes} bytes of them`;
    throw busyError(text);
  }
  const record = withFields(recommitted(before, nowMs), { deferred });
  return { ...storing(record), object: record.object, headers: { [HEADER.result]: 'configured' } };
}

export function nextRecalled(turn: DurableTurn, record: ActorRecord): Recalled | undefined {
  const { definition } = turn;
  const stillDeferred = new Set<string>();
  for (const entry of record.actor.deferred ?? []) {
    const { type } = entry.event;
    if (stillDeferred.has(type)) continue;
    try {
      const cause = {
        id: entry.id,
        type: entry.cause,
        run: entry.run,
        caller: entry.caller,
        notes: entry.notes,
      };
      const step = stepOn({ ...turn, cause }, record, definition.decodeEvent(entry.event));
      if (step.changed) return { entry, step };
      const text = `the deferred event "${type}" is not handled in state ${JSON.stringify(step.value)}`;
      const advice = unknownMethodAdvice(definition, type);
      const remedy = advice && '; deploy a method with this name, and retry';
      return { entry, error: new TroupeError('CONFLICT', text + advice + remedy) };
    } catch (error) {
      if (!isDeferral(error)) {
        const isRefusal = error instanceof TroupeError;
        return {
          entry,
          error: isRefusal
            ? error
            : new TroupeError('STEP_FAILED', `${type}: ${messageOf(error)}`, { cause: error }),
        };
      }
      if (!hasGuard(definition.machine, type)) stillDeferred.add(type);
    }
  }
  return undefined;
}

/** An event that the machine does not take is removed only if its sender is told, or `dropped` names it. */
export function decideRecall(turn: DurableTurn, record: ActorRecord): Decision {
  const next = nextRecalled(turn, record);
  const built = next?.error && refusalMessage(turn.actor.key, { ...next.entry, error: next.error }, false);
  const isKept = !next || (next.error && !built && turn.message.event.dropped !== next.entry.id);
  if (isKept && (next || !(RECALL in record.actor.deadlines))) return noChange({ accepted: false });
  const rest = record.actor.deferred?.filter((one) => one !== next?.entry) ?? [];
  const fired = withFields(withoutDeadline(record, RECALL), { deferred: rest.length > 0 ? rest : undefined });
  const effects = built ? [{ type: SEND, params: { built } }] : [];
  if (!next || next.error) return accepted({ ...storing(recommitted(fired, turn.nowMs)), effects });
  return accepted(decisionFromStep(turn, next.step, fired));
}

/** Keeps the deadline RECALL due for as long as the machine would no longer defer one of the stored events. */
export function withRecall(decision: Commit, turn: DurableTurn): Commit {
  const { record } = decision;
  if (!record.actor.deferred) return decision;
  const { [RECALL]: since = turn.nowMs, ...others } = record.actor.deadlines;
  const deadlines = nextRecalled(turn, record) ? { ...others, [RECALL]: since } : others;
  return { ...decision, record: withFields(record, { deadlines }) };
}

/** The deferred events that become dead letters when the actor is deleted. What it has sent to itself ends with it. */
export function outlastingEvents(key: string, { actor }: ActorRecord): DeferredEvent[] {
  return (actor.deferred ?? []).filter((entry) => !isOwnCall(key, entry) || callsOfRun(entry.run));
}

/** Moves those events to the outbox of a deleted actor, if the record has room, so that a crash cannot skip them. */
export function withDroppedEvents(decision: Decision, { actor, definition, host }: DurableTurn): Decision {
  const given = decision.record!;
  const events = outlastingEvents(actor.key, given);
  if (events.length === 0) return decision;
  const error = droppedError();
  const release = definition.announced().id;
  const letters = events.map(({ id, from, caller, event, run, notes }) =>
    failureMessage(actor, { id, from, caller, event, run, notes, error, release }),
  );
  const outbox = withMessages(outboxOf(given), letters);
  const record = withOutbox(withFields(given, { deferred: undefined }), outbox);
  if (bytesOf(record) > recordLimitsOn(host).maxRecordBytes) return decision;
  const published = localEffect(() => {
    for (const { event, id, from } of events) actor.deadLetter(actor.id, { event, id, from }, error);
  });
  return { ...decision, record, effects: [...decision.effects, published] };
}

const guarded = new WeakMap<AnyStateMachine, readonly string[]>();

/** Without a guard, a state defers either all events of a type or none. */
function hasGuard(machine: AnyStateMachine, type: string): boolean {
  if (!guarded.has(machine)) {
    const transitions = nodesOf(machine.root).flatMap((node) => [...node.transitions.values()].flat());
    guarded.set(
      machine,
      transitions.flatMap(({ guard, eventType }) => (guard ? eventType : [])),
    );
  }
  return guarded.get(machine)!.some((known) => known === type || known.endsWith('*'));
}

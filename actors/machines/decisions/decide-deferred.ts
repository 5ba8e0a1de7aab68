// Stores the events that a state defers, and offers them to the machine again. Pure.
//
// Each commit tries the stored events on its new state, oldest first. If one is no longer deferred, the commit sets the
// deadline RECALL. That event then gets a commit of its own, before any new one.

import type { AnyStateMachine } from 'xstate';
import { HEADER } from '../../../messaging/envelope.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type {
  ActorMessage,
  ActorRecord,
  Decision,
  DeferredEvent,
  LoadedRecord,
} from '../../runtime/index.ts';
import { isDeferral, RECALL } from '../record/stored-deferred.ts';
import { messageOf, stateOf } from '../record/stored-machine.ts';
import { bytesOf } from '../record/stored-outbox.ts';
import { nodesOf } from '../xstate/charts.ts';
import type { Step } from '../xstate/step.ts';
import { type DecideContext, decisionFromStep, noChange, recommitted } from './decide.ts';

/** Each commit stores all of them. A larger event is taken if it is the only one. */
export const DEFERRAL_LIMITS = { events: 256, bytes: 64 * 1024 };

/** The oldest event that is no longer deferred, with its step or with the reason why the machine does not take it. */
export type Recalled = { readonly entry: DeferredEvent } & (
  | { readonly step: Step; readonly error?: undefined }
  | { readonly error: TroupeError }
);

/** Stores the event of a sender that needs no reply. Errors: `deferral` for an `ask`; `TOO_MANY_REQUESTS`. */
export function decideDeferral(
  message: ActorMessage,
  before: ActorRecord,
  deferral: TroupeError,
  nowMs: number,
): Decision {
  const { id, from, event, options } = message;
  if (options?.mustHandle && options.wants !== 'nothing') throw deferral;
  const deferred = [...(before.actor.deferred ?? []), { id, from, event }];
  const { events, bytes } = DEFERRAL_LIMITS;
  if (deferred.length > events || (deferred.length > 1 && bytesOf(deferred) > bytes)) {
    const text = `the actor is busy, and stores at most ${events} deferred events or ${bytes} bytes of them`;
    throw new TroupeError('TOO_MANY_REQUESTS', text, { details: { retryAfterSeconds: 1 } });
  }
  const { object, actor } = recommitted(before, nowMs);
  const headers = { [HEADER.result]: 'configured' };
  return { ...noChange(), record: { object, actor: { ...actor, deferred } }, object, headers };
}

export function nextRecalled(
  record: ActorRecord,
  { definition, stepper, nowMs }: DecideContext,
): Recalled | undefined {
  const stillDeferred = new Set<string>();
  for (const entry of record.actor.deferred ?? []) {
    const { type } = entry.event;
    if (stillDeferred.has(type)) continue;
    try {
      const step = stepper.step(stateOf(record, definition), definition.decodeEvent(entry.event), nowMs);
      if (step.changed) return { entry, step };
      const text = `the deferred event "${type}" is not handled in state ${JSON.stringify(step.value)}`;
      return { entry, error: new TroupeError('CONFLICT', text) };
    } catch (error) {
      if (!isDeferral(error)) {
        const isRefusal = error instanceof TroupeError;
        return {
          entry,
          error: isRefusal ? error : new TroupeError('STEP_FAILED', `${type}: ${messageOf(error)}`),
        };
      }
      if (!hasGuard(definition.machine, type)) stillDeferred.add(type);
    }
  }
  return undefined;
}

/** An event that the machine does not take is removed only if the message's `dropped` names it as a dead letter. */
export function decideRecall(
  message: ActorMessage,
  { record }: LoadedRecord,
  context: DecideContext,
): Decision {
  const next = nextRecalled(record, context);
  const isKept = !next || (next.error && message.event.dropped !== next.entry.id);
  if (isKept && (next || !(RECALL in record.actor.deadlines))) return noChange({ accepted: false });
  const rest = record.actor.deferred?.filter((one) => one !== next?.entry) ?? [];
  const { [RECALL]: _fired, ...deadlines } = record.actor.deadlines;
  const before = {
    ...record,
    actor: { ...record.actor, deadlines, deferred: rest.length > 0 ? rest : undefined },
  };
  const value = { accepted: true };
  if (!next || next.error) return { ...noChange(value), record: recommitted(before, context.nowMs) };
  const recalled = { ...message, event: next.entry.event };
  return { ...decisionFromStep(before, next.step, recalled, context), object: undefined, value };
}

/** The deadlines of a record that has deferred events. */
export function withRecall(record: ActorRecord, context: DecideContext): Readonly<Record<string, number>> {
  const { [RECALL]: since = context.nowMs, ...deadlines } = record.actor.deadlines;
  return nextRecalled(record, context) ? { ...deadlines, [RECALL]: since } : deadlines;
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

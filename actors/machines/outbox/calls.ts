// The calls that one effect or invocation makes to other actors through its actor's outbox.

import { isReply } from '../../../messaging/envelope.ts';
import { taggedJson, withValues } from '../../../schemas/custom/tagged-values.ts';
import type { ActorRecord, EventMessage } from '../../runtime/index.ts';
import type { DurableOwner } from '../definition/definition.ts';
import type { CallActor } from '../definition/outbox-protocol.ts';
import { checkMessageFits } from '../record/stored-outbox.ts';
import { digestOf } from '../xstate/slots.ts';
import type { Effect } from '../xstate/step.ts';
import { Labels } from './call-notes.ts';
import type { Outbox } from './outbox.ts';
import { invocationOfRun, runOfEffect } from './runs.ts';
import { eventMessage } from './targets.ts';

/** See `Call.name`. */
export function callName({ to, event }: EventMessage): string {
  return digestOf(`${to} ${event.type}`);
}

export function callsOf(
  { actor: { id }, host }: DurableOwner,
  outbox: Outbox,
  record: ActorRecord,
  effect: Effect | undefined,
  traceparent?: string,
): CallActor {
  const stored = runOfEffect(record, effect?.slot);
  let run = stored && outbox.startRun(stored);
  const counts = new Map<string, number>();
  let labels: Labels | undefined;
  return async (to, event, wants, invocation, note) => {
    run ??= { id: invocation ?? host.world.random.uuid(), isResumed: invocation !== undefined };
    const given = eventMessage(to, note?.isQuery ? taggedJson(event) : event, id);
    const name = callName(given);
    const index = counts.get(name) ?? 0;
    const ref = invocationOfRun(run.id);
    const cause = ref === undefined ? undefined : record.actor.machine?.actors?.[ref]?.cause;
    const message = { ...given, wants, traceparent, call: { run: run.id, name, index }, cause };
    checkMessageFits(message);
    counts.set(name, index + 1);
    if (note) {
      labels ??= new Labels();
      note.name = name;
      note.label = { to: given.to, method: event.type };
    }
    const response = await outbox.call(record.object.metadata.uid ?? '', {
      message,
      isResumed: run.isResumed,
      isQuery: note?.isQuery,
      label: index === 0 && !note?.isQuery ? labels?.next(given) : undefined,
    });
    return isReply(response) ? withValues(response.value) : response;
  };
}

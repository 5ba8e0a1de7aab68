// The stages that store a step's appends and trims in its commit. Pure.

import { busyError } from '../../../schemas/errors.ts';
import { type Decision, EMPTY_LOG, PROGRESS } from '../../runtime/index.ts';
import {
  appendedBytes,
  checkAppendedBytes,
  MAX_WAITING_BYTES,
  withChanges,
  withProgress,
} from '../record/stored-log.ts';
import { outboxOf, withOutbox } from '../record/stored-machine.ts';
import { LOG, type LogEvent } from '../xstate/protocol.ts';
import type { Effect } from '../xstate/step.ts';
import type { Commit, DurableTurn } from './turn.ts';

const isLogged = ({ type }: Effect) => type === LOG;

function eventsIn({ effects }: Decision): LogEvent[] {
  return effects.filter(isLogged).map(({ params }) => params as LogEvent);
}

export function checkLogChanges(decision: Commit, { definition }: DurableTurn): Commit {
  if (!decision.effects.some(isLogged)) return decision;
  const events = eventsIn(decision);
  if (events.some(({ log }) => log && log !== definition.log))
    throw new Error(`the machine changes a log that is not the option \`log\` of ${definition.kind.kind}`);
  checkAppendedBytes(appendedBytes(events.flatMap(({ changes }) => changes)));
  return decision;
}

/** Errors: `TOO_MANY_REQUESTS` while too many entries wait for their pages. */
export function withLog(decision: Decision, { definition, memory, message }: DurableTurn): Decision {
  const { record } = decision;
  if (!record || !definition.log) return decision;
  const outbox = outboxOf(record);
  const changes = eventsIn(decision).flatMap((event) => event.changes);
  if (!outbox?.log && changes.length === 0) return decision;
  const effects = decision.effects.filter((effect) => !isLogged(effect));
  if (decision.remove) return { ...decision, effects };
  const writer = memory.logWriter?.follows(record) ? memory.logWriter : undefined;
  const log = outbox?.log && writer ? withProgress(outbox.log, writer) : (outbox?.log ?? EMPTY_LOG);
  // Nobody could repeat the result of an effect, and the outbox must not wait for the log.
  const mayWait = message.origin.type !== 'result' && message.event.type !== PROGRESS;
  const waitingBytes = log.tail.reduce((sum, { bytes }) => sum + bytes, 0);
  if (mayWait && waitingBytes > MAX_WAITING_BYTES && appendedBytes(changes) > 0)
    throw busyError(
      `the actor's log has ${waitingBytes} bytes to write; ${writer?.failure ?? 'try again later'}`,
    );
  const stored = { sequence: 0, ...outbox, log: withChanges(log, changes) };
  return { ...decision, effects, record: withOutbox(record, stored) };
}

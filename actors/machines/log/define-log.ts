// What a user's machine and its invocations call to change and to read their actor's log.
import { type AnyActorRef, type EventObject, type MachineContext, sendTo } from 'xstate';
import { checkedLogQuery, type LogQuery, type LogRange } from '../../../messaging/actor-log.ts';
import type { Plain } from '../../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { scopeOfInvocation } from '../invocations/live-actor.ts';
import type { Action, Params, ValueOr } from '../outbox/actions.ts';
import { appending, type LogChange, type LogTrim, trimming } from '../record/stored-log.ts';
import { LOG, LOG_TARGET, type LogEvent } from '../xstate/protocol.ts';

/** The log that each actor of a kind has. */
export interface Log<Entry> {
  /** For type inference only. It has no value. */
  readonly '~entry'?: { readonly type: Entry };
  /** An action that appends an entry in the commit of its step. */
  append<C extends MachineContext, X extends EventObject, P extends Params, E extends EventObject>(
    entry: ValueOr<Entry, C, X, E, P>,
  ): Action<C, X, E, P>;
  /** An action that removes the oldest or the newest entries. The others keep their positions. */
  trim<C extends MachineContext, X extends EventObject, P extends Params, E extends EventObject>(
    options: ValueOr<LogTrim, C, X, E, P>,
  ): Action<C, X, E, P>;
  /** Reads committed entries. `self` is that of a promise or a callback that the actor has invoked. */
  read(self: Pick<AnyActorRef, 'sessionId'>, query?: LogQuery): Promise<LogRange<Plain<Entry>>>;
}

/**
 * Defines a log for the option `log` of a kind. Its entries are JSON, and are stored outside the actor's state, so an
 * append costs the same however long the log is.
 *
 * @example
 * const Messages = defineLog<{ text: string }>();
 * const Room = defineKind({
 *   kind: 'Room',
 *   log: Messages,
 *   machine: setup({ types: { events: {} as { type: 'post'; text: string } } }).createMachine({
 *     on: { post: { actions: Messages.append(({ event }) => ({ text: event.text })) } },
 *   }),
 * });
 * const { entries } = await app.actor(Room, 'lobby').readLog({ last: 50 });
 */
export function defineLog<Entry = object | string | number | boolean | null>(...options: []): Log<Entry> {
  if (options.length > 0) throw new TroupeError('INVALID', 'defineLog takes no arguments');
  const action = (changeOf: (value: never) => LogChange) => (given: unknown) => {
    const event = (args: unknown, params: unknown): LogEvent => {
      const value = typeof given === 'function' ? given(args, params) : given;
      return { type: LOG, log, changes: [changeOf(value as never)] };
    };
    return sendTo(() => LOG_TARGET, event) as never;
  };
  const log: Log<Entry> = {
    append: action(appending),
    trim: action(trimming),
    async read(self, query) {
      const read = scopeOfInvocation(self)?.readLog;
      if (!read)
        throw new TroupeError('UNSUPPORTED', 'read needs the self of an invocation in a served kind');
      return read(log, checkedLogQuery(query)) as never;
    },
  };
  return log;
}

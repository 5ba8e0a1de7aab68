// `log` in the context of a handler. It belongs to one attempt, and its changes are committed with the result.
import type { AnyActorRef } from 'xstate';
import {
  appendedBytes,
  appending,
  checkAppendedBytes,
  type Log,
  type LogChange,
  trimming,
} from '../../../actors/machines/index.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { HandlerLog } from './types.ts';

/** Call `end` when the handler has returned. A mutation has no `self`. */
export function handlerLog(
  declared: Log<unknown> | undefined,
  self: Pick<AnyActorRef, 'sessionId'> | undefined,
): { readonly log: HandlerLog<unknown>; end(): readonly LogChange[] | undefined } {
  const changes: LogChange[] = [];
  let [bytes, hasEnded] = [0, false];
  const use = (): Log<unknown> => {
    if (!declared) throw new TroupeError('INVALID', 'the kind has no log; set its option log to defineLog()');
    if (hasEnded) throw new TroupeError('GONE', 'a handler cannot use the log after it has returned');
    return declared;
  };
  const add = (added: readonly LogChange[]): void => {
    use();
    checkAppendedBytes(bytes + appendedBytes(added));
    bytes += appendedBytes(added);
    for (const change of added) changes.push(change);
  };
  return {
    log: {
      append: (...entries) => add(entries.map(appending)),
      trim: (options) => add([trimming(options)]),
      read: self ? async (query) => use().read(self, query) : cannotRead,
    },
    end() {
      hasEnded = true;
      return changes.length > 0 ? changes : undefined;
    },
  };
}

function cannotRead(): never {
  throw new TypeError('a mutation cannot read the log; move it from mutations to handlers');
}

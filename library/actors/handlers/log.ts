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
import { asReported } from '../../../messaging/system/reported-rejections.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { ScopeEnd } from './scope-end.ts';
import type { HandlerLog } from './types.ts';

/** Call `end` when the handler has returned. A mutation has no `self`. */
export function handlerLog(
  declared: Log<unknown> | undefined,
  self: Pick<AnyActorRef, 'sessionId'> | undefined,
  scope: ScopeEnd,
): { readonly log: HandlerLog<unknown>; end(): readonly LogChange[] | undefined } {
  const changes: LogChange[] = [];
  let bytes = 0;
  const use = (): Log<unknown> => {
    if (!declared) throw new TroupeError('INVALID', 'the kind has no log; set its option log to defineLog()');
    if (scope.how === 'returned') throw asReported(scope.lateUse('read the log'));
    return declared;
  };
  const add = (added: readonly LogChange[]): void => {
    if (scope.lateUse('change the log')) return;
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
      return changes.length > 0 ? changes : undefined;
    },
  };
}

function cannotRead(): never {
  throw new TypeError('a mutation cannot read the log; move it from mutations to handlers');
}

// `timers` in the scope of a handler or a mutation. Its changes are committed with the result of that run.

import { isDate } from 'node:util/types';
import { fromJson, NAMED_TIMER, type TimerChange, toJson } from '../../../actors/machines/index.ts';
import type { DurableKind } from '../../../actors/resources/index.ts';
import { taggedJson } from '../../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { daysAdvice } from '../../../schemas/time.ts';
import { checkOwnMethod, MAX_DELAY_MS, methods, msOf } from './context.ts';
import type { ScopeEnd } from './scope-end.ts';
import type { Timers } from './types.ts';

const MAX_NAME_LENGTH = 200;
const MIN_TIMESTAMP = 1e12;
/** Enough to cancel all timers that an actor can have, and to set as many others. */
const MAX_CHANGES = 4_096;

/** Call `end` when the function has returned. */
export function namedTimers(
  kind: DurableKind,
  nowMs: number,
  scope: ScopeEnd,
): { readonly timers: Timers; end(): readonly TimerChange[] | undefined } {
  /** Undefined for a name whose `set` still lacks its method. */
  let changes: Map<string, TimerChange | undefined> | undefined;
  const change = (name: string, timer: Omit<TimerChange, 'id'> | undefined): void => {
    if (scope.how) return void (timer && scope.lateUse('use timers'));
    if (typeof name !== 'string' || name.length === 0 || name.length > MAX_NAME_LENGTH)
      throw invalid(`the name must be a string of 1 to ${MAX_NAME_LENGTH} characters`);
    changes ??= new Map();
    changes.delete(name);
    if (changes.size >= MAX_CHANGES)
      throw new TroupeError('TOO_LARGE', `one call may set or cancel at most ${MAX_CHANGES} timers`);
    changes.set(name, timer && { id: NAMED_TIMER + name, ...timer });
  };
  const set = (name: string, when: unknown): never => {
    const time = timeOf(when, nowMs);
    change(name, undefined);
    return methods((type, [input]) => {
      const event = fromJson(
        toJson({ type, input }, 'the timer', () => {}),
        () => {},
      ) as { type: string };
      checkOwnCall(kind, event);
      change(name, { event, ...time });
    });
  };
  return {
    timers: { set, cancel: (name) => change(name, {}) },
    end() {
      return changes && Array.from(changes, ([name, timer]) => timer ?? lacksMethod(name));
    },
  };
}

/** Throws unless a timer or a schedule can make this call. Errors: `BAD_REQUEST`. */
export function checkOwnCall(definition: DurableKind, event: { readonly type: string }): void {
  checkOwnMethod(definition, event.type);
  definition.decodeEvent(taggedJson(event));
}

function timeOf(when: unknown, nowMs: number): Pick<TimerChange, 'delayMs' | 'atMs'> {
  if (isDate(when) && when.getTime() - nowMs <= MAX_DELAY_MS) return { atMs: when.getTime() };
  const delayMs = msOf(when);
  if (typeof delayMs !== 'number' || !(delayMs >= 0 && delayMs <= MAX_DELAY_MS))
    throw invalid(
      `the time must be a Date, milliseconds or a duration such as "90s" or "24h", within 100 years${daysAdvice(when)}`,
    );
  // `now + 1_000` would wait for decades.
  if (typeof when === 'number' && when >= MIN_TIMESTAMP)
    throw invalid(`${when} is a delay of over 30 years; for a point in time, pass new Date(${when})`);
  return { delayMs };
}

function lacksMethod(name: string): never {
  throw invalid(`set(${JSON.stringify(name)}, …) needs the method to call, as in set(name, '1h').remind()`);
}

function invalid(text: string): TroupeError {
  return new TroupeError('BAD_REQUEST', `timers: ${text}`);
}

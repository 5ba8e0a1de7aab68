// Validates the options `expireAfter` and `schedules` of a user's kind.

import type { AnyEventObject } from 'xstate';
import { daysAdvice, parseDuration } from '../../../schemas/time.ts';
import { parseSchedule } from '../../../schemas/workload/cron-grammar.ts';
import { withoutMonthEnd } from '../../../schemas/workload/month-end.ts';
import { isTimeZone } from '../../../schemas/workload/schedule.ts';

/** Milliseconds, or a text such as `90s` or `1h30m`. The largest unit is `h`. */
type Duration = number | string;

/** A constant, or a function that is called at every commit and returns undefined to turn the timer off. */
type PerActor<Value, State> = Value | ((state: State) => Value | undefined);

export interface LifecycleOptions<State = unknown, Event = AnyEventObject> {
  /**
   * Troupe deletes an actor this long after its last message or write (`idle`), or after it reaches a final state
   * (`final`). An actor stays while it has failed or has unfinished work. By default, actors never expire.
   */
  readonly expireAfter?: {
    readonly idle?: PerActor<Duration, State>;
    readonly final?: PerActor<Duration, State>;
  };
  /**
   * Each named schedule sends its `event` to every actor at the times of `cron`, which has a CronJob's syntax, until
   * the actor is final. The time zone is UTC unless you set it. Default: none.
   */
  readonly schedules?: Readonly<
    Record<
      string,
      {
        readonly cron: PerActor<string, State>;
        readonly timeZone?: PerActor<string, State>;
        readonly event: Event;
      }
    >
  >;
}

export function valueFor<Value extends Duration, State>(
  option: PerActor<Value, State> | undefined,
  state: State,
): Value | undefined {
  return typeof option === 'function' ? option(state) : option;
}

/** Throws if the value is not a duration. */
export function durationMs(value: Duration, path: string): number {
  const ms = typeof value === 'string' ? parseDuration(value) : value;
  if (ms !== undefined && Number.isFinite(ms) && ms >= 0) return ms;
  throw new Error(
    `${path} must be milliseconds or a duration such as "90s" or "24h", not "${value}"${daysAdvice(value)}`,
  );
}

/** Throws if the values are not a schedule. */
export function checkCron(cron: string, timeZone: string, path: string): void {
  const parsed = parseSchedule(withoutMonthEnd(String(cron)).plain);
  if ('error' in parsed) throw new Error(`${path}.cron: ${parsed.error}`);
  if ('everyMs' in parsed && parsed.everyMs < 60_000)
    throw new Error(`${path}.cron: the shortest interval is one minute; use \`after\` for a shorter one`);
  if (!isTimeZone(timeZone)) throw new Error(`${path}.timeZone: unknown time zone "${timeZone}"`);
}

/** Checks what is known before an actor exists. */
export function lifecycleOf(
  { expireAfter, schedules }: LifecycleOptions,
  refuse: (text: string) => Error,
): LifecycleOptions {
  try {
    for (const [name, value] of Object.entries(expireAfter ?? {}))
      if (value !== undefined && typeof value !== 'function') durationMs(value, `expireAfter.${name}`);
    for (const [name, schedule] of Object.entries(schedules ?? {})) {
      const path = `schedules.${name}`;
      const { cron, timeZone = 'UTC', event } = schedule;
      if (typeof event?.type !== 'string') throw new Error(`${path}.event needs a type`);
      checkCron(
        typeof cron === 'function' ? '@daily' : cron,
        typeof timeZone === 'function' ? 'UTC' : timeZone,
        path,
      );
    }
  } catch (error) {
    throw refuse((error as Error).message);
  }
  return { expireAfter, schedules };
}

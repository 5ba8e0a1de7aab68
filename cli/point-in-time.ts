// Flags that name a point in the past: a revision, a time, or a duration before now.
import { parsePoint } from '../messaging/history.ts';
import { preciseTimestamp } from '../schemas/time.ts';
import { UsageError } from './errors.ts';
import { parseDuration } from './print/time.ts';

export const POINT_FORMS = 'a revision, an RFC 3339 time, or a duration ago such as 10m';

/** Converts the flag's value to the form that the API accepts. Errors: a UsageError. */
export function parsePointFlag(flag: string, text: string | undefined, nowMs: number): string | undefined {
  if (text === undefined || parsePoint(text)) return text;
  const agoMs = /^\d+$/.test(text) ? undefined : parseDuration(text);
  if (agoMs !== undefined) return preciseTimestamp(Math.max(0, nowMs - agoMs));
  throw new UsageError(`invalid argument "${text}" for "${flag}" flag: must be ${POINT_FORMS}`);
}

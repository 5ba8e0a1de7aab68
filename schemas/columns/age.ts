// Formats durations as kubectl does. Callers pass the current time.
import { parseTimestamp } from '../time.ts';

const SECOND = 1_000;
const MINUTE = 60;
const HOUR = 3_600;
const DAY = 86_400;
const YEAR = 365 * DAY;

/** `5s`, `2m10s`, `3h`, `2d`. A second unit is shown while the count of the first is small. */
export function humanDuration(ms: number): string {
  const seconds = Math.trunc(ms / SECOND);
  if (seconds < -1) return '<invalid>';
  if (seconds < 0) return '0s';
  if (seconds < 2 * MINUTE) return `${seconds}s`;
  if (seconds < 10 * MINUTE) return twoUnits(seconds, MINUTE, 'm', 1, 's');
  if (seconds < 3 * HOUR) return oneUnit(seconds, MINUTE, 'm');
  if (seconds < 8 * HOUR) return twoUnits(seconds, HOUR, 'h', MINUTE, 'm');
  if (seconds < 2 * DAY) return oneUnit(seconds, HOUR, 'h');
  if (seconds < 8 * DAY) return twoUnits(seconds, DAY, 'd', HOUR, 'h');
  if (seconds < 2 * YEAR) return oneUnit(seconds, DAY, 'd');
  if (seconds < 8 * YEAR) return twoUnits(seconds, YEAR, 'y', DAY, 'd');
  return oneUnit(seconds, YEAR, 'y');
}

function oneUnit(seconds: number, unit: number, name: string): string {
  return `${Math.floor(seconds / unit)}${name}`;
}

function twoUnits(seconds: number, unit: number, name: string, small: number, smallName: string): string {
  const rest = Math.floor((seconds % unit) / small);
  return rest === 0 ? oneUnit(seconds, unit, name) : `${oneUnit(seconds, unit, name)}${rest}${smallName}`;
}

/** The time since an RFC 3339 timestamp, or `<unknown>` if there is none. */
export function ageOf(time: string | undefined, nowMs: number): string {
  const ms = time === undefined ? undefined : parseTimestamp(time);
  return ms === undefined ? '<unknown>' : humanDuration(nowMs - ms);
}

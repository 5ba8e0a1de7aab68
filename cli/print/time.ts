// Formats timestamps for `describe`, and parses durations from flags.
import { parseTimestamp } from '../../schemas/time.ts';

export { parseDuration } from '../../schemas/time.ts';

const SECOND = 1_000;
const MINUTE = 60;

/** `Thu, 01 Jan 2026 01:00:00 +0100`, as RFC 1123 with a numeric zone. */
export function longTime(time: string | undefined, utcOffsetMinutes: (ms: number) => number): string {
  const ms = time === undefined ? undefined : parseTimestamp(time);
  if (ms === undefined) return 'Mon, 01 Jan 0001 00:00:00 +0000';
  const zone = utcOffsetMinutes(ms);
  const text = new Date(ms + zone * MINUTE * SECOND).toUTCString().slice(0, -4);
  const offset = Math.abs(zone);
  const digits = (number: number) => String(number).padStart(2, '0');
  return `${text} ${zone < 0 ? '-' : '+'}${digits(Math.floor(offset / 60))}${digits(offset % 60)}`;
}

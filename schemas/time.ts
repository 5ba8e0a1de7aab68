// Formats and parses timestamps and durations in Kubernetes' formats. The current time comes from a Clock.

/** Caches the last result, since consecutive calls mostly format the same second. */
let last = { second: Number.NaN, text: '' };

/** RFC 3339 in UTC with whole seconds, as in `creationTimestamp`. */
export function timestamp(ms: number): string {
  const second = Math.floor(ms / 1_000);
  if (second !== last.second) last = { second, text: `${new Date(ms).toISOString().slice(0, 19)}Z` };
  return last.text;
}

/** RFC 3339 in UTC with milliseconds, as in facts. */
export function preciseTimestamp(ms: number): string {
  const millis = Math.floor(ms) - Math.floor(ms / 1_000) * 1_000;
  return `${timestamp(ms).slice(0, -1)}.${String(millis).padStart(3, '0')}Z`;
}

/** Parses an RFC 3339 timestamp to epoch milliseconds. Undefined if it is invalid. */
export function parseTimestamp(text: string): number | undefined {
  const ms = Date.parse(text);
  return Number.isNaN(ms) ? undefined : ms;
}

/** Parses `250ms`, `5s`, `1m`, `1h30m` or `30` (seconds) to milliseconds. Undefined if the text is invalid. */
export function parseDuration(text: string): number | undefined {
  if (/^\d+$/.test(text)) return Number(text) * 1_000;
  const units: Record<string, number> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 };
  const parts = [...text.matchAll(/(\d+(?:\.\d+)?)(ms|s|m|h)/g)];
  if (parts.length === 0 || parts.map(([part]) => part).join('') !== text) return undefined;
  return parts.reduce((sum, [, count, unit]) => sum + Number(count) * units[unit!]!, 0);
}

/** Formats whole milliseconds as Go does: `0s`, `796ms`, `1.594s`, `1m2.5s`. */
export function goDuration(ms: number): string {
  const whole = Math.floor(ms);
  if (whole === 0) return '0s';
  if (whole < 1_000) return `${whole}ms`;
  const [hours, minutes] = [Math.floor(whole / 3_600_000), Math.floor(whole / 60_000) % 60];
  const seconds = `${(whole % 60_000) / 1_000}s`;
  if (hours > 0) return `${hours}h${minutes}m${seconds}`;
  return minutes > 0 ? `${minutes}m${seconds}` : seconds;
}

/**
 * Formats a duration without the units that are zero: `0.15s`, `5m`, `1h2m3.4s`. `parseDuration` reads the result,
 * unless it has days.
 */
export function shortDuration(ms: number, largestUnit: 'h' | 'd' = 'h'): string {
  const whole = Math.round(ms);
  if (whole < 0) return `-${shortDuration(-whole, largestUnit)}`;
  const days = largestUnit === 'd' ? Math.floor(whole / 86_400_000) : 0;
  const parts = {
    d: days,
    h: Math.floor(whole / 3_600_000) - days * 24,
    m: Math.floor(whole / 60_000) % 60,
    s: (whole % 60_000) / 1_000,
  };
  const texts = Object.entries(parts).map(([unit, count]) => (count > 0 ? `${count}${unit}` : ''));
  return texts.join('') || '0s';
}

/** For a duration in days or weeks, the end of an error's message that gives it in hours. Otherwise it is empty. */
export function daysAdvice(value: unknown): string {
  const match = typeof value === 'string' && /^(\d+(?:\.\d+)?) ?(d|days?|w|weeks?)(\d.*)?$/.exec(value);
  if (!match) return '';
  const [, count, unit, rest = ''] = match;
  return `; the largest unit is h, so write "${Number(count) * (unit![0] === 'd' ? 24 : 168)}h${rest}"`;
}

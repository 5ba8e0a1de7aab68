// Times as Kubernetes writes them, made from epoch milliseconds. Formatting only: what time it is, the Clock tells.

/** Most calls in a row format the same second. */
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

/** Epoch milliseconds of an RFC 3339 text; undefined when it is none. */
export function parseTimestamp(text: string): number | undefined {
  const ms = Date.parse(text);
  return Number.isNaN(ms) ? undefined : ms;
}

/** `250ms`, `5s`, `1m`, `1h30m`, `30` (seconds) as milliseconds; undefined when it is none of these. */
export function parseDuration(text: string): number | undefined {
  if (/^\d+$/.test(text)) return Number(text) * 1_000;
  const units: Record<string, number> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 };
  const parts = [...text.matchAll(/(\d+(?:\.\d+)?)(ms|s|m|h)/g)];
  if (parts.length === 0 || parts.map(([part]) => part).join('') !== text) return undefined;
  return parts.reduce((sum, [, count, unit]) => sum + Number(count) * units[unit!]!, 0);
}

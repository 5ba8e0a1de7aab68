// Parses the schedule grammar of Kubernetes, with its error messages. The result is an interval, or five fields that
// hold only `*` and lists of numbers, on whose meaning all cron libraries agree. Pure.

export type ParsedSchedule =
  | { readonly pattern: string }
  | { readonly everyMs: number }
  | { readonly error: string };

interface Bounds {
  readonly min: number;
  readonly max: number;
  readonly names?: readonly string[];
}

const FIELDS: readonly Bounds[] = [
  { min: 0, max: 59 },
  { min: 0, max: 23 },
  { min: 1, max: 31 },
  { min: 1, max: 12, names: 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ') },
  { min: 0, max: 6, names: 'sun mon tue wed thu fri sat'.split(' ') },
];

const DESCRIPTORS: Readonly<Record<string, string>> = {
  '@yearly': '0 0 1 1 *',
  '@annually': '0 0 1 1 *',
  '@monthly': '0 0 1 * *',
  '@weekly': '0 0 * * 0',
  '@daily': '0 0 * * *',
  '@midnight': '0 0 * * *',
  '@hourly': '0 * * * *',
};
const NEVER = '0 0 31 2 *';

const EVERY = '@every ';
const UNIT_MS: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  μs: 1e-3,
  ms: 1,
  s: 1e3,
  m: 6e4,
  h: 36e5,
};
const DURATION_PART = /(\d+(?:\.\d*)?|\.\d+)([nuµμm]?s|m|h)/gy;
/** A Go duration is an int64 of nanoseconds. */
const MAX_DURATION_MS = 2 ** 63 / 1e6;

export function parseSchedule(schedule: string): ParsedSchedule {
  if (schedule.startsWith(EVERY)) return intervalOf(schedule);
  if (schedule.startsWith('@')) {
    const pattern = DESCRIPTORS[schedule];
    return pattern ? { pattern } : { error: `unrecognized descriptor: ${schedule}` };
  }
  const fields = schedule.split(/\s+/).filter(Boolean);
  if (fields.length !== FIELDS.length) {
    return { error: `expected exactly 5 fields, found ${fields.length}: [${fields.join(' ')}]` };
  }
  try {
    return { pattern: patternOf(fields.map((field, index) => listOf(field, FIELDS[index]!))) };
  } catch (error) {
    if (error instanceof SyntaxError) return { error: error.message };
    throw error;
  }
}

/** A field of only commas matches nothing. Of two restricted day fields, either may match. */
function patternOf([minute, hour, day, month, weekday]: readonly string[]): string {
  if (!minute || !hour || !month || ['', '*'].includes(`${day}${weekday}`)) return NEVER;
  return [minute, hour, day || '*', month, weekday || '*'].join(' ');
}

function intervalOf(schedule: string): ParsedSchedule {
  const duration = schedule.slice(EVERY.length);
  const unsigned = duration.replace(/^[+-]/, '');
  const parts = [...unsigned.matchAll(DURATION_PART)];
  const ms = parts.reduce((sum, [, count, unit]) => sum + Number(count) * UNIT_MS[unit!]!, 0);
  const isWellFormed =
    unsigned === '0' || (parts.length > 0 && parts.map(([text]) => text).join('') === unsigned);
  if (!isWellFormed || ms > MAX_DURATION_MS) {
    return { error: `failed to parse duration ${schedule}: expected a duration such as 1h30m` };
  }
  return { everyMs: duration.startsWith('-') ? 0 : Math.floor(Math.round(ms) / 1_000) * 1_000 };
}

function listOf(field: string, bounds: Bounds): string {
  const values = field
    .split(',')
    .filter(Boolean)
    .flatMap((range) => valuesOf(range, bounds));
  return values.includes('*') ? '*' : [...new Set(values)].join();
}

/** `*`, `N` or `N-M`, with an optional `/STEP`. `N/STEP` runs to the field's maximum. */
function valuesOf(range: string, bounds: Bounds): string[] {
  const refuseIf = (isWrong: boolean, why: string): void => {
    if (isWrong) throw new SyntaxError(`${why}: ${range}`);
  };
  const { min, max } = bounds;
  const [span = '', stepText, extraStep] = range.split('/');
  const [from = '', to, extraEnd] = span.split('-');
  const isAny = from === '*' || from === '?';
  const first = isAny ? min : numberOf(from, bounds);
  refuseIf(!isAny && extraEnd !== undefined, 'too many hyphens');
  const isOpen = isAny || (to === undefined && stepText !== undefined);
  const last = isOpen ? max : numberOf(to ?? from, bounds);
  refuseIf(extraStep !== undefined, 'too many slashes');
  const step = numberOf(stepText ?? '1');
  refuseIf(first < min, `beginning of range (${first}) below minimum (${min})`);
  refuseIf(last > max, `end of range (${last}) above maximum (${max})`);
  refuseIf(first > last, `beginning of range (${first}) beyond end of range (${last})`);
  refuseIf(step === 0, 'step of range should be a positive number');
  if (isAny && step === 1) return ['*'];
  return Array.from(
    { length: Math.floor((last - first) / step) + 1 },
    (_, index) => `${first + index * step}`,
  );
}

function numberOf(text: string, { min = 0, names = [] }: Partial<Bounds> = {}): number {
  if (names.includes(text.toLowerCase())) return min + names.indexOf(text.toLowerCase());
  if (/^\+?\d+$/.test(text) && Number(text) < 2 ** 63) return Number(text);
  throw new SyntaxError(`failed to parse int from ${text}`);
}

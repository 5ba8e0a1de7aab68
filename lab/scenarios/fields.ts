// Readers for the fields of a scenario file. Each reports into Findings and returns the normalized value.
import * as E from 'fp-ts/lib/Either.js';
import { child, type Findings } from '../../schemas/findings.ts';
import { isPlainObject } from '../../schemas/json.ts';
import { closedObject, type Fields, required, scalar } from '../../schemas/options.ts';
import { parseSelector } from '../../schemas/selector.ts';
import type { Read } from '../../schemas/shape.ts';
import { parseDuration } from '../../schemas/time.ts';

const MAX_DURATION_MS = 7 * 24 * 3_600_000;
const MAX_ITEMS = 1_000;

/** An object with exactly these fields, by their names in the parsed scenario. The file omits the suffix `Ms`. */
export function record<T>(fields: Fields): Read<T> {
  return closedObject(fields, (key) => key.replace(/Ms$/, ''));
}

/** An object whose `type` selects its other fields. Its path becomes its `id`. */
export function variant<T>(shared: Fields, types: Readonly<Record<string, Fields>>): Read<T> {
  return (value, path, findings) => {
    if (!isPlainObject(value)) findings.wrongType(path, value, 'must be an object with a type');
    else if (value.type === undefined) findings.required(child(path, 'type'));
    else if (typeof value.type !== 'string' || !Object.hasOwn(types, value.type)) {
      findings.unsupported(child(path, 'type'), value.type, Object.keys(types));
    } else {
      const read = record<T>({ type: required(text), ...shared, ...types[value.type] });
      return { id: path, ...read(value, path, findings) };
    }
    return {} as T;
  };
}

export function listOf<T>(item: Read<T>, minItems = 0): Read<T[]> {
  return (value, path, findings) => {
    if (!Array.isArray(value)) findings.wrongType(path, value, 'must be a list');
    else if (value.length > MAX_ITEMS) findings.tooMany(path, value.length, MAX_ITEMS);
    else if (value.length < minItems) findings.required(path, 'must not be empty');
    else return value.map((entry, index) => item(entry, `${path}[${index}]`, findings));
    return [];
  };
}

export function matching(expected: string, pattern: RegExp): Read<string> {
  return scalar(expected, (value) => (typeof value === 'string' && pattern.test(value) ? value : undefined));
}

export const text = matching('a non-empty string', /\S/);

export const flag = scalar('true or false', (value) => (typeof value === 'boolean' ? value : undefined));

/** A bare number could mean seconds or milliseconds, so only zero may omit the unit. */
function milliseconds(value: unknown): number | undefined {
  if (value === 0) return 0;
  const ms = typeof value === 'string' && !/^\d+$/.test(value) ? parseDuration(value) : undefined;
  return ms !== undefined && ms <= MAX_DURATION_MS ? Math.round(ms) : undefined;
}

const DURATION = 'duration with a unit, such as 500ms, 90s or 1h30m, up to 168h';

export const duration = scalar(`a ${DURATION}`, milliseconds);
export const positiveDuration = scalar(`a positive ${DURATION}`, (value) => milliseconds(value) || undefined);

export const offset = scalar('a non-zero duration such as 10m or -10m, up to 168h', (value) => {
  if (typeof value !== 'string') return undefined;
  const ms = milliseconds(value.replace(/^[+-]/, ''));
  return ms ? (value.startsWith('-') ? -ms : ms) : undefined;
});

/** A label selector as text, or as a map of labels. */
export function selector(value: unknown, path: string, findings: Findings): string {
  const isMap = isPlainObject(value) && Object.values(value).every((label) => typeof label === 'string');
  const given = isMap
    ? Object.entries(value)
        .map((pair) => pair.join('='))
        .join(',')
    : value;
  if (typeof given !== 'string') {
    findings.invalid(path, value, 'must be a label selector, such as app=shop or {app: shop}');
    return '';
  }
  const parsed = parseSelector(given);
  if (E.isLeft(parsed)) findings.invalid(path, value, parsed.left.message);
  return given;
}

export const serviceName = scalar('NAME or NAMESPACE/NAME', (value) => {
  if (typeof value !== 'string' || !/^([a-z0-9-]+\/)?[a-z0-9-]+$/.test(value)) return undefined;
  return value.includes('/') ? value : `default/${value}`;
});

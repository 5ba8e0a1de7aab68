// The JSON forms of the values that JSON lacks: Date, bigint, Map, Set and bytes. Pure.
//
// The tagged form keeps the type, and is for records and for events that a machine will receive. The plain form is for
// what clients read, such as a status.

import { TroupeError } from '../errors.ts';
import { isInstance, isOrdinary } from '../json.ts';

/** The field that names the type of a tagged value. */
export const TAG = '$troupe';

/** A deeper value may be circular. */
const MAX_COPIED_DEPTH = 16;

type Fields = Readonly<Record<string, unknown>>;
type Convert = (value: unknown, index: number, part?: 0 | 1) => unknown;

/**
 * The type of a value in its plain form. While `T` is a type parameter, the compiler takes `Known` as unknown, so
 * generic code can use the result as a `T`.
 */
export type Plain<T, Depth extends 0[] = []> = T extends infer Known
  ? unknown extends Known
    ? T
    : PlainForm<T, Depth>
  : never;

type Unchanged =
  | string
  | number
  | boolean
  | ((...args: never) => unknown)
  | Error
  | { getSnapshot(): unknown };

type PlainForm<T, Depth extends 0[]> = T extends Date | bigint | Uint8Array | ArrayBuffer
  ? string
  : T extends ReadonlyMap<infer Key, infer Value>
    ? [Plain<Key>, Plain<Value>][]
    : T extends ReadonlySet<infer Value>
      ? Plain<Value>[]
      : T extends Unchanged
        ? T
        : T extends readonly unknown[]
          ? PlainList<T, Depth>
          : T extends object
            ? { [Field in keyof T]: Plain<T[Field]> }
            : T;

/** The compiler expands `Item[]` on demand but a mapped tuple at once, so `Depth` ends a tuple that contains itself. */
type PlainList<T extends readonly unknown[], Depth extends 0[]> = [T[number][], '0' & keyof T] extends [
  T,
  never,
]
  ? T extends unknown[]
    ? Plain<T[number]>[]
    : readonly Plain<T[number]>[]
  : Depth['length'] extends 6
    ? T
    : { [Index in keyof T]: Plain<T[Index], [...Depth, 0]> };

/** A subclass has a name of its own, so it does not count. The name also matches an object of another realm. */
function classOf(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  return Object.getPrototypeOf(value)?.constructor?.name;
}

/** The tagged form, or undefined for a value of any other type. `convert` gets the members of a Map or Set. */
export function tagged(value: unknown, convert: Convert = (member) => member): Fields | undefined {
  if (typeof value === 'bigint') return { [TAG]: 'bigint', value: String(value) };
  const name = classOf(value);
  if (name === 'Object' || name === 'Array' || name === undefined) return undefined;
  const brand = Object.prototype.toString.call(value).slice('[object '.length, -1);
  if (brand !== (name === 'Buffer' ? 'Uint8Array' : name)) return undefined;
  switch (name) {
    case 'Date':
      return { [TAG]: name, value: (value as Date).toJSON() };
    case 'Map': {
      const entries = [...(value as Map<unknown, unknown>)];
      return {
        [TAG]: name,
        value: entries.map(([key, one], at) => [convert(key, at, 0), convert(one, at, 1)]),
      };
    }
    case 'Set':
      return { [TAG]: name, value: [...(value as Set<unknown>)].map((member, at) => convert(member, at)) };
    case 'Buffer':
    case 'Uint8Array':
    case 'ArrayBuffer':
      return { [TAG]: name, value: Buffer.from(value as Uint8Array).toString('base64') };
    default:
      return undefined;
  }
}

/** The value of a tagged form, or undefined for an object that is not exactly one. `convert` gets the members. */
export function untagged(fields: Fields, convert: (member: unknown) => unknown): unknown {
  const { [TAG]: tag, value } = fields;
  if (Object.keys(fields).length !== 2) return undefined;
  if (Array.isArray(value)) {
    if (tag === 'Set') return new Set(value.map((member) => convert(member)));
    const isMap = tag === 'Map' && value.every((entry) => Array.isArray(entry) && entry.length === 2);
    return isMap ? new Map(value.map(([key, one]) => [convert(key), convert(one)])) : undefined;
  }
  if (tag === 'Date' && value === null) return new Date(Number.NaN);
  if (typeof value !== 'string') return undefined;
  if (tag === 'Date') return Number.isNaN(Date.parse(value)) ? undefined : new Date(value);
  if (tag === 'bigint') return /^-?\d+$/.test(value) ? BigInt(value) : undefined;
  if (tag !== 'Buffer' && tag !== 'Uint8Array' && tag !== 'ArrayBuffer') return undefined;
  const bytes = Buffer.from(value, 'base64');
  if (bytes.toString('base64') !== value) return undefined;
  return tag === 'Buffer'
    ? bytes
    : tag === 'Uint8Array'
      ? new Uint8Array(bytes)
      : new Uint8Array(bytes).buffer;
}

/** Like `JSON.stringify`, with tagged forms. */
export function taggedText(value: unknown): string {
  return JSON.stringify(value, function (this: Fields, key, json) {
    return tagged(this[key]) ?? json;
  });
}

/** A copy as JSON, with tagged forms. */
export function taggedJson<T>(value: T): T {
  return copyIfJson(value) ?? parsed(taggedText(value));
}

/** As {@link taggedJson}, for an event. Errors: `BAD_REQUEST` for a value that would arrive changed. */
export function eventJson<T>(event: T, root = 'event'): T {
  const copy = copyIfJson(event);
  if (copy !== undefined) return copy;
  return parsed(
    checkedText(event, root, changedIn, (problem) => {
      throw new TroupeError('BAD_REQUEST', `${problem}, which cannot be stored as JSON`);
    }),
  );
}

/** Reports the first value that is lost in the result of a method. Its caller still gets the result as JSON. */
export function reportLostValue(
  result: unknown,
  method: string,
  report: ((error: unknown, method: string) => void) | undefined,
): void {
  if (!report || isOrdinary(result)) return;
  let first: string | undefined;
  checkedText(result, 'result', lostIn, (problem) => {
    first ??= problem;
  });
  if (first)
    report(
      new TroupeError('INVALID', `"${method}" has returned, but ${first}, which JSON cannot carry`),
      method,
    );
}

/** Names a value that JSON would empty. */
function lostIn(value: unknown): string | undefined {
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : String(value);
  return Object(value)[Symbol.toStringTag] === 'Promise' ? 'a Promise' : undefined;
}

/** Names a value that JSON would change in any way, except by omitting a field that is undefined. */
function changedIn(value: unknown, isItem: boolean): string | undefined {
  if (value === undefined) return isItem ? 'undefined' : undefined;
  if (typeof value === 'function' || typeof value === 'symbol') return `a ${typeof value}`;
  if (typeof value !== 'object' || value === null) return lostIn(value);
  if (!isInstance(value))
    return typeof (value as Fields).toJSON === 'function' ? 'an object with toJSON' : undefined;
  const name = classOf(value) || 'class instance';
  return `${/^[AEIO]/.test(name) ? 'an' : 'a'} ${name}`;
}

/** As {@link taggedText}. `onProblem` gets the path and the name of each value that `nameOf` names. */
function checkedText(
  value: unknown,
  root: string,
  nameOf: typeof changedIn,
  onProblem: (problem: string) => void,
): string {
  const paths = new Map<unknown, string>();
  return JSON.stringify(value, function (this: Fields, key, json) {
    const isItem = Array.isArray(this);
    const path = paths.has(this) ? paths.get(this) + (isItem ? `[${key}]` : `.${key}`) : root;
    const own = tagged(this[key]);
    const name = own ? undefined : nameOf(this[key], isItem);
    if (name) onProblem(`${path} is ${name}`);
    const form = own ?? json;
    if (typeof form === 'object') paths.set(form, path);
    return form;
  });
}

/** A copy as JSON, with plain forms. A value that has `toJSON`, as a Date and a Buffer do, keeps that form. */
export function plainJson<T>(value: T): T {
  return copyIfJson(value) ?? parsed(JSON.stringify(value, (_, json) => plainOf(tagged(json), json)));
}

/** A copy without the detour through text. Undefined if JSON would do more than omit undefined fields. */
function copyIfJson<T>(value: T, depth = 0): T | undefined {
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return value;
  if (typeof value === 'number') return Number.isFinite(value) && !Object.is(value, -0) ? value : undefined;
  if (typeof value !== 'object' || depth > MAX_COPIED_DEPTH || 'toJSON' in value) return undefined;
  if (Array.isArray(value)) {
    const items: unknown[] = [];
    for (const item of value) {
      items.push(copyIfJson(item, depth + 1));
      if (items.at(-1) === undefined) return undefined;
    }
    return items as T;
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) return undefined;
  const fields: Record<string, unknown> = {};
  for (const key of Object.keys(value)) {
    const inner = (value as Fields)[key];
    if (inner === undefined) continue;
    const copy = copyIfJson(inner, depth + 1);
    if (copy === undefined || key === '__proto__') return undefined;
    fields[key] = copy;
  }
  return fields as T;
}

function plainOf(form: Fields | undefined, otherwise: unknown): unknown {
  return form ? form.value : otherwise;
}

function parsed<T>(text: string | undefined): T {
  return text === undefined ? (undefined as T) : JSON.parse(text);
}

/** Replaces the tagged forms in JSON by their values. Returns the same object if it has none. */
export function withValues<T>(json: T): T {
  return mapTagged(json, (fields) => untagged(fields, withValues)) as T;
}

/** Replaces each object that has a tag by what `replace` returns, if anything. It copies only what changes. */
export function mapTagged(json: unknown, replace: (fields: Fields) => unknown): unknown {
  if (typeof json !== 'object' || json === null) return json;
  const replaced = Object.hasOwn(json, TAG) ? replace(json as Fields) : undefined;
  if (replaced !== undefined) return replaced;
  let copy: object | undefined;
  for (const key of Object.keys(json)) {
    const inner = (json as Fields)[key];
    const value = mapTagged(inner, replace);
    if (Object.is(value, inner)) continue;
    copy ??= Array.isArray(json) ? [...json] : { ...json };
    // An assignment to `__proto__` would set the prototype.
    Object.defineProperty(copy, key, { value });
  }
  return copy ?? json;
}

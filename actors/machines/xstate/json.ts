// Converts the values of a user's machine to JSON and back, as deep copies. Actor refs, errors and the values of
// tagged-values.ts are stored as objects with a `$troupe` tag. Any other value that JSON would change is refused with
// its path.

import { mapTagged, TAG, tagged, taggedText, untagged } from '../../../schemas/custom/tagged-values.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import { isOrdinary } from '../../../schemas/json.ts';
import { withoutLastLines } from '../../../schemas/last-lines.ts';
import type { Ref } from '../../runtime/index.ts';

/** The property that holds the ref of a machine's actor. */
export const REF = Symbol('ref');

type Fields = Record<string, unknown>;

const ERROR_CLASSES: readonly { name: string; prototype: object }[] = [
  TypeError,
  RangeError,
  SyntaxError,
  ReferenceError,
  URIError,
  TroupeError,
];

/** A value that cannot be stored. */
export class NotJsonError extends Error {}

export function refOf(value: unknown): Ref | undefined {
  return (value as { [REF]?: Ref } | null | undefined)?.[REF];
}

/** `onRef` is called for each actor ref in the value. Throws {@link NotJsonError}. */
export function toJson(value: unknown, path: string, onRef: (ref: Ref) => void): unknown {
  return value === undefined ? value : new Encoder(onRef).encode(value, path);
}

/** Copies a value that may contain neither actor refs nor errors, in the plain form. Throws {@link NotJsonError}. */
export function copyJson<T>(value: T, path: string): T {
  return new Encoder(undefined).encode(value, path) as T;
}

/** A stored value as the functions of a kind get it: refs and errors keep their tags, and other values are restored. */
export function readStored<T>(stored: T): T {
  if (isOrdinary(stored)) return stored;
  return mapTagged(stored, (fields) => unescaped(fields, readStored) ?? untagged(fields, readStored)) as T;
}

/** A stored value as a status shows it: refs and errors keep their tags, and other values have their plain form. */
export function showStored(stored: unknown): unknown {
  if (isOrdinary(stored)) return stored;
  return mapTagged(stored, (fields) =>
    untagged(fields, () => {}) === undefined ? unescaped(fields, showStored) : showStored(fields.value),
  );
}

/** An object of the user's that has a field `$troupe` is stored inside a tagged one. */
function unescaped({ [TAG]: tag, fields }: Fields, convert: (value: unknown) => unknown): Fields | undefined {
  return tag === 'object' && fields ? mapFields(fields, (inner) => convert(inner)) : undefined;
}

/** Like {@link toJson}, but undefined for a value that cannot be stored. */
export function toJsonIfPossible(value: unknown, onRef: (ref: Ref) => void): unknown {
  try {
    return toJson(value, '', onRef);
  } catch (error) {
    if (error instanceof NotJsonError) return undefined;
    throw error;
  }
}

/** Undefined for a value that is not JSON, as an invocation's event or an intermediate context may be. */
export function textIfJson(value: unknown): string | undefined {
  return orElse(undefined, () => taggedText(value));
}

export function fromJson(value: unknown, actorOf: (ref: Ref) => unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => fromJson(item, actorOf));
  const decode = (fields: object) => mapFields(fields, (inner) => fromJson(inner, actorOf));
  // An entry of `upgrades` can put such a value in a record.
  const form = ((value.constructor !== Object && tagged(value)) || value) as Fields;
  if (!Object.hasOwn(form, TAG)) return decode(value);
  const restored = untagged(form, (member) => fromJson(member, actorOf));
  if (restored !== undefined) return restored;
  const { [TAG]: tag, ...fields } = value as Fields;
  if (tag === 'actor') return actorOf(fields.ref as Ref);
  if (tag === 'error') return errorWith(decode(fields));
  return decode(tag === 'object' ? (fields.fields as object) : value);
}

function errorWith({ name, message, ...fields }: Fields): Error {
  const error = new Error(String(message));
  const known = ERROR_CLASSES.find((one) => one.name === name);
  if (known) Object.setPrototypeOf(error, known.prototype);
  if (error.name !== name) error.name = String(name);
  return Object.assign(error, fields);
}

function mapFields(fields: object, map: (value: unknown, key: string) => unknown): Fields {
  // An assignment to this name would set the prototype.
  if (Object.hasOwn(fields, '__proto__'))
    return Object.fromEntries(Object.entries(fields).map(([key, value]) => [key, map(value, key)]));
  const mapped: Fields = {};
  for (const key of Object.keys(fields)) mapped[key] = map((fields as Fields)[key], key);
  return mapped;
}

class Encoder {
  private readonly onRef: ((ref: Ref) => void) | undefined;
  /** The objects that contain the current value. */
  private readonly ancestors = new Set<object>();

  constructor(onRef: ((ref: Ref) => void) | undefined) {
    this.onRef = onRef;
  }

  encode(value: unknown, path: string): unknown {
    if (value === null || value === undefined || typeof value === 'string' || typeof value === 'boolean')
      return value;
    if (typeof value === 'number') return Number.isFinite(value) ? value : refuse(path, String(value));
    if (typeof value !== 'object') return this.encodeTagged(value, path) ?? refuse(path, `a ${typeof value}`);
    if (this.ancestors.has(value)) return refuse(path, 'a circular reference');
    this.ancestors.add(value);
    try {
      return this.encodeObject(value, path);
    } finally {
      this.ancestors.delete(value);
    }
  }

  private encodeObject(value: object, path: string): unknown {
    if (Array.isArray(value))
      return Array.from(value, (item, index) => this.encodeMember(item, `${path}[${index}]`));
    const ref = refOf(value);
    if (this.onRef && ref !== undefined) {
      this.onRef(ref);
      return { [TAG]: 'actor', ref };
    }
    if (this.onRef && isError(value)) return this.encodeError(value);
    // Compares the depth of the prototype chain, since the object may come from another realm.
    const prototype: object | null = Object.getPrototypeOf(value);
    if (prototype && Object.getPrototypeOf(prototype)) {
      const form = this.encodeTagged(value, path);
      if (form !== undefined) return form;
      const name = value.constructor?.name || 'class instance';
      return refuse(path, `${/^[AEIO]/.test(name) ? 'an' : 'a'} ${name}`);
    }
    const fields = mapFields(value, (inner, key) => this.encode(inner, `${path}.${key}`));
    return this.onRef && Object.hasOwn(value, TAG) ? { [TAG]: 'object', fields } : fields;
  }

  private encodeMember(value: unknown, path: string): unknown {
    return value === undefined ? refuse(path, 'undefined') : this.encode(value, path);
  }

  /** Undefined for a value that has no tagged form. */
  private encodeTagged(value: unknown, path: string): unknown {
    const form = tagged(value, (member, index, part) =>
      this.encodeMember(member, `${path}[${index}]${part === undefined ? '' : `[${part}]`}`),
    );
    return this.onRef ? form : form?.value;
  }

  /** Errors of libraries often hold sockets and requests, so fields that cannot be stored are omitted. */
  private encodeError(error: Error): Fields {
    const { name, cause } = error;
    const message = typeof error.message === 'string' ? withoutLastLines(error.message) : error.message;
    const fields = mapFields({ ...error, cause }, (inner) => orElse(undefined, () => this.encode(inner, '')));
    const defined = Object.entries(fields).filter(([, inner]) => inner !== undefined);
    return { ...Object.fromEntries(defined), [TAG]: 'error', name, message };
  }
}

function isError(value: object): value is Error {
  const type = Object.prototype.toString.call(value);
  return value instanceof Error || type === '[object Error]' || type === '[object DOMException]';
}

function refuse(path: string, what: string): never {
  throw new NotJsonError(`${path} is ${what}, which cannot be stored as JSON`);
}

// Converts the values of a user's machine to JSON and back, as deep copies. Actor refs and errors are stored as objects
// with a `$troupe` tag. Any other value that JSON would change is refused with its path.

import { TroupeError } from '../../../schemas/errors.ts';
import type { Ref } from '../record/stored-machine.ts';

/** The property that holds the ref of a machine's actor. */
export const REF = Symbol('ref');

const TAG = '$troupe';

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
  return new Encoder(onRef).encode(value, path);
}

/** Copies a value that may contain neither actor refs nor errors. Throws {@link NotJsonError}. */
export function copyJson<T>(value: T, path: string): T {
  return new Encoder(undefined).encode(value, path) as T;
}

/** Like {@link copyJson}, but a Date becomes a timestamp, since the machine does not read its status back. */
export function copyStatus<T>(status: T): T {
  return new Encoder(undefined, true).encode(status, 'status') as T;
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

export function fromJson(value: unknown, actorOf: (ref: Ref) => unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => fromJson(item, actorOf));
  const decode = (fields: object) => mapFields(fields, (inner) => fromJson(inner, actorOf));
  if (!Object.hasOwn(value, TAG)) return decode(value);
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
  return Object.fromEntries(Object.entries(fields).map(([key, value]) => [key, map(value, key)]));
}

class Encoder {
  private readonly onRef: ((ref: Ref) => void) | undefined;
  private readonly acceptsDates: boolean;
  /** The objects that contain the current value. */
  private readonly ancestors = new Set<object>();

  constructor(onRef: ((ref: Ref) => void) | undefined, acceptsDates = false) {
    this.acceptsDates = acceptsDates;
    this.onRef = onRef;
  }

  encode(value: unknown, path: string): unknown {
    if (value === null || value === undefined || typeof value === 'string' || typeof value === 'boolean')
      return value;
    if (typeof value === 'number') return Number.isFinite(value) ? value : refuse(path, String(value));
    if (typeof value !== 'object') return refuse(path, `a ${typeof value}`);
    if (this.ancestors.has(value)) return refuse(path, 'a circular reference');
    this.ancestors.add(value);
    try {
      return this.encodeObject(value, path);
    } finally {
      this.ancestors.delete(value);
    }
  }

  private encodeObject(value: object, path: string): unknown {
    if (Array.isArray(value)) {
      return Array.from(value, (item, index) =>
        item === undefined
          ? refuse(`${path}[${index}]`, 'undefined')
          : this.encode(item, `${path}[${index}]`),
      );
    }
    const ref = refOf(value);
    if (this.onRef && ref !== undefined) {
      this.onRef(ref);
      return { [TAG]: 'actor', ref };
    }
    if (this.onRef && isError(value)) return this.encodeError(value);
    if (this.acceptsDates && value instanceof Date) return value.toISOString();
    // Compares the depth of the prototype chain, since the object may come from another realm.
    const prototype: object | null = Object.getPrototypeOf(value);
    if (prototype && Object.getPrototypeOf(prototype)) {
      const name = value.constructor?.name || 'class instance';
      return refuse(path, `${/^[AEIO]/.test(name) ? 'an' : 'a'} ${name}`);
    }
    const fields = mapFields(value, (inner, key) => this.encode(inner, `${path}.${key}`));
    return this.onRef && Object.hasOwn(value, TAG) ? { [TAG]: 'object', fields } : fields;
  }

  /** Errors of libraries often hold sockets and requests, so fields that cannot be stored are omitted. */
  private encodeError(error: Error): Fields {
    const { name, message, cause } = error;
    const fields = mapFields({ ...error, cause }, (inner) => {
      try {
        return this.encode(inner, '');
      } catch {
        return undefined;
      }
    });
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

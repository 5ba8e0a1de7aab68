// Makes a write to `state` throw once its handler or mutation has returned, since no commit would store it.
//
// A proxy would slow every run, and `structuredClone` refuses one. So the state is frozen after the run. The error of a
// frozen object cannot be reported, and ends the process unless it is caught, so setters and methods throw first.

import { asReported } from '../../../messaging/system/reported-rejections.ts';
import type { ScopeEnd } from './scope-end.ts';

type Fields = Record<PropertyKey, unknown>;

/** A setter costs several times as much as storing its field, so the rest of a larger state is only frozen. */
const MAX_SETTERS = 32;
/** The property of a guarded object that has the end of its scope. */
const ENDING = Symbol('ending');
const PLAIN = '[object Object]';
const ARRAY = '[object Array]';
const MAP = '[object Map]';
const SET = '[object Set]';

function fail(this: Fields): never {
  throw asReported((this[ENDING] as ScopeEnd).lateUse('change its state'));
}

/** A prototype like this one, which fails the methods that change an object, and the addition of a property. */
function guarded(prototype: object, changes: RegExp): object {
  const names = Object.getOwnPropertyNames(prototype).filter((name) => changes.test(name));
  const methods = Object.fromEntries(names.map((name) => [name, { value: fail }]));
  // Node.js 20 otherwise gives `[object Object]` for an array or a date that inherits from a proxy.
  const tag = { [Symbol.toStringTag]: { value: prototype.constructor.name } };
  return new Proxy(Object.create(prototype, { ...methods, ...tag }), {
    set: (_target, _name, _value, receiver) => fail.call(receiver),
    // A plain object must still pass for one.
    ...(prototype === Object.prototype && { getPrototypeOf: () => null }),
  });
}

/** By the tag of each sort of object that a state can have, except errors and bytes. */
const PROTOTYPES: ReadonlyMap<string, object> = new Map([
  [PLAIN, guarded(Object.prototype, /^$/)],
  [ARRAY, guarded(Array.prototype, /^(copyWithin|fill|pop|push|reverse|shift|sort|splice|unshift)$/)],
  [MAP, guarded(Map.prototype, /^(clear|delete|set)$/)],
  [SET, guarded(Set.prototype, /^(add|clear|delete)$/)],
  ['[object Date]', guarded(Date.prototype, /^set/)],
]);

const isObject = (value: unknown): value is Fields => typeof value === 'object' && value !== null;
const tagOf = (value: object) => Object.prototype.toString.call(value);

/** Calls `visit` for each member that is an object. */
function forEachObject(value: object, tag: string, visit: (member: Fields, key: unknown) => void): void {
  if (tag === PLAIN) {
    for (const name in value)
      if (isObject((value as Fields)[name])) visit((value as Fields)[name] as Fields, name);
  } else if (tag === ARRAY || tag === MAP || tag === SET)
    (value as unknown[]).forEach((member, key) => void (isObject(member) && visit(member, key)));
}

/** Call it before the function runs, and call its result once the returned state is copied. */
export function sealerOf(state: object, ending: ScopeEnd): () => void {
  // An object that the function puts into the state can be one that the program goes on using, such as a constant.
  const own = new Set<object>();
  const collect = (value: object): void => {
    own.add(value);
    forEachObject(value, tagOf(value), collect);
  };
  collect(state);
  let settersLeft = MAX_SETTERS;
  const seal = (given: Fields): Fields => {
    const tag = tagOf(given);
    const prototype = PROTOTYPES.get(tag);
    if (!prototype) return given;
    const value = own.has(given) && Object.isExtensible(given) ? given : copyOf(given, tag);
    const isSmall = settersLeft > 0 && !(tag === ARRAY && (value.length as number) > settersLeft);
    const names = isSmall ? Object.keys(value) : [];
    const hasSetters = isSmall && names.length <= settersLeft;
    if (hasSetters) settersLeft -= names.length;
    forEachObject(value, tag, (member, key) => {
      const sealed = seal(member);
      if (sealed === member || tag === SET) return;
      if (tag === MAP) Map.prototype.set.call(value, key, sealed);
      else Reflect.set(value, key as string, sealed);
    });
    for (const name of hasSetters ? names : []) {
      const member = value[name];
      Reflect.defineProperty(value, name, { get: () => member, set: fail });
    }
    if (tag !== PLAIN || hasSetters)
      Object.setPrototypeOf(Object.defineProperty(value, ENDING, { value: ending }), prototype);
    return Object.freeze(value);
  };
  return () => void seal(state as Fields);
}

function copyOf(value: Fields, tag: string): Fields {
  if (tag === PLAIN) return { ...value };
  return Array.isArray(value)
    ? ([...value] as never)
    : new (value.constructor as new (from: unknown) => Fields)(value);
}

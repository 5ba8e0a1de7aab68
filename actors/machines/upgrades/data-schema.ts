// The schema of a kind's state or context. Pure.
//
// Data fits if the schema accepts it and returns it unchanged. Troupe never stores the schema's output, so a field that
// the schema strips, a default that it fills in and a value that it transforms are all misfits.

import { fieldOf, keysOf, type StandardSchema, validate } from '../../../schemas/custom/standard-schema.ts';
import { TAG } from '../../../schemas/custom/tagged-values.ts';
import { orElse } from '../../../schemas/errors.ts';
import { type HandlersContext, withNewFields } from '../record/stored-call.ts';
import { messageOf } from '../record/stored-machine.ts';
import { fromJson } from '../xstate/json.ts';
import { type Field, withValue } from './declared-fields.ts';

type Fields = Record<string, unknown>;

/** The first place at which data does not fit its schema. */
export class Misfit extends Error {
  readonly keys: readonly PropertyKey[];
  readonly reason: string;

  constructor(root: string, keys: readonly PropertyKey[], reason: string) {
    super(`${fieldOf({ path: keys }, root)} does not fit ${root}Schema: ${reason}`);
    this.keys = keys;
    this.reason = reason;
  }
}

export const UNDECLARED = 'the schema does not declare this field';

/** No declared type accepts this value, and no schema has this field. */
const ANYTHING = Symbol('anything');
const UNKNOWN_NAME = 'troupe.unknown';

export class DataSchema {
  private readonly schema: StandardSchema;
  private readonly hasObject: boolean;
  /** The initial state of handlers, in its stored form. */
  private readonly initial: object | undefined;
  /** The stored values that fit. A commit replaces a value, and never modifies it. */
  private readonly fitting = new WeakSet<object>();

  constructor(schema: StandardSchema, { initial, hasObject }: { initial?: object; hasObject: boolean }) {
    this.schema = schema;
    this.initial = initial;
    this.hasObject = hasObject;
  }

  /** What the schema's library can tell about it. That omits refinements, so it is no proof of an equal schema. */
  describe(): unknown {
    const options = { target: 'draft-07', libraryOptions: { unrepresentable: 'any' } };
    return orElse('', () => this.schema['~standard'].jsonSchema?.input(options) ?? '');
  }

  /** The schema's own members count if its library tells nothing. They may differ between processes. */
  source(): unknown {
    const text = (_: string, value: unknown) =>
      typeof value === 'function' || typeof value === 'bigint' || value instanceof RegExp
        ? String(value)
        : value;
    return this.describe() || orElse('', () => JSON.stringify(this.schema, text));
  }

  /** True if the schema keeps the field only as it keeps any unknown one. Takes stored data that fits. */
  ignores(stored: object, { names }: Field): boolean {
    const data = this.dataIn(stored);
    const keepsAnything = (path: readonly string[]) => !this.misfitOf(withValue(data, path, ANYTHING));
    return keepsAnything(names.with(-1, UNKNOWN_NAME)) && keepsAnything(names);
  }

  /** True if the data fits, and the schema treats the field as it treats any unknown one. */
  lacks(stored: object, { names }: Field): boolean {
    const data = this.dataIn(stored);
    const reasonFor = (name: string) =>
      this.misfitOf(withValue(data, names.with(-1, name), ANYTHING))?.reason;
    const name = names.at(-1)!;
    return (
      !this.misfitOf(data) && reasonFor(name) === reasonFor(UNKNOWN_NAME)?.replaceAll(UNKNOWN_NAME, name)
    );
  }

  /** True if the data fits, and would not with this value in the field. */
  rejects(stored: object, { names }: Field, value: unknown): boolean {
    const data = this.dataIn(stored);
    return !this.misfitOf(data) && this.misfitOf(withValue(data, names, value)) !== undefined;
  }

  /** Takes a stored context. Throws {@link Misfit}. */
  check(context: object): void {
    const misfit = this.misfitIn(context);
    if (misfit) throw misfit;
  }

  /** Takes a stored context. The state of handlers counts with the initial values of the fields that are new to it. */
  misfitIn(context: object): Misfit | undefined {
    const stored = this.initial ? (context as HandlersContext).state : context;
    if (this.fitting.has(stored)) return undefined;
    const whole = this.initial ? withNewFields(context as HandlersContext, this.initial) : stored;
    const misfit = this.misfitOf(this.dataIn(whole));
    if (!misfit && whole === stored) this.fitting.add(stored);
    return misfit;
  }

  private dataIn(stored: object): Fields {
    return decoded(this.hasObject ? withoutObject(stored) : stored) as Fields;
  }

  private misfitOf(data: unknown): Misfit | undefined {
    const root = this.initial ? 'state' : 'context';
    try {
      const result = validate(this.schema, data);
      if (result.issues) return new Misfit(root, keysOf(result.issues[0]!), result.issues[0]!.message);
      const change = firstChange(data, result.value);
      return change && new Misfit(root, change.keys, change.reason);
    } catch (error) {
      return new Misfit(root, [], `the schema throws: ${messageOf(error)}`);
    }
  }
}

function decoded(stored: object): unknown {
  return hasTags(stored) ? fromJson(stored, (ref) => ({ ref })) : stored;
}

/** It runs at each commit, so it allocates nothing. */
function hasTags(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  if (Array.isArray(value)) return value.some(hasTags);
  for (const name in value) if (name === TAG || hasTags((value as Fields)[name])) return true;
  return false;
}

function withoutObject({ object: _object, ...own }: { object?: unknown }): object {
  return own;
}

interface Change {
  readonly keys: PropertyKey[];
  readonly reason: string;
}

const TRANSFORMED = 'the schema changes this value, and may only check it';
const DEFAULTED = 'it is missing, and a default of the schema is not stored; give it an initial value';

/** A field that is `undefined` counts as absent, as it does in a record. */
function firstChange(given: unknown, output: unknown): Change | undefined {
  if (given === output) return undefined;
  if (given === undefined) return { keys: [], reason: DEFAULTED };
  if (output === undefined) return { keys: [], reason: UNDECLARED };
  if (!given || !output || typeof given !== 'object' || typeof output !== 'object')
    return { keys: [], reason: TRANSFORMED };
  const isArray = Array.isArray(given);
  if (isArray !== Array.isArray(output)) return { keys: [], reason: TRANSFORMED };
  if (isArray) return changeInItems(given, output as unknown[]);
  if (given.constructor === Object && output.constructor === Object)
    return changeInFields(given as Fields, output as Fields);
  const [tag, outputTag] = [given, output].map((one) => Object.prototype.toString.call(one));
  if (tag !== outputTag) return { keys: [], reason: TRANSFORMED };
  if (tag === '[object Date]') return firstChange(Number(given), Number(output));
  if (Symbol.iterator in given) return changeInItems([...(given as [])], [...(output as [])]);
  return changeInFields(given as Fields, output as Fields);
}

function changeInItems(given: readonly unknown[], output: readonly unknown[]): Change | undefined {
  if (given.length !== output.length) return { keys: [], reason: TRANSFORMED };
  for (let index = 0; index < given.length; index += 1) {
    const change = firstChange(given[index], output[index]);
    if (change) return below(index, change);
  }
  return undefined;
}

function changeInFields(given: Fields, output: Fields): Change | undefined {
  for (const name in given) {
    const change = firstChange(given[name], output[name]);
    if (change) return below(name, change);
  }
  for (const name in output)
    if (given[name] === undefined && output[name] !== undefined) return { keys: [name], reason: DEFAULTED };
  return undefined;
}

function below(key: PropertyKey, { keys, reason }: Change): Change {
  return { keys: [key, ...keys], reason };
}

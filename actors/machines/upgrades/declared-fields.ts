// The fields that a release declares in the initial context of its machines, or in the initial state of its handlers.
// Pure.
//
// A field has a path such as `account.cents`. In a child machine, the path starts with the machine's name in
// `setup({ actors })`, as in `payment/attempts`. The members of an array, a Map or a Set are data, and not fields.

import type { AnyStateMachine } from 'xstate';
import type { FieldTypes } from '../../../schemas/custom/releases.ts';
import { TAG, tagged } from '../../../schemas/custom/tagged-values.ts';
import { orElse } from '../../../schemas/errors.ts';
import type { Ref } from '../../runtime/index.ts';
import { ROOT, type State } from '../record/stored-machine.ts';
import type { Chart, Charts } from '../xstate/charts.ts';
import { contextFields, evaluate, UNKNOWN, UNKNOWN_TEXT } from '../xstate/context-probe.ts';
import { isMachine } from '../xstate/internals.ts';

export type Data = Readonly<Record<string, unknown>>;

export interface Field {
  readonly path: string;
  /** The start of the path that names a child machine. Empty in the kind's own machine. */
  readonly owner: string;
  /** The rest of the path. */
  readonly names: readonly string[];
}

/** A machine of a stored actor. */
export interface Holder {
  readonly ref: Ref;
  readonly owner: string;
  readonly data: Data;
  /** Fields that the actor has had, although `data` may lack them. */
  readonly cleared: readonly string[];
}

/** The type of a value that says nothing about later ones, such as `null`. */
export const OPEN = '';

const IDENTIFIER = /^[\p{L}_$][\p{L}\p{N}_$]*$/u;
/** A nested object with more keys is a table, as is one with a key that is no identifier. */
const MAX_NESTED_KEYS = 64;
/** For all paths together, since they are stored in an annotation. */
export const MAX_PATH_BYTES = 16 * 1024;

/** A context that copies its whole input gets this key. */
const INPUT = Symbol('input');

const TAGGED_TYPES: Readonly<Record<string, string>> = {
  Date: 'Date',
  Map: 'Map',
  Set: 'Set',
  bigint: 'bigint',
  Buffer: 'bytes',
  Uint8Array: 'bytes',
  ArrayBuffer: 'bytes',
};

/** The same for a value and for its stored form. */
export function typeOfValue(value: unknown): string {
  if (value === null || value === undefined || typeof value === 'function' || Number.isNaN(value))
    return OPEN;
  if (typeof value === 'string' && value.includes(UNKNOWN_TEXT)) return OPEN;
  if (typeof value !== 'object') return typeof value;
  if (Array.isArray(value)) return 'array';
  const form = tagged(value) ?? (value as Data);
  if (Object.hasOwn(form, TAG)) return TAGGED_TYPES[String(form[TAG])] ?? OPEN;
  const prototype: object | null = Object.getPrototypeOf(value);
  return prototype && Object.getPrototypeOf(prototype) ? OPEN : 'object';
}

export function fieldAt(path: string): Field {
  const owner = path.slice(0, path.lastIndexOf('/') + 1);
  return { path, owner, names: path.slice(owner.length).split('.') };
}

/** The object that has the field, or would have it. */
function parentIn(data: Data, { names }: Pick<Field, 'names'>): Data | undefined {
  let parent = data;
  for (let at = 0; at < names.length - 1; at += 1) {
    const inner = Object.hasOwn(parent, names[at]!) ? parent[names[at]!] : undefined;
    if (typeOfValue(inner) !== 'object') return undefined;
    parent = inner as Data;
  }
  return parent;
}

export function valueIn(data: Data, field: Pick<Field, 'names'>): unknown {
  const parent = parentIn(data, field);
  const name = field.names.at(-1)!;
  return parent && Object.hasOwn(parent, name) ? parent[name] : undefined;
}

export function withValue(parent: Data, [name, ...rest]: readonly string[], value: unknown): Data {
  return { ...parent, [name!]: rest.length > 0 ? withValue(parent[name!] as Data, rest, value) : value };
}

/** True if the object for the field exists, and does not have it. */
export function isMissing({ data, cleared }: Pick<Holder, 'data' | 'cleared'>, field: Field): boolean {
  const parent = parentIn(data, field);
  return (
    parent !== undefined &&
    parent[field.names.at(-1)!] === undefined &&
    !cleared.includes(field.names.join('.'))
  );
}

export class DeclaredFields {
  readonly types: FieldTypes;
  /** The fields inside other fields, each after its parent. */
  readonly nested: readonly Field[];
  /** The paths whose initial value is `undefined`, which a record omits. */
  readonly optional = new Set<string>();
  /** The initial value of the kind's own data, as far as it does not depend on an input. */
  readonly initial: Data;
  /** For each machine, the names at the top. Undefined if a schema or the machine's input declares them. */
  readonly owners = new Map<string, ReadonlySet<string> | undefined>();
  private readonly charts: Charts;
  private readonly isState: boolean;
  private readonly byChart = new Map<Chart, string>();
  private readonly hasObjects: boolean;

  /** With `isState`, the fields are those of `context.state`. */
  constructor(
    charts: Charts,
    { isState, hasSpec, hasSchema }: Record<'isState' | 'hasSpec' | 'hasSchema', boolean>,
  ) {
    this.charts = charts;
    this.isState = isState;
    this.byChart.set(charts.root, '');
    // The name of an inline machine depends on its position, so it may be that of another machine in the next release.
    for (const [{ sources }, owner] of isState ? [] : this.byChart)
      for (const [name, logic] of sources)
        if (isMachine(logic) && !name.startsWith('xstate.') && !this.byChart.has(charts.of(logic)))
          this.byChart.set(charts.of(logic), `${owner}${name}/`);
    const roots = [...this.byChart].map(([{ machine }, owner]): [string, Data] => {
      const context = initialContext(machine);
      const data = this.dataOf(context ?? {});
      const names = [...Object.keys(data), ...((!isState && contextFields(machine)) || [])];
      const isKnown = context && !(INPUT in context) && !(hasSchema && owner === '');
      this.owners.set(owner, isKnown ? new Set(names) : undefined);
      return [owner, hasSpec && owner === '' ? without(data, 'object') : data];
    });
    this.initial = roots[0]![1];
    this.types = this.describe(roots);
    this.nested = Object.keys(this.types)
      .map(fieldAt)
      .filter(({ names }) => names.length > 1);
    this.hasObjects = Object.values(this.types).includes('object');
  }

  dataOf(context: Data): Data {
    return ((this.isState ? context.state : context) ?? {}) as Data;
  }

  withData(context: Data, data: Data): Data {
    return this.isState ? { ...context, state: data } : data;
  }

  ownerOf(chart: Chart): string | undefined {
    return this.byChart.get(chart);
  }

  holdersIn({ context, machine }: State): Holder[] {
    const cleared = (this.isState ? context.fields : machine?.unset) ?? [];
    const holders = [{ ref: ROOT, owner: '', data: this.dataOf(context), cleared }];
    if (this.owners.size === 1) return holders;
    for (const [key, child] of Object.entries(machine?.actors ?? {})) {
      const logic = child.context && !child.status && this.charts.logicOf(machine, Number(key));
      const owner = isMachine(logic) ? this.ownerOf(this.charts.of(logic)) : undefined;
      if (owner)
        holders.push({ ref: Number(key), owner, data: child.context as Data, cleared: child.unset ?? [] });
    }
    return holders;
  }

  undeclaredIn({ owner, data }: Holder, declared = this.owners.get(owner)): Field[] {
    const names = declared ? Object.keys(data).filter((name) => !declared.has(name)) : [];
    return names.flatMap((name) =>
      data[name] === undefined ? [] : { path: owner + name, owner, names: [name] },
    );
  }

  /** The nested fields that an actor has deleted. Undefined if no field can have any. */
  deletedIn(state: State): string[] | undefined {
    if (this.nested.length === 0) return this.hasObjects ? [] : undefined;
    const holders = this.holdersIn(state);
    return this.nested
      .filter((field) => holders.some((one) => one.owner === field.owner && isMissing(one, field)))
      .map(({ path }) => path);
  }

  /** Level by level, so that the limit omits the deepest fields. */
  private describe(roots: readonly [prefix: string, Data][]): FieldTypes {
    const types: [string, string][] = [];
    let bytes = 0;
    for (let objects = roots; objects.length > 0; ) {
      const level = objects.flatMap(([prefix, data]) =>
        Object.entries(data).flatMap(([name, value]) =>
          /[./]/.test(name) ? [] : { path: prefix + name, value },
        ),
      );
      for (const { path } of level) bytes += Buffer.byteLength(path) + 12;
      if (bytes > MAX_PATH_BYTES) break;
      for (const { path, value } of level) {
        types.push([path, typeOfValue(value)]);
        if (value === undefined) this.optional.add(path);
      }
      objects = level
        .filter(({ value }) => hasFields(value))
        .map(({ path, value }) => [`${path}.`, value as Data]);
    }
    return Object.fromEntries(types);
  }
}

function hasFields(value: unknown): boolean {
  if (typeOfValue(value) !== 'object') return false;
  const keys = Object.keys(value as Data);
  return keys.length <= MAX_NESTED_KEYS && keys.every((key) => IDENTIFIER.test(key));
}

/** An empty input shows the types of defaults, as in `input.cents ?? 0`. */
function initialContext(machine: AnyStateMachine): Data | undefined {
  // The real input may be no object. With this prototype, neither the input nor its text has a type.
  const empty: unknown = Object.create(
    { toString: () => UNKNOWN_TEXT },
    { object: { value: { spec: {}, metadata: UNKNOWN } }, [INPUT]: { enumerable: true } },
  );
  const probe = (input: unknown) => orElse(undefined, () => evaluate(machine, input, UNKNOWN));
  return probe(empty) ?? probe(UNKNOWN);
}

function without({ ...data }: Record<string, unknown>, name: string): Data {
  delete data[name];
  return data;
}

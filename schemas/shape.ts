// Shapes are the io-ts types from which all object codecs are built. io-ts' own combinators are slow for objects as
// large as a Pod, and strip or ignore unknown fields. A shape reads a value in one pass, reports each error with its
// path into Findings, keeps and reports unknown fields, and drops nulls as Kubernetes does. It never throws and never
// modifies its input. Each shape is a full io-ts Type, so it can be used inside any other codec.

import * as t from 'io-ts';
import { child, Findings } from './findings.ts';
import { isPlainObject } from './json.ts';
import { UNSUPPORTED_FIELDS, type Unsupported } from './unsupported-fields.ts';

export type Read<A> = (value: unknown, path: string, findings: Findings) => A;

/**
 * An io-ts Type whose errors have field paths. `zero` replaces a missing required value, so that validation can
 * continue.
 */
export class Shape<A> extends t.Type<A, A, unknown> {
  readonly _tag: string = 'Shape';
  readonly read: Read<A>;
  readonly zero: () => A;
  /** Set by {@link orZero}. */
  readonly defaultsToZero?: boolean;
  /** `read` returns every string as it is, so a struct builds no path for one. Most fields are such strings. */
  readonly acceptsAnyString?: boolean;

  constructor(name: string, read: Read<A>, zero: () => A) {
    super(
      name,
      (value): value is A => {
        const findings = new Findings();
        read(value, '', findings);
        return findings.clean;
      },
      (value, context) => {
        const findings = new Findings();
        const result = read(value, '', findings);
        if (findings.clean) return t.success(result);
        return t.failures(
          findings.causes.map(({ field, message }) => ({
            value,
            context: field === '' ? context : t.appendContext(context, field, this, value),
            message,
          })),
        );
      },
      t.identity,
    );
    this.read = read;
    this.zero = zero;
  }
}

/** A shape of any type. `Shape<unknown>` would not match the others, because a codec also takes its type as input. */
export interface AnyShape
  extends t.Mixed,
    Pick<Shape<unknown>, '_tag' | 'read' | 'zero' | 'defaultsToZero' | 'acceptsAnyString'> {}

export type Fields = Readonly<Record<string, AnyShape>>;
type Flat<T> = { [K in keyof T]: T[K] };
type StructOf<R extends Fields, O extends Fields> = Flat<
  { [K in keyof R]: t.TypeOf<R[K]> } & { [K in keyof O]?: t.TypeOf<O[K]> }
>;

/** A scalar, such as a string, number or quantity. `type` and `format` are those of OpenAPI. */
export class ScalarShape<A> extends Shape<A> {
  override readonly _tag = 'ScalarShape';
  readonly type: string;
  readonly format: string | undefined;
  readonly values: readonly string[] | undefined;
  override readonly acceptsAnyString: boolean | undefined;

  constructor(spec: {
    name: string;
    type: string;
    format?: string;
    values?: readonly string[];
    acceptsAnyString?: boolean;
    zero: A;
    read: Read<A>;
  }) {
    super(spec.name, spec.read, () => spec.zero);
    this.type = spec.type;
    this.format = spec.format;
    this.values = spec.values;
    this.acceptsAnyString = spec.acceptsAnyString;
  }
}

export class StructShape<A> extends Shape<A> {
  override readonly _tag = 'StructShape';
  readonly required: Fields;
  readonly optional: Fields;

  constructor(name: string, required: Fields, optional: Fields) {
    // Built on first use, because a command reads few of the structs that it loads.
    let shapeByField: ReturnType<typeof shapesOfFields> | undefined;
    const requiredFields = Object.entries(required);
    const read: Read<A> = (value, path, findings) => {
      shapeByField ??= shapesOfFields(name, { ...required, ...optional });
      return readStruct(value, path, findings, shapeByField, requiredFields) as A;
    };
    super(name, read, () => ({}) as A);
    this.required = required;
    this.optional = optional;
  }
}

function shapesOfFields(struct: string, fields: Fields): Map<string, Fields[string]> {
  const shapeByField = new Map(Object.entries(fields));
  for (const [field, unsupported] of Object.entries(UNSUPPORTED_FIELDS[struct] ?? {})) {
    if (shapeByField.has(field)) shapeByField.set(field, withWarning(shapeByField.get(field)!, unsupported));
  }
  return shapeByField;
}

export class ListShape<A> extends Shape<A[]> {
  override readonly _tag = 'ListShape';
  readonly items: Shape<A>;

  constructor(items: Shape<A>) {
    // As in Go, a null item is the zero value.
    const zero = items instanceof StructShape ? {} : items.name === 'string' ? '' : null;
    super(
      `[]${items.name}`,
      (value, path, findings) => {
        if (Array.isArray(value))
          return value.map((item, i) => items.read(item ?? zero, `${path}[${i}]`, findings));
        findings.wrongType(path, value, 'must be a list');
        return [];
      },
      () => [],
    );
    this.items = items;
  }
}

export class MapShape<A> extends Shape<Record<string, A>> {
  override readonly _tag = 'MapShape';
  readonly values: Shape<A>;

  constructor(values: Shape<A>) {
    super(
      `map[string]${values.name}`,
      (value, path, findings) => readMap(value, path, findings, values),
      () => ({}),
    );
    this.values = values;
  }
}

/** An object with these fields. Other fields are kept and reported as unknown. */
export function struct<R extends Fields, O extends Fields>(name: string, required: R, optional: O) {
  return new StructShape<StructOf<R, O>>(name, required, optional);
}

/** A required field whose zero value is valid, and which Go clients may therefore omit or send as null. */
export function orZero<S extends AnyShape>(shape: S): S {
  return variantOf(shape, { defaultsToZero: true });
}

/** An optional struct that Kubernetes drops when it is empty, although it has required fields. */
export function unlessEmpty<S extends AnyShape>(shape: S): S {
  const read: Read<unknown> = (value, path, findings) =>
    isPlainObject(value) && Object.keys(value).length === 0 ? undefined : shape.read(value, path, findings);
  return variantOf(shape, { read });
}

function variantOf<S extends AnyShape>(shape: S, changes: Partial<AnyShape>): S {
  return Object.assign(Object.create(Object.getPrototypeOf(shape)), shape, changes);
}

export function list<A>(items: Shape<A>): ListShape<A> {
  return new ListShape(items);
}

export function map<A>(values: Shape<A>): MapShape<A> {
  return new MapShape(values);
}

function withWarning(shape: AnyShape, { warning, isUsed }: Unsupported): AnyShape {
  const read: Read<unknown> = (given, path, findings) => {
    const value = shape.read(given, path, findings);
    if (isUsed(value)) findings.warn(`${path}: ${warning}`);
    return value;
  };
  return new Shape(shape.name, read, shape.zero);
}

function readStruct(
  value: unknown,
  path: string,
  findings: Findings,
  shapeByField: ReadonlyMap<string, AnyShape>,
  requiredFields: readonly [string, AnyShape][],
): Record<string, unknown> {
  const result: Record<string, unknown> = {};
  if (!isPlainObject(value)) {
    findings.wrongType(path, value, 'must be an object');
    return result;
  }
  for (const key of Object.keys(value)) {
    const given = value[key];
    // An undefined field is absent, since JSON serialization drops it.
    if (given === undefined) continue;
    const shape = shapeByField.get(key);
    if (shape === undefined) {
      findings.unknownField(child(path, key));
      if (key !== '__proto__') result[key] = given;
    } else if (shape.acceptsAnyString && typeof given === 'string') {
      result[key] = given;
    } else if (given !== null) {
      result[key] = shape.read(given, child(path, key), findings);
    }
  }
  for (const [key, shape] of requiredFields) {
    if (result[key] === undefined) result[key] = readMissing(shape, child(path, key), findings);
    else if (result[key] === '' && shape instanceof ScalarShape && shape.format !== 'may-be-empty') {
      findings.required(child(path, key));
    }
  }
  return result;
}

/** A missing struct is read as an empty one, so that the error names the required field inside it. */
function readMissing(shape: AnyShape, path: string, findings: Findings): unknown {
  if (shape.defaultsToZero) return shape.zero();
  if (shape instanceof StructShape) return shape.read({}, path, findings);
  if (!(shape instanceof ScalarShape && shape.format === 'may-be-empty')) findings.required(path);
  return shape.zero();
}

function readMap<A>(value: unknown, path: string, findings: Findings, values: Shape<A>): Record<string, A> {
  const result: Record<string, A> = {};
  if (!isPlainObject(value)) {
    findings.wrongType(path, value, 'must be a map');
    return result;
  }
  for (const key of Object.keys(value)) {
    if (key === '__proto__') findings.unknownField(`${path}[${key}]`);
    else
      result[key] =
        value[key] === null ? values.zero() : values.read(value[key], `${path}[${key}]`, findings);
  }
  return result;
}

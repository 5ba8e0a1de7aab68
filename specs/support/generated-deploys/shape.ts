// A random shape of an actor's data, its edits, and the values that each release must show.
//
// The model's values are keyed by the uid of each field, and have its first unit. No edit changes them.
import { z } from 'zod';
import type { Dice } from './chart.ts';

export interface Field {
  readonly uid: number;
  readonly type: 'number' | 'string' | 'object' | 'array' | 'map';
  /** Those of an object, or of each item of an array or a map. */
  readonly fields: Field[];
  readonly isOptional: boolean;
  readonly isNullable: boolean;
}

export interface Edit {
  readonly type: 'rename' | 'retype' | 'rescale' | 'replace' | 'add' | 'widen' | 'narrow';
  /** From the top to the edited field. */
  readonly path: readonly Field[];
  /** The field that `add` or `replace` brings. */
  readonly added?: Field;
  /** It needs an upgrade, which its author has not written. */
  readonly isForgotten: boolean;
}

type Data = Record<string, any>;

export function drawField(dice: Dice, depth = 0): Field {
  const types = ['number', 'number', 'string', 'object', 'array', 'map'] as const;
  const type = dice.pick(types.slice(0, depth < 2 ? undefined : 3));
  const isLeaf = type === 'number' || type === 'string';
  const fields = isLeaf ? [] : dice.some([1, 2], () => drawField(dice, depth + 1));
  return { uid: dice.uid(), type, fields, isOptional: dice.chance(0.25), isNullable: dice.chance(0.25) };
}

const pathsIn = (fields: Field[]): Field[][] =>
  fields.flatMap((field) => [[field], ...pathsIn(field.fields).map((path) => [field, ...path])]);

/** Without a schema, Troupe promises to notice only a forgotten renaming at the top. */
export function drawEdit(dice: Dice, fields: Field[], hasSchema: boolean, other?: Edit): Edit {
  const path = dice.pick(pathsIn(fields).filter((one) => one.at(-1) !== other?.path.at(-1)));
  const field = path.at(-1)!;
  const type = dice.pick<Edit['type']>([
    'rename',
    'rename',
    'replace',
    'add',
    field.isNullable ? 'narrow' : 'widen',
    ...(field.type === 'number' ? (['retype', 'retype', 'rescale', 'rescale'] as const) : []),
  ]);
  // Only a field of a plain object can get an initial value.
  const hasInitial = path
    .slice(0, -1)
    .every((one) => one.type === 'object' && !one.isOptional && !one.isNullable);
  const added: Field = {
    uid: dice.uid(),
    type: 'number',
    fields: [],
    isOptional: !hasInitial,
    isNullable: false,
  };
  const isVisible = hasSchema
    ? type === 'rename' || type === 'retype'
    : type === 'rename' && path.length === 1;
  const isForgotten = isVisible && dice.chance(0.5);
  return { type, path, isForgotten, ...((type === 'add' || type === 'replace') && { added }) };
}

const nameOf = ({ uid }: Field) => `f${uid}`;
const newNameOf = ({ uid }: Field) => `g${uid}`;

/** Applies `convert` to the object in `value`, or to each of its items. */
function mapItems(
  { type }: Field,
  value: any,
  convert: (data: Data, key: string | number) => unknown,
): unknown {
  if (type === 'array') return value.map(convert);
  if (type !== 'map') return convert(value, '');
  return Object.fromEntries(Object.entries<Data>(value).map(([key, item]) => [key, convert(item, key)]));
}

/** The options of `upgradeState` that a careful author writes. Undefined if the edit has none. */
export function upgradeFor({ type, path, added, isForgotten }: Edit) {
  const field = path.at(-1)!;
  const name = nameOf(field);
  const move = (from: string, to: string) => (data: Data) => {
    const { [from]: value, ...others } = data;
    return value === undefined ? others : { ...others, [to]: value };
  };
  const onValue = (convert: (value: any) => unknown) => (data: Data) =>
    data[name] === undefined || data[name] === null ? data : { ...data, [name]: convert(data[name]) };
  const drop = (dropped: string, { [dropped]: _, ...others }: Data) => others;
  const restored = () => (field.isOptional ? {} : { [name]: new Shape([field], []).initial()[name] });
  const conversions: Partial<Record<Edit['type'], ((data: Data) => Data)[]>> = {
    rename: [move(name, newNameOf(field)), move(newNameOf(field), name)],
    retype: [onValue(String), onValue(Number)],
    rescale: [onValue((value) => value * 100), onValue((value) => value / 100)],
    replace: [(data) => drop(name, data), (data) => ({ ...restored(), ...drop(nameOf(added!), data) })],
  };
  const within =
    (convert: (data: Data) => Data, [outer, ...inner] = path.slice(0, -1)) =>
    (data: Data): Data => {
      if (!outer) return convert(data);
      const key = [nameOf(outer), newNameOf(outer)].find((one) => data[one]);
      return key ? { ...data, [key]: mapItems(outer, data[key], within(convert, inner)) } : data;
    };
  const [up, down] = isForgotten ? [] : (conversions[type] ?? []);
  return up && { name: `${type}-${name}`, up: within(up), down: within(down!) };
}

/** The shape in one release. */
export class Shape {
  readonly edits: readonly Edit[];
  private readonly top: Field[];

  constructor(top: Field[], edits: readonly Edit[]) {
    this.top = top;
    this.edits = edits;
  }

  /** The uids of all its fields. */
  uids(fields = this.top): number[] {
    return this.edited(fields).flatMap((field) => [field.uid, ...this.uids(field.fields)]);
  }

  schema(fields = this.top): z.ZodType {
    const entries = this.edited(fields).map((field) => {
      const inner = this.schema(field.fields);
      const number = this.has('retype', field) ? z.string() : z.number();
      const types = { number, string: z.string(), object: inner, array: z.array(inner) };
      const required = field.type === 'map' ? z.record(z.string(), inner) : types[field.type];
      const nullable = this.isNullable(field) ? required.nullable() : required;
      return [this.nameOf(field), field.isOptional ? nullable.optional() : nullable];
    });
    return z.object(Object.fromEntries(entries));
  }

  initial(fields = this.top): Data {
    return Object.fromEntries(
      this.edited(fields).map((field) => [this.nameOf(field), this.initialOf(field)]),
    );
  }

  /** Values of the model that fit this release. */
  draw(dice: Dice, fields = this.top): Data {
    const valueFor = (field: Field) => {
      if (field.isOptional && dice.chance(0.3)) return undefined;
      if (this.isNullable(field) && dice.chance(0.3)) return null;
      if (field.type === 'number') return dice.pick([0, 1, 9, 25, 700]);
      if (field.type === 'string') return dice.pick(['', 'eur', '12']);
      if (field.type === 'object') return this.draw(dice, field.fields);
      const items = dice.some([0, 1, 2], () => this.draw(dice, field.fields));
      return field.type === 'array' ? items : Object.fromEntries(items.map((item, at) => [`key${at}`, item]));
    };
    return Object.fromEntries(this.edited(fields).map((field) => [field.uid, valueFor(field)]));
  }

  /** The model's values, as this release stores them. */
  show(model: Data, fields = this.top): Data {
    const entries = this.edited(fields).map((field) => [
      this.nameOf(field),
      this.shown(field, model[field.uid]),
    ]);
    return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
  }

  /** The paths at which `data` is not the model. A field in `unknown` was missing from a release, and may be reset. */
  differences(
    data: Data,
    [model, ...former]: Data[],
    unknown: ReadonlySet<number>,
    fields = this.top,
  ): string[] {
    return this.edited(fields).flatMap((field) => {
      const name = this.nameOf(field);
      const [value, expected] = [data?.[name], model![field.uid]];
      const earlier = former.map((one) => one?.[field.uid]);
      const equals = (other: unknown) => JSON.stringify(value) === JSON.stringify(other);
      if (unknown.has(field.uid) && (field.fields.length > 0 || equals(this.initialOf(field)))) return [];
      // A value that `down` has dropped returns with the next `up`.
      if (
        unknown.has(field.uid) &&
        earlier.some((one) => one !== undefined && equals(this.shown(field, one)))
      )
        return [];
      const wrong = `${name} is ${JSON.stringify(value)}, and not ${JSON.stringify(this.shown(field, expected))}`;
      if (field.fields.length === 0 || !value || !expected)
        return equals(this.shown(field, expected)) ? [] : wrong;
      if (field.type !== 'object' && String(Object.keys(value)) !== String(Object.keys(expected)))
        return wrong;
      const found: string[] = [];
      mapItems(field, expected, (item, key) => {
        const itemOf = (whole: any) => (key === '' ? whole : whole?.[key]);
        found.push(...this.differences(itemOf(value), [item, ...earlier.map(itemOf)], unknown, field.fields));
      });
      return found.map((text) => `${name}.${text}`);
    });
  }

  private shown(field: Field, value: any): unknown {
    if (value === undefined || value === null || field.type === 'string') return value;
    if (field.type !== 'number') return mapItems(field, value, (item) => this.show(item, field.fields));
    if (this.has('retype', field)) return String(value);
    return this.has('rescale', field) ? value * 100 : value;
  }

  private initialOf(field: Field): unknown {
    if (field.isOptional) return undefined;
    if (field.isNullable && !this.has('narrow', field)) return null;
    if (field.type === 'object') return this.initial(field.fields);
    return this.shown(field, { number: 0, string: '', array: [], map: {} }[field.type]);
  }

  private edited(fields: Field[]): Field[] {
    return fields.flatMap((field) => {
      const edit = this.edits.find(({ path }) => path.at(-1) === field);
      return [...(edit?.type === 'replace' ? [] : [field]), ...(edit?.added ? [edit.added] : [])];
    });
  }

  private has(type: Edit['type'], field: Field): boolean {
    return this.edits.some((edit) => edit.type === type && edit.path.at(-1) === field);
  }

  private isNullable(field: Field): boolean {
    return field.isNullable ? !this.has('narrow', field) : this.has('widen', field);
  }

  private nameOf(field: Field): string {
    return this.has('rename', field) ? newNameOf(field) : nameOf(field);
  }
}

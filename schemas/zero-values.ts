// In Kubernetes' Go types, `false`, `0`, `""`, `[]` and `{}` equal absence in every field that is not a pointer. The
// protobuf tables identify those fields, so this applies to each built-in kind that has a table. Statuses are left
// unchanged.

import { child } from './findings.ts';
import { isPlainObject } from './json.ts';
import type { Kind } from './kind.ts';
import { type Field, type Messages, messagesOf } from './protobuf/messages.ts';
import { type AnyShape, ListShape, ScalarShape, StructShape } from './shape.ts';

/** A kind, or a type within one, such as `PodTemplateSpec` of `v1`. */
type GoType = Pick<Kind, 'apiVersion' | 'kind' | 'codec'>;

interface Rule {
  readonly isPointer: boolean;
  /** The zero value is not stored. */
  readonly isOmitted: boolean;
  readonly isQuantity?: boolean;
  /** Kubernetes rejects `""`, which Troupe accepts. */
  readonly needsText?: boolean;
  /** The rules for the fields of a struct, or of the structs in a list. */
  readonly fields: Rules | undefined;
}

type Rules = ReadonlyMap<string, Rule>;

/** Pointers to a name, in which Kubernetes rejects `""`. */
const CLASS_NAMES = ['runtimeClassName', 'ingressClassName'];

const compiled = new WeakMap<AnyShape, Rules>();

/** Removes, in place, the zero values that Kubernetes does not store. */
export function dropZeroValues(decoded: unknown, type: GoType): void {
  drop(decoded, rulesOf(type));
}

/** A copy that is equal for all values that Kubernetes treats as equal. */
export function withoutZeroValues<T>(value: T, type: GoType): T {
  return canonical(value, rulesOf(type)) as T;
}

// COMPAT(0.1.0): keeps the zero values of stored objects.
/**
 * Where a field is zero in both objects, gives `decoded` the representation that `stored` has. An update then does not
 * count as a change, alter a template's hash or touch an immutable field, even if Troupe 0.1.0 stored `hostNetwork:
 * false`.
 */
export function keepStoredZeroValues(stored: unknown, decoded: unknown, type: GoType): void {
  restoreStoredZeros(stored, decoded, rulesOf(type));
}

/** The paths at which `value`, which is not decoded, has an empty string that only Kubernetes rejects. */
export function rejectedEmptyStrings(value: unknown, type: GoType): string[] {
  const visit = (part: unknown, rules: Rules, path: string): string[] => {
    if (Array.isArray(part)) return part.flatMap((item, index) => visit(item, rules, `${path}[${index}]`));
    return Object.entries(isPlainObject(part) ? part : {}).flatMap(([name, item]) => {
      const { needsText, fields } = rules.get(name) ?? {};
      if (needsText && item === '') return [child(path, name)];
      return fields ? visit(item, fields, child(path, name)) : [];
    });
  };
  return visit(value, rulesOf(type), '');
}

function drop(value: unknown, rules: Rules): void {
  if (Array.isArray(value)) for (const item of value) drop(item, rules);
  if (!isPlainObject(value)) return;
  for (const name in value) {
    const rule = rules.get(name);
    if (rule?.isOmitted && isZero(value[name], rule)) delete value[name];
    else if (rule?.fields) drop(value[name], rule.fields);
  }
}

function canonical(value: unknown, rules: Rules | undefined): unknown {
  if (rules && Array.isArray(value)) return value.map((item) => canonical(item, rules));
  if (!rules || !isPlainObject(value)) return value;
  const kept = Object.keys(value).filter((name) => !isZero(value[name], rules.get(name)));
  return Object.fromEntries(kept.map((name) => [name, canonical(value[name], rules.get(name)?.fields)]));
}

function restoreStoredZeros(stored: unknown, value: unknown, rules: Rules): void {
  if (Array.isArray(stored) && Array.isArray(value)) {
    value.forEach((item, index) => {
      if ((stored[index]?.name ?? '') === (item.name ?? '')) restoreStoredZeros(stored[index], item, rules);
    });
  }
  if (!isPlainObject(stored) || !isPlainObject(value)) return;
  for (const [name, rule] of rules) {
    if (stored[name] === value[name]) continue;
    if (!isZero(stored[name], rule) || !isZero(value[name], rule)) {
      if (rule.fields) restoreStoredZeros(stored[name], value[name], rule.fields);
    } else if (stored[name] === undefined) delete value[name];
    else value[name] = stored[name];
  }
}

function isZero(value: unknown, rule: Rule | undefined): boolean {
  if (value === undefined || value === null) return true;
  if (!rule || rule.isPointer) return false;
  if (Array.isArray(value)) return value.length === 0;
  if (!isPlainObject(value)) return !value || (value === '0' && rule.isQuantity === true);
  for (const name in value) if (!isZero(value[name], rule.fields?.get(name))) return false;
  return true;
}

function rulesOf({ apiVersion, kind, codec }: GoType): Rules {
  let rules = compiled.get(codec);
  if (!rules) {
    const all = new Map(compile(codec, kind, messagesOf(apiVersion)));
    all.delete('status');
    rules = all;
    compiled.set(codec, rules);
  }
  return rules;
}

function compile(shape: AnyShape, message: string, messages: Messages | undefined): Rules | undefined {
  if (shape instanceof ListShape) return compile(shape.items, message, messages);
  if (!(shape instanceof StructShape) || !messages?.has(message)) return undefined;
  const cached = compiled.get(shape);
  if (cached) return cached;
  const rules = new Map<string, Rule>();
  for (const { name, type, many, isPointer, keepsEmpty } of fieldsOf(message, messages)) {
    const field = shape.optional[name] ?? shape.required[name];
    if (!field) continue;
    if (field instanceof ScalarShape && field.values && name in shape.optional) {
      // COMPAT(0.1.0): accepts an empty string for an optional enum.
      // Kubernetes rejects "" in a pointer to an enum. Troupe 0.1.0 accepted it, so it means absence.
      const needsText = isPointer && message !== 'HostPathVolumeSource';
      rules.set(name, { isPointer: false, isOmitted: true, needsText, fields: undefined });
      continue;
    }
    // Go writes a struct even when it is empty.
    const isOmitted = !keepsEmpty && name in shape.optional && (many !== undefined || !messages.has(type));
    rules.set(name, {
      isPointer,
      isOmitted,
      needsText: CLASS_NAMES.includes(name),
      isQuantity: type === 'Quantity',
      fields: compile(field, type, messages),
    });
  }
  compiled.set(shape, rules);
  return rules;
}

function fieldsOf(message: string, messages: Messages): Field[] {
  return [...messages.get(message)!.values()].flatMap((field) =>
    field.name === '*' ? fieldsOf(field.type, messages) : [field],
  );
}

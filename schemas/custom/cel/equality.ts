// Equality and order of CEL values. A list of type set or map equals a list with the same items in any order.
import type { CelList, CelMap, CelValue } from '@bufbuild/cel';
import { charge, VALUE_COST } from '../budget.ts';
import { libraries } from '../libraries.ts';
import { contentOf, optional } from './opaque.ts';

/** The key fields of each list of type map. A set has none. */
const keyFields = new WeakMap<CelList, readonly string[]>();

export function unorderedList(items: readonly unknown[], keys: readonly string[] = []): CelList {
  const list = libraries().cel.celList(items as CelValue[]);
  keyFields.set(list, keys);
  return list;
}

/** `+` of a set is the union. For a list of type map, an item on the right replaces the one with its key. */
export function mergedList(left: CelList, right: CelList): CelList | undefined {
  const keys = keyFields.get(left);
  if (!keys) return undefined;
  const identityOf = (item: CelValue) =>
    keys.map((key) => keyOf((item as CelMap).get(key) ?? null)).join() || keyOf(item);
  return unorderedList(
    [...new Map([...left, ...right].map((item) => [identityOf(item), item])).values()],
    keys,
  );
}

const sum = (values: Iterable<CelValue>) => [...values].map(keyOf).sort().join();

/** A string that is the same for equal values. */
export function keyOf(value: CelValue): string {
  const key = unchargedKeyOf(value);
  charge(VALUE_COST + key.length / 2);
  return key;
}

function unchargedKeyOf(value: CelValue): string {
  if (typeof value === 'string') return `${value.length}"${value}`;
  if (typeof value === 'number' && Number.isInteger(value)) return String(BigInt(value));
  if (typeof value !== 'object' || value === null) return String(value);
  const { isCelList, isCelMap, isCelUint, isCelType } = libraries().cel;
  if (isCelUint(value)) return String(value.value);
  if (isCelList(value)) return `[${keyFields.has(value) ? sum(value) : [...value].map(keyOf)}]`;
  if (isCelMap(value)) return `{${[...value].map(([key, item]) => `${keyOf(key)}:${keyOf(item)}`).sort()}}`;
  if (isCelType(value)) return `type(${value.name})`;
  if (value instanceof Uint8Array) return `bytes(${Buffer.from(value).toString('hex')})`;
  const held = optional.is(value) ? optional.read(value) : undefined;
  if (held !== undefined) return `optional(${keyOf(held)})`;
  return `${value.desc.typeName}(${keyOf(contentOf(value)?.key ?? nanosOf(value))})`;
}

/** The left operand decides whether the order of a list matters, as in Kubernetes. */
export function equals(left: CelValue, right: CelValue | undefined): boolean {
  if (right === undefined) return false;
  if (typeof left !== 'object' && typeof left === typeof right) return left === right;
  const { isCelList, isCelMap } = libraries().cel;
  if (isCelList(left)) {
    if (!isCelList(right) || left.size !== right.size) return false;
    if (keyFields.has(left)) return sum(left) === sum(right);
    return [...left].every((item, at) => equals(item, right.get(at)));
  }
  if (isCelMap(left)) {
    if (!isCelMap(right) || left.size !== right.size) return false;
    return [...left].every(([key, item]) => equals(item, right.get(key)));
  }
  if (isCelList(right) || isCelMap(right) || typeof left === 'string' || typeof right === 'string')
    return false;
  return keyOf(left) === keyOf(right);
}

/** A duration or a timestamp. */
export interface CelTime {
  readonly message: { readonly seconds: bigint; readonly nanos: number };
}

/** Of a duration or a timestamp. */
export function nanosOf(value: unknown): bigint {
  const { seconds, nanos } = (value as CelTime).message;
  return seconds * 1_000_000_000n + BigInt(nanos);
}

export const order = <T>(left: T, right: T): number => (left < right ? -1 : left > right ? 1 : 0);

/** Values that JavaScript's `<` orders as CEL orders the items. Throws unless all the items are comparable. */
export function ranksOf(items: readonly CelValue[]): unknown[] {
  const { celType, isCelUint } = libraries().cel;
  const kinds = new Set(items.map((item) => celType(item).name.replace(/^u?int$/, 'double')));
  if (kinds.size > 1) throw new Error('list elements must have the same type');
  return items.map((item) => {
    if (typeof item !== 'object') return item;
    if (isCelUint(item)) return item.value;
    if (item instanceof Uint8Array) return Buffer.from(item).toString('latin1');
    if (/Duration|Timestamp/.test(celType(item).name)) return nanosOf(item);
    throw new Error('list elements must be comparable');
  });
}

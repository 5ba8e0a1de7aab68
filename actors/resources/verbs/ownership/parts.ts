// The structure of objects for server-side apply. A value is split into parts with stable names: a list item is
// identified by its keys, not by its index. An atomic value has no parts.

import { isPlainObject, sameJson } from '../../../../schemas/json.ts';
import type { Description } from '../../../../schemas/meta.ts';

/**
 * A child of a value, named as in `fieldsV1`: `f:image` in an object, `k:{"name":"web"}` or `v:"x"` in a list.
 */
interface Part {
  readonly name: string;
  readonly value: unknown;
  readonly schema: Description | undefined;
  /** True for list items and map entries: a manager that sets a field inside one also owns the item itself. */
  readonly isOwnedAsItem: boolean;
}

/** Maps each path to its value. A field that has children has the value `PRESENT`. */
export type FieldMap = ReadonlyMap<string, unknown>;

export const PRESENT = Symbol('present');

/** `FieldsV1`: a tree of names. `.` marks a field that has parts and is itself owned. */
export type FieldTree = { [name: string]: FieldTree };

/** Separates the names in a path. No field name contains it. */
export const PATH_SEPARATOR = '\0';

/** `withParents` adds the fields that only hold other fields. */
export function flattenFields(
  value: unknown,
  schema: Description | undefined,
  withParents = false,
): FieldMap {
  const fields = new Map<string, unknown>();
  const add = (inner: unknown, of: Description | undefined, path: string) => {
    const parts = partsOf(inner, of);
    if (parts === undefined) fields.set(path, inner);
    for (const part of parts ?? []) {
      const at = childPath(path, part.name);
      add(part.value, part.schema, at);
      const isEmpty = isPlainObject(part.value) && Object.keys(part.value).length === 0;
      if ((withParents || part.isOwnedAsItem || isEmpty) && !fields.has(at)) fields.set(at, PRESENT);
    }
  };
  add(value, schema, '');
  fields.delete('');
  return fields;
}

/** Equal fields have equal paths and values, so the results differ in the same paths as the arguments. */
export function withoutEqualFields(
  left: unknown,
  right: unknown,
  schema: Description | undefined,
): unknown[] {
  if (!isPlainObject(left) || !isPlainObject(right) || schema?.mapType === 'atomic') return [left, right];
  const [old, fresh] = [{ ...left }, { ...right }];
  for (const key of Object.keys(left)) {
    if (!Object.hasOwn(right, key)) continue;
    const isEqual = left[key] === right[key] || sameJson(left[key], right[key]);
    [old[key], fresh[key]] = isEqual ? [] : withoutEqualFields(left[key], right[key], fieldOf(schema, key));
  }
  return [old, fresh];
}

/** The fields that a create sets. Structs such as `spec` exist in an empty object too, so they are not marked. */
export function createdTree(value: unknown, schema: Description | undefined): FieldTree {
  const walk = (parts: readonly Part[], isNew: boolean): FieldTree => {
    const tree: FieldTree = isNew && parts.length > 0 ? { '.': {} } : {};
    for (const part of parts) {
      const inner = partsOf(part.value, part.schema);
      if (inner?.length === 0 && !isNew && part.name === 'f:metadata') continue;
      tree[part.name] = inner ? walk(inner, isNew || part.schema?.type !== 'object') : {};
    }
    return tree;
  };
  return walk(partsOf(value, schema) ?? [], false);
}

/** Merges the applied value into the live value. */
export function mergeApplied(live: unknown, applied: unknown, schema: Description | undefined): unknown {
  const [old, given] = [partsOf(live, schema), partsOf(applied, schema)];
  if (!old || !given || Array.isArray(live) !== Array.isArray(applied)) return applied;
  const before = new Map(old.map((part) => [part.name, part.value]));
  const parts = given.map((part) => ({
    ...part,
    value: mergeApplied(before.get(part.name), part.value, part.schema),
  }));
  return fromParts(live, mergeOrder(old, parts));
}

/** Orders parts as Kubernetes does: applied parts in their own order, and live-only parts near their old position. */
function mergeOrder(old: readonly Part[], given: readonly Part[]): readonly Part[] {
  if (old.length === given.length && old.every(({ name }, at) => name === given[at]!.name)) return given;
  const oldNames = new Set(old.map(({ name }) => name));
  const names = new Set(given.map(({ name }) => name));
  const shared = given.filter(({ name }) => oldNames.has(name)).map(({ name }) => name);
  const done = new Set<string>();
  const result: Part[] = [];
  let [left, right, nextShared] = [0, 0, 0];
  while (left < old.length || right < given.length) {
    const [livePart, appliedPart] = [old[left], given[right]];
    const isCommon = livePart !== undefined && names.has(livePart.name);
    if (livePart && !isCommon) {
      result.push(livePart);
      left += 1;
      continue;
    }
    if (
      livePart &&
      appliedPart &&
      livePart.name !== appliedPart.name &&
      nextShared < shared.length &&
      livePart.name !== shared[nextShared]
    ) {
      left += 1;
      continue;
    }
    if (livePart && (livePart.name === appliedPart?.name || done.has(livePart.name))) left += 1;
    if (!appliedPart) continue;
    result.push(appliedPart);
    done.add(appliedPart.name);
    right += 1;
    if (appliedPart.name === shared[nextShared]) nextShared += 1;
  }
  return result;
}

/**
 * Removes the released paths from a value. A released list, map or `metadata` keeps the entries that Troupe added, and
 * is removed only when it is empty. Any other struct is removed with its defaults, unless `keepsStructs` is set.
 */
export function removeReleased(
  value: unknown,
  schema: Description | undefined,
  released: ReadonlySet<string>,
  keepsStructs: boolean,
  path = '',
): unknown {
  const parts = partsOf(value, schema);
  if (parts === undefined) return value;
  const kept: Pick<Part, 'name' | 'value'>[] = [];
  for (const { name, value: inner, schema: of, isOwnedAsItem } of parts) {
    const at = released.size > 0 ? childPath(path, name) : '';
    const rest = removeReleased(inner, of, released, keepsStructs, at);
    const isRemovedWhole = isOwnedAsItem || (!keepsStructs && of?.type === 'object' && name !== 'f:metadata');
    if (!released.has(at) || (!isRemovedWhole && partsOf(rest, of)?.length)) kept.push({ name, value: rest });
  }
  return fromParts(value, kept);
}

const childPath = (path: string, name: string) => (path === '' ? name : `${path}${PATH_SEPARATOR}${name}`);

function fromParts(like: unknown, parts: readonly Pick<Part, 'name' | 'value'>[]): unknown {
  if (Array.isArray(like)) return parts.map(({ value }) => value);
  return Object.fromEntries(parts.map(({ name, value }) => [name.slice('f:'.length), value]));
}

/** Undefined for an atomic value. */
function partsOf(value: unknown, schema: Description | undefined): Part[] | undefined {
  if (Array.isArray(value)) return itemsOf(value, schema);
  if (!isPlainObject(value) || schema?.mapType === 'atomic') return undefined;
  const isMap = schema?.type === 'map';
  const parts: Part[] = [];
  for (const key of Object.keys(value)) {
    const inner = value[key];
    if (inner === undefined) continue;
    // A scalar is atomic, whatever its schema is.
    const field = typeof inner === 'object' ? fieldOf(schema, key) : undefined;
    if (inner === null && !keepsNull(field, schema)) continue;
    parts.push({ name: `f:${key}`, value: inner, schema: field, isOwnedAsItem: isMap });
  }
  return parts;
}

function fieldOf(schema: Description | undefined, key: string): Description | undefined {
  if (schema?.type === 'map') return schema.items;
  return schema?.fields && Object.hasOwn(schema.fields, key) ? schema.fields[key] : undefined;
}

/** Null is a value in a nullable field and inside free-form data. Elsewhere it means that the field is absent. */
function keepsNull(field: Description | undefined, parent: Description | undefined): boolean {
  if (field) return field.nullable === true;
  return parent === undefined || parent.type === 'any' || parent.keepsUnknown === true;
}

function itemsOf(list: readonly unknown[], schema: Description | undefined): Part[] | undefined {
  const { listType, items, mergeKey } = schema ?? {};
  if (listType === 'set') {
    return list.map((value) => ({
      name: `v:${JSON.stringify(value)}`,
      value,
      schema: items,
      isOwnedAsItem: true,
    }));
  }
  const keys = schema?.listMapKeys ?? (mergeKey === undefined ? [] : [mergeKey]);
  if (listType !== 'map' || keys.length === 0) return undefined;
  const sorted = keys.toSorted();
  return list.map((value) => {
    const known = sorted.map((key) => {
      const given = isPlainObject(value) ? value[key] : undefined;
      return [key, given ?? items?.fields?.[key]?.default ?? ''];
    });
    return {
      name: `k:${JSON.stringify(Object.fromEntries(known))}`,
      value,
      schema: items,
      isOwnedAsItem: true,
    };
  });
}

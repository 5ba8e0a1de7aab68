// Reads and writes `metadata.managedFields`, which records the manager of each field. Kubernetes' `FieldsV1` format is
// a tree of field names, in which `.` marks a field that has children and is itself owned.

import { isPlainObject, sameJson } from '../../../../schemas/json.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import { type FieldTree, PATH_SEPARATOR } from './parts.ts';

export interface FieldOwner {
  readonly manager: string;
  /** `Apply` declares the full intent, so omitted fields are removed. `Update` only records changed fields. */
  readonly operation: 'Apply' | 'Update';
  readonly apiVersion: string;
  readonly subresource?: string;
  readonly time?: string;
  /** Field paths, in the format of the keys of `FieldMap`. */
  readonly paths: ReadonlySet<string>;
}

export type ManagedFields = KubeObject['metadata']['managedFields'];

type Entry = NonNullable<ManagedFields>[number];

export function parseManagedFields({ metadata, apiVersion }: KubeObject): FieldOwner[] {
  return (metadata.managedFields ?? []).map((entry) => parseEntry(entry, apiVersion));
}

/** `apiVersion` is the object's. */
export function parseEntry(entry: Entry, apiVersion: string): FieldOwner {
  const { manager = '', operation, time, subresource } = entry as Partial<FieldOwner>;
  return {
    manager,
    operation: operation === 'Apply' ? 'Apply' : 'Update',
    apiVersion: (entry.apiVersion as string | undefined) ?? apiVersion,
    ...(subresource && { subresource }),
    ...(time && { time }),
    paths: addPaths(new Set(), entry.fieldsV1, ''),
  };
}

/** True if the entry's tree has the field with these names. It then owns that field, or one inside it. */
export function hasField({ fieldsV1 }: Entry, names: readonly string[]): boolean {
  let tree = fieldsV1 as FieldTree | undefined;
  for (const name of names) tree = tree?.[name];
  return tree !== undefined;
}

/** Omits managers that own no fields. */
export function toManagedFields(owners: readonly FieldOwner[]): ManagedFields {
  const entries = owners
    .filter(({ paths }) => paths.size > 0)
    .map(({ paths, ...entry }) => ({ ...entry, fieldsType: 'FieldsV1', fieldsV1: treeOf(paths) }));
  return entries.length > 0 ? entries : undefined;
}

export function withManagedFields(object: KubeObject, managedFields: ManagedFields): KubeObject {
  if (object.metadata.managedFields === managedFields) return object;
  if (managedFields) return { ...object, metadata: Object.assign({}, object.metadata, { managedFields }) };
  const { managedFields: _removed, ...metadata } = object.metadata;
  return Object.assign({}, object, { metadata });
}

/** True if the objects differ at most in the times and order of their `managedFields`. Such a write is not stored. */
export function isUnchanged(before: KubeObject, after: KubeObject): boolean {
  const comparable = (object: KubeObject) =>
    parseManagedFields(object)
      .map(({ manager, operation, subresource, paths }) =>
        JSON.stringify([manager, operation, subresource, [...paths].sort()]),
      )
      .sort();
  if (!sameJson(before, withManagedFields(after, before.metadata.managedFields))) return false;
  const untimed = ({ metadata }: KubeObject) =>
    metadata.managedFields?.map((one) => ({ ...one, time: undefined }));
  return sameJson(untimed(before), untimed(after)) || sameJson(comparable(before), comparable(after));
}

function addPaths(paths: Set<string>, tree: unknown, path: string): Set<string> {
  if (!isPlainObject(tree)) return paths;
  const names = Object.keys(tree);
  if (names.length === 0 && path !== '') paths.add(path);
  for (const name of names) {
    if (name === '.') paths.add(path);
    else addPaths(paths, tree[name], path === '' ? name : `${path}${PATH_SEPARATOR}${name}`);
  }
  return paths;
}

function treeOf(paths: ReadonlySet<string>): FieldTree {
  const root: FieldTree = Object.create(null);
  const ends = new Set<FieldTree>();
  for (const path of [...paths].sort()) {
    let at = root;
    for (const name of path.split(PATH_SEPARATOR)) {
      if (ends.has(at)) at['.'] = {};
      at[name] ??= Object.create(null) as FieldTree;
      at = at[name];
    }
    ends.add(at);
  }
  return root;
}

/** Formats a path for messages, such as `.spec.containers[name="web"].image`. */
export function formatFieldPath(path: string): string {
  return path
    .split(PATH_SEPARATOR)
    .map((name) => {
      const text = name.slice(2);
      if (name.startsWith('f:')) return `.${text}`;
      if (name.startsWith('v:')) return `[=${text}]`;
      const keys = Object.entries(JSON.parse(text) as object);
      return `[${keys.map(([key, value]) => `${key}=${JSON.stringify(value)}`).join(',')}]`;
    })
    .join('');
}

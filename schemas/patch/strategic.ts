// Kubernetes' strategic merge patch. It works like a merge patch, but lists whose items have a key are merged item by
// item. kubectl sends it for `apply` of an existing object, `edit`, `set`, `rollout`, `taint` and `cordon`. The
// annotations of a list's codec (`mergeKey`, `listType`, `patchStrategy`) define how it merges. Directives appear among
// the fields:
//
//   $patch: replace | delete | merge             applies to the object that contains it
//   $retainKeys: [name, emptyDir]                removes all other fields of this object
//   $setElementOrder/containers: [{name: a}, …]  sets the order of the list
//   $deleteFromPrimitiveList/finalizers: [a]     removes values from a list of primitives
import { TroupeError } from '../errors.ts';
import { isPlainObject } from '../json.ts';
import { kindOf } from '../kind-table.ts';
import type { Description } from '../meta.ts';
import type { KubeObject } from '../object.ts';
import { type Item, keyOf, mergeListPatch } from './lists.ts';
import { descriptionOf, strategyOf } from './strategy.ts';

type Json = Record<string, unknown>;

const ORDER = '$setElementOrder/';
const DELETE_FROM_LIST = '$deleteFromPrimitiveList/';
const DIRECTIVE = /^\$(patch$|retainKeys$|setElementOrder\/|deleteFromPrimitiveList\/)/;

/** Returns a patched copy of the object. Errors: `BAD_REQUEST`, naming the field. */
export function strategicPatch(current: KubeObject, patch: Json): unknown {
  const kind = kindOf(current);
  return mergedObject(current, patch, kind && descriptionOf(kind), '');
}

function mergedObject(current: Json, patch: Json, description: Description | undefined, path: string): Json {
  if (patch.$patch === 'delete') return {};
  if (patch.$patch === 'replace') return plain(patch) as Json;
  checkDirective(patch, path);
  const values = new Map(Object.entries(retained(current, patch, path)));
  for (const name of fieldsOf(patch)) {
    const value = mergedField(
      values.get(name),
      patch,
      name,
      description,
      path === '' ? name : `${path}.${name}`,
    );
    if (value === undefined) values.delete(name);
    else values.set(name, value);
  }
  return Object.fromEntries(values);
}

/** The fields that the patch affects, including lists for which it has only an order or delete directive. */
function fieldsOf(patch: Json): Set<string> {
  const names = Object.keys(patch).map((key) => {
    const isOfList = key.startsWith(ORDER) || key.startsWith(DELETE_FROM_LIST);
    return isOfList ? key.slice(key.indexOf('/') + 1) : DIRECTIVE.test(key) ? undefined : key;
  });
  return new Set(names.filter((name) => name !== undefined));
}

function mergedField(
  current: unknown,
  patch: Json,
  name: string,
  description: Description | undefined,
  path: string,
): unknown {
  const given = patch[name];
  const order = listIn(patch, `${ORDER}${name}`, path);
  const deletions = listIn(patch, `${DELETE_FROM_LIST}${name}`, path);
  if (given === null) return undefined;
  const field = description?.fields?.[name] ?? (description?.type === 'map' ? description.items : undefined);
  const { merges, mergeKey } = strategyOf(field);
  if (order === undefined && deletions === undefined && !Array.isArray(given)) {
    if (!isPlainObject(given) || !isPlainObject(current) || !merges) return plain(given);
    return mergedObject(current, given, field, path);
  }
  if (given !== undefined && !Array.isArray(given)) throw patchError(path, 'is not a list in the patch');
  const old = Array.isArray(current) ? current : undefined;
  if (old === undefined && given === undefined) return current;
  if (!merges && deletions === undefined && given !== undefined) return plain(given);
  const merge = (item: Item, change: Item) =>
    mergedObject(
      item as Json,
      change as Json,
      field?.items,
      `${path}[${String(keyOf(item, mergeKey, path))}]`,
    );
  return mergeListPatch({
    current: old ?? [],
    patchItems: given ?? [],
    order,
    deletedValues: deletions,
    mergeKey,
    path,
    merge,
    plain,
  });
}

function listIn(patch: Json, key: string, path: string): unknown[] | undefined {
  const value = patch[key];
  if (value === undefined || Array.isArray(value)) return value;
  throw patchError(path, `needs a list as the value of ${key.slice(0, key.indexOf('/'))}`);
}

/** The object with only the fields that `$retainKeys` lists. */
function retained(current: Json, patch: Json, path: string): Json {
  const { $retainKeys } = patch;
  if ($retainKeys === undefined) return current;
  if (!Array.isArray($retainKeys)) throw patchError(path, 'needs a list as the value of $retainKeys');
  const keys = new Set($retainKeys);
  const unlisted = [...fieldsOf(patch)].find((name) => patch[name] != null && !keys.has(name));
  if (unlisted !== undefined)
    throw patchError(path, `has the field ${unlisted}, which its $retainKeys does not list`);
  return Object.fromEntries(Object.entries(current).filter(([name]) => keys.has(name)));
}

/** Prepares a new value for storage: removes directives, nulls and items that are marked for deletion. */
function plain(value: unknown): unknown {
  if (Array.isArray(value)) return value.filter((item) => !isOnlyDirective(item)).map(plain);
  if (!isPlainObject(value)) return value;
  if (isDeletion(value)) return undefined;
  const entries = Object.entries(value).filter(([key, inner]) => !DIRECTIVE.test(key) && inner !== null);
  return Object.fromEntries(entries.map(([key, inner]) => [key, plain(inner)]));
}

const isDeletion = (value: unknown) => isPlainObject(value) && value.$patch === 'delete';
/** In a list, `$patch: replace` is a separate item. */
const isOnlyDirective = (item: unknown) =>
  isDeletion(item) || (isPlainObject(item) && item.$patch === 'replace');

function checkDirective({ $patch }: Json, path: string): void {
  if ($patch === undefined || $patch === 'merge') return;
  throw patchError(path, `has an unknown directive: $patch: ${JSON.stringify($patch)}`);
}

function patchError(path: string, reason: string): TroupeError {
  return new TroupeError('BAD_REQUEST', `the patch cannot be applied: ${path || 'the object'} ${reason}`);
}

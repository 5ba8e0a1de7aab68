// Strategic merge patch, Kubernetes' own: like a merge patch, but lists whose items have a key are merged item by item.
// kubectl sends it for `apply` (the second time), `edit`, `set`, `rollout`, `taint` and `cordon`. How a list merges is
// said beside its codec (`mergeKey`, `listType`, `patchStrategy`). Directives stand among the fields:
//
//   $patch: replace | delete | merge             of the object that it stands in
//   $retainKeys: [name, emptyDir]                all other fields of this object go
//   $setElementOrder/containers: [{name: a}, …]  in which order the list is to be
//   $deleteFromPrimitiveList/finalizers: [a]     what leaves a list of single values
import { TroupeError } from '../errors.ts';
import { kindOf } from '../kinds.ts';
import type { Description } from '../meta.ts';
import type { KubeObject } from '../object.ts';
import { isPlainObject } from '../shape.ts';
import { type Item, keyOf, mergedList } from './lists.ts';
import { descriptionOf, strategyOf } from './strategy.ts';

type Json = Record<string, unknown>;

const ORDER = '$setElementOrder/';
const LEAVING = '$deleteFromPrimitiveList/';
const DIRECTIVE = /^\$(patch$|retainKeys$|setElementOrder\/|deleteFromPrimitiveList\/)/;

/** A changed copy of the object. Errors: `BAD_REQUEST`, naming the field. */
export function strategicPatch(current: KubeObject, patch: Json): unknown {
  const kind = kindOf(current);
  return mergedObject(current, patch, kind && descriptionOf(kind), '');
}

function mergedObject(current: Json, patch: Json, about: Description | undefined, path: string): Json {
  if (patch.$patch === 'delete') return {};
  if (patch.$patch === 'replace') return plain(patch) as Json;
  checkDirective(patch, path);
  const values = new Map(Object.entries(retained(current, patch, path)));
  for (const name of fieldsOf(patch)) {
    const value = mergedField(values.get(name), patch, name, about, path === '' ? name : `${path}.${name}`);
    if (value === undefined) values.delete(name);
    else values.set(name, value);
  }
  return Object.fromEntries(values);
}

/** What the patch speaks of: fields, and lists of which it says only the order or what leaves them. */
function fieldsOf(patch: Json): Set<string> {
  const names = Object.keys(patch).map((key) => {
    const isOfList = key.startsWith(ORDER) || key.startsWith(LEAVING);
    return isOfList ? key.slice(key.indexOf('/') + 1) : DIRECTIVE.test(key) ? undefined : key;
  });
  return new Set(names.filter((name) => name !== undefined));
}

function mergedField(
  current: unknown,
  patch: Json,
  name: string,
  about: Description | undefined,
  path: string,
): unknown {
  const given = patch[name];
  const order = listIn(patch, `${ORDER}${name}`, path);
  const leaving = listIn(patch, `${LEAVING}${name}`, path);
  if (given === null) return undefined;
  const field = about?.fields?.[name] ?? (about?.type === 'map' ? about.items : undefined);
  const { merges, mergeKey } = strategyOf(field);
  if (order === undefined && leaving === undefined && !Array.isArray(given)) {
    if (!isPlainObject(given) || !isPlainObject(current) || !merges) return plain(given);
    return mergedObject(current, given, field, path);
  }
  if (given !== undefined && !Array.isArray(given)) throw refusal(path, 'is not a list in the patch');
  const old = Array.isArray(current) ? current : undefined;
  if (old === undefined && given === undefined) return current;
  if (!merges && leaving === undefined && given !== undefined) return plain(given);
  const merge = (item: Item, change: Item) =>
    mergedObject(
      item as Json,
      change as Json,
      field?.items,
      `${path}[${String(keyOf(item, mergeKey, path))}]`,
    );
  return mergedList({ current: old ?? [], given: given ?? [], order, leaving, mergeKey, path, merge, plain });
}

function listIn(patch: Json, key: string, path: string): unknown[] | undefined {
  const value = patch[key];
  if (value === undefined || Array.isArray(value)) return value;
  throw refusal(path, `needs a list as the value of ${key.slice(0, key.indexOf('/'))}`);
}

/** The object without the fields that `$retainKeys` does not name. */
function retained(current: Json, patch: Json, path: string): Json {
  const { $retainKeys } = patch;
  if ($retainKeys === undefined) return current;
  if (!Array.isArray($retainKeys)) throw refusal(path, 'needs a list as the value of $retainKeys');
  const keys = new Set($retainKeys);
  const stray = [...fieldsOf(patch)].find((name) => patch[name] != null && !keys.has(name));
  if (stray !== undefined) throw refusal(path, `has the field ${stray}, which its $retainKeys does not list`);
  return Object.fromEntries(Object.entries(current).filter(([name]) => keys.has(name)));
}

/** A new value as it is stored: without directives, nulls, and what is only there to be deleted. */
function plain(value: unknown): unknown {
  if (Array.isArray(value)) return value.filter((item) => !isOnlyDirective(item)).map(plain);
  if (!isPlainObject(value)) return value;
  if (isLeaving(value)) return undefined;
  const entries = Object.entries(value).filter(([key, inner]) => !DIRECTIVE.test(key) && inner !== null);
  return Object.fromEntries(entries.map(([key, inner]) => [key, plain(inner)]));
}

const isLeaving = (value: unknown) => isPlainObject(value) && value.$patch === 'delete';
/** In a list, `$patch: replace` is an item of its own. */
const isOnlyDirective = (item: unknown) =>
  isLeaving(item) || (isPlainObject(item) && item.$patch === 'replace');

function checkDirective({ $patch }: Json, path: string): void {
  if ($patch === undefined || $patch === 'merge') return;
  throw refusal(path, `has an unknown directive: $patch: ${JSON.stringify($patch)}`);
}

function refusal(path: string, why: string): TroupeError {
  return new TroupeError('BAD_REQUEST', `the patch cannot be applied: ${path || 'the object'} ${why}`);
}

// Reads and edits the fields of objects by their paths, such as `spec.containers[0].image`.
import { segmentsOf } from '../../schemas/manifest.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { labelOf } from '../engine/objects.ts';
import type { Edit } from './findings.ts';

type Holder = Record<string, unknown> | undefined;

export function valueAt(object: unknown, path: string): unknown {
  return segmentsOf(path).reduce((value, segment) => (value as Holder)?.[segment], object);
}

export const listAt = (object: unknown, path: string): unknown[] => [valueAt(object, path) ?? []].flat();

/** The name and value of every field, at any depth. */
export function* fieldsOf(object: unknown): Iterable<[string, unknown]> {
  if (typeof object !== 'object' || object === null) return;
  for (const entry of Object.entries(object)) {
    yield entry;
    yield* fieldsOf(entry[1]);
  }
}

/** Returns a copy. Missing parents are created. */
export function withField<T>(object: T, path: string, value: unknown): T {
  const set = (parent: unknown, [segment, ...rest]: readonly string[]): unknown => {
    if (segment === undefined) return value;
    const child = set((parent as Holder)?.[segment], rest);
    if (Array.isArray(parent)) return Object.assign([...parent], { [segment]: child });
    const { [segment]: _, ...others } = (parent as Holder) ?? {};
    return child === undefined ? others : { ...(parent as Holder), [segment]: child };
  };
  return set(object, segmentsOf(path)) as T;
}

export function withEdits(objects: readonly KubeObject[], edits: readonly Edit[]): KubeObject[] {
  const byLabel = new Map<string, KubeObject | undefined>(objects.map((object) => [labelOf(object), object]));
  for (const { object, path, value } of edits)
    byLabel.set(object, withField(byLabel.get(object), path, value));
  return [...byLabel.values()].filter((object) => object !== undefined);
}

/** Like `withEdits`, for a list in which a hook can occur several times. It adds no object. */
export function withFieldEdits(objects: readonly KubeObject[], edits: readonly Edit[]): KubeObject[] {
  return objects.flatMap((object) =>
    withEdits(
      [object],
      edits.filter((edit) => edit.object === labelOf(object)),
    ),
  );
}

export function editText({ object, path, value }: Edit): string {
  if (path === '') return value === undefined ? `remove ${object}` : `add ${JSON.stringify(value)}`;
  return value === undefined
    ? `remove ${path} from ${object}`
    : `set ${path} of ${object} to ${JSON.stringify(value)}`;
}

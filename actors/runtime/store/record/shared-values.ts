// Format 5 of a user's record stores a large value once. The object stays whole. A part of the context, or of a child's
// input or context, that repeats an earlier value is null, and `shared` says where that value is:
//
//   "shared": [[["actor", "context"], ["object", "status", "context"]]]
//
// With a count as the third item, only that many items at the start of an array are shared. With tags, the value
// is in its plain form there, as a status shows a Date. An input can also be in a page (input-pages.ts). Pure.

import { removeMarkers, withMarkers } from '../../../../migrations/records/format-markers.ts';

/** Limits what a reader fills in, so a larger record keeps format 4. */
export const MAX_RESTORED_BYTES = 4 * 1024 * 1024;

type Fields = Record<string, unknown>;
type Path = readonly string[];
type Reference = readonly [to: Path, from: Path, countOrTags?: number | Tags];

/** Each of these parts of a value is `{ ...tag, value }`. Parts are numbered from 0, as they start in its JSON. */
export type Tags = readonly (readonly [tag: Fields, parts: readonly number[]])[];

export interface LargeInput {
  readonly path: Path;
  readonly value: unknown;
  /** It repeats other parts of the record, so a page would save nothing. */
  readonly isShared: boolean;
  /** Stands for the value, so that a commit need not encode it. `bytes` is at least the size of its JSON. */
  readonly summary?: { readonly digest: string; readonly bytes: number };
}

export interface InputPage {
  /** Of the actor's key and the input. */
  readonly digest: string;
  /** The last revision of the record before it named the page. */
  readonly base: number;
  readonly paths: readonly Path[];
}

export interface SharedForm {
  readonly actor: Fields;
  readonly shared: readonly Reference[];
}

const NO_PAGES: readonly InputPage[] = [];

/** The pages that a decoded record needs to be whole. */
export function inputPagesOf({ actor }: { readonly actor: object }): readonly InputPage[] {
  return (actor as { readonly inputs?: readonly InputPage[] }).inputs ?? NO_PAGES;
}

export function withoutInputs<Whole extends object>(record: Whole, pages: readonly InputPage[]): Whole {
  const paths = pages.flatMap((page) => page.paths);
  return paths.reduce(
    (rest, path) => withValueAt(rest, path, null),
    withValueAt(record, ['actor', 'inputs'], pages),
  );
}

/** Copies only the objects on the path. */
export function withValueAt<T>(fields: T, [key, ...rest]: Path, value: unknown): T {
  return key === undefined
    ? (value as T)
    : { ...fields, [key]: withValueAt((fields as Fields)[key], rest, value) };
}

export function sharedText(objectJson: string, form: SharedForm): string {
  const rest = { actor: withMarkers(form.actor, sharesContext(form)), shared: form.shared };
  return `{"object":${objectJson},${JSON.stringify(rest).slice(1)}`;
}

function sharesContext({ shared }: SharedForm): boolean {
  return shared.some(([to]) => to[1] === 'context');
}

/** Fills in copies of the shared values, in place. Throws if a reference leads nowhere. */
export function restoreShared(stored: SharedForm): void {
  const at = (path: Path): unknown =>
    path.reduce<unknown>((inner, key) => {
      if (inner && typeof inner === 'object' && Object.hasOwn(inner, key)) return (inner as Fields)[key];
      throw new Error(`it has no ${path.join('.')}`);
    }, stored);
  let roomBytes = MAX_RESTORED_BYTES;
  for (const [to, from, how] of stored.shared) {
    const [count, tags] = typeof how === 'number' ? [how] : [undefined, how];
    const [rest, source] = [at(to), at(from)];
    const text = JSON.stringify(count === undefined ? source : (source as unknown[]).slice(0, count));
    roomBytes -= (tags ?? []).reduce(
      (sum, [tag, parts]) => sum + JSON.stringify(tag).length * parts.length,
      text.length,
    );
    if (to[0] !== 'actor' || roomBytes < 0) throw new Error(`it cannot fill in ${to.join('.')}`);
    const copy = count === undefined ? JSON.parse(text) : JSON.parse(text).concat(rest);
    (at(to.slice(0, -1)) as Fields)[to.at(-1)!] = tags ? withTags(copy, tags) : copy;
  }
  removeMarkers(stored.actor, sharesContext(stored));
}

/** Modifies `plain`. */
function withTags(plain: unknown, tags: Tags): unknown {
  const byPart = new Map(tags.flatMap(([tag, parts]) => parts.map((part) => [part, tag] as const)));
  let part = 0;
  const visit = (value: unknown): unknown => {
    const tag = byPart.get(part++);
    if (value && typeof value === 'object')
      for (const key of Object.keys(value)) (value as Fields)[key] = visit((value as Fields)[key]);
    return tag === undefined ? value : { ...tag, value };
  };
  return visit(plain);
}

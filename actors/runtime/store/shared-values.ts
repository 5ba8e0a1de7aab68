// Format 5 of a user's record stores a large value once. The object stays whole. A part of the context, or of a child's
// input or context, that repeats an earlier value is null, and `shared` says where that value is:
//
//   "shared": [[["actor", "context"], ["object", "status", "context"]]]
//
// With a count as the third item, only that many items at the start of an array are shared. Pure.

import { SHARED_VERSION_OFFSET } from '../../../schemas/custom/releases.ts';
import { sameJson } from '../../../schemas/json.ts';

/** A smaller value saves too little to be worth a format that earlier releases cannot read. */
export const SHARING_LIMITS = { minBytes: 4 * 1024 };
/** These bound the search, which follows every step. */
const MAX_DEPTH = 3;
const MAX_FIELDS = 64;
const MAX_SOURCES = 32;
const MAX_REFERENCES = 16;
/** Limits what a reader fills in, so a larger record keeps format 4. */
export const MAX_RESTORED_BYTES = 4 * 1024 * 1024;

type Fields = Record<string, unknown>;
type Path = readonly string[];
type Reference = readonly [to: Path, from: Path, count?: number];

interface Unshared {
  readonly object: unknown;
  readonly actor: {
    readonly context: unknown;
    readonly version?: number;
    readonly machine?: { readonly actors?: Readonly<Record<string, { input?: unknown; context?: unknown }>> };
  };
}

export interface SharedForm {
  readonly actor: Fields;
  readonly shared: readonly Reference[];
}

const restored = new WeakSet<object>();

/** True if this `actor` was decoded from format 5. */
export function wasShared(actor: object): boolean {
  return restored.has(actor);
}

/** Undefined if the record repeats no large value. */
export function sharedFormOf({ object, actor }: Unshared): SharedForm | undefined {
  const sharing = new Sharing();
  for (const part of ['status', 'spec']) sharing.offer((object as Fields)[part], ['object', part]);
  const context = sharing.without(actor.context, ['actor', 'context']);
  let { machine } = actor;
  if (machine?.actors) sharing.offer(actor.context, ['actor', 'context']);
  for (const [ref, child] of Object.entries(machine?.actors ?? {})) {
    for (const field of ['input', 'context'] as const) {
      const path = ['actor', 'machine', 'actors', ref, field];
      const value = sharing.without(child[field], path);
      sharing.offer(child[field], path);
      if (value === child[field]) continue;
      machine = {
        ...machine,
        actors: { ...machine!.actors, [ref]: { ...machine!.actors![ref], [field]: value } },
      };
    }
  }
  if (sharing.references.length === 0) return undefined;
  // COMPAT(0.4.0): its replicas refuse this version. Its hosts edit any version, but not without a list of `requests`.
  const refusal = { version: (actor.version ?? 1) + SHARED_VERSION_OFFSET, requests: 'format 5' };
  return { actor: { ...actor, context, machine, ...refusal }, shared: sharing.references };
}

/** Fills in copies of the shared values, in place. Throws if a reference leads nowhere. */
export function restoreShared(stored: SharedForm): void {
  const at = (path: Path): unknown =>
    path.reduce<unknown>((inner, key) => {
      if (inner && typeof inner === 'object' && Object.hasOwn(inner, key)) return (inner as Fields)[key];
      throw new Error(`it has no ${path.join('.')}`);
    }, stored);
  let roomBytes = MAX_RESTORED_BYTES;
  for (const [to, from, count] of stored.shared) {
    const [rest, source] = [at(to), at(from)];
    const text = JSON.stringify(count === undefined ? source : (source as unknown[]).slice(0, count));
    roomBytes -= text.length;
    if (to[0] !== 'actor' || roomBytes < 0) throw new Error(`it cannot fill in ${to.join('.')}`);
    (at(to.slice(0, -1)) as Fields)[to.at(-1)!] =
      count === undefined ? JSON.parse(text) : JSON.parse(text).concat(rest);
  }
  const { actor } = stored;
  actor.version = (actor.version as number) - SHARED_VERSION_OFFSET;
  if (actor.version === 1) delete actor.version;
  delete actor.requests;
  restored.add(actor);
}

class Sharing {
  readonly references: Reference[] = [];
  private readonly sources: (readonly [value: unknown, path: Path])[] = [];

  /** Later values may refer to this one and its parts. References are filled in in order, so it can have some. */
  offer(value: unknown, path: Path, depth = 0): void {
    if (this.sources.length >= MAX_SOURCES || !isLarge(value)) return;
    this.sources.push([value, path]);
    if (depth < MAX_DEPTH)
      for (const key of keysOf(value)) this.offer((value as Fields)[key], [...path, key], depth + 1);
  }

  /** Returns the same value if nothing of it is shared. */
  without(value: unknown, path: Path, depth = 0): unknown {
    if (this.sources.length === 0 || this.references.length >= MAX_REFERENCES || !isLarge(value))
      return value;
    const same = this.sources.find(([source]) => isSame(source, value));
    if (same) {
      this.references.push([path, same[1]]);
      return null;
    }
    if (Array.isArray(value)) return this.withoutStart(value, path);
    let rest = value as Fields;
    for (const key of depth < MAX_DEPTH ? keysOf(value) : []) {
      const inner = this.without(rest[key], [...path, key], depth + 1);
      if (inner !== rest[key]) rest = { ...rest, [key]: inner };
    }
    return rest;
  }

  private withoutStart(items: readonly unknown[], path: Path): readonly unknown[] {
    for (const [source, from] of this.sources) {
      if (!Array.isArray(source)) continue;
      let count = 0;
      while (count < Math.min(items.length, source.length) && isSame(items[count], source[count])) count += 1;
      if (!isLarge(items.slice(0, count))) continue;
      this.references.push([path, from, count]);
      return items.slice(count);
    }
    return items;
  }
}

/** The fields that a path can name. An object with very many is a table, whose rows are not searched. */
function keysOf(value: unknown): string[] {
  if (typeof value !== 'object' || Array.isArray(value) || (value as Fields).toJSON) return [];
  const keys = Object.keys(value as Fields);
  return keys.length > MAX_FIELDS ? [] : keys;
}

/** The order of fields counts, since a program can see it. */
function isSame(left: unknown, right: unknown): boolean {
  return left === right || (sameJson(left, right) && JSON.stringify(left) === JSON.stringify(right));
}

/** An estimate, which visits no more of the value than it needs. */
function isLarge(value: unknown): boolean {
  let bytes = 0;
  for (const open = [value]; open.length > 0 && bytes < SHARING_LIMITS.minBytes; ) {
    const one = open.pop();
    if (typeof one === 'string') bytes += one.length + 2;
    else if (typeof one !== 'object' || one === null) bytes += 1;
    else if (Array.isArray(one)) {
      bytes += one.length;
      if (bytes < SHARING_LIMITS.minBytes) open.push(...one);
    } else {
      for (const key in one) {
        bytes += key.length + 4;
        open.push((one as Fields)[key]);
      }
    }
  }
  return bytes >= SHARING_LIMITS.minBytes;
}

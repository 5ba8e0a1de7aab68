// Format 5 of a user's record stores a large value once. The object stays whole. A part of the context, or of a child's
// input or context, that repeats an earlier value is null, and `shared` says where that value is:
//
//   "shared": [[["actor", "context"], ["object", "status", "context"]]]
//
// With a count as the third item, only that many items at the start of an array are shared. Pure.

import { SHARED_VERSION_OFFSET } from '../../../messaging/actor-operations.ts';

/** Limits what a reader fills in, so a larger record keeps format 4. */
export const MAX_RESTORED_BYTES = 4 * 1024 * 1024;

type Fields = Record<string, unknown>;
type Path = readonly string[];
type Reference = readonly [to: Path, from: Path, count?: number];

export interface SharedForm {
  readonly actor: Fields;
  readonly shared: readonly Reference[];
}

const restored = new WeakSet<object>();

/** True if this `actor` was decoded from format 5. */
export function wasShared(actor: object): boolean {
  return restored.has(actor);
}

export function sharedText(objectJson: string, { actor, shared }: SharedForm): string {
  // COMPAT(0.4.0): its replicas refuse this version. Its hosts edit any version, but not without a list of `requests`.
  const refusal = { version: Number(actor.version ?? 1) + SHARED_VERSION_OFFSET, requests: 'format 5' };
  return `{"object":${objectJson},${JSON.stringify({ actor: { ...actor, ...refusal }, shared }).slice(1)}`;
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

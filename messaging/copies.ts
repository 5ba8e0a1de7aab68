// A **copy** is an entry that was stored again, unchanged, so that the start of its bucket can advance. Its **origin**
// is the write that first stored it, and its **position** is its own place in the log. Pure.
//
// An entry of a copy has one of two forms. In the log, `revision` is the position, and `origin` is set. As a version of
// its key, `revision` and `createdAt` are those of the origin, and `copiedTo` is set.
import type { Entry, Origin } from './ports.ts';

export const ORIGIN_HEADER = 'Troupe-Origin';

/** The entry as a version of its key, which no copy changes. */
export function asVersion(entry: Entry): Entry {
  if (!entry.origin) return entry;
  const { origin, ...rest } = entry;
  return { ...rest, ...origin, copiedTo: entry.revision };
}

/** For either form. */
export function positionOf({ revision, copiedTo }: Pick<Entry, 'revision' | 'copiedTo'>): number {
  return copiedTo ?? revision;
}

/** Takes the entries of one key, oldest first. Each version appears once, at its last position. */
export function versionsOf(entries: readonly Entry[]): Entry[] {
  return entries.map(asVersion).filter(({ revision }, at, all) => revision !== all[at + 1]?.revision);
}

export function encodeOrigin({ revision, createdAt }: Origin): string {
  return `${revision} ${Math.floor(createdAt)}`;
}

/** Ignores a header that is malformed or names no earlier write, as after a tool has renumbered the stream. */
export function withOrigin(entry: Entry, header: string): Entry {
  const [, revision, createdAt] = /^([1-9]\d{0,15}) (\d{1,15})$/.exec(header) ?? [];
  const origin = { revision: Number(revision), createdAt: Number(createdAt) };
  return origin.revision < entry.revision ? { ...entry, origin } : entry;
}

// The entries of the index: one plain record for each term of an actor. Pure.
import type { Entry } from '../../../../messaging/ports.ts';
import { plainRecord } from '../record/plain-records.ts';
import { encodeRecord, type OwnObject, recordIn } from '../record/record.ts';

export interface IndexEntry {
  /** Not later than the time of the term in the actor's record. */
  readonly at: number;
  /** When `at` was set, by the same clock. */
  readonly storedAt?: number;
  readonly revision: number;
}

/** An entry that is due is worth a write only if its term is further away than this. */
export const POSTPONED_MS = 60_000;

const PREFIX = 'index-';
const ENTRY_KEY = /^index-([A-Za-z0-9-]{1,64})\._\.([\w-]+)=2F([\w-]+)=2F([^.]+)$/;

/** The term is in the first token, because every release takes the second token of a key for a namespace. */
export function entryKey(term: string, actorKey: string): string {
  return `${PREFIX}${term}._.${actorKey.replaceAll('.', '=2F')}`;
}

export function entryFilter(term: string): string {
  return entryKey(term, '*');
}

/** Undefined for any other key. */
export function parseEntryKey(key: string): { readonly term: string; readonly actorKey: string } | undefined {
  const match = key.startsWith(PREFIX) && ENTRY_KEY.exec(key);
  return match ? { term: match[1]!, actorKey: match.slice(2).join('.') } : undefined;
}

export function isIndexEntry(key: string): boolean {
  return parseEntryKey(key) !== undefined;
}

export function encodeEntry(at: number, storedAt: number | undefined): Uint8Array {
  const spec = { at, storedAt: at > 0 ? storedAt : undefined };
  return encodeRecord(
    plainRecord({ apiVersion: 'troupe.dev/v1', kind: 'Term', metadata: { name: '' }, spec }),
  );
}

/** Undefined for a deletion. A malformed entry is due at once. */
export function decodeEntry(entry: Entry | undefined): IndexEntry | undefined {
  if (entry?.operation !== 'put') return undefined;
  const { at, storedAt } = (recordIn(entry)?.object as OwnObject | undefined)?.spec ?? {};
  return { at: Number(at) || 0, storedAt: Number(storedAt) || undefined, revision: entry.revision };
}

/** `stale` is later than its term. An early entry is no fault, since the record decides. */
export type EntryFault = 'missing' | 'stale' | 'damaged' | 'orphaned';

/** How a stored entry differs from the term with the time `termAt`, which is undefined if the actor lacks the term. */
export function faultOf(entry: Entry | undefined, termAt: number | undefined): EntryFault | undefined {
  if (entry?.operation !== 'put') return termAt === undefined ? undefined : 'missing';
  if (termAt === undefined) return 'orphaned';
  const at = (recordIn(entry)?.object as OwnObject | undefined)?.spec?.at;
  if (typeof at !== 'number') return 'damaged';
  return at > termAt ? 'stale' : undefined;
}

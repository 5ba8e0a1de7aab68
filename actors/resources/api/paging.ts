// Pages of a list. A continue token names the last key and the revision of the first page, so any host can serve the
// next page from the same snapshot. A host selects and sorts once per list and caches the keys; a page then costs only
// its own objects. The cache holds no values, and a miss only costs time.

import { TroupeError } from '../../../schemas/errors.ts';
import { listKindOf } from '../../../schemas/kind.ts';
import type { View, ViewEntry } from '../../runtime/index.ts';
import type { Snapshot } from '../history/view-history.ts';
import { shownEntry } from '../upgrades/shown-records.ts';
import { encodeItems, ITEM_BYTES, type ItemOptions } from './list-items.ts';
import type { ListCriteria } from './listing.ts';
import { selectEntries } from './selection.ts';

const CACHE_BYTES = 32 * 1024 * 1024;
const CACHED_LISTS = 256;
/** As in Kubernetes, an outdated snapshot is served for this long. */
export const SNAPSHOT_MS = 300_000;
/** The fraction of a message that list items may fill. The rest is for the envelope. */
const LIST_SHARE = 0.9;
/** Larger pages would block the host for too long. */
const PAGE_BYTES = 1_048_576;

/** Follows the plural in the token of a list from the store. No key contains it. */
export const STORE_POSITION = '@';

export function pageBytes(bus: { readonly maxPayloadBytes: number }): number {
  return Math.min(PAGE_BYTES, bus.maxPayloadBytes) * LIST_SHARE;
}

export interface ListPosition {
  /** The last key of the previous page, or its last revision in a list from the store. */
  readonly after: string;
  /** Absent in a token that continues in the current state. */
  readonly revision: number | undefined;
}

export interface PageRequest extends ItemOptions {
  readonly criteria: ListCriteria;
  readonly after: string | undefined;
  /** The maximum number of items; 0 for as many as fit. */
  readonly limit: number;
  /** Monotonic. */
  readonly nowMs: number;
}

/** The sorted keys of recent lists, least recently used first. */
type KeyCache = Map<
  string,
  { readonly keys: readonly string[]; readonly bytes: number; outdatedAt?: number }
>;

export class Pager {
  private readonly caches = new WeakMap<View, KeyCache>();

  /**
   * A Kubernetes List, with `metadata.continue` unless this is the last page. Keys are cached only while the view is in
   * sync with the store. Errors: `GONE`.
   */
  async page(snapshot: Snapshot, request: PageRequest): Promise<unknown> {
    const { criteria, after, nowMs } = request;
    const { view, kind, revision } = snapshot;
    const cache: KeyCache = this.caches.get(view) ?? new Map();
    this.caches.set(view, cache);
    const id = `${kind.plural} ${revision} ${criteria.id}`;
    const cached = cache.get(id);
    if (cached && after !== undefined && revision < view.revision) {
      cached.outdatedAt ??= nowMs;
      if (nowMs - cached.outdatedAt > SNAPSHOT_MS)
        throw new TroupeError(
          'GONE',
          `too old resource version: ${revision} (the continue token has expired)`,
        );
    }
    const keys = cached?.keys ?? selectEntries(view, kind, criteria, snapshot.replaced).map(({ key }) => key);
    // The snapshot is valid only in this turn, but its entries do not change.
    const { entries, end } = entriesOfPage(snapshot, keys, request);
    const wasSynced = view.isSynced;
    const shown = criteria.show ? entries.map((entry) => shownEntry(entry, criteria.show)) : entries;
    const items = await encodeItems(shown, kind, request);
    const next = items.length < entries.length ? indexAfter(keys, entries[items.length - 1]!.key) : end;
    const remainingItemCount = keys.length - next;
    const more = remainingItemCount > 0 && {
      continue: encodeContinueToken(keys[next - 1]!, revision),
      remainingItemCount,
    };
    if (more && wasSynced) cacheKeys(cache, id, keys);
    const metadata = { resourceVersion: String(revision), ...more };
    return { kind: listKindOf(kind), apiVersion: kind.apiVersion, metadata, items };
  }
}

/** The entries that fit in a page by their stored size, and the index of the first key after them. */
function entriesOfPage(snapshot: Snapshot, keys: readonly string[], { after, limit, maxBytes }: PageRequest) {
  const entries: ViewEntry[] = [];
  let end = after === undefined ? 0 : indexAfter(keys, after);
  for (let bytes = 0; end < keys.length && (limit === 0 || entries.length < limit); end += 1) {
    const entry = snapshot.get(keys[end]!);
    // An Event can expire without creating a revision, so a cached key may be missing.
    if (!entry) continue;
    bytes += entry.sizeBytes + ITEM_BYTES;
    if (bytes > maxBytes && entries.length > 0) break;
    entries.push(entry);
  }
  return { entries, end };
}

function cacheKeys(cache: KeyCache, id: string, keys: readonly string[]): void {
  const entry = cache.get(id) ?? { keys, bytes: keys.reduce((sum, key) => sum + key.length + 8, id.length) };
  cache.delete(id);
  cache.set(id, entry);
  let total = [...cache.values()].reduce((sum, { bytes }) => sum + bytes, 0);
  for (const [oldest, { bytes }] of cache) {
    if (total <= CACHE_BYTES && cache.size <= CACHED_LISTS) return;
    cache.delete(oldest);
    total -= bytes;
  }
}

function indexAfter(keys: readonly string[], after: string): number {
  let [low, high] = [0, keys.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (keys[middle]! > after) high = middle;
    else low = middle + 1;
  }
  return low;
}

export function encodeContinueToken(key: string, revision?: number): string {
  return Buffer.from(revision === undefined ? key : `${key} ${revision}`).toString('base64url');
}

/** Reads a continue token; undefined when there is none. Errors: `BAD_REQUEST`. */
export function parseContinueToken(token: unknown, plural: string): ListPosition | undefined {
  if (!token) return undefined;
  const text = Buffer.from(String(token), 'base64url').toString();
  const [, after, revision] = /^(\S+)(?: (\d{1,16}))?$/.exec(text) ?? [];
  if (after?.startsWith(`${plural}.`) || after?.startsWith(plural + STORE_POSITION))
    return { after, revision: revision ? Number(revision) : undefined };
  throw new TroupeError('BAD_REQUEST', `continue: Invalid value: it is not from a list of ${plural}`);
}

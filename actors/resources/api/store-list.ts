// Pages of a list of a kind that is too large for the view. They are read from the store, in the order in which the
// objects were last written or copied, and each page is sorted by key.
//
// The list is still a snapshot. An object that has not changed since the snapshot's revision is current in the store.
// For one that has, the view's backlog has the old value.

import { positionOf } from '../../../messaging/copies.ts';
import { toToken } from '../../../messaging/identity.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { asServed, type Kind, listKindOf } from '../../../schemas/kind.ts';
import { recordIn, ViewEntry } from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { presentRecord } from '../definition/stored-objects.ts';
import { restoreOldValues } from '../history/old-values.ts';
import { readStorePage } from '../history/store-page.ts';
import { changesSince, recentWrites } from '../history/view-history.ts';
import { shownEntry } from '../upgrades/shown-records.ts';
import { ITEM_BYTES } from './list-items.ts';
import { inNamespace, type ListCriteria, matchesCriteria, selectedKey } from './listing.ts';
import { encodeContinueToken, type PageRequest, STORE_POSITION } from './paging.ts';

export function isStorePosition(after: string): boolean {
  return after.includes(STORE_POSITION);
}

/** The view must have reached `revision`. Errors: `GONE`, `UNAVAILABLE`, `BAD_REQUEST`. */
export async function pageFromStore(
  host: Pick<VerbHost, 'bucket' | 'view' | 'world'>,
  kind: Kind,
  revision: number,
  request: PageRequest,
): Promise<unknown> {
  const { criteria, maxBytes } = request;
  const limit = request.limit || Number.POSITIVE_INFINITY;
  const after = positionIn(request.after, revision);
  const namespace = criteria.namespace ? toToken(criteria.namespace) : '*';
  const page = await readStorePage(host, {
    filter: selectedKey(kind, criteria) ?? `${kind.plural}.${namespace}.*`,
    after,
    upTo: revision,
    maxEntries: limit,
    maxBytes,
    accepts(entry) {
      const record = recordIn(entry);
      return record !== undefined && matchesCriteria(record, criteria);
    },
  });
  const replaced = await replacedSince(host, kind, revision, criteria);
  const entries = page.entries.filter(({ key }) => !replaced.has(key)).map((entry) => new ViewEntry(entry));
  for (const old of replaced.values()) {
    if (!old || positionOf(old) <= after || positionOf(old) > page.end) continue;
    if (matchesCriteria(old.record, criteria)) entries.push(old);
    old.compact();
  }
  return pageOf(entries, page.end, kind, revision, request);
}

type PageBounds = Pick<PageRequest, 'criteria' | 'after' | 'limit' | 'maxBytes'>;

/** The same page, from all matches of the list. */
export function pageFromMatches(
  entries: readonly ViewEntry[],
  kind: Kind,
  revision: number,
  request: PageBounds,
): unknown {
  const after = positionIn(request.after, revision);
  return pageOf(
    entries.filter((entry) => positionOf(entry) > after),
    revision,
    kind,
    revision,
    request,
  );
}

/** `entries` has every match after the previous page, up to the revision `upTo`. */
function pageOf(
  entries: ViewEntry[],
  upTo: number,
  kind: Kind,
  revision: number,
  request: PageBounds,
): unknown {
  const { maxBytes } = request;
  const limit = request.limit || Number.POSITIVE_INFINITY;
  entries.sort((left, right) => positionOf(left) - positionOf(right));
  let [count, bytes] = [0, 0];
  for (; count < Math.min(entries.length, limit); count += 1) {
    entries[count] = shownEntry(entries[count]!, request.criteria.show);
    bytes += entries[count]!.sizeBytes + ITEM_BYTES;
    if (bytes > maxBytes && count > 0) break;
  }
  const end = count < entries.length ? positionOf(entries[count - 1]!) : upTo;
  const included = entries.slice(0, count).sort((left, right) => (left.key < right.key ? -1 : 1));
  const items = included.map((entry) => asServed(presentRecord(entry.record, entry.revision), kind));
  for (const entry of included) entry.compact();
  const more = end < revision && {
    continue: encodeContinueToken(`${kind.plural}${STORE_POSITION}${end}`, revision),
  };
  const metadata = { resourceVersion: String(revision), ...more };
  return { kind: listKindOf(kind), apiVersion: kind.apiVersion, metadata, items };
}

function positionIn(after: string | undefined, revision: number): number {
  const position = Number(after?.split(STORE_POSITION)[1] ?? 0);
  if (Number.isInteger(position) && position >= 0 && position <= revision) return position;
  throw new TroupeError('BAD_REQUEST', 'continue: Invalid value: it is not a position in this list');
}

/** The value at `revision` of each key that was written or copied since, up to now; undefined if it did not exist. */
async function replacedSince(
  host: Pick<VerbHost, 'bucket' | 'view' | 'world'>,
  kind: Kind,
  revision: number,
  criteria: ListCriteria,
): Promise<Map<string, ViewEntry | undefined>> {
  const { view, world } = host;
  await view.freshness.confirm();
  const only = selectedKey(kind, criteria);
  const first = new Map<string, number>();
  const changes = recentWrites(view, kind, revision).filter(({ key, revision: at }) => {
    if (first.has(key) || (only ? key !== only : !inNamespace(key, criteria.namespace))) return false;
    first.set(key, at);
    return true;
  });
  await restoreOldValues(host, changes);
  // Fails if one of them is still incomplete.
  changesSince(view, kind, revision, world.clock.monotonic(), (one) => first.get(one.key) === one.revision);
  return new Map(changes.map(({ key, before }) => [key, before]));
}

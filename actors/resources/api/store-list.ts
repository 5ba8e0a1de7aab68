// Pages of a list of a kind that is too large for the view. They are read from the store, in the order in which the
// objects were last written or copied, and each page is sorted by key.
//
// The list is still a snapshot. An object that has not changed since the snapshot's revision is current in the store.
// For one that has, the view's backlog has the old value. For one that was copied, it has the position at that
// revision, which decides the page.

import { positionOf } from '../../../messaging/copies.ts';
import { toToken } from '../../../messaging/identity.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { asServed, type Kind, listKindOf } from '../../../schemas/kind.ts';
import { type Move, recordIn, type View, ViewEntry } from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { presentRecord } from '../definition/stored-objects.ts';
import { firstMoves, readMoved } from '../history/moved-values.ts';
import { restoreOldValues } from '../history/old-values.ts';
import { readStorePage } from '../history/store-page.ts';
import { changesSince, recentChanges } from '../history/view-history.ts';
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
  const nextMoves = (upTo: number) => movesOfPage(host.view, kind, revision, request, upTo);
  const page = await readStorePage(host, {
    filter: selectedKey(kind, criteria) ?? `${kind.plural}.${namespace}.*`,
    after,
    upTo: nextMoves(revision).end,
    maxEntries: limit,
    maxBytes,
    accepts(entry) {
      const record = recordIn(entry);
      return record !== undefined && matchesCriteria(record, criteria);
    },
  });
  await host.view.freshness.confirm();
  const { moves, end } = nextMoves(page.end);
  const values = new Map(page.entries.map((entry) => [entry.key, new ViewEntry(entry)]));
  const positions = new Map(page.entries.map((entry) => [entry.key, positionOf(entry)]));
  if (moves.length > 0) {
    for (const { key, from } of moves) positions.set(key, from);
    for (const [{ key }, value] of await readMoved(host, moves)) values.set(key, value);
    await host.view.freshness.confirm();
  }
  const replaced = await replacedSince(host, kind, revision, criteria);
  if (moves.some(({ key }) => !values.has(key) && !replaced.has(key)))
    throw new TroupeError('UNAVAILABLE', 'the store is not responding');
  const entries: ViewEntry[] = [];
  for (const [key, found] of new Map([...values, ...replaced])) {
    if (!found) continue;
    const position = positionOf(found) <= revision ? positionOf(found) : (positions.get(key) ?? 0);
    if (position <= after || position > end) continue;
    const { value, revision: version, createdAt } = found;
    const entry = new ViewEntry({
      key,
      value,
      revision: version,
      createdAt,
      copiedTo: position,
      operation: 'put',
    });
    if (matchesCriteria(entry.record, criteria)) entries.push(entry);
  }
  return pageOf(entries, end, kind, revision, request);
}

/** The values that have left the page's positions since `revision`. If they fill it, it ends before `upTo`. */
function movesOfPage(
  view: View,
  kind: Kind,
  revision: number,
  { after, criteria, maxBytes }: PageBounds,
  upTo: number,
): { readonly moves: readonly Move[]; readonly end: number } {
  const isListed = keyFilter(kind, criteria);
  const all = view.backlog.moves
    .since(kind.plural, revision, positionIn(after, revision))
    .filter(({ key, from }) => from <= upTo && isListed(key))
    .sort((left, right) => left.from - right.from);
  const moves = firstMoves(all, maxBytes);
  return { moves, end: moves.length < all.length ? moves.at(-1)!.from : upTo };
}

function keyFilter(kind: Kind, criteria: ListCriteria): (key: string) => boolean {
  const only = selectedKey(kind, criteria);
  return (key) => (only ? key === only : inNamespace(key, criteria.namespace));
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

/** The value at `revision` of each key that the view has seen change since; undefined if it did not exist. */
async function replacedSince(
  host: Pick<VerbHost, 'bucket' | 'view' | 'world'>,
  kind: Kind,
  revision: number,
  criteria: ListCriteria,
): Promise<Map<string, ViewEntry | undefined>> {
  const { view, world } = host;
  const isListed = keyFilter(kind, criteria);
  const first = new Map<string, number>();
  const changes = recentChanges(view, kind, revision).filter(({ key, revision: at }) => {
    if (first.has(key) || !isListed(key)) return false;
    first.set(key, at);
    return true;
  });
  await restoreOldValues(host, changes);
  // Fails if one of them is still incomplete.
  changesSince(view, kind, revision, world.clock.monotonic(), (one) => first.get(one.key) === one.revision);
  return new Map(changes.map(({ key, before }) => [key, before]));
}

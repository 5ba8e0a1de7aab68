// The pages (pages.ts) that hold the older receipts of a busy actor (ledger/receipts.ts). They outlive its deletion.

import { asVersion } from '../../../../messaging/copies.ts';
import { type ActorId, toToken } from '../../../../messaging/identity.ts';
import type { Bucket, Entry } from '../../../../messaging/ports.ts';
import { sha256 } from '../../../../messaging/system/digest.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import type { Receipt } from '../../ledger/receipts.ts';
import type { ActorRecord } from '../record/record.ts';
import type { View } from '../view/view.ts';
import { type EntryOf, readEntry } from '../view/view-entry.ts';
import { PAGES, pageIn, pageRecord } from './pages.ts';

/** A page is removed this long after it expires, since the clocks of hosts and replicas differ. */
const GRACE_MS = 600_000;
/** For this long after its grace period could have ended, a page may be one of brief receipts that has expired. */
const BRIEF_CHECK_MS = 1_200_000;
const MAX_REMOVALS = 1_000;

declare module '../record/record.ts' {
  interface ObjectTypes {
    requestids: OwnObject<{ readonly until: number; readonly receipts: readonly Receipt[] }>;
  }
}

export function pageId(actor: ActorId, page: number): ActorId<typeof PAGES> {
  return pageIn(PAGES, actor, sha256(actor.name).slice(0, 32), page);
}

export function receiptPage(id: ActorId, receipts: readonly Receipt[]): ActorRecord {
  return pageRecord(id, { until: Math.max(...receipts.map(([, until]) => until)), receipts });
}

const expiryOf = ({ record }: EntryOf<typeof PAGES>): number => record.object.spec?.until ?? 0;

/** Removes a batch of expired pages. One that was written again meanwhile stays. Resolves to true if more are due. */
export async function removeExpiredPages(bucket: Bucket, view: View, nowMs: number): Promise<boolean> {
  const untilMs = nowMs - GRACE_MS;
  const expired = view.follows(PAGES)
    ? expiredInView(view, untilMs)
    : await expiredInStore(bucket, view.stopped, untilMs);
  for (const { key, revision } of expired.slice(0, MAX_REMOVALS)) {
    await bucket.delete(key, revision).catch((error: unknown) => {
      if (!hasCode(error, 'STALE_REVISION')) throw error;
    });
  }
  return expired.length > MAX_REMOVALS;
}

type Page = Pick<Entry, 'key' | 'revision'>;

function expiredInView(view: View, untilMs: number): Page[] {
  return [...view.all(PAGES)].filter((entry) => {
    const until = entry.summary(expiryOf);
    entry.compact();
    return until < untilMs;
  });
}

/**
 * The lasting pages of a kind expire in about the order in which they were written, so after the first one that has not
 * expired, only those are read that may be brief. Any other page that expires out of turn is removed late.
 */
async function expiredInStore(bucket: Bucket, signal: AbortSignal, untilMs: number): Promise<Page[]> {
  const expired: Page[] = [];
  /** By kind, the oldest revision that has not expired. A copy can follow it in the log. */
  const unexpired = new Map<string, number>();
  const options = { filter: `${PAGES}.>`, headersOnly: true, signal };
  for await (const event of bucket.watch(options)) {
    if (event.type === 'current' || expired.length > MAX_REMOVALS) break;
    const { key, revision, operation, createdAt } = asVersion(event.entry);
    const [kind] = key.split(toToken('/'));
    const isOldest = revision < (unexpired.get(kind!) ?? Infinity);
    const mayBeBrief = createdAt < untilMs && createdAt > untilMs - BRIEF_CHECK_MS;
    const mayBeExpired = operation === 'put' && (isOldest || mayBeBrief);
    const entry = mayBeExpired && (await bucket.getRevision(key, event.entry.revision));
    const page = entry && (readEntry(entry) as EntryOf<typeof PAGES> | undefined);
    if (page && expiryOf(page) < untilMs) expired.push({ key, revision });
    else if (page && isOldest) unexpired.set(kind!, revision);
  }
  return expired;
}

// Reads one page of current entries from the store, in the order of their positions. A page depends only on its
// request, so any host can read the next one.
//
// The log also holds replaced values, and a consumer reads ahead. So only headers are scanned, and each key's
// newest value is then read on its own. It belongs to the page that has its position.

import { positionOf } from '../../../messaging/copies.ts';
import type { Entry } from '../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { throwNoLeader } from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { HeaderScan } from './header-scan.ts';

/** A page ends after this many entries of the log or this much time, even if it is empty. */
const MAX_EXAMINED = 10_000;
const PAGE_MS = 3_000;
/** The number of candidates that are checked concurrently. */
const BATCH = 128;
/** The start of the log often has only replaced values. */
const FIRST_BATCH = 8;

export interface StorePageRequest {
  readonly filter: string;
  readonly after: number;
  /** The view must have reached this revision. */
  readonly upTo: number;
  /** The page ends once it has reached either size. It can exceed them by one batch. */
  readonly maxEntries: number;
  readonly maxBytes: number;
  accepts(entry: Entry): boolean;
}

export interface StorePage {
  readonly entries: Entry[];
  /** The page covers the revisions up to this one. `upTo` on the last page. */
  readonly end: number;
}

type PageHost = Pick<VerbHost, 'bucket' | 'view' | 'world'>;

/** Omits the keys written or copied after `upTo`, unless that happened during the call. Errors: `UNAVAILABLE`. */
export async function readStorePage(host: PageHost, request: StorePageRequest): Promise<StorePage> {
  const { clock } = host.world;
  const timeout = new AbortController();
  const timer = clock.after(PAGE_MS, () => timeout.abort());
  const scan = HeaderScan.take(host.bucket, request);
  let page: StorePage | undefined;
  try {
    page = await readPage(host, request, scan, timeout.signal);
  } catch (error) {
    // The store has begun a new epoch.
    if (hasCode(error, 'GONE')) throw new TroupeError('UNAVAILABLE', error.message, { cause: error });
    throwNoLeader(error);
  } finally {
    timer.cancel();
    if (page && page.end < request.upTo) scan.keep(clock, host.view.stopped);
    else scan.close();
  }
  if (page.end === request.after && page.end < request.upTo) throw notResponding();
  return page;
}

function notResponding(): TroupeError {
  return new TroupeError('UNAVAILABLE', 'the store is not responding');
}

async function readPage(
  host: PageHost,
  request: StorePageRequest,
  scan: HeaderScan,
  signal: AbortSignal,
): Promise<StorePage> {
  const { after, upTo, maxEntries, maxBytes } = request;
  /** The last header of each key that is still to be read. */
  const candidates = new Map<string, Entry>();
  /** The newest revision of each key that was read too early. */
  const later = new Map<string, number>();
  const entries: Entry[] = [];
  let [end, examined, reads, bytes, candidateBytes] = [after, 0, 0, 0, 0];
  let batch = Math.min(after === 0 ? FIRST_BATCH : BATCH, maxEntries);
  const checkCandidates = async () => {
    const readsBefore = reads;
    for (const entry of await newestOf(host, [...candidates.values()])) {
      const isReplaced = positionOf(entry) > candidates.get(entry.key)!.revision;
      if (isReplaced) later.set(entry.key, positionOf(entry));
      if (isReplaced) scan.replaced += 1;
      else reads += 1;
      if (isReplaced || entry.operation !== 'put' || !request.accepts(entry)) continue;
      entries.push(entry);
      bytes += entry.value.length;
    }
    // The next page reads again what exceeds this one, so a batch is half of what should fill it.
    const readsPerMatch = reads / (entries.length + 1);
    const needed = (maxEntries - entries.length) * Math.max(1, readsPerMatch / 2);
    const wasted = candidates.size - (reads - readsBefore);
    batch = Math.min(BATCH, needed + wasted);
    candidates.clear();
    candidateBytes = 0;
  };
  for await (const event of scan.events(signal)) {
    // A server that lags behind the view may lack entries of the page.
    if (event.type === 'current' && event.revision < upTo) throw notResponding();
    if (event.type === 'current' || event.entry.revision > upTo) {
      end = upTo;
      break;
    }
    const { entry } = event;
    end = entry.revision;
    examined += 1;
    candidateBytes -= candidates.get(entry.key)?.sizeBytes ?? 0;
    if (candidates.delete(entry.key) || end < (later.get(entry.key) ?? 0)) scan.replaced += 1;
    if (entry.operation === 'put' && end >= (later.get(entry.key) ?? 0)) {
      candidates.set(entry.key, entry);
      candidateBytes += entry.sizeBytes!;
    }
    if (candidates.size >= batch || bytes + candidateBytes > maxBytes) await checkCandidates();
    if (entries.length >= maxEntries || bytes >= maxBytes || examined >= MAX_EXAMINED) break;
  }
  await checkCandidates();
  return { entries, end };
}

async function newestOf({ bucket, view }: PageHost, entries: readonly Entry[]): Promise<Entry[]> {
  if (entries.length === 0) return [];
  // Confirms the leader for the reads below.
  await bucket.lastRevision();
  const newest = await Promise.all(
    entries.map(({ key }): Entry | Promise<Entry | undefined> => {
      const held = view.isSynced ? view.get(key) : undefined;
      if (!held) return bucket.get(key);
      const { value, revision, createdAt, copiedTo } = held;
      return { key, value, revision, createdAt, copiedTo, operation: 'put' };
    }),
  );
  if (entries.some((header, at) => positionOf(newest[at] ?? header) < header.revision)) throw notResponding();
  return newest.filter((entry) => entry !== undefined);
}

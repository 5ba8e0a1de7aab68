// Reads one page of current entries from the store, in the order of their revisions. A page depends only on its
// request, so any host can read the next one.
//
// The log also holds replaced values. Each candidate is therefore compared with the newest entry of its key.
import type { Entry } from '../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { throwNoLeader } from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';

/** A page ends after this many entries of the log or this much time, even if it is empty. */
const MAX_EXAMINED = 10_000;
const PAGE_MS = 3_000;
/** The number of candidates that are checked concurrently. */
const BATCH = 128;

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

/** Omits the keys that were written after `upTo`, unless that happened during the call. Errors: `UNAVAILABLE`. */
export async function readStorePage(host: PageHost, request: StorePageRequest): Promise<StorePage> {
  const { filter, after, upTo, maxEntries, maxBytes } = request;
  const timeout = new AbortController();
  const timer = host.world.clock.after(PAGE_MS, () => timeout.abort());
  const candidates = new Map<string, Entry>();
  const entries: Entry[] = [];
  let [end, examined, bytes, candidateBytes] = [after, 0, 0, 0];
  const checkCandidates = async () => {
    for (const entry of await onlyCurrent(host, [...candidates.values()])) {
      entries.push(entry);
      bytes += entry.value.length;
    }
    candidates.clear();
    candidateBytes = 0;
  };
  try {
    const fromRevision = Math.max(after + 1, (await host.bucket.usage()).firstRevision);
    for await (const event of host.bucket.watch({ filter, fromRevision, signal: timeout.signal })) {
      // A server that lags behind the view may lack entries of the page.
      if (event.type === 'current' && event.revision < upTo) break;
      if (event.type === 'current' || event.entry.revision > upTo) {
        end = upTo;
        break;
      }
      const { entry } = event;
      end = entry.revision;
      candidates.delete(entry.key);
      if (entry.operation === 'put' && request.accepts(entry)) {
        candidates.set(entry.key, entry);
        candidateBytes += entry.value.length;
      }
      if (candidates.size >= BATCH || candidateBytes > maxBytes) await checkCandidates();
      if (entries.length >= maxEntries || bytes >= maxBytes || ++examined >= MAX_EXAMINED) break;
    }
    await checkCandidates();
  } catch (error) {
    // Compaction has moved the start of the log since it was read.
    if (hasCode(error, 'GONE')) throw new TroupeError('UNAVAILABLE', error.message, { cause: error });
    throwNoLeader(error);
  } finally {
    timer.cancel();
  }
  if (end === after && after < upTo) throw new TroupeError('UNAVAILABLE', 'the store is not responding');
  return { entries, end };
}

async function onlyCurrent({ bucket, view }: PageHost, entries: readonly Entry[]): Promise<Entry[]> {
  if (entries.length === 0) return [];
  // Confirms the leader for the reads below.
  await bucket.lastRevision();
  const newest = await Promise.all(
    entries.map(({ key }) => (view.isSynced ? view.get(key) : undefined) ?? bucket.get(key)),
  );
  return entries.filter(({ revision }, at) => newest[at]?.revision === revision);
}

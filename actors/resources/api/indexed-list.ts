// Finds all matches of a list through the index, as a snapshot at the revision up to which the index was read.
//
// The index names every actor that had the term at that revision, and each one's record at that revision decides.
// Whenever that is not possible or not cheaper, the result is undefined, and the list reads the kind.

import { positionOf } from '../../../messaging/copies.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import type { Bucket, Entry } from '../../../messaging/ports.ts';
import { updateWithRetry } from '../../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { headersAfter, pluralOf, recordIn, throwNoLeader, ViewEntry } from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { selectedTerms } from '../definition/indexed-fields.ts';
import { ITEM_BYTES } from './list-items.ts';
import { inNamespace, type ListCriteria, matchesCriteria, selectedKey } from './listing.ts';
import { pageBytes, parseContinueToken, SNAPSHOT_MS } from './paging.ts';
import type { ApiReply } from './reads.ts';
import type { GatedRequest } from './request-gate.ts';
import { allowsStale, type Options } from './requests.ts';
import { isStorePosition, pageFromMatches } from './store-list.ts';

/** `bytes` applies to the matches of one list, and to all that are kept for later pages. */
export const INDEXED_LIMITS = { candidates: 10_000, bytes: 32 * 1024 * 1024 };
/** So few candidates are read however short the page is. */
const FEW_CANDIDATES = 256;
const PARALLEL_READS = 64;
/** For many candidates. It leaves time to answer from the store before the client tries again. */
const READ_MS = 3_000;
/** For the whole search. It is long, because a replica that is slow would be slower still if it read the kind. */
const FIND_MS = 15_000;
/** With more writes after the checkpoint, no indexer is keeping up. */
const MAX_UNINDEXED = 100_000;
/** A busy match can lose its value at the list's revision before it is read. */
const ATTEMPTS = { maxAttempts: 3, conflicts: ['GONE'] } as const;
const MAX_KEPT = 256;
const MAX_TERMS = 8;

interface Matches {
  readonly revision: number;
  readonly entries: readonly ViewEntry[];
  /** Their size in a page. */
  readonly bytes: number;
}

type Candidates = { readonly keys: readonly string[]; readonly revision: number };

export class IndexedLists {
  private readonly host: VerbHost;
  /** The oldest first. Without its matches, a list continues from the store. */
  private readonly kept = new Map<string, Matches & { readonly untilMs: number }>();

  constructor(host: VerbHost) {
    this.host = host;
  }

  /** False if the criteria have no term, or the list is served from memory. */
  appliesTo(kind: Kind, criteria: ListCriteria): boolean {
    const { view } = this.host;
    const { plural } = kind;
    if (!criteria.fields || !kind.isSelectableByState) return false;
    if (view.idle.isWhole(plural) && !view.idle.summaryIfLarge(plural)) return false;
    return (
      selectedKey(kind, criteria) !== undefined || selectedTerms(view, plural, criteria.fields).length > 0
    );
  }

  /** Undefined if the page must come from the kind. Errors: `UNAVAILABLE`, `BAD_REQUEST`. */
  async page(
    kind: Kind,
    criteria: ListCriteria,
    options: Options,
    gated: GatedRequest,
  ): Promise<ApiReply | undefined> {
    const position = parseContinueToken(options.continue, kind.plural);
    const version = Number(options.resourceVersion ?? 0);
    const match = options.resourceVersionMatch;
    if (position ? version > 0 || match || !isStorePosition(position.after) : match === 'Exact')
      return undefined;
    // Unlike the index, the view of a small kind can answer while the store has no leader.
    // It also finds the actors that match only after their upgrade.
    const prefersView = allowsStale(options) || (criteria.show && !selectedKey(kind, criteria));
    if (!position && prefersView && !(await this.isLarge(kind))) return undefined;
    const limit = Number(options.limit ?? 0);
    await gated.startPage();
    const matches = position
      ? this.keptAt(kind, criteria, position.revision)
      : await this.find(kind, criteria, limit);
    if (!matches || matches.revision < version) return undefined;
    const maxBytes = pageBytes(this.host.world.bus);
    if (!position && (matches.bytes > maxBytes || matches.entries.length > (limit || Infinity))) {
      // The pages of a small kind have another order.
      if (!(await this.isLarge(kind))) return undefined;
      this.keep(kind, criteria, matches);
    }
    return {
      value: pageFromMatches(matches.entries, kind, matches.revision, {
        criteria,
        after: position?.after,
        limit,
        maxBytes,
      }),
    };
  }

  forget(key: string): void {
    for (const [id, matches] of this.kept)
      if (matches.entries.some((entry) => entry.key === key))
        this.kept.set(id, { ...matches, entries: matches.entries.filter((entry) => entry.key !== key) });
  }

  private async isLarge({ plural }: Kind): Promise<boolean> {
    const { idle } = await this.host.view.ofKind(plural);
    await idle.loadIfSmall(plural);
    return idle.summaryIfLarge(plural) !== undefined;
  }

  /** `limit` is that of a page, or 0. */
  private async find(kind: Kind, criteria: ListCriteria, limit: number): Promise<Matches | undefined> {
    const timeout = new AbortController();
    const abortAfter = (ms: number) => this.host.world.clock.after(ms, () => timeout.abort());
    const timers = [abortAfter(FIND_MS)];
    try {
      return await updateWithRetry(ATTEMPTS, async () => {
        const candidates = await this.candidates(kind, criteria, limit, timeout.signal);
        if (!candidates) return undefined;
        if (candidates.keys.length > FEW_CANDIDATES) timers.push(abortAfter(READ_MS));
        return this.read(candidates, criteria, timeout.signal);
      });
    } catch (error) {
      if (timeout.signal.aborted || hasCode(error, 'GONE', 'TOO_LARGE')) return undefined;
      return throwNoLeader(error);
    } finally {
      for (const timer of timers) timer.cancel();
    }
  }

  private keep(kind: Kind, criteria: ListCriteria, matches: Matches): void {
    const { kept } = this;
    const nowMs = this.host.world.clock.monotonic();
    kept.set(`${kind.plural} ${matches.revision} ${criteria.id}`, {
      ...matches,
      untilMs: nowMs + SNAPSHOT_MS,
    });
    let total = [...kept.values()].reduce((sum, { bytes }) => sum + bytes, 0);
    for (const [id, { bytes, untilMs }] of kept) {
      if (total <= INDEXED_LIMITS.bytes && kept.size <= MAX_KEPT && untilMs > nowMs) return;
      kept.delete(id);
      total -= bytes;
    }
  }

  private keptAt(kind: Kind, criteria: ListCriteria, revision: number | undefined): Matches | undefined {
    const { world, view } = this.host;
    const matches = this.kept.get(`${kind.plural} ${revision} ${criteria.id}`);
    const isValid = matches && matches.untilMs > world.clock.monotonic() && matches.revision >= view.epoch;
    return isValid ? matches : undefined;
  }

  private async candidates(
    kind: Kind,
    criteria: ListCriteria,
    limit: number,
    signal: AbortSignal,
  ): Promise<Candidates | undefined> {
    const { bucket, index, view } = this.host;
    const { plural } = kind;
    const key = selectedKey(kind, criteria);
    if (key) return { keys: [key], revision: await bucket.lastRevision() };
    const [checkpoint, last] = await Promise.all([index.checkpoint(plural), bucket.lastRevision()]);
    if (checkpoint === 0 || last - checkpoint > MAX_UNINDEXED) return undefined;
    // With M matches among N keys, the index reads M records, and a page from the store about limit * N / M.
    const breakEven = limit > 0 ? Math.sqrt(limit * (await bucket.usage()).keys) : Infinity;
    const most = Math.min(Math.max(breakEven, FEW_CANDIDATES), INDEXED_LIMITS.candidates);
    const terms = selectedTerms(view, plural, criteria.fields!).slice(0, MAX_TERMS);
    // A rare term makes it needless to read all entries of a common one.
    for (const maxKeys of terms.length > 1 && most > FEW_CANDIDATES ? [FEW_CANDIDATES, most] : [most]) {
      for (const term of terms) {
        const accepts = (one: string) => inNamespace(one, criteria.namespace);
        const found = await index.lookUp(term, { plural, signal, accepts, maxKeys }).catch(unlessTooLarge);
        if (found) return { keys: [...found.keys.keys()], revision: found.revision };
      }
    }
    return undefined;
  }

  private async read(
    { keys, revision }: Candidates,
    criteria: ListCriteria,
    signal: AbortSignal,
  ): Promise<Matches> {
    const { bucket, index } = this.host;
    const entries: ViewEntry[] = [];
    let bytes = 0;
    const add = (entry: Entry | undefined) => {
      const record = entry && recordIn(entry);
      if (record && matchesCriteria(record, criteria)) {
        entries.push(new ViewEntry(entry));
        bytes += entry.value.length + ITEM_BYTES;
      }
      if (bytes > INDEXED_LIMITS.bytes) throw new TroupeError('TOO_LARGE', 'the list has too many matches');
    };
    const changed: string[] = [];
    await inParallel(keys, Math.min(keys.length, PARALLEL_READS), async (key) => {
      signal.throwIfAborted();
      const entry = await bucket.get(key, { confirmed: true });
      if (entry && positionOf(entry) > revision) changed.push(key);
      else add(entry);
    });
    if (changed.length === 0) return { revision, entries, bytes };
    const earlier = await index.inTurn(() => revisionsAt(bucket, { keys: changed, revision }, signal));
    await inParallel([...earlier], Math.min(earlier.size, PARALLEL_READS), async ([key, at]) => {
      const entry = await bucket.getRevision(key, at);
      if (at > 0 && (!entry || positionOf(entry) !== at)) throw notRetained(revision);
      add(entry);
    });
    return { revision, entries, bytes };
  }
}

function unlessTooLarge(error: unknown): undefined {
  if (!hasCode(error, 'TOO_LARGE')) throw error;
}

/**
 * By key, the revision that was current at `revision`, or 0, for keys that were written since. The header of a key's
 * next write names it. Errors: `GONE`.
 */
async function revisionsAt(
  bucket: Bucket,
  { keys, revision }: Candidates,
  signal: AbortSignal,
): Promise<Map<string, number>> {
  const [wanted, found] = [new Set(keys), new Map<string, number>()];
  const filter = keys.length === 1 ? keys[0] : `${pluralOf(keys[0]!)}.>`;
  for await (const event of headersAfter(bucket, revision, { filter, signal })) {
    if (event.type === 'current' || !wanted.delete(event.entry.key)) continue;
    const { key, replaced = Infinity } = event.entry;
    if (replaced > revision) break;
    found.set(key, replaced);
    if (wanted.size === 0) return found;
  }
  throw notRetained(revision);
}

function notRetained(revision: number): TroupeError {
  return new TroupeError('GONE', `the value of a match at revision ${revision} is not retained`);
}

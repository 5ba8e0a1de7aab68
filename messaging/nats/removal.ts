// Removes many entries of a bucket without reading their values, and records the removals in the removal list.
//
// A request to delete a message names only its sequence, and a server that has lost writes issues their sequences
// again. So a sequence is deleted only if the server has just shown it to be obsolete, and a deletion is never retried.

import { warnOfUnlisted } from '../../migrations/store/removal-list.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { groupBy } from '../../schemas/group-by.ts';
import { MIN_PURGED, ROUNDING_MS } from '../buckets.ts';
import { inParallel } from '../parallel.ts';
import type { Bucket, Entry, ObsoleteRevision } from '../ports.ts';
import { supports } from './features.ts';
import { type EntryHeader, type HeaderSource, readHeaders } from './header-reader.ts';
import { isJetStreamError, JS_ERROR } from './jetstream-errors.ts';
import type { Link } from './link.ts';
import { RemovalList, type RemovalRecords } from './removal-list.ts';

const PARALLEL_KEYS = 16;
/** The deletions in flight. Reads wait behind them in the server's queue of API requests. */
const WINDOW = 128;
/** The same for purges, which take longer. */
const PURGE_WINDOW = 32;
/** Fewer entries do not pay for a consumer. */
const MIN_BULK = 16;
/** Reading this many headers costs about as much as trimming one key. */
const MAX_HEADERS_PER_ENTRY = 32;
/** After this long without a response, as in a paused process, the server may have restarted unnoticed. */
const MAX_SILENCE_MS = 5_000;
/** With one of three servers down, a second server is missed with a probability of 3e-4. */
const MAX_READS = 20;
const KEYS_SHOWN = 20;

type Revision = Pick<Entry, 'key' | 'revision'>;

export interface RemovalInput extends HeaderSource {
  readonly bucket: Bucket;
  readonly canDelete: boolean;
}

/** See {@link Bucket.trimAll}. */
export async function trimAll(input: RemovalInput, entries: readonly ObsoleteRevision[]): Promise<void> {
  const [from, to] = [entries[0]?.obsoletedBy ?? 0, entries.at(-1)?.obsoletedBy ?? 0];
  const unproven = new Set<ObsoleteRevision>();
  let readTo = 0;
  if (entries.length >= MIN_BULK && to - from < entries.length * MAX_HEADERS_PER_ENTRY) {
    using deletions = new Deletions(input);
    const wanted = new Map(entries.map((entry) => [entry.obsoletedBy, entry]));
    // A successor that is gone needs no request, because the entries of a key are removed oldest first.
    const onEntry = (header: EntryHeader) => {
      readTo = header.revision;
      const entry = wanted.get(readTo);
      if (!entry) return;
      const revision = provenRevision(entry, header);
      if (revision > 0) deletions.add({ key: entry.key, revision });
      else unproven.add(entry);
    };
    // The account may allow no further consumer. Any lasting error also fails the trims below.
    await readHeaders(input, { from, to }, onEntry).then(
      () => deletions.send(),
      () => {
        readTo = 0;
      },
    );
  }
  const rest = entries.filter((entry) => entry.obsoletedBy > readTo || unproven.has(entry));
  const newest = new Map(rest.map(({ key, revision }) => [key, revision]));
  await inParallel([...newest], PARALLEL_KEYS, ([key, revision]) => input.bucket.trim(key, revision));
}

/**
 * See {@link Bucket.purgeAll}. A stream goes back only by losing its end. So if it has the witness, it has also stored
 * each successor, and none of the entries is a current value.
 */
export async function purgeAll(
  input: RemovalInput,
  entries: readonly ObsoleteRevision[],
  witness: Entry,
): Promise<boolean> {
  using deletions = new Deletions(input);
  const stored = await input.bucket.getRevision(witness.key, witness.revision);
  if (!stored || Math.abs(stored.createdAt - witness.createdAt) > ROUNDING_MS) return false;
  deletions.heard();
  return arePurgesCheap(input.link) && (await deletions.purgeUpTo(entries));
}

/** The revision to delete, given what the server stores at `obsoletedBy`. 0 if that proves nothing. */
function provenRevision({ key, revision, obsoletedBy }: ObsoleteRevision, header: EntryHeader): number {
  if (header.key !== key) return 0;
  if (revision === obsoletedBy) return header.isDeletion ? revision : 0;
  const { replaced } = header;
  return replaced <= revision ? replaced : 0;
}

/**
 * See {@link Bucket.recordRemovals}. A damaged replica lacks entries too. So a revision is listed only if a tombstone
 * follows it, or if two reads lack it, which in a replicated bucket are from a majority of the servers.
 */
export async function recordRemovals(
  input: RemovalInput,
  records: RemovalRecords,
  revision: number,
  deletedKeys: ReadonlySet<string>,
): Promise<number> {
  const { api, bucket, link, stream } = input;
  const before = await records.read();
  if (revision <= before.list.upTo && deletedKeys.size === 0 && !records.hasRevived) return 0;
  const upTo = Math.max(revision, before.list.upTo);
  const { num_replicas: replicas } = (await api.info(stream)).config;
  if (before.revision === 0 && deletedKeys.size === 0) await warnOfUnlisted(input, upTo);
  const kept: number[] = [];
  const revivedKeys = new Set<string>();
  const servers: string[] = [];
  let writtenUntil = 0;
  using deletions = new Deletions(input);
  for (let reads = 0; servers.length < Math.max(2, Math.floor(replicas / 2) + 1); reads += 1) {
    if (reads === MAX_READS) throw new TroupeError('UNAVAILABLE', `too few replicas of ${stream} respond`);
    /** The values of each deleted key since its last tombstone. */
    const values = new Map<string, number[]>();
    const notFrom = replicas > 1 ? servers : [];
    // The reads differ, so that one fault of the server cannot make both skip an entry.
    const range = { from: 1, to: upTo + 1, notFrom, isUnfiltered: servers.length === 1 };
    const server = await readHeaders(input, range, (entry) => {
      const { key, revision } = entry;
      writtenUntil = Math.max(writtenUntil, entry.createdAt);
      deletions.heard();
      if (before.list.has(entry)) {
        deletions.add({ key, revision });
        if (revivedKeys.size < KEYS_SHOWN) revivedKeys.add(key);
      } else if (!deletedKeys.has(key) || revision > upTo) kept.push(revision);
      else if (!entry.isDeletion) values.set(key, [...(values.get(key) ?? []), revision]);
      else {
        for (const value of values.get(key) ?? []) deletions.add({ key, revision: value });
        values.delete(key);
        kept.push(revision);
      }
    });
    for (const current of values.values()) kept.push(...current);
    await deletions.send();
    if (!notFrom.includes(server)) servers.push(server);
  }
  records.hasRevived = false;
  if (revivedKeys.size > 0) link.trace.log('info', REVIVED, { bucket: bucket.name, keys: [...revivedKeys] });
  // Another process may have written a list meanwhile. Its pages must not be overwritten.
  if ((await records.read()).revision !== before.revision || deletions.hasReconnected)
    throw new TroupeError('CONFLICT', `bucket "${bucket.name}" changed while its removals were read`);
  await records.write(bucket, RemovalList.without(kept, upTo, writtenUntil), before);
  return Math.round(kept.length / servers.length);
}

export const REVIVED = 'removed old values again that nats-server had brought back after a crash';

/** Deletes the revisions that a read has shown to be obsolete. Create it before that read. */
class Deletions implements Disposable {
  hasReconnected = false;
  readonly #input: RemovalInput;
  readonly #revisions: Revision[] = [];
  readonly #stopListening: () => void;
  #heardAt = 0;

  constructor(input: RemovalInput) {
    this.#input = input;
    this.#stopListening = input.link.onStatus(() => {
      this.hasReconnected = true;
    });
  }

  [Symbol.dispose](): void {
    this.#stopListening();
  }

  /** Notes that the server has just responded. */
  heard(): void {
    this.#heardAt = this.#input.link.clock.monotonic();
  }

  add(revision: Revision): void {
    this.#revisions.push(revision);
    this.heard();
  }

  /**
   * Deletes each key's revisions in order, and stops at the first failure. A reply would double the cost of a deletion,
   * so only the last of each window gets one. An entry that is left behind is hidden by its successor, and is found
   * again by the next index or before its key's tombstone is removed.
   */
  async send(): Promise<void> {
    const { api, stream } = this.#input;
    const byKey = [...groupBy(this.#revisions.splice(0), ({ key }) => key).values()];
    for (const window of windowsOf(await this.#purge(byKey), WINDOW)) {
      const revisions = window.map(({ revision }) => revision);
      await this.#request(() => api.deleteMessages(stream, revisions));
    }
  }

  /** Purges the keys for which that is cheaper, or the only way. Resolves to the others. */
  async #purge(byKey: readonly Revision[][]): Promise<readonly Revision[][]> {
    const { link, canDelete } = this.#input;
    if (canDelete && !arePurgesCheap(link)) return byKey;
    const min = canDelete ? MIN_PURGED : 1;
    const newest = byKey.filter(({ length }) => length >= min).map((ofKey) => ofKey.at(-1)!);
    return (await this.purgeUpTo(newest)) ? byKey.filter(({ length }) => length < min) : byKey;
  }

  /** Takes one revision for each key. Resolves to false if the server refuses purges, but allows deletions. */
  async purgeUpTo(revisions: readonly Revision[]): Promise<boolean> {
    const { api, link, stream, prefix, canDelete } = this.#input;
    const newest = revisions.map((revision) => [revision]);
    const rangeOf = ({ key, revision }: Revision) => ({ subject: prefix + key, seq: revision });
    try {
      for (const window of windowsOf(newest, canDelete ? PURGE_WINDOW : PARALLEL_KEYS))
        await this.#request(() => api.purgeAll(stream, window.map(rangeOf)));
    } catch (error) {
      const isRefused = hasCode(error, 'FORBIDDEN') || isJetStreamError(error, JS_ERROR.purgeFailed);
      if (!canDelete || !isRefused) throw error;
      refusedPurges.add(link);
      return false;
    }
    return true;
  }

  async #request(send: () => Promise<unknown>): Promise<void> {
    const { link, stream } = this.#input;
    if (this.hasReconnected || link.clock.monotonic() - this.#heardAt > MAX_SILENCE_MS)
      throw new TroupeError('UNAVAILABLE', `the removal of entries from ${stream} was interrupted`);
    await send();
    this.heard();
  }
}

const refusedPurges = new WeakSet<Link>();

/**
 * A server syncs once for a purge, and once for each deletion. Where it also syncs only once for a batch of writes,
 * deletions cannot keep up with them.
 */
export function arePurgesCheap(link: Link): boolean {
  return !link.mayBeReplicated && supports(link.serverVersion, 'sharedSyncs') && !refusedPurges.has(link);
}

/** No window has a key twice, because a server handles requests concurrently. */
function* windowsOf(byKey: readonly Revision[][], size: number): Generator<Revision[]> {
  const rounds: Revision[][] = [];
  for (const ofKey of byKey) {
    for (const [round, revision] of ofKey.entries()) {
      rounds[round] ??= [];
      rounds[round].push(revision);
    }
  }
  // The first request goes alone, so that a missing permission costs one error.
  if (rounds[0]) yield rounds[0].splice(0, 1);
  for (const round of rounds) while (round.length > 0) yield round.splice(0, size);
}

// The Bucket port over a JetStream stream. Writes are plain publishes to the key's subject with the expected
// revision in a header; reads go to the stream's leader, never to a follower. quorum.ts confirms that leader.

import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { canTrim, checkMarker, filtersOf, isStoreFull, NO_ENTRY, staleRevision } from '../buckets.ts';
import { checkFilter, checkKey, checkSize } from '../checks.ts';
import { asVersion, encodeOrigin, ORIGIN_HEADER, positionOf } from '../copies.ts';
import { toToken } from '../identity.ts';
import type {
  Bucket,
  BucketUsage,
  Entry,
  Headers,
  ObsoleteRevision,
  ReadOptions,
  WatchEvent,
  WatchOptions,
} from '../ports.ts';
import { retry } from '../retry.ts';
import { AtomicBatches, type BucketWrite } from './atomic-batches.ts';
import { duringFailover, isFailoverError, READ_MS } from './failover.ts';
import { fromJetStreamError, isJetStreamError, type JetStreamError, JS_ERROR } from './jetstream-errors.ts';
import type { Link } from './link.ts';
import type { LostMessages } from './lost-messages.ts';
import { Quorum } from './quorum.ts';
import type { QuotaGuard } from './quota-guard.ts';
import { arePurgesCheap, purgeAll, REVIVED, type RemovalInput, recordRemovals, trimAll } from './removal.ts';
import { RemovalList, type RemovalRecords } from './removal-list.ts';
import {
  EXPECTED_HEADER,
  entryOf,
  MARKER_HEADER,
  type StreamApi,
  type StreamConfig,
  type StreamInfo,
  TERMS_HEADER,
} from './stream-api.ts';
import { usageOf } from './usage.ts';
import { watchStream } from './watch.ts';
import { revisionIn, unacknowledged } from './write-outcome.ts';

const DELETION: Headers = { 'KV-Operation': 'DEL' };
/** The most that JetStream stores with an entry besides its subject, headers and value. */
const FRAMING_BYTES = 64;
const EMPTY = new Uint8Array(0);

export interface BucketInput {
  readonly link: Link;
  readonly api: StreamApi;
  readonly quota: QuotaGuard;
  readonly lost: LostMessages;
  /** Undefined for a memory bucket. */
  readonly removals: RemovalRecords | undefined;
  readonly config: StreamConfig;
  readonly name: string;
  readonly stream: string;
  readonly replicas: number;
  /** False for a stream with `deny_delete`, which can only be purged. */
  readonly canDelete: boolean;
  readonly writeTimeoutMs: number;
  /** Whether the server syncs each write, if the caller knows. */
  readonly syncAlways: boolean | undefined;
  readonly closing: AbortSignal;
  /** Fetches the stream's info. If the stream is missing, re-creates a memory stream and otherwise throws NOT_FOUND. */
  readonly ensureStream: () => Promise<StreamInfo>;
  /** Called when a read finds no leader. */
  readonly onNoLeader: () => void;
}

export class NatsBucket implements Bucket {
  readonly name: string;
  readonly #input: BucketInput;
  readonly #prefix: string;
  readonly #quorum: Quorum;
  readonly #wasClustered: boolean;
  readonly #batches: AtomicBatches | undefined;

  constructor(input: BucketInput) {
    this.name = input.name;
    this.#input = input;
    this.#prefix = `$KV.${input.name}.`;
    this.#quorum = new Quorum({ ...input, clock: input.link.clock });
    this.#wasClustered = input.link.isClustered;
    const sendOne = this.#send.bind(this);
    const isOnDisk = input.config.storage === 'file';
    this.#batches = isOnDisk ? new AtomicBatches({ ...input, prefix: this.#prefix, sendOne }) : undefined;
  }

  /** True if the standalone server has become part of a cluster, which adds replicas to the bucket. */
  get #hasGrown(): boolean {
    return !this.#wasClustered && this.#input.link.isClustered;
  }

  async get(key: string, options?: ReadOptions): Promise<Entry | undefined> {
    checkKey(key);
    if (options?.confirmed && (this.#quorum.isReplicated || this.#hasGrown)) await this.lastRevision();
    const entry = await this.#newest(key, options?.confirmed);
    if (!entry || !(await this.#removalList()).has(entry)) return entry;
    // The cached list may be from before the stream was restored, and would then name a current value.
    this.#input.removals!.expire();
    if (!(await this.#removalList()).has(entry)) return entry;
    await this.#removeRevived(key);
    return undefined;
  }

  async getRevision(key: string, revision: number): Promise<Entry | undefined> {
    checkKey(key);
    if (revision < 1) return undefined;
    const entry = await this.#getEntry({ seq: revision });
    return entry?.key === key && !(await this.#removalList()).has(entry) ? entry : undefined;
  }

  async history(key: string, fromRevision = 1): Promise<Entry[]> {
    checkKey(key);
    const entries: Entry[] = [];
    for (let entry = await this.#next(key, fromRevision); entry; ) {
      entries.push(entry);
      entry = await this.#next(key, entry.revision + 1);
    }
    return entries;
  }

  async next(filter: string, fromRevision: number): Promise<Entry | undefined> {
    checkFilter(filter);
    return this.#next(filter, fromRevision, true);
  }

  async #next(filter: string, fromRevision: number, mustBeCurrent = false): Promise<Entry | undefined> {
    for (let seq = Math.max(fromRevision, 1); ; ) {
      const entry = await this.#getEntry({ seq, next_by_subj: this.#prefix + filter }, mustBeCurrent);
      if (!entry || !(await this.#removalList()).has(entry)) return entry;
      seq = entry.revision + 1;
    }
  }

  async trim(key: string, revision: number, { erase = false } = {}): Promise<void> {
    checkKey(key);
    if (revision > 0) await this.#trim(key, (newest) => (canTrim(newest, revision) ? revision : 0), erase);
  }

  trimAll(entries: readonly ObsoleteRevision[]): Promise<void> {
    return this.#read(() => trimAll(this.#removalInput, entries));
  }

  canPurge(): boolean {
    return arePurgesCheap(this.#input.link);
  }

  purgeAll(entries: readonly ObsoleteRevision[], witness: Entry): Promise<boolean> {
    return this.#read(() => purgeAll(this.#removalInput, entries, witness));
  }

  async recordRemovals(revision: number, deletedKeys: ReadonlySet<string>): Promise<number> {
    const { removals } = this.#input;
    return removals
      ? this.#read(() => recordRemovals(this.#removalInput, removals, revision, deletedKeys))
      : 0;
  }

  usage(): Promise<BucketUsage> {
    const { api, stream } = this.#input;
    return this.#read(async () => usageOf(await api.info(stream), await api.account()));
  }

  lostBytes(): Promise<number> {
    return this.#read(() => this.#input.lost.bytes());
  }

  lastRevision(): Promise<number> {
    return this.#read(() => this.#quorum.lastSequence());
  }

  async createdAt(): Promise<number> {
    const info = await this.#read(() => this.#input.api.info(this.#input.stream));
    return Date.parse(info.created);
  }

  async update(key: string, value: Uint8Array, expected: number, terms?: string): Promise<number> {
    checkKey(key);
    try {
      return await this.#write(key, value, writeHeaders(expected, terms));
    } catch (error) {
      if (expected !== 0 || !isJetStreamError(error, JS_ERROR.wrongLastSequence))
        throw this.#writeError(error, key, expected);
      return this.#updateDeleted(key, value, terms);
    }
  }

  async put(key: string, value: Uint8Array): Promise<number> {
    checkKey(key);
    try {
      return await this.#write(key, value, undefined);
    } catch (error) {
      throw this.#writeError(error, key, 0);
    }
  }

  async delete(
    key: string,
    expected: number,
    user?: string,
    value: Uint8Array = EMPTY,
    terms?: string,
  ): Promise<number> {
    checkKey(key);
    checkMarker(key, value);
    if (expected === 0) {
      const newest = await this.get(key).catch(notSent);
      if (newest?.operation === 'put') throw staleRevision(this.name, key, 0, newest.revision);
      return this.delete(key, newest?.revision ?? NO_ENTRY, user, value, terms);
    }
    const headers = markerHeaders(writeHeaders(expected, terms), user, value);
    try {
      return await this.#write(key, EMPTY, headers);
    } catch (error) {
      throw this.#writeError(error, key, expected);
    }
  }

  async copy(entry: Entry): Promise<number> {
    const { key, value, operation, deletedBy, terms } = entry;
    checkKey(key);
    const headers = {
      ...writeHeaders(positionOf(entry), terms),
      [ORIGIN_HEADER]: encodeOrigin(asVersion(entry)),
    };
    try {
      return await (operation === 'put'
        ? this.#write(key, value, headers)
        : this.#write(key, EMPTY, markerHeaders(headers, deletedBy, value)));
    } catch (error) {
      throw this.#writeError(error, key, positionOf(entry));
    }
  }

  watch(options: WatchOptions = {}): AsyncIterable<WatchEvent> {
    for (const filter of filtersOf(options)) checkFilter(filter);
    const { link, api, name, stream, closing, ensureStream, removals } = this.#input;
    return watchStream({
      link,
      api,
      name,
      stream,
      prefix: this.#prefix,
      options,
      closing,
      ensureStream,
      removals,
    });
  }

  get #removalInput(): RemovalInput {
    return { ...this.#input, prefix: this.#prefix, bucket: this };
  }

  #removalList(): RemovalList | Promise<RemovalList> {
    const { removals } = this.#input;
    if (!removals) return RemovalList.EMPTY;
    return removals.cached ?? this.#read(async () => (await removals.read()).list);
  }

  /** The server would refuse to create the key while it has these entries. */
  async #removeRevived(key: string): Promise<void> {
    const list = await this.#removalList();
    try {
      await this.#trim(key, (newest) => (list.has(newest) ? newest.revision : 0), false);
      this.#input.link.trace.log('info', REVIVED, { bucket: this.name, keys: [key] });
    } catch (error) {
      if (!hasCode(error, 'FORBIDDEN')) throw error;
    }
  }

  /** A retry starts again with the newest entry, because a server that has restarted can reuse sequences. */
  #trim(key: string, upTo: (newest: Entry) => number, erase: boolean): Promise<void> {
    const { api, stream, canDelete } = this.#input;
    const subject = this.#prefix + key;
    return this.#read(async () => {
      const newest = await this.#newest(key);
      const revision = newest ? upTo(newest) : 0;
      // A purge leaves the bytes in the block file, and nats-server 2.9 does not credit it to the account's quota.
      if (!canDelete && revision > 0) return api.purge(stream, subject, revision);
      for (let seq = 1; seq <= revision; ) {
        const oldest = await api.message(stream, { seq, next_by_subj: subject });
        if (!oldest || oldest.seq > revision) return;
        await api.deleteMessage(stream, oldest.seq, erase);
        seq = oldest.seq + 1;
      }
    });
  }

  async #newest(key: string, mustBeCurrent = false): Promise<Entry | undefined> {
    const entry = await this.#getEntry({ last_by_subj: this.#prefix + key }, mustBeCurrent);
    // An old server can report no value after it has rejected a write for the quota.
    return entry ?? (this.#input.quota.hasSeenQuota ? (await this.history(key)).at(-1) : undefined);
  }

  /** Handles a key that exists although none was expected. The write proceeds if the newest entry is a deletion. */
  async #updateDeleted(key: string, value: Uint8Array, terms: string | undefined): Promise<number> {
    const newest = await this.get(key).catch(notSent);
    if (newest?.operation === 'put') throw staleRevision(this.name, key, 0, newest.revision);
    try {
      return await this.#write(key, value, writeHeaders(newest?.revision ?? NO_ENTRY, terms));
    } catch (error) {
      throw this.#writeError(error, key, 0);
    }
  }

  #write(key: string, value: Uint8Array, headers: Headers | undefined): Promise<number> {
    const { link, quota, config } = this.#input;
    checkSize(value, headers, link.maxPayloadBytes, key);
    const write = { key, value, headers };
    if (!quota.appliesTo(config)) return this.#batches?.write(write) ?? this.#send(write);
    const bytes =
      Buffer.byteLength(this.#prefix + key + JSON.stringify(headers)) + value.length + FRAMING_BYTES;
    return quota.admit(config, bytes, () => this.#send(write));
  }

  /** Sends the write again only after proof that it was not stored. Throws {@link JetStreamError}, or a TroupeError. */
  async #send({ key, value, headers }: BucketWrite): Promise<number> {
    const { link, stream, writeTimeoutMs } = this.#input;
    const subject = this.#prefix + key;
    const request = () => link.rawRequest(subject, value, headers, writeTimeoutMs);
    const what = { key, stream, mayBeReplicated: link.mayBeReplicated };
    const write = async () => revisionIn((await request()).data, what);
    try {
      return await write();
    } catch (why) {
      if (why !== 'noResponders') throw unacknowledged(why, key, writeTimeoutMs);
    }
    // No responders: the stream has no leader, JetStream is unavailable, or the bucket is missing.
    const canResend = (why: unknown) =>
      why === 'noResponders' || (hasCode(why, 'UNAVAILABLE') && !isStoreFull(why));
    try {
      return await retry(duringFailover(link, READ_MS, canResend), undefined, async () => {
        await this.#input.ensureStream().catch(notSent);
        return write();
      });
    } catch (why) {
      throw unacknowledged(why, key, writeTimeoutMs);
    }
  }

  #writeError(error: unknown, key: string, expected: number): unknown {
    const stale =
      isJetStreamError(error, JS_ERROR.wrongLastSequence) ||
      isJetStreamError(error, JS_ERROR.wrongLastSequenceConstant);
    if (!stale) return fromJetStreamError(error, `${this.name}/${key}`);
    const actual = /: (\d+)$/.exec((error as JetStreamError).message)?.[1];
    return staleRevision(this.name, key, expected, actual === undefined ? undefined : Number(actual));
  }

  async #getEntry(query: object, mustBeCurrent = false): Promise<Entry | undefined> {
    const { api, stream } = this.#input;
    const stored = await this.#read(() =>
      mustBeCurrent && this.#quorum.hasAbsentReplica
        ? api.agreedMessage(stream, query, () => this.#quorum.lastSequence())
        : api.message(stream, query),
    );
    return stored && entryOf(this.#prefix, stored);
  }

  async #read<T>(request: () => Promise<T>): Promise<T> {
    const withRetries = () =>
      retry(duringFailover(this.#input.link, READ_MS, isFailoverError), undefined, request);
    try {
      return await withRetries();
    } catch (error) {
      if (isFailoverError(error)) this.#input.onNoLeader();
      if (!isJetStreamError(error, JS_ERROR.streamNotFound))
        throw fromJetStreamError(error, `bucket "${this.name}"`);
    }
    await this.#input.ensureStream();
    try {
      return await withRetries();
    } catch (error) {
      throw fromJetStreamError(error, `bucket "${this.name}"`);
    }
  }
}

function markerHeaders(ofWrite: Headers, user: string | undefined, value: Uint8Array): Headers {
  return {
    ...DELETION,
    ...ofWrite,
    ...(user && { 'Troupe-Deleted-By': toToken(user) }),
    ...(value.length > 0 && { [MARKER_HEADER]: Buffer.from(value).toString('latin1') }),
  };
}

/** JetStream uses an expected sequence of 0 for {@link NO_ENTRY}. */
function writeHeaders(revision: number, terms: string | undefined): Headers {
  const headers: Record<string, string> = {};
  headers[EXPECTED_HEADER] = String(revision === NO_ENTRY ? 0 : revision);
  if (terms) headers[TERMS_HEADER] = terms;
  return headers;
}

/** If a read times out before the write is sent, the write is certainly not stored. */
function notSent(error: unknown): never {
  throw hasCode(error, 'TIMEOUT') ? new TroupeError('UNAVAILABLE', error.message, { cause: error }) : error;
}

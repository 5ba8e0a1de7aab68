// One process's read model of a bucket: the newest value of every key, fed by a single watcher. Lists, watches, the
// node table and the deadline index read it, so that nothing scans the store on a timer. It can lag behind the store,
// so a caller that needs a consistent read first waits for the required revision. It omits the idle records of a
// large user's kind (idle-records.ts). The view of a standalone replica follows only some kinds (host-view.ts).

import { asVersion, positionOf } from '../../../../messaging/copies.ts';
import { isUnboundedPlural, type ObjectKey } from '../../../../messaging/identity.ts';
import type { Bucket, Clock, Entry, Trace } from '../../../../messaging/ports.ts';
import { exponential, keepRunning } from '../../../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';
import { RUNTIME_LIMITS } from '../../limits.ts';
import { epochIn } from '../epoch.ts';
import { isIndexEntry } from '../index/index-entries.ts';
import { isLogKey } from '../pages/pages.ts';
import { RecentCache } from '../recent.ts';
import { type ActorRecord, isErasure, type ObjectIn } from '../record/record.ts';
import { Backlog, type PastChange } from './backlog.ts';
import { type ChangeListener, ChangeListeners } from './change-listeners.ts';
import type { LogEvent, LogOptions } from './compacted-log.ts';
import { FirstLoad } from './first-load.ts';
import { Followers } from './followers.ts';
import { Freshness } from './freshness.ts';
import { type IdleOptions, IdleRecords } from './idle-records.ts';
import { moveOf } from './moves.ts';
import { RecentVersions } from './recent-versions.ts';
import { RevisionWaiters } from './revision-waiters.ts';
import { type Change, type EntryOf, pluralOf, readEntry, ViewEntry } from './view-entry.ts';

const RETRY_DELAY = exponential(100, 5_000);
/** Stored size of the records that stay decoded because they are likely to change again soon. */
const DECODED_BYTES = 4 * 1024 * 1024;

export interface ViewOptions {
  readonly bucket: Pick<Bucket, 'name' | 'lastRevision'> & {
    watch(options: LogOptions): AsyncIterable<LogEvent>;
    /** @internal Only in a log that does not receive every write. */
    advanceTo?(revision: number): void;
  };
  readonly clock: Clock;
  readonly trace: Trace;
  /** Changes kept per kind for watchers that resume. */
  readonly backlog: number;
  /** Bytes that those changes may hold, over all kinds. */
  readonly backlogBytes?: number;
  /** Default: every record stays in the view. */
  readonly idle?: IdleOptions;
  /** @internal Default: it follows every kind. */
  readonly selection?: Selection;
}

/** @internal The kinds that a view follows, and its access to the others. */
export interface Selection {
  readonly bucket: Bucket;
  readonly plurals: ReadonlySet<string>;
  follow(plural: string): Promise<void>;
  viewOf(plural: string, since: number): Promise<View>;
}

interface OwnWrite {
  readonly value: Uint8Array;
  readonly record: ActorRecord;
  readonly isModifiedInPlace: boolean;
}

export class View {
  readonly freshness: Freshness;
  readonly idle: IdleRecords;
  readonly backlog: Backlog;
  /** @internal */
  readonly followers: Followers;
  /** @internal */
  readonly recent: RecentVersions;
  /** @internal In epoch milliseconds. */
  readonly createdAt: number;
  /** The revision that identifies the epoch of the store, as of the last complete load. */
  epoch = 0;
  private readonly options: ViewOptions;
  private readonly kinds = new Map<string, Map<string, ViewEntry>>();
  private readonly listeners: ChangeListeners;
  /** The listeners of `onEach`, which also get the records that are loaded later. */
  private readonly replays: ChangeListeners;
  private readonly waiters: RevisionWaiters;
  private readonly stopping = new AbortController();
  private readonly gapListeners = new Set<(isReload: boolean) => void>();
  private readonly epochListeners = new Set<() => void>();
  private readonly firstLoad: FirstLoad;
  private readonly decoded = new RecentCache<ViewEntry>(DECODED_BYTES, (entry) => {
    if (this.wasSynced || !this.firstLoad.keeps(entry)) evict(entry);
  });
  private readonly ownWrites = new RecentCache<OwnWrite>(DECODED_BYTES);
  private latest = 0;
  private received = 0;
  private synced = false;
  private wasSynced = false;

  constructor(options: ViewOptions) {
    this.options = options;
    this.createdAt = options.clock.now();
    this.listeners = new ChangeListeners(options.trace);
    this.replays = new ChangeListeners(options.trace);
    this.freshness = new Freshness({
      clock: options.clock,
      lastRevision: () => options.bucket.lastRevision(),
      reach: (revision) => this.reach(revision),
    });
    const { backlogBytes = RUNTIME_LIMITS.watchBacklogBytes } = options;
    this.backlog = new Backlog(options.backlog, backlogBytes);
    this.recent = new RecentVersions(backlogBytes);
    this.followers = new Followers({ ...options, view: this, bucket: options.selection?.bucket });
    this.waiters = new RevisionWaiters(options.clock);
    this.firstLoad = new FirstLoad(options.clock, evict);
    const entries = {
      read: (entry: Entry) => this.read(entry),
      add: (now: ViewEntry) => this.addLoaded(now),
      drop: (key: string) => this.drop(key),
    };
    this.idle = new IdleRecords({ ...options, ...entries, view: this }, options.idle);
  }

  /** Starts the watcher, and resolves when all existing entries are loaded. */
  start(): Promise<void> {
    void this.watchLoop();
    return this.untilLoaded(0);
  }

  /** Like {@link reach}, for a revision that takes a whole load. */
  async untilLoaded(revision: number): Promise<void> {
    // Not retry(): a large bucket loads slowly, so the wait goes on for as long as there is progress.
    for (let before = 0; ; before = this.received) {
      try {
        return await this.reach(revision);
      } catch (error) {
        if (this.received === before) throw error;
      }
    }
  }

  get stopped(): AbortSignal {
    return this.stopping.signal;
  }

  stop(): void {
    this.stopping.abort();
    this.firstLoad.release();
    this.waiters.wakeAll();
  }

  /** The newest revision seen. */
  get revision(): number {
    return this.latest;
  }

  /**
   * False while the view loads the bucket or catches up after a gap. Objects may be missing or outdated then, and
   * listeners get differences, not every change.
   */
  get isSynced(): boolean {
    return this.synced;
  }

  /** @internal True if it does not follow every kind. */
  get isSelective(): boolean {
    return this.options.selection !== undefined;
  }

  /** @internal If false, the view cannot be relied on for any record or change of the kind. */
  follows(plural: string): boolean {
    return this.options.selection?.plurals.has(plural) ?? true;
  }

  /** @internal Follows the kind for as long as the view runs. Resolves when its records are loaded. Never rejects. */
  async follow(plural: string): Promise<void> {
    if (!this.follows(plural)) await this.options.selection!.follow(plural);
  }

  /**
   * @internal This view if it follows the kind, and otherwise a temporary one (kind-views.ts), with the changes after
   * `since` if they are retained. Errors: `UNAVAILABLE`.
   */
  ofKind(plural: string, since = 0): View | Promise<View> {
    return this.follows(plural) ? this : this.options.selection!.viewOf(plural, since);
  }

  /** @internal Reports a stored record of a kind that the view has begun to follow as an addition. */
  addStored(entry: Entry): void {
    const now = this.get(entry.key) || entry.operation !== 'put' ? undefined : this.read(entry);
    if (!now) return;
    this.put(now);
    this.emit({ key: now.key, revision: now.revision, now, before: undefined }, false);
  }

  get<Plural extends string>(key: ObjectKey<Plural>): EntryOf<Plural> | undefined {
    return this.kinds.get(pluralOf(key))?.get(key) as EntryOf<Plural> | undefined;
  }

  /** All entries of one kind, in the order in which their keys first appeared. */
  all<Plural extends string>(plural: Plural): Iterable<EntryOf<Plural>> {
    return (this.kinds.get(plural)?.values() ?? []) as Iterable<EntryOf<Plural>>;
  }

  count(plural: string): number {
    return this.kinds.get(plural)?.size ?? 0;
  }

  /**
   * Registers a write of this process. If the watcher delivers exactly these bytes, they need no decoding. A record
   * that its kind may modify is not shared, and only shows whether the change is quiet.
   */
  expect(key: string, value: Uint8Array, record: ActorRecord, isModifiedInPlace = false): void {
    this.ownWrites.set(key, { value, record, isModifiedInPlace }, value.length);
  }

  /** @internal The kinds that have had an entry. */
  plurals(): Iterable<string> {
    return this.kinds.keys();
  }

  /** All entries of all kinds. */
  *everything(): Iterable<ViewEntry> {
    for (const entries of this.kinds.values()) yield* entries.values();
  }

  /** Resolves when `revision` has been seen; rejects with TIMEOUT after `withinMs`, or FORBIDDEN. */
  async reach(revision: number, withinMs = 10_000): Promise<void> {
    if (this.synced && this.latest >= revision) return;
    this.options.bucket.advanceTo?.(revision);
    await this.waiters.wait(revision, withinMs, () => {
      const text = `"${this.options.bucket.name}" was not read up to revision ${revision} within ${withinMs} ms`;
      return new TroupeError('TIMEOUT', `${text} (at ${this.latest})`);
    });
  }

  /**
   * Calls `listener` after each change is applied, only for `plurals` if given. Returns a function that unsubscribes.
   */
  onChange<Plural extends string>(
    listener: (change: Change<ObjectIn<Plural>>) => void,
    plurals?: readonly Plural[],
  ): () => void {
    return this.listeners.add(listener as ChangeListener, plurals);
  }

  /** Like `onChange`, but without the quiet changes, which give no host any work. */
  onWork(listener: (change: Change) => void, plurals?: readonly string[]): () => void {
    return this.listeners.add(listener, plurals, false);
  }

  /** Like `onWork`, but called after all those listeners, when every index is up to date. */
  afterChange(listener: (change: Change) => void): void {
    this.listeners.addLast(listener);
  }

  /** Like `onChange`, but also replays each existing record of these kinds as an addition, and keeps them whole. */
  onEach<Plural extends string>(
    plurals: readonly Plural[],
    listener: (change: Change<ObjectIn<Plural>>) => void,
  ): () => void {
    for (const plural of plurals) {
      for (const now of this.all(plural)) {
        listener({ key: now.key, revision: now.revision, now, before: undefined });
        now.compact();
      }
    }
    const undo = [this.onChange(listener, plurals), this.replays.add(listener as ChangeListener, plurals)];
    undo.push(...plurals.map((plural) => this.idle.keep(plural)));
    return () => {
      for (const one of undo.splice(0)) one();
    };
  }

  /**
   * Calls `listener` before the view catches up or reloads after missed changes. Returns a function that unsubscribes.
   */
  onGap(listener: (isReload: boolean) => void): () => void {
    this.gapListeners.add(listener);
    return () => this.gapListeners.delete(listener);
  }

  /** Calls `listener` when the view has reloaded a store that went back. Returns a function that unsubscribes. */
  onEpoch(listener: () => void): () => void {
    this.epochListeners.add(listener);
    return () => this.epochListeners.delete(listener);
  }

  /** Changes of one kind after `revision`; throws GONE when they are no longer kept. */
  since(plural: string, revision: number): readonly PastChange[] {
    if (!this.synced) throw new TroupeError('GONE', `too old resource version: ${revision}`);
    return this.backlog.since(plural, revision);
  }

  /** Removes entries written up to `epochMs`. A bucket with a maximum age drops them without a delete marker. */
  expire(epochMs: number): void {
    for (const before of this.everything()) if (before.createdAt <= epochMs) this.remove(before, this.latest);
  }

  private async watchLoop(): Promise<void> {
    const { bucket, clock, trace } = this.options;
    const { signal } = this.stopping;
    let resumable = false;
    const onError = (error: unknown) => {
      if (hasCode(error, 'GONE')) resumable = false;
      if (hasCode(error, 'FORBIDDEN')) this.waiters.wakeAll(error);
      trace.log('warn', 'the bucket watch closed', { bucket: bucket.name, message: String(error) });
    };
    await keepRunning({ clock, delayMs: RETRY_DELAY, onError }, signal, async (progressed) => {
      const fromRevision = resumable ? this.latest + 1 : undefined;
      let unseen: Set<string> | undefined;
      let isReloading = !resumable;
      const apply = (event: LogEvent) => {
        progressed();
        if (isReloading) unseen ??= this.beginReload();
        if (event.type === 'entry') {
          unseen?.delete(event.entry.key);
          if (event.entry.origin) this.applyCopy(event.entry);
          else this.applyEntry(event.entry);
        } else if (event.type === 'gap') {
          // Only this watch can detect the end of the gap, so a new watch cannot resume from here.
          resumable = false;
          this.beginResync(false);
        } else if (event.type === 'omitted') this.idle.omitted(event.plural, event.summary);
        else {
          if (unseen) this.dropUnseen(unseen, event.revision);
          [unseen, isReloading] = [undefined, false];
          resumable = true;
          this.caughtUp(event.revision);
        }
      };
      const onCurrent = (revision: number) => apply({ type: 'current', revision });
      for await (const event of bucket.watch({ signal, fromRevision, onCurrent })) apply(event);
    });
  }

  /** Returns the keys that the view has now. */
  private beginReload(): Set<string> {
    this.idle.reset();
    if (this.wasSynced) this.beginResync(true);
    return new Set(Array.from(this.everything(), ({ key }) => key));
  }

  private beginResync(isReload: boolean): void {
    this.synced = false;
    for (const listener of this.gapListeners) listener(isReload);
  }

  /** Listeners hear of a copy only if the view has missed its origin. */
  private applyCopy(entry: Entry): void {
    const { key, revision: position, operation } = entry;
    const version = asVersion(entry);
    const plural = pluralOf(key);
    const held = this.get(key);
    this.latest = Math.max(this.latest, position);
    if (held?.revision === version.revision) held.copiedTo = Math.max(positionOf(held), position);
    if (held || !this.synced) this.applyEntry(version);
    else if (operation === 'put' && !isIndexEntry(key) && !isLogKey(key)) this.addCopied(plural, version);
    if (!this.synced) return;
    // Only the kinds that a view may omit are read by position.
    if (operation === 'put' && isUnboundedPlural(plural) && (held || readEntry(version)))
      this.backlog.moves.push(plural, moveOf(entry));
    this.waiters.wakeUpTo(this.latest);
  }

  /** A scan of the store may skip a key that is copied meanwhile, so a view that is loading records keeps it. */
  private addCopied(plural: string, version: Entry): void {
    if (!this.follows(plural) || this.idle.isWhole(plural)) return void this.addStored(version);
    const now = this.idle.hasReaders ? this.read(version) : undefined;
    if (!now) return;
    this.addLoaded(now);
    this.idle.applied(now.key, now);
    now.compact();
  }

  private applyEntry(entry: Entry): void {
    const { key, revision, replaced } = entry;
    const plural = pluralOf(key);
    let before = this.kinds.get(plural)?.get(key);
    this.received += 1;
    this.latest = Math.max(this.latest, revision);
    if (before && revision <= before.revision) {
      if (this.synced) this.waiters.wakeUpTo(this.latest);
      return;
    }
    const isObject =
      entry.operation === 'put' && (before !== undefined || !(isIndexEntry(key) || isLogKey(key)));
    const now = isObject ? this.readChange(plural, entry) : undefined;
    if (now?.idleTag && now.idleTag === before?.idleTag && this.synced) {
      this.applyQuiet(plural, now, before);
      return;
    }
    // A resynchronisation may skip the deletion between two objects of one name.
    if (
      before &&
      now &&
      !this.synced &&
      before.record.object.metadata.uid !== now.record.object.metadata.uid
    ) {
      this.remove(before, revision - 1);
      before = undefined;
    }
    if (now) this.put(now);
    else this.drop(key);
    const change = { key, revision, replaced, now, before };
    if (!isObject && isErasure(entry)) this.emit({ ...change, isErased: true });
    else if (now || before || !this.idle.isWhole(plural)) this.emit(change);
    if (this.synced) this.waiters.wakeUpTo(this.latest);
  }

  private applyQuiet(plural: string, now: ViewEntry, before: ViewEntry): void {
    const change = {
      key: now.key,
      revision: now.revision,
      replaced: before.copiedTo ?? before.revision,
      now,
      before,
      isQuiet: true,
    };
    now.idleTag = before.idleTag;
    this.kinds.get(plural)!.set(now.key, now);
    this.backlog.push(plural, change, this.options.clock.monotonic(), this.idle.isWhole(plural));
    this.listeners.notify(change, plural);
    evict(before);
    now.compact();
    this.idle.touched(plural, now);
    this.waiters.wakeUpTo(this.latest);
  }

  private put(entry: ViewEntry): void {
    const plural = pluralOf(entry.key);
    if (!this.kinds.get(plural)?.set(entry.key, entry)) this.kinds.set(plural, new Map([[entry.key, entry]]));
  }

  private drop(key: string): void {
    this.kinds.get(pluralOf(key))?.delete(key);
    const cached = this.decoded.take(key);
    if (cached) evict(cached);
  }

  private remove(before: ViewEntry, revision: number): void {
    this.drop(before.key);
    this.emit({ key: before.key, revision, now: undefined, before });
  }

  private addLoaded(now: ViewEntry): void {
    const { key, revision } = now;
    this.put(now);
    this.replays.notify({ key, revision, now, before: undefined });
    now.compact();
  }

  private readChange(plural: string, entry: Entry): ViewEntry | undefined {
    const written = this.ownWrites.take(entry.key);
    const own = written && Buffer.compare(written.value, entry.value) === 0 ? written : undefined;
    const now = own ? new ViewEntry(entry, own.isModifiedInPlace ? undefined : own.record) : this.read(entry);
    if (now) now.idleTag = this.idle.tagOf(plural, (own ?? now).record);
    return now;
  }

  private read(entry: Entry): ViewEntry | undefined {
    const seen = readEntry(entry);
    const { bucket, trace } = this.options;
    if (!seen)
      trace.log('error', 'ignoring an invalid object record', { bucket: bucket.name, key: entry.key });
    return seen;
  }

  private emit(change: Change, isInLog = this.synced): void {
    const { key, now, before } = change;
    const plural = pluralOf(key);
    if (isInLog) this.backlog.push(plural, change, this.options.clock.monotonic(), this.idle.isWhole(plural));
    if (change.isErased && !before && this.idle.isWhole(plural)) return;
    this.listeners.notify(change, plural);
    if (before) evict(before);
    this.idle.applied(key, now, !this.wasSynced);
    if (!now) return;
    now.isCached = this.kinds.get(plural)!.has(key);
    if (now.isCached) this.decoded.set(key, now, now.sizeBytes);
    else now.compact();
  }

  /** After a reload, removes the keys that the new watch did not deliver. */
  private dropUnseen(unseen: ReadonlySet<string>, revision: number): void {
    for (const key of unseen) {
      const before = this.get(key);
      if (!before || before.revision > revision) continue;
      // The record of a partial kind may only have been omitted, so no newer revision is claimed for it.
      this.remove(before, this.idle.isWhole(pluralOf(key)) ? revision : before.revision);
    }
  }

  private caughtUp(revision: number): void {
    this.latest = Math.max(this.latest, revision);
    if (!this.synced) {
      this.backlog.reset(this.latest);
      this.synced = true;
      this.readEpoch();
    }
    if (!this.wasSynced) this.firstLoad.ended();
    this.wasSynced = true;
    this.waiters.wakeUpTo(this.latest);
  }

  private readEpoch(): void {
    const [cluster] = this.all('clusters');
    const { revision, reason } = epochIn(cluster?.record);
    const isNew = this.wasSynced && revision !== this.epoch;
    this.epoch = revision;
    if (!isNew) return;
    const text = 'the store went back: later writes are lost, and actors continue from their stored state';
    this.options.trace.log('warn', text, { reason, revision });
    for (const listener of this.epochListeners) listener();
  }
}

function evict(entry: ViewEntry): void {
  entry.isCached = false;
  entry.compact();
}

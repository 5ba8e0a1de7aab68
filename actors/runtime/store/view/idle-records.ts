// Bounds the memory that the idle records of each kind take in a view. The actor of an idle record has nothing to do
// until its next message, so no host has to find it: not to fire a timer, and not to resume work after a takeover.
//
// A kind is whole until its idle records exceed the limit. It then becomes partial: the view keeps every record that is
// not idle, and only the most recently written idle ones. The view still receives every change, but a missing key no
// longer proves that the object does not exist, and a change may lack its old value. A reader that needs more keeps the
// kind, or one key, and the omitted records are then loaded from the store.
//
// A replica also omits the actors that only wait for a deadline. It keeps their deadlines, so that it can take over a
// shard without reading the kind. A cluster's hosts keep those records, because they feed them to services.

import type { Clock, Entry, Trace } from '../../../../messaging/ports.ts';
import { backOff } from '../../../../schemas/back-off.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { ActorRecord, ActorState } from '../record/record.ts';
import { type Freshness, succeedsWithin } from './freshness.ts';
import { IdleKind, type IdleSummary, type IdleSummaryJson, OVERHEAD_BYTES } from './idle-totals.ts';
import { pluralOf, type ViewEntry } from './view-entry.ts';

/** A partial kind keeps between one and two such shares of the limit, so that records are dropped in batches. */
const RECENT_SHARE = 1 / 16;
/** A kind stays whole for this long after its last reader, since watches resume and lists have further pages. */
const LINGER_MS = 60_000;
/** How long a reader waits for a load. The load continues, for the reader's next attempt. */
const LOAD_WAIT_MS = 4_000;
/** Loaded records are added in batches of this size, so that the host keeps sending heartbeats. */
const ADD_BATCH = 2_000;
const FIRST_RETRY_MS = 250;
const MAX_RETRY_MS = 10_000;

export interface IdleOptions {
  /** The size of one kind's idle records above which the view omits them. */
  readonly maxBytes: number;
  /**
   * For a record that is idle apart from its deadlines, the digest of the release that stored it. Any client can write
   * a record, so it must not throw.
   */
  digestIfIdle(record: ActorRecord): string | undefined;
  /** True if a record can be idle although it has deadlines. */
  readonly omitsWaiting?: boolean;
  /** The kinds that are always whole. */
  readonly keptKinds: readonly string[];
  /** @internal For a view that loads nothing at its start: its only kind, and the kinds that were found to be large. */
  readonly onDemand?: {
    readonly plural: string;
    readonly largeKinds: Set<string>;
    /** Cheaper than a load. False proves nothing. */
    isLarge(plural: string, signal: AbortSignal): Promise<boolean>;
  };
  /** Reads the current entries that match a filter. It may skip keys that are written meanwhile. */
  scan(filter: string, signal: AbortSignal): AsyncIterable<Entry>;
}

interface View {
  readonly freshness: Freshness;
  readonly stopped: AbortSignal;
  /** @internal */
  follows(plural: string): boolean;
  get(key: string): ViewEntry | undefined;
  all(plural: string): Iterable<ViewEntry>;
}

/** The view, and its private operations on entries. */
interface IdleHost {
  readonly view: View;
  readonly clock: Clock;
  readonly trace: Trace;
  /** Undefined for an invalid record. */
  read(entry: Entry): ViewEntry | undefined;
  add(entry: ViewEntry): void;
  drop(key: string): void;
}

/** A read of omitted records that is in progress. */
interface Load {
  readonly plural: string;
  /** The keys that the view has seen deleted since the read began. */
  readonly deleted: Set<string>;
  readonly cancel: AbortController;
  /** The number of entries read so far. */
  entries: number;
}

export interface WaitingActor extends Pick<ActorState, 'deadlines' | 'storedAt'> {
  readonly revision: number;
}

export class IdleRecords {
  /** By key, the idle actors that have deadlines, whether or not their records are omitted. */
  readonly waiting = new Map<string, WaitingActor>();
  private readonly host: IdleHost;
  private readonly view: View;
  private readonly options: IdleOptions | undefined;
  private readonly kinds = new Map<string, IdleKind>();
  /** The number of readers of each key that is kept. */
  private readonly keptKeys = new Map<string, number>();
  private readonly loads = new Set<Load>();
  /** Calls of {@link records} read the store in turn, because each read holds a JetStream consumer. */
  private lastScan: Promise<void> | undefined;

  /** Without `options`, every kind stays whole. */
  constructor(host: IdleHost, options: IdleOptions | undefined) {
    const { view } = host;
    this.host = host;
    this.view = view;
    this.options = options;
    for (const plural of options?.keptKinds ?? []) this.keep(plural);
    view.stopped.addEventListener('abort', () => {
      this.reset();
      for (const { lingering } of this.kinds.values()) lingering?.cancel();
    });
  }

  /** True if the view has every object of the kind. */
  isWhole(plural: string): boolean {
    return this.kinds.get(plural)?.isPartial !== true && this.view.follows(plural);
  }

  /** @internal True while a reader keeps a kind or a key, or records are being loaded. */
  get hasReaders(): boolean {
    return (
      this.keptKeys.size > 0 || this.loads.size > 0 || [...this.kinds.values()].some((one) => one.keepers > 0)
    );
  }

  /** Undefined unless the kind is partial, or is whole only because it is kept. */
  summaryIfLarge(plural: string): IdleSummary | undefined {
    const kind = this.kinds.get(plural);
    return kind && (kind.isPartial || kind.bytes > this.options!.maxBytes) ? kind.summary : undefined;
  }

  /** True if the view has an idle record for the key, and no reader keeps that key. */
  mayOmit(key: string): boolean {
    return this.kinds.get(pluralOf(key))?.sizes.has(key) === true;
  }

  /** The kinds that exceed the limit. */
  get largeKinds(): string[] {
    return [...this.kinds.keys()].filter((plural) => this.summaryIfLarge(plural));
  }

  /** Makes the kind whole in the background, and keeps it so until the returned function is called. */
  keep(plural: string): () => void {
    if (!this.options) return () => {};
    const kind = this.kindOf(plural);
    kind.keepers += 1;
    if (kind.isPartial) kind.loading ??= this.loadWhileKept(plural, kind);
    return () => {
      kind.keepers -= 1;
      kind.keptUntilMs = this.host.clock.monotonic() + LINGER_MS;
      this.trim(kind);
    };
  }

  /** Resolves when the kind is whole. It stays so for `LINGER_MS`. Errors: `UNAVAILABLE`. */
  async load(plural: string): Promise<void> {
    const kind = this.kinds.get(plural);
    if (!kind) return;
    const stopKeeping = this.keep(plural);
    if (kind.loading) await succeedsWithin(this.host.clock, LOAD_WAIT_MS, kind.loading);
    stopKeeping();
    if (kind.isPartial) throw this.loadingError(plural);
  }

  /** @internal Makes the kind of a view that loads on demand whole, unless it is large. Errors: `UNAVAILABLE`. */
  async loadIfSmall(plural: string): Promise<void> {
    const largeKinds = this.options?.onDemand?.largeKinds;
    if (!largeKinds || largeKinds.has(plural) || this.isWhole(plural)) return;
    const kind = this.kindOf(plural);
    kind.loading ??= this.loadWhileKept(plural, kind, this.options!.maxBytes);
    await succeedsWithin(this.host.clock, LOAD_WAIT_MS, kind.loading);
    if (kind.isPartial && !largeKinds.has(plural)) throw this.loadingError(plural);
  }

  /** Keeps one object in the view. `loaded` resolves when the view has it, if it exists. Errors: `UNAVAILABLE`. */
  keepKey(key: string): { readonly loaded: Promise<void>; stopKeeping(): void } {
    const plural = pluralOf(key);
    this.keptKeys.set(key, (this.keptKeys.get(key) ?? 0) + 1);
    this.kinds.get(plural)?.track(key, undefined);
    const stopped = new AbortController();
    const load = async () => {
      if (this.isWhole(plural) || this.view.get(key)) return;
      if (!(await succeedsWithin(this.host.clock, LOAD_WAIT_MS, this.read(key, stopped))))
        throw this.loadingError(plural);
    };
    const stopKeeping = () => {
      stopped.abort();
      const readers = this.keptKeys.get(key)! - 1;
      if (readers > 0) return void this.keptKeys.set(key, readers);
      this.keptKeys.delete(key);
      const entry = this.view.get(key);
      if (entry) this.applied(key, entry);
      entry?.compact();
    };
    return { loaded: load(), stopKeeping };
  }

  /** @internal True if the kind has a record. It also reads a kind that the view does not get. */
  async hasRecords(plural: string): Promise<boolean> {
    for (const _entry of this.view.all(plural)) return true;
    for await (const { operation } of this.options?.scan(`${plural}.>`, this.view.stopped) ?? [])
      if (operation === 'put') return true;
    return false;
  }

  /** Every record of the kind, without keeping the omitted ones. One that is written meanwhile may be skipped. */
  async *records(plural: string, signal = this.view.stopped): AsyncGenerator<ViewEntry> {
    const isWhole = this.isWhole(plural);
    const held = [...this.view.all(plural)];
    yield* held;
    if (isWhole) return;
    const keys = new Set(held.map(({ key }) => key));
    const previous = this.lastScan;
    let finish = () => {};
    this.lastScan = new Promise((resolve) => {
      finish = resolve;
    });
    try {
      await previous;
      for await (const entry of this.options!.scan(`${plural}.>`, signal)) {
        const found = keys.has(entry.key) || entry.operation !== 'put' ? undefined : this.host.read(entry);
        if (found) yield found;
      }
    } finally {
      finish();
    }
  }

  /** Called by the view after each change, and for each record of its first load. */
  applied(key: string, now: ViewEntry | undefined, isFirstLoad = false): void {
    if (!this.options) return;
    const plural = pluralOf(key);
    if (!now) for (const load of this.loads) if (load.plural === plural) load.deleted.add(key);
    const digest = now && this.options.digestIfIdle(now.record);
    const isWaiting = digest !== undefined && hasDeadlines(now!.record);
    this.waiting.delete(key);
    if (!now || digest === undefined || (isWaiting && !this.options.omitsWaiting)) {
      this.kinds.get(plural)?.track(key, undefined);
      return;
    }
    const { deadlines, storedAt } = now.record.actor;
    if (isWaiting) this.waiting.set(key, { revision: now.revision, deadlines, storedAt });
    const kind = this.kindOf(plural);
    kind.summary.add(key, now.record, digest);
    const isWanted = kind.keepers > 0 || kind.loading || this.keptKeys.has(key) || kind.sizes.has(key);
    // As recent ones, the records of a load would each stay just long enough to become garbage in the old heap.
    if (isFirstLoad && kind.isPartial && !isWanted) this.host.drop(key);
    else this.touched(plural, now);
  }

  /** Called by the view after a quiet change, in place of {@link applied}. */
  touched(plural: string, now: ViewEntry): void {
    const kind = this.kinds.get(plural)!;
    if (!this.keptKeys.has(now.key)) kind.track(now.key, now);
    this.trim(kind);
  }

  /** See {@link ViewEntry.idleTag}. Undefined if a change of this record may be more than quiet. */
  tagOf(plural: string, record: ActorRecord): string | undefined {
    const digest = this.kinds.get(plural)?.keepers === 0 ? this.options!.digestIfIdle(record) : undefined;
    if (digest === undefined || hasDeadlines(record)) return undefined;
    const { version = 1 } = record.actor;
    const { uid } = record.object.metadata;
    return typeof uid === 'string' && typeof version === 'number' ? `${uid} ${version} ${digest}` : undefined;
  }

  /** Called by the view when its source has left out the idle records of a kind. */
  omitted(plural: string, summary: IdleSummaryJson): void {
    const kind = this.kindOf(plural);
    kind.isPartial = true;
    kind.summary.merge(summary);
  }

  /** Called by the view before it reloads, since it then misses deletions. */
  reset(): void {
    if (this.options?.onDemand) this.kindOf(this.options.onDemand.plural).isPartial = true;
    for (const key of this.waiting.keys()) if (!this.view.get(key)) this.waiting.delete(key);
    for (const { cancel } of this.loads) cancel.abort();
  }

  /** A client keeps retrying for as long as `details.progress` rises. */
  private loadingError(plural: string): TroupeError {
    const loads = [...this.loads].filter((load) => load.plural === plural);
    const details = { progress: Math.max(0, ...loads.map(({ entries }) => entries)) };
    const text = `the host is loading ${plural} from the store: retry the request`;
    return new TroupeError('UNAVAILABLE', text, { details });
  }

  private kindOf(plural: string): IdleKind {
    if (!this.kinds.has(plural)) this.kinds.set(plural, new IdleKind());
    return this.kinds.get(plural)!;
  }

  private trim(kind: IdleKind): void {
    const { clock } = this.host;
    const { maxBytes } = this.options!;
    const recentBytes = maxBytes * RECENT_SHARE;
    if (kind.bytes <= (kind.isPartial ? 2 * recentBytes : maxBytes)) return;
    if (kind.keepers > 0 || kind.loading || kind.lingering || this.view.stopped.aborted) return;
    const remainingMs = kind.keptUntilMs - clock.monotonic();
    if (remainingMs > 0) {
      kind.lingering = clock.after(remainingMs, () => {
        kind.lingering = undefined;
        this.trim(kind);
      });
      return;
    }
    kind.isPartial = true;
    for (const key of kind.sizes.keys()) {
      if (kind.bytes <= recentBytes) break;
      kind.track(key, undefined);
      this.host.drop(key);
    }
  }

  private async loadWhileKept(plural: string, kind: IdleKind, maxBytes?: number): Promise<void> {
    const { clock, trace } = this.host;
    const { stopped } = this.view;
    // Not retry(): it gives up when nothing keeps the kind any more, which is checked after each delay.
    for (let failures = 0; ; failures += 1) {
      try {
        const isLarge =
          maxBytes && kind.keepers === 0 && (await this.options!.onDemand?.isLarge(plural, stopped));
        if (isLarge || !(await this.read(`${plural}.>`, new AbortController(), maxBytes))) {
          this.options!.onDemand?.largeKinds.add(plural);
          if (kind.keepers > 0) continue;
          break;
        }
        kind.isPartial = false;
        kind.keptUntilMs = clock.monotonic() + LINGER_MS;
        break;
      } catch (error) {
        if (stopped.aborted) break;
        trace.log('warn', 'failed to load the objects of a kind', { kind: plural, message: String(error) });
      }
      await clock.sleep(backOff(failures, FIRST_RETRY_MS, MAX_RETRY_MS), stopped);
      if (stopped.aborted || (kind.keepers === 0 && clock.monotonic() >= kind.keptUntilMs)) break;
    }
    kind.loading = undefined;
    this.trim(kind);
  }

  /**
   * Adds the omitted records that match the filter. The caller keeps them, so a key that is written meanwhile is either
   * in the view or in `deleted` once the view has caught up. Every other key has the value that was read. Resolves to
   * false, and adds nothing, if the idle records exceed `maxBytes` while no reader keeps the kind.
   */
  private async read(filter: string, cancel: AbortController, maxBytes = Infinity): Promise<boolean> {
    const { host, view } = this;
    const load = { plural: pluralOf(filter), deleted: new Set<string>(), cancel, entries: 0 };
    const kind = this.kindOf(load.plural);
    const found = new Map<string, ViewEntry | undefined>();
    const busy = new Set<string>();
    let { bytes } = kind;
    this.loads.add(load);
    try {
      for await (const entry of this.options!.scan(filter, cancel.signal)) {
        load.entries += 1;
        if (view.get(entry.key)) continue;
        const read = entry.operation === 'put' ? host.read(entry) : undefined;
        if (read && this.options!.digestIfIdle(read.record) === undefined) busy.add(entry.key);
        else bytes += entry.value.length + OVERHEAD_BYTES;
        if (bytes > maxBytes && kind.keepers === 0) return false;
        read?.compact();
        found.set(entry.key, read);
      }
      await view.freshness.confirm();
      let count = 0;
      for (const [key, entry] of found) {
        if (++count % ADD_BATCH === 0) await host.clock.sleep(0);
        cancel.signal.throwIfAborted();
        if (!entry || load.deleted.has(key) || view.get(key)) continue;
        host.add(entry);
        if (!this.keptKeys.has(key) && !busy.has(key)) kind.track(key, entry);
      }
      cancel.signal.throwIfAborted();
      return true;
    } finally {
      this.loads.delete(load);
    }
  }
}

function hasDeadlines({ actor }: ActorRecord): boolean {
  return Object.keys(actor.deadlines ?? {}).length > 0;
}

// Passes on the versions of single actors, without loading them. For a kind that the view does not follow, one consumer
// delivers the headers of its commits, and each version of a followed actor is read once for all its followers.
import { backgroundOf } from '../../../../messaging/background-clock.ts';
import type { Bucket, Clock, Entry, Timer, Trace } from '../../../../messaging/ports.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { type ActorRecord, recordIn } from '../record/record.ts';
import type { RecentVersions } from './recent-versions.ts';
import { type Change, pluralOf } from './view-entry.ts';

/** A consumer outlives the last follower of its kind by this long, since followers reconnect. */
const LINGER_MS = 30_000;
const MAX_READS = 32;

export interface ActorVersion {
  readonly revision: number;
  /** Undefined if the actor does not exist. */
  readonly record?: ActorRecord;
}

export interface Follower {
  /** The first versions can be older than the follower. One that the store no longer has is skipped. */
  next(version: ActorVersion): void;
  /** Changes may have been missed, so the follower must start again. */
  end(): void;
}

interface FollowedKind {
  readonly byKey: Map<string, Set<Follower>>;
  readonly closing: AbortController;
  lingering?: Timer;
}

interface FollowedView {
  readonly revision: number;
  readonly isSynced: boolean;
  readonly stopped: AbortSignal;
  readonly recent: RecentVersions;
  follows(plural: string): boolean;
  onChange(listener: (change: Change) => void, plurals: readonly string[]): () => void;
  onGap(listener: () => void): unknown;
}

interface FollowersOptions {
  readonly view: FollowedView;
  readonly clock: Clock;
  readonly trace: Trace;
  /** Needed unless the view follows every kind. */
  readonly bucket: Bucket | undefined;
}

export class Followers {
  private readonly options: FollowersOptions;
  private readonly kinds = new Map<string, FollowedKind>();

  constructor(options: FollowersOptions) {
    this.options = options;
    const closeAll = () => {
      for (const plural of [...this.kinds.keys()]) this.close(plural);
    };
    options.view.onGap(closeAll);
    options.view.stopped.addEventListener('abort', closeAll);
  }

  /** Passes on each later version of the key. Returns the function that stops. Errors: `UNAVAILABLE`. */
  follow(key: string, follower: Follower): () => void {
    const { view, clock } = this.options;
    if (!view.isSynced || view.stopped.aborted)
      throw new TroupeError('UNAVAILABLE', 'the replica is not following the store');
    const plural = pluralOf(key);
    const kind = this.kinds.get(plural) ?? this.open(plural);
    const followers = kind.byKey.get(key) ?? new Set();
    kind.byKey.set(key, followers.add(follower));
    kind.lingering?.cancel();
    return () => {
      if (!followers.delete(follower) || followers.size > 0) return;
      kind.byKey.delete(key);
      if (kind.byKey.size === 0 && !kind.closing.signal.aborted)
        kind.lingering = backgroundOf(clock).after(LINGER_MS, () => this.close(plural));
    };
  }

  private open(plural: string): FollowedKind {
    const { view, trace } = this.options;
    const kind: FollowedKind = { byKey: new Map(), closing: new AbortController() };
    const { signal } = kind.closing;
    this.kinds.set(plural, kind);
    if (view.follows(plural)) {
      const stop = view.onChange(
        ({ key, revision, now }) => {
          if (kind.byKey.has(key)) notify(kind, key, { revision, record: now?.record });
        },
        [plural],
      );
      signal.addEventListener('abort', stop);
      return kind;
    }
    const close = () => void (signal.aborted || this.close(plural));
    const fail = (error: unknown) => {
      if (signal.aborted) return;
      trace.log('warn', 'the followers of a kind must resume', { kind: plural, message: String(error) });
      close();
    };
    this.readHeaders(plural, kind, fail).then(close, fail);
    return kind;
  }

  private close(plural: string): void {
    const { byKey, closing, lingering } = this.kinds.get(plural)!;
    this.kinds.delete(plural);
    closing.abort();
    lingering?.cancel();
    for (const followers of [...byKey.values()]) for (const one of [...followers]) one.end();
  }

  /** The view's revision is not above the store's, so no commit after this call is missed. */
  private async readHeaders(
    plural: string,
    kind: FollowedKind,
    fail: (error: unknown) => void,
  ): Promise<void> {
    const { view, bucket } = this.options;
    const { signal } = kind.closing;
    const options = { filter: `${plural}.>`, fromRevision: view.revision + 1, headersOnly: true, signal };
    const deliveries: Promise<void>[] = [];
    for await (const event of bucket!.watch(options)) {
      if (event.type === 'current' || event.entry.origin || !kind.byKey.has(event.entry.key)) continue;
      const delivery = Promise.all([this.read(event.entry), deliveries.at(-1)]).then(([version]) => {
        if (version && !signal.aborted) notify(kind, event.entry.key, version);
      });
      if (deliveries.push(delivery.catch(fail)) > MAX_READS) await deliveries.shift();
    }
  }

  private async read({ key, revision, operation }: Entry): Promise<ActorVersion | undefined> {
    const { view, bucket } = this.options;
    if (operation === 'delete') return { revision };
    const record = view.recent.recordAt(key, revision);
    if (record) return { revision, record };
    const entry = (await bucket!.getRevision(key, revision)) ?? (await bucket!.get(key, { confirmed: true }));
    if (entry?.revision === revision) return { revision, record: recordIn(entry) };
    if (entry && entry.revision > revision) return undefined;
    throw new TroupeError('UNAVAILABLE', `the store lacks revision ${revision} of "${key}"`);
  }
}

function notify({ byKey }: FollowedKind, key: string, version: ActorVersion): void {
  for (const follower of [...(byKey.get(key) ?? [])]) follower.next(version);
}

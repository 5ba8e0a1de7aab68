// A watch that resumes automatically. When the stream breaks, goes idle or loses its host, it is reopened after the
// last revision seen. It relists only if that revision is no longer retained. It then yields DELETED for objects that
// have disappeared, and does not yield ADDED twice for known ones.
//
// NATS keeps a frozen host in its queue group for up to 20 s, so the next stream may reach the same host. If the watch
// has `trialMs`, it therefore tries one short stream after another during that time, until one delivers an event.

import type { ActorId } from '../messaging/identity.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import type { KubeObject } from '../schemas/object.ts';
import { CLIENT_LIMITS } from './limits.ts';
import { readList } from './listing.ts';
import { clientBackoffMs, progressIn, type Requester } from './request.ts';
import type { WatchEvent } from './types.ts';
import { type WatchCriteria, watchStream } from './watch-stream.ts';

const INITIAL_END = 'k8s.io/initial-events-end';
const FROZEN_HOST_MS = 20_000;

/** One supervised watch. */
class Watch {
  readonly #requester: Requester;
  readonly #id: ActorId;
  readonly #criteria: WatchCriteria;
  /** Objects seen and not deleted, by namespace and name. */
  readonly #objects = new Map<string, KubeObject>();
  #resumeAfter: string | undefined;
  /** During a relist: the names received so far. */
  #relisted: Set<string> | undefined;
  /** True until the bookmark that ends the initial events arrives. */
  #isSyncing = false;
  /** Streams that broke partway through the existing objects. */
  #interruptedSyncs = 0;
  /** The time of the first timeout since the last event. */
  #timedOutAtMs: number | undefined;

  constructor(requester: Requester, id: ActorId, criteria: WatchCriteria) {
    this.#requester = requester;
    this.#id = id;
    this.#criteria = criteria;
    this.#resumeAfter = Number(criteria.resourceVersion) === 0 ? undefined : criteria.resourceVersion;
  }

  async *run(): AsyncGenerator<WatchEvent> {
    const { clock, random, signal } = this.#requester;
    let failures = 0;
    let downSinceMs: number | undefined;
    let progress = 0;
    // Not retry(): it yields events, and each one resets the back-off and the time limit.
    while (!this.#stopped) {
      const trialMs = this.#trialMs;
      try {
        for await (const event of this.#open(failures, trialMs)) {
          this.#timedOutAtMs = undefined;
          failures = 0;
          downSinceMs = undefined;
          progress = 0;
          yield* this.#process(event);
        }
        if (this.#stopped) return;
        if (trialMs !== undefined) failures = 0;
      } catch (error) {
        if (this.#stopped) return;
        if (hasCode(error, 'GONE')) {
          this.#resumeAfter = undefined;
          this.#relisted = new Set();
        } else if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS')) throw error;
        else if (error.code === 'TIMEOUT') this.#timedOutAtMs ??= clock.monotonic();
        else {
          if (downSinceMs === undefined || progressIn(error) > progress) downSinceMs = clock.monotonic();
          progress = Math.max(progress, progressIn(error));
          if (clock.monotonic() - downSinceMs > this.#requester.requestTimeoutMs) throw error;
        }
      }
      await clock.sleep(clientBackoffMs(failures, random), this.#criteria.signal ?? signal);
      failures += 1;
    }
  }

  get #stopped(): boolean {
    return this.#requester.signal.aborted || this.#criteria.signal?.aborted === true;
  }

  get #trialMs(): number | undefined {
    if (this.#timedOutAtMs === undefined || this.#resumeAfter === undefined) return undefined;
    const mayBeFrozen = this.#requester.clock.monotonic() - this.#timedOutAtMs < FROZEN_HOST_MS;
    return mayBeFrozen ? this.#criteria.trialMs : undefined;
  }

  #open(failures: number, trialMs: number | undefined): AsyncGenerator<WatchEvent> {
    if (this.#isSyncing && this.#objects.size > 0) this.#interruptedSyncs += 1;
    this.#isSyncing = this.#resumeAfter === undefined;
    if (this.#resumeAfter === undefined && this.#objects.size > 0) this.#relisted = new Set();
    if (this.#isSyncing && this.#interruptedSyncs > 1) return this.#initialEventsFromList();
    const criteria = { ...this.#criteria, resourceVersion: this.#resumeAfter, trialMs };
    // One silent attempt may have reached a stalled host. After two, the store is more likely slow.
    return watchStream(
      this.#requester,
      this.#id,
      criteria,
      failures >= 2 ? CLIENT_LIMITS.watchIdleMs : undefined,
    );
  }

  /** The existing objects from a paged list, for collections that overflow the buffers of a stream. */
  async *#initialEventsFromList(): AsyncGenerator<WatchEvent> {
    const { labelSelector, fieldSelector, signal } = this.#criteria;
    const { list } = await readList(this.#requester, this.#id, { labelSelector, fieldSelector }, signal);
    for (const object of list.items) {
      if (this.#stopped) return;
      yield { type: 'ADDED', object };
    }
    const metadata = { ...list.metadata, annotations: { [INITIAL_END]: 'true' } };
    const object = { apiVersion: list.apiVersion, kind: list.kind.replace(/List$/, ''), metadata };
    yield { type: 'BOOKMARK', object: object as unknown as KubeObject };
  }

  *#process(event: WatchEvent): Generator<WatchEvent> {
    const { type, object } = event;
    const name = nameOf(object);
    if (type === 'BOOKMARK') {
      const isEnd = object.metadata.annotations?.[INITIAL_END] === 'true';
      // Hosts send the bookmark that ends the initial events before any other. It was lost, and initial events may be
      // too.
      if (this.#isSyncing && !isEnd)
        throw new TroupeError('TIMEOUT', 'the initial events of the watch were lost');
      this.#isSyncing = false;
      this.#resumeAfter = object.metadata.resourceVersion ?? this.#resumeAfter;
      if (isEnd) yield* this.#deletedSinceLastSync();
      yield event;
      return;
    }
    // Initial events are not in revision order, so only the bookmark that ends them gives a revision to resume from.
    if (this.#resumeAfter !== undefined)
      this.#resumeAfter = object.metadata.resourceVersion ?? this.#resumeAfter;
    if (type === 'DELETED') {
      if (this.#objects.delete(name) || this.#relisted === undefined) yield event;
      return;
    }
    const before = this.#objects.get(name);
    this.#relisted?.add(name);
    this.#objects.set(name, object);
    if (before === undefined) yield event;
    else if (before.metadata.uid !== object.metadata.uid) {
      yield { type: 'DELETED', object: before };
      yield { type: 'ADDED', object };
    } else if (before.metadata.resourceVersion !== object.metadata.resourceVersion) {
      yield { type: 'MODIFIED', object };
    }
  }

  *#deletedSinceLastSync(): Generator<WatchEvent> {
    const relisted = this.#relisted;
    this.#relisted = undefined;
    if (!relisted) return;
    for (const [name, object] of this.#objects) {
      if (relisted.has(name)) continue;
      this.#objects.delete(name);
      yield { type: 'DELETED', object };
    }
  }
}

/**
 * Yields the existing objects, a BOOKMARK, and then every change, until `signal` is aborted. Throws only unrecoverable
 * errors.
 */
export function watchObjects(
  requester: Requester,
  id: ActorId,
  criteria: WatchCriteria,
): AsyncGenerator<WatchEvent> {
  return new Watch(requester, id, criteria).run();
}

function nameOf({ metadata }: KubeObject): string {
  return `${metadata.namespace ?? ''}/${metadata.name}`;
}

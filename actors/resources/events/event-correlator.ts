// Aggregates and rate-limits Events by the rules of client-go. Many Events that differ only in their message are
// combined into one, and each object has a token bucket. It does no I/O.
import type { EventDetails } from '../../machines/index.ts';

/** After this many different messages within the window below, further similar Events are combined. */
const MAX_DISTINCT_MESSAGES = 10;
const SIMILAR_WITHIN_MS = 600_000;
/** The token bucket for one object's Events: its burst size, and the time to refill one token. */
const BURST = 25;
const REFILL_MS = 300_000;
/** The rate limit of `AttemptFailed` for each kind. Any request can cause one, and NATS keeps Events in memory. */
const KIND_BURST = 100;
const KIND_REFILL_MS = 1_000;
/** The size of each cache. The least recently used entry is evicted. */
const MAX_CACHE_ENTRIES = 4_096;

interface SimilarEvents {
  readonly texts: Set<string>;
  seenAt: number;
}

interface TokenBucket {
  tokens: number;
  filledAt: number;
}

export class EventCorrelator {
  private readonly similar = new Map<string, SimilarEvents>();
  private readonly buckets = new Map<string, TokenBucket>();

  /** Returns the Event's deduplication key and its message, combined if need be. `now` is in milliseconds. */
  aggregate(involved: InvolvedObject, { type, reason, message }: EventDetails, now: number) {
    const { kind, namespace, name, uid, fieldPath = '' } = involved;
    const groupKey = [kind, namespace, name, uid, type, reason].join('/');
    const identity = `${groupKey}/${fieldPath}/${message}`;
    let known = this.similar.get(groupKey);
    if (!known || now - known.seenAt > SIMILAR_WITHIN_MS) known = { texts: new Set(), seenAt: now };
    known.seenAt = now;
    known.texts.add(identity);
    setInLru(this.similar, groupKey, known);
    if (known.texts.size < MAX_DISTINCT_MESSAGES) return { identity, message };
    known.texts.delete(known.texts.values().next().value!);
    return { identity: groupKey, message: `(combined from similar events): ${message}` };
  }

  /** Takes a token for the object. Returns false if its rate limit is exceeded. */
  takeToken({ kind, namespace, name, uid }: InvolvedObject, now: number, reason?: string): boolean {
    const key = [kind, namespace, name, uid].join('/');
    if (reason !== 'AttemptFailed') return this.take(key, now);
    // Failed attempts have their own tokens, so that they do not displace the object's other Events.
    return this.take(`${key}/${reason}`, now) && this.take(kind, now, KIND_BURST, KIND_REFILL_MS);
  }

  private take(key: string, now: number, burst = BURST, refillMs = REFILL_MS): boolean {
    const bucket = this.buckets.get(key) ?? { tokens: burst, filledAt: now };
    setInLru(this.buckets, key, bucket);
    bucket.tokens = Math.min(burst, bucket.tokens + Math.max(0, now - bucket.filledAt) / refillMs);
    bucket.filledAt = now;
    if (bucket.tokens < 1) return false;
    bucket.tokens -= 1;
    return true;
  }
}

/** Sets the key as the most recently used, and evicts the oldest if the map is over its size. */
export function setInLru<T>(all: Map<string, T>, key: string, value: T, maxSize = MAX_CACHE_ENTRIES): void {
  all.delete(key);
  all.set(key, value);
  if (all.size > maxSize) all.delete(all.keys().next().value!);
}

/** The object an Event is about. */
export interface InvolvedObject {
  readonly kind: string;
  readonly apiVersion: string;
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
  readonly fieldPath?: string;
}

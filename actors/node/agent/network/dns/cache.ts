// An LRU cache of responses from upstream DNS servers. An entry expires with its TTL.

import { copyBytes } from '../../../../../messaging/bytes.ts';
import type { Clock } from '../../../../../messaging/ports.ts';
import { cacheLifetimeOf, reduceTtls } from './wire-format.ts';

export interface CacheLimits {
  readonly entries: number;
  readonly bytes: number;
  readonly maxTtlSeconds: number;
  readonly maxNegativeTtlSeconds: number;
}

interface Entry {
  readonly message: Uint8Array;
  readonly storedMs: number;
  readonly expiresMs: number;
}

export class AnswerCache {
  private readonly clock: Clock;
  private readonly limits: CacheLimits;
  /** Ordered from least to most recently used. */
  private readonly entries = new Map<string, Entry>();
  private bytes = 0;

  constructor(clock: Clock, limits: CacheLimits) {
    this.clock = clock;
    this.limits = limits;
  }

  get size(): number {
    return this.entries.size;
  }

  /** Returns a copy of the response, with its TTLs reduced by the time it has been cached. */
  get(key: string): Uint8Array | undefined {
    const entry = this.entries.get(key);
    if (!entry) return undefined;
    this.drop(key);
    const now = this.clock.monotonic();
    if (now >= entry.expiresMs) return undefined;
    this.put(key, entry);
    const message = copyBytes(entry.message);
    reduceTtls(message, Math.floor((now - entry.storedMs) / 1_000));
    return message;
  }

  set(key: string, message: Uint8Array): void {
    const { maxTtlSeconds, maxNegativeTtlSeconds, entries, bytes } = this.limits;
    const lifetime = cacheLifetimeOf(message);
    if (!lifetime) return;
    const seconds = Math.min(lifetime.seconds, lifetime.isNegative ? maxNegativeTtlSeconds : maxTtlSeconds);
    if (seconds <= 0) return;
    this.drop(key);
    const storedMs = this.clock.monotonic();
    this.put(key, { message: copyBytes(message), storedMs, expiresMs: storedMs + seconds * 1_000 });
    for (const oldest of this.entries.keys()) {
      if (this.entries.size <= entries && this.bytes <= bytes) return;
      this.drop(oldest);
    }
  }

  private put(key: string, entry: Entry): void {
    this.entries.set(key, entry);
    this.bytes += entry.message.length;
  }

  private drop(key: string): void {
    const entry = this.entries.get(key);
    if (!entry) return;
    this.entries.delete(key);
    this.bytes -= entry.message.length;
  }
}

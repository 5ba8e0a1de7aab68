// Forwards queries for names outside the cluster to the computer's name servers, and caches the responses. Identical
// concurrent queries share one upstream request, which also breaks forwarding loops.

import type { DnsTransport } from '../../../ports/dns-sockets.ts';
import { AnswerCache } from './cache.ts';
import type { Query } from './message.ts';
import { type UpstreamOptions, Upstreams } from './upstreams.ts';
import { FLAG, isTruncated, questionKey } from './wire-format.ts';

export interface ForwarderOptions extends UpstreamOptions {
  /** Returns the computer's current name servers. */
  readonly servers: () => readonly string[];
  /** Returns this server's own addresses. Forwarding to them would loop. */
  readonly own: () => readonly string[];
}

export class Forwarder {
  private readonly options: ForwarderOptions;
  private readonly cache: AnswerCache;
  private readonly upstreams: Upstreams;
  private readonly inFlight = new Map<string, Promise<Uint8Array | undefined>>();

  constructor(options: ForwarderOptions) {
    this.options = options;
    this.cache = new AnswerCache(options.clock, options.limits.cache);
    this.upstreams = new Upstreams(options);
  }

  /**
   * Returns an upstream or cached response, or undefined if no server responded in time. Concurrent callers get the
   * same bytes, so none may change them.
   */
  async forward(query: Query, transport: DnsTransport): Promise<Uint8Array | undefined> {
    const own = this.options.own();
    const servers = this.options.servers().filter((address) => !own.includes(address));
    const currentKey = () => cacheKeyOf(query, this.upstreams.up(servers));
    const key = currentKey();
    const requestKey = `${transport} ${cacheKeyOf(query, servers)}`;
    const known = this.cache.get(key) ?? this.inFlight.get(requestKey);
    if (known) return known;
    if (this.inFlight.size >= this.options.limits.forwards) return undefined;
    // The request is registered as in flight before it is sent and can loop back.
    const request = Promise.resolve().then(() => this.upstreams.ask(servers, query, transport));
    this.inFlight.set(requestKey, request);
    try {
      const message = await request;
      if (message && !isTruncated(message) && key === currentKey()) this.cacheResponse(key, message);
      return message;
    } finally {
      this.inFlight.delete(requestKey);
    }
  }

  private cacheResponse(key: string, message: Uint8Array): void {
    try {
      this.cache.set(key, message);
    } catch {
      // A response that cannot be fully parsed is not cached.
    }
  }
}

/** Includes the servers, because those of another network, or one that was down, may answer differently. */
function cacheKeyOf({ rawQuestion, flags, edns }: Query, servers: readonly string[]): string {
  return [servers, edns?.isDnssec === true, flags & FLAG.checkingDisabled, questionKey(rawQuestion)].join(
    ' ',
  );
}

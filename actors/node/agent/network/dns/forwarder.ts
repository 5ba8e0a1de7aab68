// Forwards queries for names outside the cluster to the computer's upstream servers, tries them in order and caches
// responses for their TTL. Identical concurrent queries share one upstream request, which also breaks forwarding loops.
// Requests are limited in number and duration. The forwarder skips its own addresses and accepts only responses that
// match the query. `way` is the transport of an upstream request, UDP or TCP.
import type { Clock, Random } from '../../../../../messaging/ports.ts';
import type { DnsLimits } from '../../../drivers/dns/limits.ts';
import { encodeUpstreamQuery, type Query } from '../../../drivers/dns/message.ts';
import { RCODE } from '../../../drivers/dns/records.ts';
import { dataViewOf, FLAG, isTruncated, questionEnd } from '../../../drivers/dns/wire-format.ts';
import type { DnsEndpoint, DnsSockets, DnsTransport } from '../../../ports/dns-sockets.ts';
import { AnswerCache } from './cache.ts';

export interface ForwarderOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly sockets: DnsSockets;
  /** Returns the computer's current upstream servers. */
  readonly servers: () => readonly string[];
  /** Returns this server's own addresses. Forwarding to them would loop. */
  readonly own: () => readonly string[];
  readonly limits: DnsLimits;
}

const PORT = 53;

export class Forwarder {
  private readonly options: ForwarderOptions;
  private readonly cache: AnswerCache;
  private readonly inFlight = new Map<string, Promise<Uint8Array | undefined>>();

  constructor(options: ForwarderOptions) {
    this.options = options;
    this.cache = new AnswerCache(options.clock, options.limits.cache);
  }

  /**
   * Returns an upstream or cached response, or undefined if no server responded in time. The caller must rewrite its ID
   * and flags.
   */
  async forward(query: Query, transport: DnsTransport): Promise<Uint8Array | undefined> {
    const key = cacheKeyOf(query);
    const cached = this.cache.get(key);
    if (cached) return cached;
    const local = `${transport} ${key}`;
    const inFlight = this.inFlight.get(local);
    if (inFlight) return (await inFlight)?.slice();
    if (this.inFlight.size >= this.options.limits.forwards) return undefined;
    const request = this.queryAndCache(key, query, transport);
    this.inFlight.set(local, request);
    try {
      return (await request)?.slice();
    } finally {
      this.inFlight.delete(local);
    }
  }

  private async queryAndCache(
    key: string,
    query: Query,
    transport: DnsTransport,
  ): Promise<Uint8Array | undefined> {
    // Yield, so that the request is registered as in flight before it is sent and can loop back.
    await Promise.resolve();
    const message = await this.queryUpstreams(query, transport);
    if (message && !isTruncated(message)) this.cacheResponse(key, message);
    return message;
  }

  private cacheResponse(key: string, message: Uint8Array): void {
    try {
      this.cache.set(key, message);
    } catch {
      // A response that cannot be fully parsed is returned unchanged and not cached.
    }
  }

  /** Returns the first NOERROR or NXDOMAIN response, or else the first error response. */
  private async queryUpstreams(query: Query, transport: DnsTransport): Promise<Uint8Array | undefined> {
    const { clock, servers, own, limits } = this.options;
    const local = own();
    const deadline = clock.monotonic() + limits.forwardMs;
    let errorResponse: Uint8Array | undefined;
    for (const address of servers()) {
      const timeoutMs = Math.min(limits.serverMs, deadline - clock.monotonic());
      if (local.includes(address) || timeoutMs <= 0) continue;
      const message = await this.queryUpstream({ address, port: PORT }, query, transport, timeoutMs).catch(
        () => undefined,
      );
      if (!message) continue;
      const rcode = dataViewOf(message).getUint16(2) & 0xf;
      if (rcode === RCODE.NOERROR || rcode === RCODE.NXDOMAIN) return message;
      errorResponse ??= message;
    }
    return errorResponse;
  }

  private queryUpstream(
    server: DnsEndpoint,
    query: Query,
    transport: DnsTransport,
    timeoutMs: number,
  ): Promise<Uint8Array> {
    const { sockets, random } = this.options;
    const id = random.below(0x10000);
    const isAnswer = (bytes: Uint8Array) => isAnswerTo(query, id, bytes);
    return sockets.exchange({
      server,
      bytes: encodeUpstreamQuery(query, id),
      way: transport,
      timeoutMs,
      isAnswer,
    });
  }
}

function cacheKeyOf({ rawQuestion, flags, edns }: Query): string {
  const question = Buffer.from(rawQuestion).toString('latin1').toLowerCase();
  return `${edns?.isDnssec === true} ${flags & FLAG.checkingDisabled} ${question}`;
}

/** Whether the message is a response with the same ID and the same question, ignoring case. */
function isAnswerTo({ rawQuestion }: Query, id: number, bytes: Uint8Array): boolean {
  const lower = (part: Uint8Array) => Buffer.from(part).toString('latin1').toLowerCase();
  try {
    const view = dataViewOf(bytes);
    if (view.getUint16(0) !== id || (view.getUint16(2) & FLAG.response) === 0) return false;
    return lower(bytes.subarray(12, questionEnd(bytes))) === lower(rawQuestion);
  } catch {
    return false;
  }
}

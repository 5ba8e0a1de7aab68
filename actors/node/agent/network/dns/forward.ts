// Forwards queries for names outside the cluster to the machine's upstream servers, tries them in order and caches
// responses for their TTL. Identical concurrent queries share one upstream request, which also breaks forwarding loops.
// Requests are limited in number and duration. The forwarder skips its own addresses and accepts only responses that
// match the query.
import type { Clock, Random } from '../../../../../messaging/ports.ts';
import { FLAG, isTruncated, questionEnd, viewOf } from '../../../drivers/dns/bytes.ts';
import type { DnsLimits } from '../../../drivers/dns/limits.ts';
import { asked, type Query } from '../../../drivers/dns/message.ts';
import { RCODE } from '../../../drivers/dns/records.ts';
import type { NameSockets, Place, Way } from '../../../ports/dns-sockets.ts';
import { AnswerCache } from './cache.ts';

export interface ForwarderOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly sockets: NameSockets;
  /** Returns the machine's current upstream servers. */
  readonly servers: () => readonly string[];
  /** Returns this server's own addresses. Forwarding to them would loop. */
  readonly own: () => readonly string[];
  readonly limits: DnsLimits;
}

const PORT = 53;

export class Forwarder {
  private readonly options: ForwarderOptions;
  private readonly cache: AnswerCache;
  private readonly underWay = new Map<string, Promise<Uint8Array | undefined>>();

  constructor(options: ForwarderOptions) {
    this.options = options;
    this.cache = new AnswerCache(options.clock, options.limits.cache);
  }

  /**
   * Returns an upstream or cached response, or undefined if no server responded in time. The caller must rewrite its ID
   * and flags.
   */
  async ask(query: Query, way: Way): Promise<Uint8Array | undefined> {
    const key = keyOf(query);
    const known = this.cache.get(key);
    if (known) return known;
    const mine = `${way} ${key}`;
    const same = this.underWay.get(mine);
    if (same) return (await same)?.slice();
    if (this.underWay.size >= this.options.limits.forwards) return undefined;
    const asking = this.askAndRemember(key, query, way);
    this.underWay.set(mine, asking);
    try {
      return (await asking)?.slice();
    } finally {
      this.underWay.delete(mine);
    }
  }

  private async askAndRemember(key: string, query: Query, way: Way): Promise<Uint8Array | undefined> {
    // Yield, so that the request is registered as in flight before it is sent and can loop back.
    await Promise.resolve();
    const message = await this.askAll(query, way);
    if (message && !isTruncated(message)) this.remember(key, message);
    return message;
  }

  private remember(key: string, message: Uint8Array): void {
    try {
      this.cache.set(key, message);
    } catch {
      // A response that cannot be fully parsed is returned unchanged and not cached.
    }
  }

  /** Returns the first NOERROR or NXDOMAIN response, or else the first error response. */
  private async askAll(query: Query, way: Way): Promise<Uint8Array | undefined> {
    const { clock, servers, own, limits } = this.options;
    const mine = own();
    const until = clock.monotonic() + limits.forwardMs;
    let excuse: Uint8Array | undefined;
    for (const address of servers()) {
      const timeoutMs = Math.min(limits.serverMs, until - clock.monotonic());
      if (mine.includes(address) || timeoutMs <= 0) continue;
      const message = await this.askOne({ address, port: PORT }, query, way, timeoutMs).catch(
        () => undefined,
      );
      if (!message) continue;
      const rcode = viewOf(message).getUint16(2) & 0xf;
      if (rcode === RCODE.NOERROR || rcode === RCODE.NXDOMAIN) return message;
      excuse ??= message;
    }
    return excuse;
  }

  private askOne(server: Place, query: Query, way: Way, timeoutMs: number): Promise<Uint8Array> {
    const { sockets, random } = this.options;
    const id = random.below(0x10000);
    const isAnswer = (bytes: Uint8Array) => isAnswerTo(query, id, bytes);
    return sockets.exchange({ server, bytes: asked(query, id), way, timeoutMs, isAnswer });
  }
}

function keyOf({ rawQuestion, flags, edns }: Query): string {
  const question = Buffer.from(rawQuestion).toString('latin1').toLowerCase();
  return `${edns?.isDnssec === true} ${flags & FLAG.checkingOff} ${question}`;
}

/** Whether the message is a response with the same ID and the same question, ignoring case. */
function isAnswerTo({ rawQuestion }: Query, id: number, bytes: Uint8Array): boolean {
  const lower = (part: Uint8Array) => Buffer.from(part).toString('latin1').toLowerCase();
  try {
    const view = viewOf(bytes);
    if (view.getUint16(0) !== id || (view.getUint16(2) & FLAG.response) === 0) return false;
    return lower(bytes.subarray(12, questionEnd(bytes))) === lower(rawQuestion);
  } catch {
    return false;
  }
}

// Asks the computer's name servers for one name. Their order matters, as it does to libc: the first may know private
// names that the others deny, or resolve to public addresses. When a server is slow, the next one is asked too, but its
// response counts only once the slow server has failed or is down. A server is down if it answers nothing while it is
// probed, and it is then asked last until it answers again.

import type { Clock, Random } from '../../../../../messaging/ports.ts';
import type { DnsLimits } from '../../../ports/dns-limits.ts';
import type { DnsSockets, DnsTransport } from '../../../ports/dns-sockets.ts';
import { encodeUpstreamQuery, type Query } from './message.ts';
import { RCODE } from './records.ts';
import { dataViewOf, FLAG, HEADER_BYTES, questionEnd, questionKey } from './wire-format.ts';

export interface UpstreamOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly sockets: DnsSockets;
  readonly limits: DnsLimits;
}

interface Request {
  readonly query: Pick<Query, 'rawQuestion' | 'flags' | 'edns'>;
  readonly transport: DnsTransport;
  /** On the monotonic clock. */
  readonly deadline: number;
}

/** Undefined if no server responded. */
type Response = Uint8Array | undefined;

const PORT = 53;
/** Asks for the root's NS records, which a server answers or refuses without asking another. */
const ROOT_QUERY = { rawQuestion: Uint8Array.of(0, 0, 2, 0, 1), flags: 0, edns: undefined };

export class Upstreams {
  private readonly options: UpstreamOptions;
  private readonly down = new Set<string>();
  private readonly probes = new Map<string, Promise<void>>();
  /** The servers that have answered nothing since their last probe began. */
  private readonly silent = new Set<string>();
  private openExchanges = 0;

  constructor(options: UpstreamOptions) {
    this.options = options;
  }

  /** Resolves to a NOERROR or NXDOMAIN response, or else to the first error response. */
  ask(servers: readonly string[], query: Query, transport: DnsTransport): Promise<Response> {
    const { clock, limits } = this.options;
    for (const address of this.down) {
      if (servers.includes(address)) void this.probe(address, query, limits.forwardMs);
      else this.down.delete(address);
    }
    const deadline = clock.monotonic() + limits.forwardMs;
    return this.askInOrder([...this.up(servers), ...this.down], { query, transport, deadline });
  }

  /** The servers that are not down. */
  up(servers: readonly string[]): string[] {
    return servers.filter((address) => !this.down.has(address));
  }

  private async askInOrder([address, ...rest]: readonly string[], request: Request): Promise<Response> {
    if (address === undefined) return undefined;
    const { limits } = this.options;
    const own = this.askServer(address, request);
    if (rest.length === 0) return own;
    // Each query leaves a socket open to a silent server, so the wait is skipped only while few are open.
    const skipsWait = this.probes.has(address) && this.openExchanges < limits.forwards;
    if (!skipsWait && (await this.endsWithin(own, limits.nextServerMs))) {
      return withFallback(own, () => this.askInOrder(rest, request));
    }
    const probed = this.probe(address, ROOT_QUERY, limits.probeMs);
    const others = this.askInOrder(rest, request);
    const inOrder = withFallback(own, () => others);
    const outOfOrder = others.then(async (response) => {
      if (!isConclusive(response)) return inOrder;
      await probed;
      return this.down.has(address) ? response : inOrder;
    });
    return Promise.race([inOrder, outOfOrder]);
  }

  /** Repeats a datagram once, because a client's own repetition only joins this request. */
  private async askServer(address: string, request: Request): Promise<Response> {
    const first = this.exchange(address, request);
    if (request.transport === 'tcp' || (await this.endsWithin(first, this.options.limits.resendMs)))
      return first;
    return Promise.race([first, withFallback(this.exchange(address, request), () => first)]);
  }

  /** Marks the server as down unless it responds to any query meanwhile. A server has one probe at a time. */
  private probe(address: string, query: Request['query'], withinMs: number): Promise<void> {
    const running = this.probes.get(address);
    if (running) return running;
    const deadline = this.options.clock.monotonic() + withinMs;
    this.silent.add(address);
    const probe = this.exchange(address, { query, transport: 'udp', deadline }).then(() => {
      this.probes.delete(address);
      if (this.silent.delete(address)) this.down.add(address);
    });
    this.probes.set(address, probe);
    return probe;
  }

  private async exchange(address: string, request: Request, usesEdns = true): Promise<Response> {
    const { clock, sockets, random } = this.options;
    const { query, transport, deadline } = request;
    const timeoutMs = deadline - clock.monotonic();
    if (timeoutMs <= 0) return undefined;
    const id = random.below(0x10000);
    this.openExchanges += 1;
    try {
      const response = await sockets.exchange({
        server: { address, port: PORT },
        bytes: encodeUpstreamQuery(query, id, usesEdns),
        way: transport,
        timeoutMs,
        isAnswer: (bytes) => isAnswerTo(query.rawQuestion, id, bytes),
      });
      this.down.delete(address);
      this.silent.delete(address);
      if (rcodeOf(response) !== RCODE.FORMERR) return response;
      // A server without EDNS responds with FORMERR (RFC 6891, section 7).
      return usesEdns ? await this.exchange(address, request, false) : undefined;
    } catch {
      return undefined;
    } finally {
      this.openExchanges -= 1;
    }
  }

  private endsWithin(response: Promise<Response>, ms: number): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = this.options.clock.after(ms, () => resolve(false));
      void response.then(() => {
        timer.cancel();
        resolve(true);
      });
    });
  }
}

async function withFallback(
  preferred: Promise<Response>,
  fallback: () => Promise<Response>,
): Promise<Response> {
  const first = await preferred;
  if (isConclusive(first)) return first;
  const second = await fallback();
  return isConclusive(second) ? second : (first ?? second);
}

function rcodeOf(message: Uint8Array): number {
  return message[3]! & 0xf;
}

function isConclusive(response: Response): boolean {
  const rcode = response && rcodeOf(response);
  return rcode === RCODE.NOERROR || rcode === RCODE.NXDOMAIN;
}

/** Whether the message is a response with the same ID and the same question. FORMERR may come without the question. */
function isAnswerTo(question: Uint8Array, id: number, bytes: Uint8Array): boolean {
  try {
    const view = dataViewOf(bytes);
    if (view.getUint16(0) !== id || (view.getUint16(2) & FLAG.response) === 0) return false;
    if (rcodeOf(bytes) === RCODE.FORMERR) return true;
    return questionKey(bytes.subarray(HEADER_BYTES, questionEnd(bytes))) === questionKey(question);
  } catch {
    return false;
  }
}

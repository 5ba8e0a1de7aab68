// The servers that the proxy knows, and the choice between them. A server greets a client before that says who it is,
// so all pods share the pool.
import { isWebSocketUrl } from '../../../messaging/nats/websocket.ts';
import type { Clock, Timer } from '../../../messaging/ports.ts';
import { orElse } from '../../../schemas/errors.ts';
import { addressOf, LOOPBACK, parseUrl } from '../nats-connections.ts';
import { type Greeter, ServerWatch } from './server-watch.ts';
import type { dialServer, Servers, Upstream } from './upstream.ts';

/** How long a server has before the next one is dialled too. Most clients wait 2 s for a greeting. */
const HEAD_START_MS = 500;
/** nats.js waits 20 s for a frozen server, and should get the reason before it gives up. */
const DIAL_MS = 18_000;
const REDIAL_MS = 250;
/** For the search of a `ServerWatch`, which repeats it. */
const SEARCH_MS = 3_000;
/** Listing a computer's addresses takes milliseconds if it has many pods. */
const ADDRESSES_MS = 10_000;

export interface PoolOptions {
  readonly clock: Clock;
  readonly dial: typeof dialServer;
  readonly ownAddresses: () => readonly string[];
}

export class ServerPool {
  /** Set while no server responds. */
  failure: string | undefined;
  private readonly options: PoolOptions;
  /** From the newest credential. */
  private target: Servers = { servers: [] };
  /** The servers that the last one announced, such as members that joined after the credentials were issued. */
  private announced: readonly string[] = [];
  /** Where the servers have moved, until a credential says so. */
  private expected: Servers | undefined;
  private lastReached: string | undefined;
  private own: { readonly addresses: readonly string[]; readonly untilMs: number } | undefined;
  /** By the server's ID, since one server can have several URLs, and one URL several servers. */
  private readonly watches = new Map<unknown, ServerWatch>();

  constructor(options: PoolOptions) {
    this.options = options;
  }

  setTarget({ servers, ca, tlsFirst }: Servers): void {
    this.target = { servers, ca, tlsFirst };
    if (this.expected?.servers.every((url) => servers.includes(url))) this.expected = undefined;
  }

  expect(servers: Servers): void {
    this.expected = servers;
  }

  /** Reads an INFO of the server at `url`. */
  learn(url: string, info: Upstream['info']): void {
    const scheme = /^\w+:\/\//.exec(url)?.[0] ?? '';
    if (Array.isArray(info.connect_urls) && !isWebSocketUrl(scheme))
      this.announced = info.connect_urls.map((one) => scheme + one);
  }

  /**
   * Prefers a server on this computer, and then the one that responded last. A string is the failure.
   *
   * It waits for a server that is down, because nats.js makes its next attempt only 20 s after a refused one.
   */
  async dial(signal: AbortSignal): Promise<Upstream | string> {
    const { clock } = this.options;
    const endsMs = clock.monotonic() + DIAL_MS;
    // Not retry(): the attempts share one time limit, and the last failure is a result.
    for (;;) {
      const upstream = await this.race(this.ranked(), endsMs - clock.monotonic(), signal);
      if (signal.aborted) return upstream;
      this.failure = typeof upstream === 'string' ? upstream : undefined;
      if (this.failure === undefined || this.failure.includes('certificate')) return upstream;
      await clock.sleep(Math.min(REDIAL_MS, endsMs - clock.monotonic()), signal);
      if (signal.aborted || endsMs - clock.monotonic() < REDIAL_MS) return upstream;
    }
  }

  watchOf({ url, info }: Upstream): ServerWatch {
    for (const [id, watch] of this.watches) if (!watch.isUsed) this.watches.delete(id);
    const id = info.server_id;
    const watch =
      this.watches.get(id) ?? new ServerWatch(this.options.clock, () => this.findGreeter(url, id));
    this.watches.set(id, watch);
    return watch;
  }

  private async findGreeter(url: string, id: unknown): Promise<Greeter> {
    const upstream = await this.race([...new Set([url, ...this.ranked()])], SEARCH_MS);
    if (typeof upstream === 'string') return 'none';
    upstream.socket.destroy();
    return upstream.info.server_id === id ? 'same' : 'other';
  }

  private ranked(): string[] {
    const known = new Set([...(this.expected?.servers ?? []), ...this.target.servers, ...this.announced]);
    const rank = (url: string) => (this.isOwn(url) ? 0 : 2) + (url === this.lastReached ? 0 : 1);
    return [...known].sort((one, other) => rank(one) - rank(other));
  }

  private isOwn(url: string): boolean {
    const { clock, ownAddresses } = this.options;
    if (!this.own || clock.monotonic() >= this.own.untilMs)
      this.own = { addresses: ownAddresses(), untilMs: clock.monotonic() + ADDRESSES_MS };
    const host = orElse('', () => addressOf(parseUrl(url)).host);
    return LOOPBACK.test(host) || this.own.addresses.includes(host);
  }

  /** Dials each server once the one before it has failed or has had its head start. The first greeting wins. */
  private async race(
    urls: readonly string[],
    withinMs: number,
    signal?: AbortSignal,
  ): Promise<Upstream | string> {
    const { clock, dial } = this.options;
    const { target, expected } = this;
    const ended = new AbortController();
    const deadline = clock.after(withinMs, () => ended.abort(new Error('the server does not respond')));
    signal?.addEventListener('abort', () => ended.abort(), { signal: ended.signal });
    const failures: string[] = [];
    let winner: Upstream | undefined;
    const attempt = async (url: string) => {
      try {
        const upstream = await dial(url, expected?.servers.includes(url) ? expected : target, ended.signal);
        if (winner) upstream.socket.destroy();
        winner ??= upstream;
        ended.abort();
      } catch (error) {
        failures.push(`${url}: ${(error as Error).message}`);
      }
    };
    const attempts: Promise<void>[] = [];
    for (const url of urls) {
      if (ended.signal.aborted) break;
      let headStart: Timer | undefined;
      attempts.push(attempt(url));
      const waited = new Promise<void>((resolve) => (headStart = clock.after(HEAD_START_MS, resolve)));
      await Promise.race([attempts.at(-1), waited]);
      headStart?.cancel();
    }
    await Promise.all(attempts);
    deadline.cancel();
    ended.abort();
    if (!winner) return `the node cannot reach NATS: ${failures.join('; ')}`;
    this.lastReached = winner.url;
    return winner;
  }
}

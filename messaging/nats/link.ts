// One connection to NATS and what is known of it: up or not, told at each change; requests that never hang. While
// it is down nothing is queued: a sender hears UNAVAILABLE at once and decides itself.
import { type ConnectionOptions, errors, type Msg, type NatsConnection } from '@nats-io/transport-node';
import { TroupeError } from '../../schemas/errors.ts';
import type { BusStatus, Clock, Headers, Random, Trace } from '../ports.ts';
import { Company } from './company.ts';
import { connect } from './dial.ts';
import { authenticate, type NatsOptions } from './options.ts';
import { Pulse } from './pulse.ts';
import { type NoReply, ReplyMux } from './reply-mux.ts';
import { secretToken } from './secret-token.ts';
import { connectFailure } from './wire.ts';

/** The first attempt comes quickly; later ones at a quarter of the time already lost, up to the longest. */
const RECONNECT_MIN_MS = 50;
const RECONNECT_MAX_MS = 2_000;
/** A server that does not answer two of these in a row is taken for dead. */
const PING_INTERVAL_MS = 5_000;
const CONNECT_TIMEOUT_MS = 5_000;
/** Where there is another server to try, one that does not greet us is not waited for. */
const CONNECT_ONE_OF_MS = 2_000;
/** Where every server is slow, none is better than another. */
const LONELY_EACH_MS = 5_000;

export class Link {
  readonly connection: NatsConnection;
  readonly clock: Clock;
  readonly random: Random;
  readonly trace: Trace;
  readonly #inboxPrefix: string;
  readonly #mux: ReplyMux;
  readonly #listeners = new Set<(status: BusStatus) => void>();
  readonly #outage: Outage;
  readonly #pulse: Pulse;
  readonly #company: Company;
  readonly #given: number;
  #status: BusStatus = 'connected';
  #staysUntil = 0;

  constructor(connection: NatsConnection, options: NatsOptions, outage: Outage, given: number) {
    this.connection = connection;
    this.clock = options.clock;
    this.random = options.random;
    this.trace = options.trace;
    this.#outage = outage;
    this.#given = given;
    this.#inboxPrefix = options.inboxPrefix ?? '_INBOX';
    this.#pulse = new Pulse(connection, options.clock, () => this.#leave('is not responding'));
    this.#company = new Company(options.clock, () => this.#leave('has lost contact with its peers'));
    this.#mux = new ReplyMux(connection, options.clock, this.newInbox());
    this.#attend();
    void this.#follow();
  }

  /** True when the server is one of a cluster, so that streams may have several copies. */
  get isClustered(): boolean {
    return this.connection.info?.cluster !== undefined;
  }

  /** True when there is another server to go to. */
  get hasOthers(): boolean {
    return this.#given > 1 || (this.connection.info?.connect_urls?.length ?? 0) > 1;
  }

  get status(): BusStatus {
    return this.#status;
  }

  get maxPayloadBytes(): number {
    return this.connection.info?.max_payload ?? 1_048_576;
  }

  get serverVersion(): string {
    return this.connection.info?.version ?? '';
  }

  /** A subject that nobody else listens to or can guess, below the prefix that this connection may use. */
  newInbox(): string {
    return `${this.#inboxPrefix}.${secretToken()}`;
  }

  onStatus(listener: (status: BusStatus) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Resolves when the connection is up, or at once when `signal` is aborted or the connection closed for good. */
  async up(signal: AbortSignal): Promise<boolean> {
    while (this.#status === 'disconnected' && !signal.aborted) {
      await new Promise<void>((resolve) => {
        const done = () => {
          stop();
          signal.removeEventListener('abort', done);
          resolve();
        };
        const stop = this.onStatus(done);
        signal.addEventListener('abort', done);
      });
    }
    return this.#status === 'connected' && !signal.aborted;
  }

  /** Rejects with a TroupeError when nothing was sent, else with a {@link NoReply}. */
  async ask(
    subject: string,
    data: Uint8Array,
    headers: Headers | undefined,
    timeoutMs: number,
  ): Promise<Msg> {
    if (this.#status !== 'connected') throw offline(subject);
    try {
      return await this.#mux.request(subject, data, headers, timeoutMs);
    } catch (error) {
      if (error instanceof errors.ClosedConnectionError) throw offline(subject);
      throw error;
    }
  }

  /** The same, as the Bus promises it: UNAVAILABLE, TIMEOUT or FORBIDDEN. */
  async request(
    subject: string,
    data: Uint8Array,
    headers: Headers | undefined,
    timeoutMs: number,
  ): Promise<Msg> {
    try {
      return await this.ask(subject, data, headers, timeoutMs);
    } catch (why) {
      throw requestFailure(subject, why, timeoutMs);
    }
  }

  /** The others have found together without the server at the other end. `isSure`: it says so itself. */
  leaveLonely(isSure: boolean): void {
    const now = this.clock.monotonic();
    if (this.#status !== 'connected' || now < this.#staysUntil || !(isSure || this.#pulse.isWeak)) return;
    this.#staysUntil = now + LONELY_EACH_MS;
    this.#leave('has lost contact with its peers');
  }

  async close(): Promise<void> {
    if (this.#status === 'closed') return;
    const wasUp = this.#status === 'connected';
    this.#become('closed');
    this.#neglect();
    this.#mux.close();
    this.#listeners.clear();
    const flushed = new AbortController();
    if (wasUp) {
      const flush = this.connection.flush().catch(() => {});
      await Promise.race([flush, this.clock.sleep(500, flushed.signal)]);
      flushed.abort();
    }
    await this.connection.close();
  }

  async #follow(): Promise<void> {
    for await (const event of this.connection.status()) {
      if (this.#status === 'closed') return;
      if (event.type === 'disconnect') this.#lost();
      else if (event.type === 'reconnect') this.#found();
      else if (event.type === 'update') this.#count();
      else if (event.type === 'error') this.#refused(event.error);
    }
    if (this.#status === 'closed') return;
    this.#become('closed');
    this.#neglect();
    this.#mux.close();
  }

  /** Its connection is dropped, and the client goes to another server. */
  #leave(why: string): void {
    this.trace.log('warn', `NATS server ${why}: disconnecting`, { server: this.connection.getServer() });
    void this.connection.reconnect();
  }

  /** Watches over the server, where there is another to go to. */
  #attend(): void {
    if (!this.hasOthers) return;
    this.#pulse.start();
    this.#count();
  }

  #neglect(): void {
    this.#pulse.stop();
    this.#company.stop();
  }

  #count(): void {
    const known = this.connection.info?.connect_urls?.length;
    if (known !== undefined && this.#status === 'connected') this.#company.told(known);
  }

  #lost(): void {
    this.#neglect();
    this.#outage.since ??= this.clock.monotonic();
    this.#become('disconnected');
    this.#mux.failAll('disconnected');
  }

  #found(): void {
    this.#outage.since = undefined;
    this.#become('connected');
    this.#attend();
  }

  #refused(error: Error): void {
    if (error instanceof errors.PermissionViolationError && error.operation === 'publish') {
      this.#mux.fail(error.subject, 'forbidden');
    }
    this.trace.log('warn', 'NATS reports an error', { error: error.message });
  }

  #become(status: BusStatus): void {
    if (this.#status === status) return;
    this.#status = status;
    this.trace.log(status === 'disconnected' ? 'warn' : 'info', `NATS ${status}`);
    for (const listener of [...this.#listeners]) listener(status);
  }
}

interface Outage {
  since: number | undefined;
}

export async function openLink(options: NatsOptions): Promise<Link> {
  const servers = typeof options.servers === 'string' ? [options.servers] : [...options.servers];
  const outage: Outage = { since: undefined };
  const reconnectDelayMs = () => {
    const lostMs = outage.since === undefined ? 0 : options.clock.monotonic() - outage.since;
    const base = Math.min(RECONNECT_MAX_MS, Math.max(RECONNECT_MIN_MS, lostMs / 4));
    return Math.round(base * (0.75 + options.random.next() / 2));
  };
  const secure = authenticate(options);
  try {
    const connection = await connectOnce({
      servers,
      name: options.name,
      ...secure,
      timeout: options.connectTimeoutMs ?? (servers.length > 1 ? CONNECT_ONE_OF_MS : CONNECT_TIMEOUT_MS),
      // The one longest left alone, so that one just lost comes last.
      reconnectToServer: (pool) =>
        pool.reduce((best, one) => (one.lastConnect < best.lastConnect ? one : best), pool[0]!),
      pingInterval: PING_INTERVAL_MS,
      maxPingOut: 2,
      maxReconnectAttempts: -1,
      // Credentials may be put right on the server while we wait.
      ignoreAuthErrorAbort: true,
      reconnectDelayHandler: reconnectDelayMs,
      noAsyncTraces: true,
    });
    return new Link(connection, { ...options, inboxPrefix: secure.inboxPrefix }, outage, servers.length);
  } catch (error) {
    throw connectFailure(error, servers);
  }
}

/**
 * Servers that refuse a client tell it of each other all the same, and until it is connected the client would go round
 * between them without end. When those that were given are used up, the last attempt is to hear why.
 */
async function connectOnce(options: ConnectionOptions): Promise<NatsConnection> {
  const { reconnectToServer } = options;
  let isOpen = false;
  let isRefused = false;
  const choose: typeof reconnectToServer = (pool, info) => {
    isRefused = !isOpen && pool.every(({ gossiped }) => gossiped);
    if (isRefused) throw new Error('none of the configured servers accepted the connection');
    return reconnectToServer!(pool, info);
  };
  try {
    const connection = await connect({ ...options, reconnectToServer: choose });
    isOpen = true;
    return connection;
  } catch (error) {
    if (!isRefused) throw error;
    return await connect({ ...options, ignoreClusterUpdates: true });
  }
}

export function offline(subject: string): TroupeError {
  return new TroupeError('UNAVAILABLE', `${subject}: there is no connection to NATS`);
}

export function nobody(subject: string): TroupeError {
  return new TroupeError('UNAVAILABLE', `${subject}: no responders`);
}

function requestFailure(subject: string, why: unknown, timeoutMs: number): unknown {
  switch (why as NoReply) {
    case 'nobody':
      return nobody(subject);
    case 'forbidden':
      return new TroupeError(
        'FORBIDDEN',
        `${subject}: this NATS user has no permission to publish to the subject`,
      );
    case 'timeout':
      return new TroupeError('TIMEOUT', `${subject}: no response within ${Math.round(timeoutMs)} ms`);
    case 'disconnected':
      return new TroupeError('TIMEOUT', 'the connection was lost before the response arrived');
    case 'closed':
      return new TroupeError('TIMEOUT', 'the bus was closed before the response arrived');
    default:
      return why;
  }
}

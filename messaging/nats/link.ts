// One NATS connection, with its status, status listeners and requests that always time out. Requests are held only
// for a moment while it changes servers. In an outage they fail with UNAVAILABLE, and the caller may retry.

import type {
  Msg,
  NatsConnection,
  PermissionViolationError,
  Status,
  Subscription,
  SubscriptionOptions,
} from '@nats-io/transport-node';
import { TroupeError } from '../../schemas/errors.ts';
import { noResponders } from '../no-responders.ts';
import type { BusStatus, Clock, Headers, Random, Trace } from '../ports.ts';
import { asUserSubject, credentialOfInbox } from '../user-subjects.ts';
import { ControlLine } from './control-line.ts';
import type { NatsOptions } from './options.ts';
import { PeerMonitor } from './peer-monitor.ts';
import { PingMonitor } from './ping-monitor.ts';
import { PlannedMove } from './planned-move.ts';
import { isServedInAccount, PRIVATE_API } from './private-api.ts';
import { type NoReply, type Replies, ReplyMux } from './reply-mux.ts';
import { hostPortOf, ReturnMonitor } from './return-monitor.ts';
import { secretToken } from './secret-token.ts';
import { SubscriptionErrors } from './subscription-errors.ts';
import { forbidden } from './wire.ts';

/**
 * A connection leaves a silent server this much sooner than that server's peers do. Until then, they would route a
 * share of its requests to the hosts that were lost with the server.
 */
const ROUTES_LINGER_MS = 350;

export class Link {
  readonly connection: NatsConnection;
  readonly clock: Clock;
  readonly random: Random;
  readonly trace: Trace;
  /** The ID of the limited credential that this connection uses, if any. */
  readonly credential: string | undefined;
  readonly #inboxPrefix: string;
  readonly #mux: ReplyMux;
  readonly #listeners = new Set<(status: BusStatus) => void>();
  readonly #outage: Outage;
  readonly #pingMonitor: PingMonitor;
  readonly #peerMonitor: PeerMonitor;
  readonly #returnMonitor: ReturnMonitor | undefined;
  readonly #move: PlannedMove;
  readonly #configuredServers: number;
  readonly #jsPrefix: string | undefined;
  /** True if the caller owns the connection. Only the owner may close or reconnect it. */
  readonly #isBorrowed: boolean;
  /** The subscriptions to remove from a borrowed connection on close. */
  readonly #subscriptions = new Set<Subscription>();
  readonly #events: AsyncIterable<Status> & { stop?(): void };
  readonly #denialListeners = new Set<(subject: string, error: TroupeError) => void>();
  readonly subscriptionErrors: SubscriptionErrors;
  readonly controlLine: ControlLine;
  #status: BusStatus = 'connected';
  /** Set for {@link ROUTES_LINGER_MS}. */
  #lingeringRoutes: Promise<void> | undefined;

  constructor(connection: NatsConnection, options: NatsOptions, outage: Outage, configuredServers: number) {
    this.connection = connection;
    this.clock = options.clock;
    this.random = options.random;
    this.trace = options.trace;
    this.#outage = outage;
    this.#configuredServers = configuredServers;
    this.#jsPrefix = options.jsDomain
      ? `$JS.${options.jsDomain}.API`
      : options.jsApiPrefix?.replace(/\.$/, '');
    this.#isBorrowed = options.connection !== undefined;
    this.#events = connection.status();
    this.#inboxPrefix = options.inboxPrefix ?? '_INBOX';
    this.credential = credentialOfInbox(this.#inboxPrefix);
    this.subscriptionErrors = new SubscriptionErrors(options, this.credential);
    this.controlLine = new ControlLine(options.clock);
    this.#pingMonitor = new PingMonitor(connection, options.clock, () => this.#leaveSilentServer());
    this.#peerMonitor = new PeerMonitor(options.clock, () =>
      this.#switchServer('has lost contact with its peers'),
    );
    const preferred = options.preferredServer && hostPortOf(options.preferredServer);
    if (preferred)
      this.#returnMonitor = new ReturnMonitor(options.clock, preferred, () => this.#returnTo(preferred));
    this.#mux = new ReplyMux(connection, options.clock, this.newInbox());
    this.#move = new PlannedMove(options.clock, () => this.#mux.isIdle);
    this.#updateMonitors();
    void this.#followStatus();
  }

  /** True if the server is part of a cluster, so that streams can have several replicas. */
  get isClustered(): boolean {
    return this.connection.info?.cluster !== undefined;
  }

  /** JetStream in another domain or account can be clustered even if this server is not. */
  get mayBeReplicated(): boolean {
    return this.isClustered || this.#jsPrefix !== undefined;
  }

  /** True if there is another server to fail over to. */
  get hasOtherServers(): boolean {
    return this.#configuredServers > 1 || (this.connection.info?.connect_urls?.length ?? 0) > 1;
  }

  get status(): BusStatus {
    if (this.#isBorrowed && (this.connection.isClosed() || this.connection.isDraining())) return 'closed';
    return this.#status;
  }

  /** False if a message would be dropped. During a planned move, the client keeps it for the next server. */
  get canPublish(): boolean {
    return this.status === 'connected' || this.#move.held !== undefined;
  }

  get maxPayloadBytes(): number {
    return this.connection.info?.max_payload ?? 1_048_576;
  }

  /** The time to add to a timeout of one round trip to the store, while the store is slow. */
  get storeAllowanceMs(): number {
    return this.#mux.latency.allowanceMs;
  }

  get serverVersion(): string {
    return this.connection.info?.version ?? '';
  }

  /** The prefixes of its inbox and, if it has one, of its JetStream API. */
  get prefixes(): string[] {
    return this.#jsPrefix ? [this.#inboxPrefix, this.#jsPrefix] : [this.#inboxPrefix];
  }

  /** Returns a unique, unguessable reply subject under this connection's inbox prefix. */
  newInbox(): string {
    return `${this.#inboxPrefix}.${secretToken()}`;
  }

  /** Routes a limited user's requests under its ID, and JetStream's to the configured domain or prefix (ADR-19). */
  route(subject: string): string {
    if (this.credential) return asUserSubject(subject, this.credential);
    const prefix = this.#jsPrefix;
    if (prefix === undefined || prefix === '$JS.API') return subject;
    if (prefix.startsWith(PRIVATE_API) && isServedInAccount(subject)) return subject;
    if (subject.startsWith('$JS.API.')) return prefix + subject.slice('$JS.API'.length);
    return subject.startsWith('$KV.') ? `${prefix}.${subject}` : subject;
  }

  /** The subscription ends when this link closes. */
  subscribe(subject: string, options: SubscriptionOptions): Subscription {
    const subscription = this.connection.subscribe(subject, options);
    if (this.#isBorrowed) {
      this.#subscriptions.add(subscription);
      void subscription.closed.then(() => this.#subscriptions.delete(subscription));
    }
    return subscription;
  }

  /** Calls the listener when the server denies a publish to `subject`. Returns a function that unsubscribes. */
  onDenied(subject: string, listener: (error: TroupeError) => void): () => void {
    const filter = (denied: string, error: TroupeError) => {
      if (denied === subject) listener(error);
    };
    this.#denialListeners.add(filter);
    return () => this.#denialListeners.delete(filter);
  }

  onStatus(listener: (status: BusStatus) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Waits until connected. Resolves to false if `signal` is aborted or the connection is closed. */
  async whenConnected(signal: AbortSignal): Promise<boolean> {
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

  /** Rejects with a TroupeError if nothing was sent, and otherwise with a {@link NoReply}. */
  async rawRequest(
    subject: string,
    data: Uint8Array,
    headers: Headers | undefined,
    timeoutMs: number,
    replies?: Replies,
  ): Promise<Msg> {
    const held = this.#lingeringRoutes ?? this.#move.held;
    if (held) await held;
    if (this.status !== 'connected') throw offline(subject);
    this.controlLine.check(subject);
    try {
      return await this.#mux.request(this.route(subject), data, headers, timeoutMs, replies);
    } catch (error) {
      // No instanceof: a borrowed connection comes from another copy of the client package.
      if ((error as Error).name === 'ClosedConnectionError') throw offline(subject);
      throw error;
    }
  }

  /**
   * Sends a request and maps failures to the errors of the Bus: UNAVAILABLE, TIMEOUT or FORBIDDEN.
   */
  async request(
    subject: string,
    data: Uint8Array,
    headers: Headers | undefined,
    timeoutMs: number,
    replies?: Replies,
  ): Promise<Msg> {
    try {
      return await this.rawRequest(subject, data, headers, timeoutMs, replies);
    } catch (why) {
      const shown = this.#jsPrefix?.startsWith(PRIVATE_API) ? subject : this.route(subject);
      throw this.subscriptionErrors.explain(requestFailure(shown, why, timeoutMs));
    }
  }

  async close(): Promise<void> {
    if (this.#status === 'closed') return;
    const wasUp = this.#status === 'connected';
    this.#setStatus('closed');
    this.#stopMonitors();
    this.#move.end();
    this.#mux.close();
    this.#listeners.clear();
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
    const flushed = new AbortController();
    if (wasUp) {
      const flush = this.connection.flush().catch(() => {});
      await Promise.race([flush, this.clock.sleep(500, flushed.signal)]);
      flushed.abort();
    }
    if (this.#isBorrowed) this.#events.stop?.();
    else await this.connection.close();
  }

  async #followStatus(): Promise<void> {
    for await (const event of this.#events) {
      if (this.#status === 'closed') return;
      if (event.type === 'disconnect') this.#onDisconnect();
      else if (event.type === 'reconnect') this.#onReconnect();
      else if (event.type === 'update') this.#updateMonitors();
      else if (event.type === 'ldm') this.#leaveLameDuck();
      else if (event.type === 'error') this.#onServerError(event.error);
    }
    if (this.#status === 'closed') return;
    this.#setStatus('closed');
    this.#stopMonitors();
    this.#move.end();
    this.#mux.close();
  }

  /** Drops the connection, so that the client fails over to another server. */
  #switchServer(why: string): void {
    this.trace.log('warn', `NATS server ${why}: disconnecting`, { server: this.connection.getServer() });
    void this.connection.reconnect();
  }

  #leaveSilentServer(): void {
    this.#lingeringRoutes = this.clock.sleep(ROUTES_LINGER_MS).then(() => {
      this.#lingeringRoutes = undefined;
    });
    this.#switchServer('is not responding');
  }

  #leaveLameDuck(): void {
    // The server no longer lists itself, so any listed server is another one.
    const isAlone = this.#configuredServers < 2 && !this.connection.info?.connect_urls?.length;
    if (!isAlone && !this.#isBorrowed) this.#move.start(() => this.#switchServer('is in lame duck mode'));
  }

  #returnTo(server: string): void {
    this.#move.start(() => {
      this.trace.log('info', 'returning to the preferred NATS server', { server });
      this.#outage.nextServer = server;
      void this.connection.reconnect();
    });
  }

  /** The server is monitored once there is another one to fail over to, which a client can learn at any time. */
  #updateMonitors(): void {
    if (this.#status !== 'connected' || this.#isBorrowed) return;
    const advertised = this.connection.info?.connect_urls;
    if (this.hasOtherServers && !this.#pingMonitor.isRunning) this.#pingMonitor.start();
    if (advertised) this.#peerMonitor.reportServerCount(advertised.length);
    this.#returnMonitor?.report(this.connection.getServer(), advertised ?? []);
  }

  #stopMonitors(): void {
    this.#pingMonitor.stop();
    this.#peerMonitor.stop();
    this.#returnMonitor?.stop();
  }

  #onDisconnect(): void {
    this.#stopMonitors();
    this.#outage.since ??= this.clock.monotonic();
    this.#setStatus('disconnected');
    this.#mux.failAll('disconnected');
  }

  #onReconnect(): void {
    this.#outage.since = undefined;
    this.#move.end();
    this.#setStatus('connected');
    this.#updateMonitors();
  }

  #onServerError(error: Error): void {
    // No instanceof: a borrowed connection may come from another copy of the client package.
    const { operation, subject } = error as PermissionViolationError;
    if (operation === 'publish') {
      const denial = forbidden('publish', subject, this.credential && limitedHint(subject, this.credential));
      this.#mux.deny(subject, denial);
      for (const listener of [...this.#denialListeners]) listener(subject, denial);
    }
    this.subscriptionErrors.observe(error);
    this.controlLine.observe(error);
    this.trace.log('warn', 'NATS reports an error', { error: error.message });
  }

  #setStatus(status: BusStatus): void {
    if (this.#status === status) return;
    this.#status = status;
    this.trace.log(status === 'disconnected' ? 'warn' : 'info', `NATS ${status}`);
    for (const listener of [...this.#listeners]) listener(status);
  }
}

export interface Outage {
  since: number | undefined;
  /** The `host:port` that the next attempt to connect must try. */
  nextServer?: string;
}

export function offline(subject: string): TroupeError {
  return new TroupeError('UNAVAILABLE', `${subject}: there is no connection to NATS`);
}

function requestFailure(subject: string, why: unknown, timeoutMs: number): unknown {
  switch (why as NoReply) {
    case 'noResponders':
      return noResponders(subject);
    case 'timeout':
      return new TroupeError('TIMEOUT', `${subject}: no response within ${Math.round(timeoutMs)} ms`);
    case 'disconnected':
      return new TroupeError('TIMEOUT', 'the connection was lost before the response arrived');
    case 'denied':
      return new TroupeError('TIMEOUT', 'NATS closed the inbox before the response arrived');
    case 'closed':
      return new TroupeError('TIMEOUT', 'the bus was closed before the response arrived');
    default:
      return why;
  }
}

/** A limited credential may publish to all of its own subjects, but only in its own cluster. */
function limitedHint(subject: string, credential: string): string {
  if (subject.includes(`.hosting.${credential}.`))
    return '. To host kinds, issue a credential with "troupe credential create" and --kind.';
  return subject.includes(`.user.${credential}.`)
    ? '. Check the name of the cluster.'
    : ". This needs an administrator's credential, not a limited one.";
}

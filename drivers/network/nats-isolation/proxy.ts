// The proxy through which isolated pods reach NATS. The node keeps their credentials, and gives them substitutes that
// no server accepts, so they cannot avoid it. Each connection of a pod has its own to a server, with that pod's
// credential. The server therefore still enforces permissions, expiry and revocation.
import type { Socket } from 'node:net';
import { lineOf } from '../../../messaging/nats/frames.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { systemClock } from '../../../messaging/system/clock.ts';
import type { PodCredential } from '../../../schemas/protocols/nats-identity.ts';
import type { PodDrain, PodTraffic } from '../../../schemas/protocols/nats-traffic.ts';
import { untilPause } from '../nats-connections.ts';
import { ownAddresses } from '../pod-listeners.ts';
import { Connection } from './connection.ts';
import { drain } from './drain.ts';
import { PodRecord } from './pod-record.ts';
import { type OnRefusal, refuse } from './refusal.ts';
import { type PoolOptions, ServerPool } from './server-pool.ts';
import { Turns } from './turns.ts';
import { dialServer, type Servers, type Upstream } from './upstream.ts';
import { Users } from './users.ts';

/** The pod's side has no TLS, and its client must not try the servers' own addresses. */
const HIDDEN_INFO = /^tls_|connect_urls$/;
/** A program opens its subscriptions in a burst. */
const CHANGE_DELAY_MS = 20;
/**
 * How long a pod has for its replies, before the proxy closes a connection of its own accord. Later ones leave on its
 * next connection. The pod must be back in its queue groups before the next replica's turn (see reconnect-turns.ts).
 */
const CLOSE_DRAIN_MS = 1_500;
/** The callers of an only replica have no responder meanwhile. */
const ONLY_REPLICA_DRAIN_MS = 50;

interface AdmittedPod {
  readonly record: PodRecord;
  readonly turns: Turns;
  /** Each with the epoch time of its login. */
  readonly connections: Map<Connection, number>;
  isOnlyReplica?: boolean;
}

export class IsolationProxy {
  /** Called soon after `isOpen` has changed for one of the pod's subscriptions or consumers. */
  onSubscribed: (pod: string) => void = () => {};
  onRefusal: OnRefusal = () => {};
  private readonly users = new Users();
  private readonly clock: Clock;
  private readonly pool: ServerPool;
  /** By UID. */
  private readonly pods = new Map<string, AdmittedPod>();
  /** The pods for which `onSubscribed` is due. */
  private readonly changed = new Set<string>();

  constructor(options: Partial<PoolOptions> = {}) {
    this.clock = options.clock ?? systemClock({ background: true });
    this.pool = new ServerPool({ dial: dialServer, ownAddresses, ...options, clock: this.clock });
  }

  /** Undefined for a pod that is not admitted. */
  trafficOf(pod: string): PodTraffic | undefined {
    const traffic = this.pods.get(pod)?.record.read();
    const { failure } = this.pool;
    // A client says who it is only after a server has greeted it, so a failed attempt belongs to no pod.
    if (!traffic?.lost || traffic.lost.by === 'pod' || !failure) return traffic;
    return { ...traffic, lost: { at: traffic.lost.at, by: 'server', reason: failure } };
  }

  /** For each admitted pod. */
  traffic(): Map<string, PodTraffic> {
    return new Map([...this.pods.keys()].map((pod) => [pod, this.trafficOf(pod)!]));
  }

  /** New connections go to these, until the next call or admission. */
  setServers(servers: Servers): void {
    this.pool.setTarget(servers);
  }

  /** Lets pods reconnect to servers that have moved, before an agent and a host have issued new credentials. */
  expect(servers: Servers): void {
    this.pool.expect(servers);
  }

  /** Resolves when the pod has left its queue groups and owes no reply, or after `withinMs`. It stays connected. */
  async drain(uid: string, options: PodDrain): Promise<void> {
    const pod = this.pods.get(uid);
    if (pod) await drain([...pod.connections.keys()], pod.record.requests, options, this.clock);
  }

  /** Drains all pods, before the process ends. */
  async drainAll(withinMs: number): Promise<void> {
    await Promise.all([...this.pods.keys()].map((uid) => this.drain(uid, { withinMs })));
  }

  /** Drains and then closes the pod's connections that had logged in by `openAt`, an epoch time. */
  async closeConnections(uid: string, openAt: number = this.clock.now()): Promise<void> {
    const { clock } = this;
    const pod = this.pods.get(uid);
    if (!pod) return;
    const open = [...pod.connections].flatMap(([connection, at]) => (at <= openAt ? [connection] : []));
    const carriedBytes = () => open.reduce((sum, one) => sum + one.carriedBytes, 0);
    await untilPause(carriedBytes, (ms) => clock.sleep(ms));
    const withinMs = pod.isOnlyReplica ? ONLY_REPLICA_DRAIN_MS : CLOSE_DRAIN_MS;
    await drain(open, pod.record.requests, { withinMs }, clock);
    for (const connection of open)
      connection.end({
        by: 'node',
        reason: 'the node closed the connection, so that the program reconnects',
      });
  }

  /** Replaces the pod's previous credential, and resolves to the substitute, without servers. */
  admit(pod: string, credential: PodCredential): Promise<Omit<PodCredential, 'servers'>> {
    this.setServers(credential);
    if (!this.pods.has(pod)) {
      const record = new PodRecord(() => this.noteChange(pod));
      this.pods.set(pod, { record, turns: new Turns(this.clock), connections: new Map() });
    }
    this.pods.get(pod)!.isOnlyReplica = credential.isOnlyReplica;
    return this.users.admit(pod, credential);
  }

  /** The pod loses its connections and its counts, and can no longer connect. */
  release(pod: string): void {
    this.users.forget(pod);
    for (const connection of this.pods.get(pod)?.connections.keys() ?? [])
      connection.end({ by: 'node', reason: 'the pod has terminated' });
    this.pods.delete(pod);
  }

  /** Releases all other pods. */
  retain(pods: readonly string[]): void {
    const kept = new Set(pods);
    for (const pod of this.pods.keys()) if (!kept.has(pod)) this.release(pod);
  }

  /** Serves one connection of a pod. Never rejects. */
  async serve(socket: Socket): Promise<void> {
    const closed = new AbortController();
    socket.on('close', () => closed.abort());
    const upstream = await this.pool.dial(closed.signal);
    // Most clients give up before the proxy does, and show only their timeout.
    if (socket.destroyed && this.pool.failure) this.onRefusal(socket.remoteAddress ?? '', this.pool.failure);
    if (typeof upstream === 'string') return refuse(socket, upstream, this.onRefusal);
    if (socket.destroyed) return void upstream.socket.destroy();
    const connection: Connection = new Connection(socket, upstream, {
      watch: this.pool.watchOf(upstream),
      greeting: (info) => this.greeting(upstream.url, info),
      logIn: (options) => {
        const { pod, ...login } = this.users.logIn(options, String(upstream.info.nonce));
        const { record, turns, connections } = this.pods.get(pod)!;
        connections.set(connection, this.clock.now());
        socket.on('close', () => connections.delete(connection));
        return { ...login, record, turns };
      },
    });
  }

  private noteChange(pod: string): void {
    if (this.changed.has(pod)) return;
    this.changed.add(pod);
    const notify = () => {
      this.changed.delete(pod);
      if (this.pods.has(pod)) this.onSubscribed(pod);
    };
    this.clock.after(CHANGE_DELAY_MS, notify);
  }

  private greeting(url: string, info: Upstream['info']): Buffer {
    this.pool.learn(url, info);
    const shown = Object.entries(info).filter(([name]) => !HIDDEN_INFO.test(name));
    return lineOf('INFO', Object.fromEntries(shown));
  }
}

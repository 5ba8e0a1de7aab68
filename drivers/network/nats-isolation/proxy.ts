// The proxy through which isolated pods reach NATS. The node keeps their credentials, and gives them substitutes that
// no server accepts, so they cannot avoid it. Each connection of a pod has its own to a server, with that pod's
// credential. The server therefore still enforces permissions, expiry and revocation.
import type { Socket } from 'node:net';
import { lineOf } from '../../../messaging/nats/frames.ts';
import { isWebSocketUrl } from '../../../messaging/nats/websocket.ts';
import type { PodCredential } from '../../../schemas/protocols/nats-identity.ts';
import type { PodTraffic } from '../../../schemas/protocols/nats-traffic.ts';
import { closeAccepted } from '../nats-connections.ts';
import { Connection, close, errorLine } from './connection.ts';
import { PodRecord } from './pod-record.ts';
import { dialServer, type Servers, type Upstream } from './upstream.ts';
import { Users } from './users.ts';

/** The pod's side has no TLS, and its client must not try the servers' own addresses. */
const HIDDEN_INFO = /^tls_|connect_urls$/;
/** A program opens its subscriptions in a burst. */
const CHANGE_DELAY_MS = 20;

export class IsolationProxy {
  /** Called soon after `isOpen` has changed for one of the pod's subscriptions or consumers. */
  onSubscribed: (pod: string) => void = () => {};
  private readonly users = new Users();
  /** By pod. */
  private readonly records = new Map<string, PodRecord>();
  /** By the pod's socket. */
  private readonly logins = new Map<Socket, { pod: string; at: number; connection: Connection }>();
  /** The pods for which `onSubscribed` is due. */
  private readonly changed = new Set<string>();
  /** From the newest credential. A server greets a client before that says who it is, so all pods share these. */
  private target: Servers = { servers: [] };
  /** The servers that the last one announced, such as members that joined after the credentials were issued. */
  private announced: readonly string[] = [];
  /** Where the servers have moved, until a credential says so. */
  private expected: Servers | undefined;
  private lastReached: string | undefined;
  /** Set while no server responds. */
  private dialFailure: string | undefined;

  /** Undefined for a pod that is not admitted. */
  trafficOf(pod: string): PodTraffic | undefined {
    const traffic = this.records.get(pod)?.read();
    // A client says who it is only after a server has greeted it, so a failed attempt belongs to no pod.
    if (!traffic?.lost || traffic.lost.by === 'pod' || !this.dialFailure) return traffic;
    return { ...traffic, lost: { at: traffic.lost.at, by: 'server', reason: this.dialFailure } };
  }

  /** For each admitted pod. */
  traffic(): Map<string, PodTraffic> {
    return new Map([...this.records.keys()].map((pod) => [pod, this.trafficOf(pod)!]));
  }

  /** New connections go to these, until the next call or admission. */
  setServers({ servers, ca, tlsFirst }: Servers): void {
    this.target = { servers, ca, tlsFirst };
    if (this.expected?.servers.every((url) => servers.includes(url))) this.expected = undefined;
  }

  /** Lets pods reconnect to servers that have moved, before an agent and a host have issued new credentials. */
  expect(servers: Servers): void {
    this.expected = servers;
  }

  /** Closes, in a pause of their traffic, the pod's connections that had logged in by `openAt`, an epoch time. */
  closeConnections(pod: string, openAt: number = Date.now()): Promise<void> {
    const open = [...this.logins].filter(([, login]) => login.pod === pod && login.at <= openAt);
    for (const [, { connection }] of open)
      connection.loss ??= {
        by: 'node',
        reason: 'the node closed the connection, so that the program reconnects',
      };
    return closeAccepted(open.map(([socket]) => socket));
  }

  /** Replaces the pod's previous credential, and resolves to the substitute, without servers. */
  admit(pod: string, credential: PodCredential): Promise<Omit<PodCredential, 'servers'>> {
    this.setServers(credential);
    if (!this.records.has(pod)) this.records.set(pod, new PodRecord(() => this.noteChange(pod)));
    return this.users.admit(pod, credential);
  }

  /** The pod can no longer connect, and its counts are gone. */
  release(pod: string): void {
    this.users.forget(pod);
    this.records.delete(pod);
  }

  /** Releases all other pods. */
  retain(pods: readonly string[]): void {
    const kept = new Set(pods);
    for (const pod of this.records.keys()) if (!kept.has(pod)) this.release(pod);
  }

  /** Serves one connection of a pod. Never rejects. */
  async serve(socket: Socket): Promise<void> {
    const upstream = await this.dial();
    if (typeof upstream === 'string') {
      socket.write(errorLine(upstream));
      return close(socket);
    }
    if (socket.destroyed) return void upstream.socket.destroy();
    const connection: Connection = new Connection(socket, upstream, {
      greeting: (info) => this.greeting(info),
      logIn: (options) => {
        const { pod, ...login } = this.users.logIn(options, String(upstream.info.nonce));
        this.logins.set(socket, { pod, at: Date.now(), connection });
        return { ...login, record: this.records.get(pod)! };
      },
    });
    socket.on('close', () => this.logins.delete(socket));
  }

  private noteChange(pod: string): void {
    if (this.changed.has(pod)) return;
    this.changed.add(pod);
    const notify = () => {
      this.changed.delete(pod);
      if (this.records.has(pod)) this.onSubscribed(pod);
    };
    setTimeout(notify, CHANGE_DELAY_MS).unref();
  }

  private greeting(info: Upstream['info']): Buffer {
    const scheme = /^\w+:\/\//.exec(this.lastReached!)?.[0] ?? '';
    if (Array.isArray(info.connect_urls) && !isWebSocketUrl(scheme))
      this.announced = info.connect_urls.map((one) => scheme + one);
    return lineOf(
      'INFO',
      Object.fromEntries(Object.entries(info).filter(([name]) => !HIDDEN_INFO.test(name))),
    );
  }

  /** Starts with the server that responded last, since a client waits only seconds. A string is the failure. */
  private async dial(): Promise<Upstream | string> {
    const { target, expected } = this;
    const known = [...(expected?.servers ?? []), ...target.servers, ...this.announced];
    const failures: string[] = [];
    for (const url of new Set([...known.filter((one) => one === this.lastReached), ...known])) {
      try {
        const upstream = await dialServer(url, expected?.servers.includes(url) ? expected : target);
        this.lastReached = url;
        this.dialFailure = undefined;
        return upstream;
      } catch (error) {
        failures.push(`${url}: ${(error as Error).message}`);
      }
    }
    this.dialFailure = `the node cannot reach NATS: ${failures.join('; ')}`;
    return this.dialFailure;
  }
}

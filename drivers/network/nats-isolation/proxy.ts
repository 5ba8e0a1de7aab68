// The proxy through which isolated pods reach NATS. The node keeps their credentials, and gives them substitutes that
// no server accepts, so they cannot avoid it. Each connection of a pod has its own to a server, with that pod's
// credential. The server therefore still enforces permissions, expiry and revocation.
import { type KeyObject, verify } from 'node:crypto';
import type { Socket } from 'node:net';
import { lineOf } from '../../../messaging/nats/frames.ts';
import { ProtocolError } from '../../../messaging/nats/scanner.ts';
import {
  applicationJwt,
  claimsIn,
  credsText,
  readCreds,
  userKeysFromSeed,
} from '../../../messaging/nats/trust.ts';
import { derivedSeed, privateKeyOf, signNonce } from '../../../messaging/nats/user-key.ts';
import { isWebSocketUrl } from '../../../messaging/nats/websocket.ts';
import { orElse } from '../../../schemas/errors.ts';
import type { PodCredential } from '../../../schemas/protocols/nats-identity.ts';
import type { PodTraffic } from '../../../schemas/protocols/nats-traffic.ts';
import { closeAccepted } from '../nats-connections.ts';
import { Connection, close, errorLine, type Login } from './connection.ts';
import { PodRecord } from './pod-record.ts';
import { type Grant, patternOf } from './rules.ts';
import { dialServer, type Servers, type Upstream } from './upstream.ts';

const CONNECT_OPTIONS = [
  'verbose',
  'pedantic',
  'name',
  'lang',
  'version',
  'protocol',
  'echo',
  'headers',
  'no_responders',
];
/** The pod's side has no TLS, and its client must not try the servers' own addresses. */
const HIDDEN_INFO = /^tls_|connect_urls$/;
/** A program opens its subscriptions in a burst. */
const CHANGE_DELAY_MS = 20;

interface User {
  readonly pod: string;
  readonly grant: Grant;
  readonly jwt: string;
  readonly key: KeyObject;
  readonly substituteKey: KeyObject;
}

export class IsolationProxy {
  /** Called soon after `isOpen` has changed for one of the pod's subscriptions or consumers. */
  onSubscribed: (pod: string) => void = () => {};
  /** By the public key of the substitute. */
  private readonly users = new Map<string, User>();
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
  async admit(pod: string, credential: PodCredential): Promise<Omit<PodCredential, 'servers'>> {
    const { inboxPrefix, lifetimeMs, actors } = credential;
    this.forgetUsers(pod);
    this.setServers(credential);
    if (!this.records.has(pod)) this.records.set(pod, new PodRecord(() => this.noteChange(pod)));
    const [creds, forActors] = await Promise.all([
      this.add(pod, credential, false),
      actors && this.add(pod, actors, true),
    ]);
    return { creds, inboxPrefix, lifetimeMs, actors: actors && { ...actors, creds: forActors! } };
  }

  /** The pod can no longer connect, and its counts are gone. */
  release(pod: string): void {
    this.forgetUsers(pod);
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
        const { pod, ...login } = this.logIn(options, String(upstream.info.nonce));
        this.logins.set(socket, { pod, at: Date.now(), connection });
        return login;
      },
    });
    socket.on('close', () => this.logins.delete(socket));
  }

  private forgetUsers(pod: string): void {
    for (const [publicKey, user] of this.users) if (user.pod === pod) this.users.delete(publicKey);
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

  /** The substitute's key derives from the real one, so it stays valid across renewals and restarts of the agent. */
  private async add(
    pod: string,
    { creds, inboxPrefix }: Pick<PodCredential, 'creds' | 'inboxPrefix'>,
    isInboxOnly: boolean,
  ): Promise<string> {
    const { jwt, seed, name, account, expiresAt } = readCreds(creds, "the pod's credential");
    const { publicKey, seed: substitute } = userKeysFromSeed(
      derivedSeed('U', seed, `substitute ${account}`),
      name,
    );
    const { pub, sub } = claimsIn(jwt).nats;
    this.users.set(publicKey, {
      pod,
      grant: {
        inbox: `${inboxPrefix}.`,
        publish: patternOf(pub?.allow),
        subscribe: patternOf(sub?.allow),
        isInboxOnly,
      },
      jwt,
      key: privateKeyOf(seed),
      substituteKey: privateKeyOf(substitute),
    });
    const permissions = { publish: [`${inboxPrefix}.>`], subscribe: [`${inboxPrefix}.>`] };
    const untrusted = { account, seed: derivedSeed('A', substitute, 'issuer') };
    return credsText(
      await applicationJwt(untrusted, { name, publicKey, permissions, expiresAt }),
      substitute,
    );
  }

  private logIn(options: Record<string, unknown>, nonce: string): Login & { pod: string } {
    const user = orElse(undefined, () => this.users.get(claimsIn(String(options.jwt)).sub));
    if (
      !user ||
      !verify(null, Buffer.from(nonce), user.substituteKey, Buffer.from(String(options.sig), 'base64'))
    )
      throw new ProtocolError('Authorization Violation');
    const kept = Object.fromEntries(CONNECT_OPTIONS.map((name) => [name, options[name]]));
    const line = lineOf('CONNECT', { ...kept, jwt: user.jwt, sig: signNonce(user.key, nonce) });
    return { pod: user.pod, record: this.records.get(user.pod)!, grant: user.grant, line };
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

// The proxy through which isolated pods reach NATS. The node keeps their credentials, and gives them substitutes that
// no server accepts, so they cannot avoid it. Each connection of a pod has its own to a server, with that pod's
// credential. The server therefore still enforces permissions, expiry and revocation.
import { type KeyObject, verify } from 'node:crypto';
import type { Socket } from 'node:net';
import { type Frame, FrameReader, lineOf, optionsOf, ProtocolError } from '../../../messaging/nats/frames.ts';
import { applicationJwt, credsText, readCreds, userKeysFromSeed } from '../../../messaging/nats/trust.ts';
import { derivedSeed, privateKeyOf, signNonce } from '../../../messaging/nats/user-key.ts';
import { isWebSocketUrl } from '../../../messaging/nats/websocket.ts';
import { orElse } from '../../../schemas/errors.ts';
import type { PodCredential } from '../../../schemas/protocols/nats-identity.ts';
import type { PodTraffic } from '../../../schemas/protocols/nats-traffic.ts';
import { closeAccepted } from '../nats-connections.ts';
import { refusalOf } from './rules.ts';
import { dialServer, type Servers, type Upstream } from './upstream.ts';

const OPERATIONS = new Set(['PUB', 'HPUB', 'SUB', 'UNSUB', 'PING', 'PONG']);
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
/** How long one side may take to read what was sent to it, after the other has closed. */
const LINGER_MS = 5_000;
/** Twice the largest `max_payload` that a server accepts by default. */
const MAX_POD_MIB = 128;
const SMALL_BYTES = 65_536;

interface User {
  readonly pod: string;
  readonly inboxPrefix: string;
  readonly jwt: string;
  readonly key: KeyObject;
  readonly substituteKey: KeyObject;
}

export class IsolationProxy {
  /** By the public key of the substitute. */
  private readonly users = new Map<string, User>();
  /** By pod, a function for each connection that returns its buffered bytes. */
  private readonly buffered = new Map<string, Set<() => number>>();
  /** From the newest credential. A server greets a client before that says who it is, so all pods share these. */
  private target: Servers = { servers: [] };
  /** The servers that the last one announced, such as members that joined after the credentials were issued. */
  private announced: readonly string[] = [];
  private lastReached: string | undefined;

  /** By the pod's socket. */
  private readonly logins = new Map<Socket, { pod: string; at: number }>();
  private readonly counted = new Map<string, PodTraffic>();
  /** Called soon after `isOpen` has changed for one of the pod's subscriptions or consumers. */
  onSubscribed: (pod: string) => void = () => {};

  /** Undefined for a pod that is not admitted. */
  trafficOf(pod: string): PodTraffic | undefined {
    return this.counted.get(pod);
  }

  /** For each admitted pod. */
  traffic(): Map<string, PodTraffic> {
    return new Map(this.counted);
  }

  /** New connections go to these, until the next call or admission. */
  setServers({ servers, ca, tlsFirst }: Servers): void {
    this.target = { servers, ca, tlsFirst };
  }

  /** Closes, in a pause of their traffic, the pod's connections that had logged in by that time in epoch milliseconds. */
  closeConnections(pod: string, openAt: number = Date.now()): Promise<void> {
    const open = [...this.logins].filter(([, login]) => login.pod === pod && login.at <= openAt);
    return closeAccepted(open.map(([socket]) => socket));
  }

  /** Replaces the pod's previous credential, and resolves to the substitute, without servers. */
  async admit(pod: string, credential: PodCredential): Promise<Omit<PodCredential, 'servers'>> {
    const { servers, ca, tlsFirst, inboxPrefix, lifetimeMs, actors } = credential;
    this.release(pod);
    this.target = { servers, ca, tlsFirst };
    const [creds, forActors] = await Promise.all([
      this.add(pod, credential),
      actors && this.add(pod, actors),
    ]);
    return { creds, inboxPrefix, lifetimeMs, actors: actors && { ...actors, creds: forActors! } };
  }

  release(pod: string): void {
    for (const [publicKey, user] of this.users) if (user.pod === pod) this.users.delete(publicKey);
  }

  /** Serves one connection of a pod. Never rejects. */
  async serve(pod: Socket): Promise<void> {
    const upstream = await this.dial().catch((error: Error) => close(pod, errorLine(error.message)));
    if (!upstream) return;
    const { socket: server, info } = upstream;
    if (pod.destroyed) return void server.destroy();
    pod.on('close', () => close(server));
    server.on('close', () => close(pod));
    const [fromPod, fromServer] = [new FrameReader(), new FrameReader()];
    fromServer.maxPayloadBytes = Infinity;
    let user: User | undefined;
    pod.write(this.greeting(info));
    pump(server, fromServer, pod, (frame) => [
      pod,
      frame.operation === 'INFO' ? this.greeting(optionsOf(frame)) : frame.bytes,
    ]);
    pump(pod, fromPod, server, (frame) => {
      if (!user) {
        const login = this.logIn(frame, String(info.nonce));
        user = login.user;
        this.logins.set(pod, { pod: user.pod, at: Date.now() });
        pod.on('close', () => this.logins.delete(pod));
        fromPod.maxPayloadBytes = Number(info.max_payload);
        this.limitBuffers(user.pod, [pod, server], [fromPod, fromServer]);
        return [server, login.line];
      }
      const { operation, message, bytes } = frame;
      if (!OPERATIONS.has(operation)) throw new ProtocolError('Unknown Protocol Operation');
      const refusal = message && refusalOf(message, user.inboxPrefix);
      if (!refusal) return [server, bytes];
      // With the server's own words, a client fails the request and keeps its connection.
      return [pod, errorLine(`Permissions Violation for Publish to "${message.subject}": ${refusal}`)];
    });
  }

  /** Closes this connection if it buffers a large message while all those of the pod together exceed their limit. */
  private limitBuffers(uid: string, [pod, server]: [Socket, Socket], readers: FrameReader[]): void {
    const measure = () =>
      readers.reduce((sum, one) => sum + one.unreadBytes, pod.writableLength + server.writableLength);
    const all = this.buffered.get(uid) ?? new Set();
    this.buffered.set(uid, all.add(measure));
    pod.on('close', () => {
      all.delete(measure);
      if (all.size === 0) this.buffered.delete(uid);
    });
    const check = () => {
      if (measure() > SMALL_BYTES && [...all].reduce((sum, one) => sum + one(), 0) > MAX_POD_MIB * 2 ** 20)
        close(pod, errorLine(`the node buffers at most ${MAX_POD_MIB} MiB for the connections of a pod`));
    };
    for (const socket of [pod, server]) socket.on('data', check);
  }

  /** The substitute's key derives from the real one, so it stays valid across renewals and restarts of the agent. */
  private async add(
    pod: string,
    { creds, inboxPrefix }: Pick<PodCredential, 'creds' | 'inboxPrefix'>,
  ): Promise<string> {
    const { jwt, seed, name, account, expiresAt } = readCreds(creds, "the pod's credential");
    const { publicKey, seed: substitute } = userKeysFromSeed(
      derivedSeed('U', seed, `substitute ${account}`),
      name,
    );
    this.users.set(publicKey, {
      pod,
      inboxPrefix,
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

  /** `line` is the CONNECT for the server. */
  private logIn(frame: Frame, nonce: string): { user: User; line: string } {
    const options = frame.operation === 'CONNECT' ? optionsOf(frame) : {};
    const user = orElse(undefined, () => {
      const claims = Buffer.from(String(options.jwt).split('.')[1]!, 'base64url').toString();
      return this.users.get(JSON.parse(claims).sub);
    });
    if (
      !user ||
      !verify(null, Buffer.from(nonce), user.substituteKey, Buffer.from(String(options.sig), 'base64'))
    )
      throw new ProtocolError('Authorization Violation');
    const kept = Object.fromEntries(CONNECT_OPTIONS.map((name) => [name, options[name]]));
    return { user, line: lineOf('CONNECT', { ...kept, jwt: user.jwt, sig: signNonce(user.key, nonce) }) };
  }

  private greeting(info: Upstream['info']): string {
    const scheme = /^\w+:\/\//.exec(this.lastReached!)?.[0] ?? '';
    if (Array.isArray(info.connect_urls) && !isWebSocketUrl(scheme))
      this.announced = info.connect_urls.map((one) => scheme + one);
    return lineOf(
      'INFO',
      Object.fromEntries(Object.entries(info).filter(([name]) => !HIDDEN_INFO.test(name))),
    );
  }

  /** Starts with the server that responded last, since a client waits only seconds for its greeting. */
  private async dial(): Promise<Upstream> {
    const known = [...this.target.servers, ...this.announced];
    const failures: string[] = [];
    for (const url of new Set([...known.filter((one) => one === this.lastReached), ...known])) {
      try {
        const upstream = await dialServer(url, this.target);
        this.lastReached = url;
        return upstream;
      } catch (error) {
        failures.push(`${url}: ${(error as Error).message}`);
      }
    }
    throw new Error(`the node cannot reach NATS: ${failures.join('; ')}`);
  }
}

type Route = (frame: Frame) => [output: Socket, data: Buffer | string];

/**
 * Sends each operation of `source` to `peer`, or a reply back, and reads no more while an output that it wrote to is
 * full. It must not wait for other outputs, because a client may read only after it has finished writing.
 */
function pump(source: Socket, reader: FrameReader, peer: Socket, route: Route): void {
  const outputs = [source, peer];
  const full = new Set<Socket>();
  for (const output of outputs)
    output.on('drain', () => {
      if (full.delete(output) && full.size === 0) source.resume();
    });
  source.on('data', (chunk: Buffer) => {
    if (outputs.some((one) => !one.writable)) return;
    for (const output of outputs) output.cork();
    try {
      for (const frame of reader.read(chunk)) {
        const [output, data] = route(frame);
        if (!output.write(data)) full.add(output);
      }
    } catch (error) {
      close(source, errorLine(error instanceof ProtocolError ? error.message : 'Parser Error'));
    }
    for (const output of outputs) output.uncork();
    if (full.size > 0) source.pause();
  });
}

function close(socket: Socket, last?: Buffer): undefined {
  if (!socket.writable) return;
  if (last) socket.write(last);
  socket.end(() => socket.destroy());
  // The stream of a WebSocket has no such method.
  socket.setTimeout?.(LINGER_MS, () => socket.destroy());
}

const errorLine = (text: string) => Buffer.from(`-ERR '${text.replace(/[\r\n]/g, ' ')}'\r\n`, 'latin1');

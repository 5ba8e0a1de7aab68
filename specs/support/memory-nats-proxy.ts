// A node's NATS proxy on a manual clock, between scripted pods and servers on sockets in memory.
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { createAccount, createUser, encodeUser, fmtCreds } from '@nats-io/jwt';
import { IsolationProxy } from '../../drivers/network/nats-isolation/proxy.ts';
import type { Upstream } from '../../drivers/network/nats-isolation/upstream.ts';
import { ManualClock } from '../../messaging/memory/manual-clock.ts';
import { readCreds } from '../../messaging/nats/trust.ts';
import { privateKeyOf, signNonce } from '../../messaging/nats/user-key.ts';

export const OWN_ADDRESS = '10.0.0.9';
const NONCE = 'nonce';

/** The far end of one of the proxy's sockets. */
export class Peer {
  readonly socket: Socket;
  /** What it has read and not yet given to `take`. */
  text = '';
  onText: (text: string) => void = () => {};
  private isBlocked = false;
  private unread: (() => void) | undefined;

  constructor() {
    const write = (chunk: Buffer, _: unknown, done: () => void) => {
      const read = () => {
        this.text += chunk;
        this.onText(String(chunk));
        done();
      };
      if (this.isBlocked) this.unread = read;
      else read();
    };
    const options = { read() {}, write, allowHalfOpen: false, highWaterMark: 16_384 };
    this.socket = new Duplex(options).on('error', () => {}) as Socket;
  }

  get isClosed(): boolean {
    return !this.socket.writable;
  }

  /** As on a network, the proxy gets it later. */
  send(text: string | null): void {
    process.nextTick(() => this.socket.push(text));
  }

  take(): string {
    const { text } = this;
    this.text = '';
    return text;
  }

  /** Stops reading. */
  block(): void {
    this.isBlocked = true;
  }

  unblock(): void {
    const { unread } = this;
    this.isBlocked = false;
    this.unread = undefined;
    unread?.();
  }
}

export class MemoryServer {
  /** A server that is down refuses connections. A frozen one accepts them, and then neither greets nor answers. */
  state: 'up' | 'down' | 'frozen' = 'up';
  answersPings = true;
  readonly info: Record<string, unknown>;
  readonly peers: Peer[] = [];
  dials = 0;

  constructor(id: string) {
    this.info = { server_id: id, nonce: NONCE, max_payload: 2 ** 20 };
  }

  async dial(url: string, signal: AbortSignal): Promise<Upstream> {
    this.dials += 1;
    if (this.state === 'down') throw new Error('connect ECONNREFUSED');
    if (this.state === 'frozen') await once(signal, 'abort').then(() => Promise.reject(signal.reason));
    const peer = new Peer();
    peer.onText = (text) => {
      if (this.state !== 'up' || !this.answersPings) return;
      for (const _ of text.matchAll(/PING\r\n/g)) peer.send('PONG\r\n');
    };
    this.peers.push(peer);
    return { url, socket: peer.socket, info: this.info };
  }
}

/** The servers have these hosts, which are also their IDs. Credentials name the first `named` of them. */
export function memoryProxy(hosts: readonly string[] = ['10.0.0.1'], named = hosts.length) {
  const clock = new ManualClock();
  const urls = hosts.map((host) => `nats://${host}:4222`);
  const servers = hosts.map((host) => new MemoryServer(host));
  const proxy = new IsolationProxy({
    clock,
    dial: (url, _, signal) => servers[urls.indexOf(url)]!.dial(url, signal),
    ownAddresses: () => [OWN_ADDRESS],
  });
  const newCreds = async () => {
    const user = createUser();
    return Buffer.from(fmtCreds(await encodeUser('pod', user, createAccount()), user)).toString();
  };
  const admit = async (uid: string, more = {}) => {
    const inboxPrefix = `_INBOX.${uid}`;
    const actors = { creds: await newCreds(), inboxPrefix, cluster: 'spec', subject: 'actors' };
    const credential = { creds: await newCreds(), servers: urls.slice(0, named), inboxPrefix, actors };
    return proxy.admit(uid, { ...credential, lifetimeMs: 60_000, ...more });
  };
  const substitutes = new Map<string, ReturnType<typeof admit>>();
  /** A connection that has not logged in. `served` resolves when the proxy has greeted or refused it. */
  const open = () => {
    const pod = new Peer();
    return { pod, served: proxy.serve(pod.socket) };
  };
  /** A connection that has logged in, with its two far ends. */
  const connect = async (uid = 'pod', { isForActors = false } = {}) => {
    if (!substitutes.has(uid)) substitutes.set(uid, admit(uid));
    const substitute = await substitutes.get(uid)!;
    const { jwt, seed } = readCreds(isForActors ? substitute.actors!.creds : substitute.creds, 'spec');
    const { pod, served } = open();
    await clock.until(served);
    const id = JSON.parse(pod.text.slice('INFO'.length).split('\r\n')[0]!).server_id as string;
    const server = servers.findLast(({ info }) => info.server_id === id)!.peers.at(-1)!;
    pod.send(`CONNECT ${JSON.stringify({ jwt, sig: signNonce(privateKeyOf(seed), NONCE) })}\r\nPING\r\n`);
    await clock.advance(0);
    for (const peer of [pod, server]) peer.take();
    return { pod, server, id };
  };
  return { clock, proxy, servers, urls, admit, open, connect };
}

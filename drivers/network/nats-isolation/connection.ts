// Carries the bytes between one socket of a pod and one of a server, and reads no more than the other side takes.
//
// The proxy answers the server's pings, and pings the pod at the pace of a default nats-server. A pod's own ping goes
// to the server, because its PONG tells the client that the server has read everything before it.
import type { Socket } from 'node:net';
import { optionsOf } from '../../../messaging/nats/frames.ts';
import { type Operation, ProtocolError, Scanner } from '../../../messaging/nats/scanner.ts';
import { streamTraffic } from '../../../messaging/stream/traffic.ts';
import type { Loss, PodRecord } from './pod-record.ts';
import { close, errorLine } from './refusal.ts';
import type { Grant } from './rules.ts';
import { type ServerWatch, TICK_MS, type Watched } from './server-watch.ts';
import { Session } from './session.ts';
import type { Turns } from './turns.ts';
import type { Upstream } from './upstream.ts';

const POD_PING_MS = 120_000;
/** Troupe's own client repeats what it must, and a stalled one should leave its queue groups soon. */
const ACTORS_PING_MS = 6_000;
const MAX_UNANSWERED_PINGS = 2;
/** For the unfinished lines, headers, consumer configurations and unread refusals of all connections of a pod. */
const MAX_HELD_MIB = 16;
/** A connection that holds less is not closed for what the others hold. */
const SMALL_BYTES = 65_536;
/** What a socket keeps for each queued write, besides its bytes. */
const WRITE_BYTES = 192;

export interface Login {
  readonly record: PodRecord;
  readonly turns: Turns;
  readonly grant: Grant;
  /** The CONNECT for the server. */
  readonly line: Buffer;
}

export interface Gate {
  readonly watch: ServerWatch;
  /** The INFO for the pod. */
  greeting(info: Upstream['info']): Buffer;
  /** Errors: a `ProtocolError`. */
  logIn(options: Record<string, unknown>): Login;
}

export class Connection implements Watched {
  isOpen = true;
  /** In both directions. */
  carriedBytes = 0;
  private readonly pod: Socket;
  private readonly server: Socket;
  private readonly gate: Gate;
  private readonly maxPayloadBytes: number;
  private readonly fromPod: Scanner;
  private readonly fromServer: Scanner;
  private record: PodRecord | undefined;
  private session: Session | undefined;
  private turns: Turns | undefined;
  /** In the chunk that is being read. */
  private operations = 0;
  /** The sockets that wait for the pod's next turn. */
  private readonly deferred = new Set<Socket>();
  /** The pings that went to the server, from the pod or the proxy, and its answers. */
  private pings = 0;
  private pongs = 0;
  /** The proxy's own unanswered pings, with their places among all. */
  private readonly ownPings: { readonly place: number; readonly onPong: () => void }[] = [];
  private podPingMs = POD_PING_MS;
  private podSilenceMs = 0;
  private heldBytes = 0;
  /** The proxy's own errors that the pod has yet to read. */
  private refusedBytes = 0;

  constructor(pod: Socket, { socket: server, info }: Upstream, gate: Gate) {
    this.pod = pod;
    this.server = server;
    this.gate = gate;
    this.maxPayloadBytes = Number(info.max_payload);
    this.fromPod = new Scanner({
      needs: (message) => this.session?.needs(message) ?? 0,
      visit: (operation) => this.visitPod(operation),
      write: (bytes) => server.write(bytes),
    });
    this.fromServer = new Scanner({
      needs: () => 0,
      visit: (operation) => this.visitServer(operation),
      write: (bytes) => pod.write(bytes),
    });
    this.fromServer.maxPayloadBytes = Infinity;
    pod.write(gate.greeting(info));
    gate.watch.add(this);
    pod.on('data', (chunk: Buffer) => {
      this.podSilenceMs = 0;
      this.readInTurn(pod, this.fromPod, chunk);
    });
    server.on('data', (chunk: Buffer) => {
      gate.watch.hear();
      this.readInTurn(server, this.fromServer, chunk);
    });
    for (const socket of [pod, server]) socket.on('drain', () => this.regulate());
    pod.on('close', () => this.end({ by: 'pod', reason: 'the program closed the connection' }));
    server.on('close', () =>
      this.end({ by: 'server', reason: this.session?.serverError ?? 'the server closed the connection' }),
    );
  }

  tick(): void {
    if (!this.session) return;
    // The server's pings wait behind the messages that the pod does not read.
    if (isFull(this.pod) && this.fromPod.insertedBytes === 0) this.fromPod.insert('PONG\r\n');
    // The pod is not being read.
    if (isFull(this.server)) return;
    this.podSilenceMs += TICK_MS;
    if (this.podSilenceMs % this.podPingMs !== 0) return;
    if (this.podSilenceMs <= MAX_UNANSWERED_PINGS * this.podPingMs)
      return void this.fromServer.insert('PING\r\n');
    // With the server's own words, a client reconnects.
    this.fromServer.insert(errorLine('Stale Connection'));
    this.end({ by: 'node', reason: 'the program did not answer pings' });
  }

  ask(): boolean {
    if (!this.session || this.server.isPaused()) return false;
    if (this.ownPings.length === 0) void this.flush();
    // A ping waits for the end of a payload. That is the pod's delay, unless the server takes no more.
    return this.fromPod.insertedBytes === 0 || isFull(this.server);
  }

  abandon(): void {
    this.server.destroy();
    this.end({ by: 'server', reason: 'the server stopped responding' });
  }

  /** Resolves when the server has read all that the pod has sent so far, or the connection has ended. */
  flush(): Promise<void> {
    if (!this.isOpen) return Promise.resolve();
    this.pings += 1;
    return new Promise((onPong) => {
      this.ownPings.push({ place: this.pings, onPong });
      this.fromPod.insert('PING\r\n');
    });
  }

  /** Ends the queue subscriptions without the client's knowledge. Returns whether there were any. */
  leaveQueues(): boolean {
    const ids = this.session?.leaveQueues() ?? [];
    for (const id of ids) this.fromPod.insert(`UNSUB ${id}\r\n`);
    return ids.length > 0;
  }

  /** Closes both sockets. The first cause counts. */
  end(loss: Loss): void {
    this.isOpen = false;
    this.gate.watch.delete(this);
    this.session?.end(loss);
    if (this.record) this.record.heldBytes -= this.heldBytes;
    this.session = this.record = undefined;
    for (const { onPong } of this.ownPings.splice(0)) onPong();
    close(this.pod);
    close(this.server);
  }

  private visitPod(operation: Operation): boolean | Buffer {
    this.operations += 1;
    if (!this.session) {
      const options = operation.name === 'CONNECT' ? optionsOf(operation.line()) : {};
      const { record, turns, grant, line } = this.gate.logIn(options);
      this.record = record;
      this.turns = turns;
      if (grant.isInboxOnly) this.podPingMs = ACTORS_PING_MS;
      this.session = new Session(record, grant);
      this.fromPod.maxPayloadBytes = this.maxPayloadBytes;
      return line;
    }
    const refusal = this.session.fromPod(operation);
    if (operation.name === 'PING') this.pings += 1;
    if (refusal === undefined) return operation.name !== 'PONG';
    const error = errorLine(refusal);
    this.refusedBytes += error.length + WRITE_BYTES;
    this.fromServer.insert(error);
    return false;
  }

  private visitServer(operation: Operation): boolean | Buffer {
    this.operations += 1;
    this.session?.fromServer(operation);
    switch (operation.name) {
      case 'INFO':
        return this.gate.greeting(optionsOf(operation.line()));
      case 'PING':
        // A server accepts nothing before the CONNECT.
        if (this.session) this.fromPod.insert('PONG\r\n');
        return false;
      case 'PONG':
        this.pongs += 1;
        if (this.ownPings[0]?.place !== this.pongs) return true;
        this.ownPings.shift()!.onPong();
        return false;
      default:
        return true;
    }
  }

  /** A chunk that has to wait goes back to its socket, which then reports its end only after that chunk. */
  private readInTurn(socket: Socket, scanner: Scanner, chunk: Buffer): void {
    if (!this.turns || this.turns.allows(chunk.length)) return void this.read(scanner, chunk);
    this.deferred.add(socket);
    socket.pause().unshift(chunk);
    this.turns.wait(() => {
      this.deferred.delete(socket);
      this.regulate();
    });
  }

  private read(scanner: Scanner, chunk: Buffer): void {
    const { pod, server } = this;
    if (!pod.writable || !server.writable) return;
    this.carriedBytes += chunk.length;
    streamTraffic.publish(chunk.length);
    this.session?.tick();
    pod.cork();
    server.cork();
    let failure: string | undefined;
    try {
      scanner.scan(chunk);
      this.limitHeld();
    } catch (error) {
      failure = error instanceof ProtocolError ? error.message : 'Parser Error';
      this.fromServer.insert(errorLine(failure));
    }
    pod.uncork();
    server.uncork();
    this.turns?.spend(chunk.length, this.operations);
    this.operations = 0;
    if (failure === undefined) this.regulate();
    else this.end({ by: 'node', reason: failure });
    // It would keep its unread refusals while it lingers.
    if (failure !== undefined && this.refusedBytes > SMALL_BYTES) pod.destroy();
  }

  /** The pod's writes wait for its reads only after a refusal, because a client may read only when it has written. */
  private regulate(): void {
    const { pod, server } = this;
    const isPodBehind = isFull(pod);
    if (this.refusedBytes > 0 && !isPodBehind && this.fromServer.insertedBytes === 0) {
      this.refusedBytes = 0;
      this.countHeld();
    }
    setPaused(server, isPodBehind || this.deferred.has(server));
    setPaused(pod, isFull(server) || this.refusedBytes > 0 || this.deferred.has(pod));
  }

  private countHeld(): void {
    if (!this.record) return;
    const heldBytes = this.fromPod.heldBytes + this.refusedBytes;
    this.record.heldBytes += heldBytes - this.heldBytes;
    this.heldBytes = heldBytes;
  }

  private limitHeld(): void {
    this.countHeld();
    if (this.record && this.heldBytes > SMALL_BYTES && this.record.heldBytes > MAX_HELD_MIB * 2 ** 20)
      throw new ProtocolError(`the node buffers at most ${MAX_HELD_MIB} MiB of headers for a pod`);
  }
}

/** A socket that has taken a large write at once still asks for a drain. */
const isFull = (socket: Socket) => socket.writableNeedDrain && socket.writableLength > 0;

function setPaused(socket: Socket, isPaused: boolean): void {
  if (isPaused) socket.pause();
  else if (socket.isPaused()) socket.resume();
}

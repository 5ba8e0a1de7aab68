// Carries the bytes between one socket of a pod and one of a server, and reads no more than the other side takes.
import type { Socket } from 'node:net';
import { optionsOf } from '../../../messaging/nats/frames.ts';
import { type Operation, ProtocolError, Scanner } from '../../../messaging/nats/scanner.ts';
import { streamTraffic } from '../../../messaging/stream/traffic.ts';
import type { Loss, PodRecord } from './pod-record.ts';
import type { Grant } from './rules.ts';
import { Session } from './session.ts';
import type { Upstream } from './upstream.ts';

/** How long one side may take to read what was sent to it, after the other has closed. */
const LINGER_MS = 5_000;
/** For the unfinished lines, headers, consumer configurations and unread refusals of all connections of a pod. */
const MAX_HELD_MIB = 16;
/** A connection that holds less is not closed for what the others hold. */
const SMALL_BYTES = 65_536;
/** What a socket keeps for each queued write, besides its bytes. */
const WRITE_BYTES = 192;

export interface Login {
  readonly record: PodRecord;
  readonly grant: Grant;
  /** The CONNECT for the server. */
  readonly line: Buffer;
}

export interface Gate {
  /** The INFO for the pod. */
  greeting(info: Upstream['info']): Buffer;
  /** Errors: a `ProtocolError`. */
  logIn(options: Record<string, unknown>): Login;
}

export class Connection {
  /** Why it has ended, or is about to. The first cause counts. */
  loss: Loss | undefined;
  private readonly pod: Socket;
  private readonly server: Socket;
  private readonly gate: Gate;
  private readonly maxPayloadBytes: number;
  private readonly fromPod: Scanner;
  private readonly fromServer: Scanner;
  private record: PodRecord | undefined;
  private session: Session | undefined;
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
    pod.on('data', (chunk: Buffer) => this.read(this.fromPod, chunk));
    server.on('data', (chunk: Buffer) => this.read(this.fromServer, chunk));
    for (const socket of [pod, server]) socket.on('drain', () => this.regulate());
    pod.on('close', () => this.end({ by: 'pod', reason: 'the program closed the connection' }));
    server.on('close', () =>
      this.end({ by: 'server', reason: this.session?.serverError ?? 'the server closed the connection' }),
    );
  }

  private visitPod(operation: Operation): boolean | Buffer {
    if (!this.session) {
      const options = operation.name === 'CONNECT' ? optionsOf(operation.line()) : {};
      const { record, grant, line } = this.gate.logIn(options);
      this.record = record;
      this.session = new Session(record, grant);
      this.fromPod.maxPayloadBytes = this.maxPayloadBytes;
      return line;
    }
    const refusal = this.session.fromPod(operation);
    if (refusal === undefined) return true;
    const error = errorLine(refusal);
    this.refusedBytes += error.length + WRITE_BYTES;
    this.fromServer.insert(error);
    return false;
  }

  private visitServer(operation: Operation): boolean | Buffer {
    this.session?.fromServer(operation);
    return operation.name !== 'INFO' || this.gate.greeting(optionsOf(operation.line()));
  }

  private read(scanner: Scanner, chunk: Buffer): void {
    const { pod, server } = this;
    if (!pod.writable || !server.writable) return;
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
    setPaused(server, isPodBehind);
    setPaused(pod, isFull(server) || this.refusedBytes > 0);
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

  private end(loss: Loss): void {
    this.loss ??= loss;
    this.session?.end(this.loss);
    if (this.record) this.record.heldBytes -= this.heldBytes;
    this.session = this.record = undefined;
    close(this.pod);
    close(this.server);
  }
}

/** A socket that has taken a large write at once still asks for a drain. */
const isFull = (socket: Socket) => socket.writableNeedDrain && socket.writableLength > 0;

function setPaused(socket: Socket, isPaused: boolean): void {
  if (isPaused) socket.pause();
  else if (socket.isPaused()) socket.resume();
}

export function close(socket: Socket): void {
  if (!socket.writable) return;
  socket.end(() => socket.destroy());
  // The stream of a WebSocket has no such method.
  socket.setTimeout?.(LINGER_MS, () => socket.destroy());
}

/** Each character is one byte. */
export const errorLine = (text: string): string => `-ERR '${text.replace(/[\r\n]/g, ' ')}'\r\n`;

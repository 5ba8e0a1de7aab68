// Relays the NATS connections of one process frame by frame, so that a frame can be dropped or delayed.
import { connect, createServer, type Server, type Socket } from 'node:net';
import { type Frame, frameReader, jsonOf } from '../protocol.ts';
import { LOOPBACK, listen } from './ports.ts';

const MAX_CONNECTIONS = 256;
/** Beyond this, a delayed direction stops reading from its socket. */
const MAX_HELD_BYTES = 1024 * 1024;

export interface ProxyHandlers {
  /** Resolves when the server accepts connections. */
  serverPort(): Promise<number>;
  /** Whether to reset a new connection before the server's greeting. */
  refuses?(): boolean;
  /** A frame goes on only if the handler sends it. */
  fromClient(link: Link, frame: Frame): void;
  fromServer(link: Link, frame: Frame): void;
  onError(error: unknown): void;
}

/** One direction of a connection. Frames keep their order. */
class Direction {
  readonly #source: Socket;
  readonly #target: Socket;
  readonly #handle: (frame: Frame) => void;
  #held: Frame[] | undefined;
  #heldBytes = 0;

  constructor(
    source: Socket,
    target: Socket,
    handle: (frame: Frame) => void,
    onError: (error: unknown) => void,
  ) {
    this.#source = source;
    this.#target = target;
    this.#handle = handle;
    const read = frameReader();
    source.setNoDelay().on('data', (chunk: Buffer) => {
      target.cork();
      try {
        for (const frame of read(chunk)) this.#accept(frame);
      } catch (error) {
        source.destroy();
        onError(error);
      }
      target.uncork();
      this.#throttle();
    });
    source.on('error', () => source.destroy()).on('close', () => target.end().resume());
    target.on('drain', () => this.#throttle());
  }

  send(bytes: Buffer | string): void {
    if (this.#target.writable) this.#target.write(bytes);
  }

  /** Delays `frames` and all that follow. The handler gets them at `release`. */
  hold(...frames: Frame[]): void {
    this.#held = [...(this.#held ?? []), ...frames];
  }

  release(): void {
    const frames = this.#held ?? [];
    this.#held = undefined;
    this.#heldBytes = 0;
    this.#target.cork();
    for (const frame of frames) this.#accept(frame);
    this.#target.uncork();
    this.#throttle();
  }

  #accept(frame: Frame): void {
    if (this.#held) {
      this.#held.push(frame);
      this.#heldBytes += frame.bytes.length;
    } else this.#handle(frame);
  }

  #throttle(): void {
    if (this.#target.writableNeedDrain || this.#heldBytes > MAX_HELD_BYTES) this.#source.pause();
    else this.#source.resume();
  }
}

export interface Subscription {
  readonly subject: string;
  readonly queue?: string;
  /** Whether it has been the inbox of a pull request. */
  isPulling?: boolean;
}

/** A client's connection, and the proxy's connection to the server for it. */
export class Link {
  readonly toServer: Direction;
  readonly toClient: Direction;
  readonly subscriptions = new Map<string, Subscription>();
  /** Resolves when the server has closed its side. */
  readonly closed: Promise<unknown>;
  hasConnected = false;
  readonly #client: Socket;
  readonly #server: Socket;

  constructor(client: Socket, server: Socket, { fromClient, fromServer, onError }: ProxyHandlers) {
    this.#client = client;
    this.#server = server;
    const handle = (frame: Frame): void => {
      if (this.isCut) return;
      const { op, args } = frame;
      if (op === 'CONNECT') this.hasConnected = true;
      if (op === 'UNSUB' && args.length === 1) this.subscriptions.delete(args[0]!);
      if (op === 'SUB' && args.length > 1)
        this.subscriptions.set(args.at(-1)!, {
          subject: args[0]!,
          queue: args.length > 2 ? args[1] : undefined,
        });
      fromClient(this, frame);
    };
    this.toServer = new Direction(client, server, handle, onError);
    this.toClient = new Direction(server, client, (frame) => fromServer(this, frame), onError);
    this.closed = new Promise((resolve) => server.once('close', resolve));
  }

  get isCut(): boolean {
    return !this.#client.writable;
  }

  /** Both sides still get what was sent to them before. */
  cut(): void {
    this.#client.destroySoon();
    this.#server.end();
  }
}

/**
 * Listens on two ports, and announces both as a cluster does. Clients wait before they reconnect to the same address,
 * but try another one at once.
 */
export class NatsProxy {
  readonly links = new Set<Link>();
  readonly #handlers: ProxyHandlers;
  readonly #sockets = new Set<Socket>();
  readonly #listeners: Server[];
  #addresses: string[] = [];

  constructor(handlers: ProxyHandlers) {
    const fromServer = (link: Link, frame: Frame): void => {
      if (frame.op === 'INFO') link.toClient.send(this.#info(frame));
      else handlers.fromServer(link, frame);
    };
    this.#handlers = { ...handlers, fromServer };
    this.#listeners = [0, 1].map(() =>
      createServer((client) => void this.#accept(client).catch(handlers.onError)),
    );
    for (const listener of this.#listeners) listener.maxConnections = MAX_CONNECTIONS;
  }

  get ports(): number[] {
    return this.#addresses.map((address) => Number(address.split(':')[1]));
  }

  /** Resolves to the URL. */
  async start(): Promise<string> {
    this.#addresses = await Promise.all(this.#listeners.map((listener) => listen(listener)));
    return `nats://${this.#addresses[0]}`;
  }

  close(): void {
    for (const listener of this.#listeners) listener.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #info({ bytes }: Frame): string {
    const info = jsonOf<object>(bytes.subarray('INFO'.length));
    const [port] = this.ports;
    return `INFO ${JSON.stringify({ ...info, port, connect_urls: this.#addresses })}\r\n`;
  }

  async #accept(client: Socket): Promise<void> {
    this.#track(client);
    if (this.#handlers.refuses?.()) {
      client.resetAndDestroy();
      return;
    }
    const port = await this.#handlers.serverPort();
    if (client.destroyed) return;
    const link = new Link(client, this.#track(connect(port, LOOPBACK)), this.#handlers);
    this.links.add(link);
    await link.closed;
    this.links.delete(link);
  }

  #track(socket: Socket): Socket {
    this.#sockets.add(socket);
    return socket.on('error', () => socket.destroy()).on('close', () => this.#sockets.delete(socket));
  }
}

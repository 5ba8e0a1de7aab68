// An exec or attach client over a WebSocket.
import type { WebSocket } from 'ws';
import { Backlog, ChunkQueue } from '../../drivers/spdy/chunk-queue.ts';
import type { Clock } from '../../messaging/ports.ts';
import type { CommandClient, Output } from './command.ts';
import { HeldOutput } from './held-output.ts';
import { STREAM_LIMITS } from './limits.ts';
import { WebSocketChannels } from './websocket-channels.ts';

const CHANNEL = { stdin: 0, stdout: 1, stderr: 2, status: 3, size: 4, close: 255 } as const;

export function hasCloseChannel(protocol: string): boolean {
  return protocol.startsWith('v5.');
}

export class WebSocketCommandClient implements CommandClient {
  readonly stdin: ChunkQueue;
  readonly sizes: ChunkQueue;
  readonly closed: Promise<boolean>;
  private readonly channels: WebSocketChannels;
  private readonly output: HeldOutput;
  /** Before version 4, the status channel carries only the message of a failure. */
  private readonly hasJsonStatus: boolean;

  /** With `endsInputByLeaving`, output is held back while input waits for the command. */
  constructor(socket: WebSocket, protocol: string, clock: Clock, endsInputByLeaving: boolean) {
    this.hasJsonStatus = /^v[45]\./.test(protocol);
    this.output = new HeldOutput(clock, (channel, bytes) => this.channels.send(channel, bytes));
    const holdFor = (ms: number) => {
      if (endsInputByLeaving && socket.readyState === socket.OPEN) this.output.holdFor(ms);
    };
    const backlog = new Backlog({
      pause: () => {
        socket.pause();
        holdFor(STREAM_LIMITS.silenceMs);
      },
      resume: () => {
        socket.resume();
        holdFor(STREAM_LIMITS.inputGapMs);
      },
    });
    this.stdin = new ChunkQueue(backlog);
    this.sizes = new ChunkQueue(backlog);
    this.channels = new WebSocketChannels(socket, protocol, (channel, bytes) =>
      this.onMessage(channel, bytes),
    );
    this.closed = this.channels.closed;
    void this.closed.then(() => {
      this.stdin.end();
      this.sizes.end();
      void this.output.release();
    });
    // As in Kubernetes: a client may wait for the first message before it considers the connection open.
    void this.write('stdout', new Uint8Array(0));
  }

  write(output: Output, bytes: Uint8Array): Promise<void> {
    return this.output.write(CHANNEL[output], bytes);
  }

  async end(status: { readonly message?: string }): Promise<void> {
    // Unread input must not block the client's close frame.
    this.stdin.discard();
    this.sizes.discard();
    await this.output.release();
    const text = this.hasJsonStatus ? JSON.stringify(status) : status.message;
    if (text) await this.channels.send(CHANNEL.status, Buffer.from(text));
    await this.channels.close();
  }

  /** Ignores messages on other channels, as Kubernetes does. */
  private onMessage(channel: number, bytes: Buffer): void {
    if (channel === CHANNEL.stdin) this.stdin.add(bytes);
    else if (channel === CHANNEL.size) this.sizes.add(bytes);
    // Only version 5 of the protocol has the close channel.
    else if (channel === CHANNEL.close && bytes[0] === CHANNEL.stdin) this.stdin.end();
  }
}

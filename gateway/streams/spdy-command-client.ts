// An exec or attach client over SPDY, with one stream for each input and output and one for the exit status. After it
// sends the status, the gateway waits up to `clientCloseMs` for the client to disconnect.

import { SpdyConnection } from '../../drivers/spdy/connection.ts';
import type { SpdyStream } from '../../drivers/spdy/stream.ts';
import type { Clock } from '../../messaging/ports.ts';
import type { CommandClient, CommandStreams, Output } from './command.ts';
import { STREAM_LIMITS } from './limits.ts';
import type { Upgrade } from './upgrade.ts';

export class SpdyCommandClient implements CommandClient {
  readonly connection: SpdyConnection;
  private onClose!: (isClean: boolean) => void;
  readonly closed = new Promise<boolean>((resolve) => {
    this.onClose = resolve;
  });
  private readonly clock: Clock;
  private readonly streams = new Map<string, SpdyStream>();
  private readonly streamTypes: readonly string[];
  private onAllStreamsOpen!: () => void;
  private readonly allStreamsOpen = new Promise<void>((resolve) => {
    this.onAllStreamsOpen = resolve;
  });

  constructor({ socket, head }: Upgrade, requested: CommandStreams, clock: Clock) {
    this.clock = clock;
    const { stdin, stdout, stderr, tty } = requested;
    const types = { error: true, stdin, stdout, stderr, resize: tty };
    this.streamTypes = Object.entries(types).flatMap(([type, isWanted]) => (isWanted ? [type] : []));
    this.connection = new SpdyConnection(socket, head, (stream, headers) =>
      this.accept(stream, headers.streamtype ?? ''),
    );
    void this.connection.closed.then(() => this.onClose(false));
  }

  /** Resolves to false, and closes the connection, if the client does not open the requested streams in time. */
  async opened(): Promise<boolean> {
    const waiting = new AbortController();
    const timeout = this.clock.sleep(STREAM_LIMITS.streamsMs, waiting.signal);
    await Promise.race([this.allStreamsOpen, this.connection.closed, timeout]);
    waiting.abort();
    const isComplete = this.streams.size === this.streamTypes.length;
    if (!isComplete) this.connection.close();
    return isComplete;
  }

  get stdin(): AsyncIterable<Uint8Array> {
    return this.streams.get('stdin') ?? emptyStream();
  }

  get sizes(): AsyncIterable<Uint8Array> {
    return this.streams.get('resize') ?? emptyStream();
  }

  async write(output: Output, bytes: Uint8Array): Promise<void> {
    await this.streams.get(output)?.write(bytes);
  }

  async end(status: object): Promise<void> {
    void this.streams.get('error')?.write(Buffer.from(JSON.stringify(status)));
    for (const stream of this.streams.values()) {
      stream.discardInput();
      void stream.end();
    }
    const waiting = new AbortController();
    await Promise.race([
      this.connection.closed,
      this.clock.sleep(STREAM_LIMITS.clientCloseMs, waiting.signal),
    ]);
    waiting.abort();
    this.connection.close();
  }

  private accept(stream: SpdyStream, type: string): void {
    if (!this.streamTypes.includes(type) || this.streams.has(type)) {
      stream.reset();
      return;
    }
    this.streams.set(type, stream);
    // A reset of any stream means that the client is disconnecting. Only a GOAWAY before it makes that a clean close.
    stream.signal.addEventListener('abort', () => {
      this.onClose(this.connection.hasGoneAway);
      this.connection.close();
    });
    if (this.streams.size === this.streamTypes.length) this.onAllStreamsOpen();
  }
}

async function* emptyStream(): AsyncGenerator<Uint8Array> {}

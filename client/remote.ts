// Client handles for a command in a container and for a connection to a pod's port. Both are flow-controlled: at most
// one window (1 MiB) of each output is buffered, and the sender pauses until it is read.

import type { ByteStream } from '../messaging/stream/index.ts';
import { TroupeError } from '../schemas/errors.ts';
import type { ExecOptions } from './types.ts';

const encoder = new TextEncoder();

/** The standard input of a command. */
export interface RemoteInput {
  /** Resolves when the flow-control window has accepted all the data. Input after the command exits is dropped. */
  write(bytes: Uint8Array | string): Promise<void>;
  /** Sends EOF to the command. Its output stays open. */
  end(): Promise<void>;
}

/** A command running in a container, or an attached container. */
export class RemoteProcess implements AsyncDisposable {
  readonly stdin: RemoteInput;
  /** Can be read once. Throws if the stream fails. */
  readonly stdout: AsyncIterable<Uint8Array>;
  /** Empty with a terminal. */
  readonly stderr: AsyncIterable<Uint8Array>;
  /** The exit code, once all output has been read. Rejects if the code cannot be determined. */
  readonly exit: Promise<number>;
  readonly #stream: ByteStream;

  /** @internal */
  constructor(stream: ByteStream, { stdin = false }: ExecOptions) {
    this.#stream = stream;
    this.stdout = stream.read('stdout');
    this.stderr = stream.read('stderr');
    this.exit = stream.done.then(exitCodeOf);
    this.exit.catch(() => {});
    this.stdin = {
      write: async (bytes) => {
        if (!stdin) throw new TroupeError('BAD_REQUEST', 'the command was started without `stdin`');
        await stream.write('stdin', bytesOf(bytes));
      },
      end: () => stream.closeChannel('stdin'),
    };
  }

  /** Sets the size of the terminal. */
  async resize(size: { readonly columns: number; readonly rows: number }): Promise<void> {
    await this.#stream.write(
      'resize',
      encoder.encode(JSON.stringify({ columns: size.columns, rows: size.rows })),
    );
  }

  /** Closes the stream. A command is terminated; an attached container keeps running. */
  async close(): Promise<void> {
    this.#stream.cancel();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}

/** A connection to a port of a pod. Write to send; iterate to receive. */
export class RemoteConnection implements AsyncDisposable, AsyncIterable<Uint8Array> {
  readonly #stream: ByteStream;

  /** @internal */
  constructor(stream: ByteStream) {
    this.#stream = stream;
  }

  /** Resolves when the flow-control window has accepted all the data. */
  write(bytes: Uint8Array | string): Promise<void> {
    return this.#stream.write('data', bytesOf(bytes));
  }

  /** Half-close: nothing more is written. */
  end(): Promise<void> {
    return this.#stream.closeChannel('data');
  }

  /** Can be iterated once. Throws if the connection fails, for example if the port is closed. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    yield* this.#stream.read('data');
    await this.#stream.done;
  }

  async close(): Promise<void> {
    this.#stream.cancel();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}

/** A stream that ended without an error or an exit code was closed by this side. */
function exitCodeOf(result: unknown): number {
  const code = (result as { exitCode?: unknown } | undefined)?.exitCode;
  if (typeof code === 'number') return code;
  throw new TroupeError('STREAM_BROKEN', 'the stream was closed before the command exited');
}

function bytesOf(bytes: Uint8Array | string): Uint8Array {
  return typeof bytes === 'string' ? encoder.encode(bytes) : bytes;
}

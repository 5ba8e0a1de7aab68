// Writes the frames of a SPDY connection in order. Data frames that are added during a write share the next one,
// because through TLS and a WebSocket, each write takes a system call and a turn of the event loop. Consecutive data
// of one stream also shares a frame, because kubectl makes a write for each.
import type { Writable } from 'node:stream';
import { dataFrameHead } from './frames.ts';

/** The data of the largest frame. */
export const FRAME_BYTES = 128 * 1024;
/** Senders wait while this much is queued behind a write. */
const BATCH_BYTES = 256 * 1024;

export class FrameWriter {
  private readonly socket: Writable;
  private readonly queued: Uint8Array[] = [];
  private queuedBytes = 0;
  /** The data frame at the end of the queue, and the index of its head. */
  private openFrame: { readonly stream: number; readonly at: number; length: number } | undefined;
  private writesInFlight = 0;
  private readonly waiters: (() => void)[] = [];

  constructor(socket: Writable) {
    this.socket = socket;
    socket.once('close', () => this.resumeSenders());
  }

  /** Resolves when more can be added. The caller must not change `bytes` afterwards. */
  async data(stream: number, bytes: Uint8Array, isLast: boolean): Promise<void> {
    if (this.socket.destroyed) return;
    if (this.openFrame?.stream !== stream || this.openFrame.length + bytes.length > FRAME_BYTES)
      this.openFrame = { stream, at: this.queued.length, length: 0 };
    this.openFrame.length += bytes.length;
    const head = dataFrameHead(stream, this.openFrame.length, isLast);
    this.queued[this.openFrame.at] = head;
    this.queued.push(bytes);
    this.queuedBytes += head.length + bytes.length;
    if (this.writesInFlight === 0 || isLast) this.flush();
    // The socket's buffer counts too, since a control frame moves the queue there.
    if (this.queuedBytes >= BATCH_BYTES || this.socket.writableLength >= 2 * BATCH_BYTES)
      await new Promise<void>((resolve) => this.waiters.push(resolve));
  }

  control(frame: Buffer): void {
    this.queued.push(frame);
    this.flush();
  }

  /** Passes the queued frames to the socket. */
  flush(): void {
    const parts = this.queued.splice(0);
    this.queuedBytes = 0;
    this.openFrame = undefined;
    if (parts.length === 0 || this.socket.destroyed) return;
    this.writesInFlight += 1;
    this.socket.write(Buffer.concat(parts), () => {
      this.writesInFlight -= 1;
      if (this.writesInFlight > 0) return;
      this.flush();
      this.resumeSenders();
    });
  }

  private resumeSenders(): void {
    for (const resume of this.waiters.splice(0)) resume();
  }
}

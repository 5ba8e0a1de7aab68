// Paces what a host sends to all watches of one tenant. One large change can fan out to thousands of watches, and
// sending it at once would delay every other message of the host, or make NATS disconnect it as a slow consumer.
import { BoundedQueue } from '../../../messaging/bounded-queue.ts';
import type { FlowControl } from '../../flow-control/flow-control.ts';

/** After this many bytes within `WINDOW_MS`, the output pauses until they have left the process. */
const WINDOW_BYTES = 512 * 1024;
const WINDOW_MS = 1_000;
const MAX_QUEUED = 65_536;
const MAX_QUEUED_BYTES = 64 * 1024 * 1024;

export class WatchOutput {
  /** The open watches that share this output. */
  watches = 0;
  isPaused = false;
  private readonly control: FlowControl;
  private readonly tenant: string;
  private queued = new BoundedQueue<() => number>(MAX_QUEUED, MAX_QUEUED_BYTES);
  private readonly waiting: (() => void)[] = [];
  private lastQueued: Uint8Array | undefined;
  private window = { since: Number.NEGATIVE_INFINITY, bytes: 0 };

  constructor(control: FlowControl, tenant: string) {
    this.control = control;
    this.tenant = tenant;
  }

  /** Calls `send` now, or in order after the pause. It returns the bytes that it sent. False if the queue is full. */
  write(data: Uint8Array, send: () => number): boolean {
    if (!this.isPaused) {
      this.count(send());
      return true;
    }
    // The watches of one change share its bytes.
    const bytes = data === this.lastQueued ? 0 : data.length;
    if (!this.queued.push(send, bytes)) return false;
    this.lastQueued = data;
    return true;
  }

  /** Resolves when the queue is empty. Another watch may have paused the output again by then. */
  async resumed(): Promise<void> {
    if (this.isPaused) await new Promise<void>((resolve) => this.waiting.push(resolve));
  }

  private count(bytes: number): void {
    const now = this.control.clock.monotonic();
    if (now - this.window.since > WINDOW_MS) this.window = { since: now, bytes: 0 };
    this.window.bytes += bytes;
    if (this.window.bytes < WINDOW_BYTES) return;
    this.isPaused = true;
    void this.control.afterTurn(this.tenant, now).then(() => this.resume());
  }

  private resume(): void {
    this.isPaused = false;
    this.window = { since: this.control.clock.monotonic(), bytes: 0 };
    while (!this.isPaused) {
      const send = this.queued.shift();
      if (!send) break;
      this.count(send());
    }
    if (this.isPaused) return;
    this.queued = new BoundedQueue(MAX_QUEUED, MAX_QUEUED_BYTES);
    this.lastQueued = undefined;
    // The first one had the last turn.
    const [first, ...others] = this.waiting.splice(0);
    for (const wake of [...others, first]) wake?.();
  }
}

// Limits the events that one actor has in flight to the actors of one kind. A whole outbox at once can keep their
// replica busy beyond the timeout of the requests, whose retries then add to its load.
import type { Clock, Timer } from '../../../messaging/ports.ts';

const WIDTH = 64;
/** Each commit writes the whole outbox. While events wait, this many outcomes are therefore collected for one. */
const BATCH = 128;
const MAX_BATCH_MS = 1_000;

export class SendWindow {
  private readonly clock: Clock;
  /** Each belongs to a message of the outbox, which bounds their number. */
  private readonly waiting: (() => void)[] = [];
  private readonly finished: (() => void)[] = [];
  private running = 0;
  private timer: Timer | undefined;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  async run<T>(send: () => Promise<T>): Promise<T> {
    if (this.running < WIDTH) this.running += 1;
    else await new Promise<void>((resolve) => this.waiting.push(resolve));
    try {
      return await send();
    } finally {
      await this.leave();
    }
  }

  private leave(): Promise<void> | undefined {
    const next = this.waiting.shift();
    if (next) next();
    else this.running -= 1;
    if (!next || this.finished.length + 1 >= BATCH) return void this.flush();
    this.timer ??= this.clock.after(MAX_BATCH_MS, () => this.flush());
    return new Promise((resolve) => this.finished.push(resolve));
  }

  private flush(): void {
    this.timer?.cancel();
    this.timer = undefined;
    for (const resolve of this.finished.splice(0)) resolve();
  }
}

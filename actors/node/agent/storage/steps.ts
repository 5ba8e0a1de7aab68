// Work on volumes of a machine: what is done to one volume is done in order. A program that hangs, on a server that
// is away, cannot be ended; whoever needs its volume then hears what it is waiting for, and how long already.
import type { Clock, Timer } from '../../../../messaging/ports.ts';
import { durationText } from '../container/run.ts';

interface UnderWay {
  readonly what: string;
  readonly since: number;
  readonly done: Promise<void>;
}

export class Steps {
  private readonly clock: Clock;
  private readonly withinMs: number;
  private readonly queues = new Map<string, Promise<void>>();
  private readonly hanging = new Map<string, UnderWay>();

  constructor(clock: Clock, withinMs: number) {
    this.clock = clock;
    this.withinMs = withinMs;
  }

  /** After all that was asked for this volume before. */
  inOrder(volume: string, work: () => Promise<void>): Promise<void> {
    const done = (this.queues.get(volume) ?? Promise.resolve()).then(work);
    const settled = done.catch(() => {});
    this.queues.set(volume, settled);
    void settled.then(() => {
      if (this.queues.get(volume) === settled) this.queues.delete(volume);
    });
    return done;
  }

  /** One step. Rejects when it does not end in time, and for as long as it has not ended. */
  async take(volume: string, what: string, work: () => Promise<void>): Promise<void> {
    const before = this.hanging.get(volume);
    // How it went is of no interest: it is done anew.
    if (before) await this.bounded(volume, { ...before, done: before.done.catch(() => {}) });
    const step = { what, since: this.clock.monotonic(), done: work() };
    this.hanging.set(volume, step);
    const clear = () => {
      if (this.hanging.get(volume) === step) this.hanging.delete(volume);
    };
    step.done.then(clear, clear);
    await this.bounded(volume, step);
  }

  private async bounded(volume: string, { what, since, done }: UnderWay): Promise<void> {
    let timer: Timer | undefined;
    const late = new Promise<never>((_, reject) => {
      timer = this.clock.after(this.withinMs, () => {
        const duration = durationText(this.clock.monotonic() - since);
        reject(new Error(`${what} volume "${volume}" timed out after ${duration}`));
      });
    });
    try {
      await Promise.race([done, late]);
    } finally {
      timer?.cancel();
    }
  }
}

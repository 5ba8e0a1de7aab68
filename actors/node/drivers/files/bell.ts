// A coalescing wake-up signal. Several notifications count as one, and a notification is kept until the consumer waits.

export class Bell {
  private readonly signal: AbortSignal;
  private hasRung = true;
  private wake: (() => void) | undefined;

  constructor(signal: AbortSignal) {
    this.signal = signal;
  }

  ring(): void {
    this.hasRung = true;
    this.wake?.();
  }

  /** Yields immediately, and then once after each batch of notifications, until the abort signal fires. */
  async *rings(): AsyncGenerator<void> {
    const end = () => this.ring();
    this.signal.addEventListener('abort', end);
    try {
      while (!this.signal.aborted) {
        if (!this.hasRung) await new Promise<void>((resolve) => this.waitWith(resolve));
        this.hasRung = false;
        if (!this.signal.aborted) yield;
      }
    } finally {
      this.signal.removeEventListener('abort', end);
    }
  }

  private waitWith(wake: () => void): void {
    this.wake = wake;
  }
}

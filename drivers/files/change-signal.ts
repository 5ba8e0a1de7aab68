// A coalescing wake-up signal. Several notifications count as one, and a notification is kept until the consumer waits.

export class ChangeSignal {
  private readonly signal: AbortSignal;
  private isPending = true;
  private wake: (() => void) | undefined;

  constructor(signal: AbortSignal) {
    this.signal = signal;
  }

  notify(): void {
    this.isPending = true;
    this.wake?.();
  }

  /** Yields immediately, and then once after each batch of notifications, until the abort signal fires. */
  async *notifications(): AsyncGenerator<void> {
    const end = () => this.notify();
    this.signal.addEventListener('abort', end);
    try {
      while (!this.signal.aborted) {
        if (!this.isPending) await new Promise<void>((resolve) => this.setWaiter(resolve));
        this.isPending = false;
        if (!this.signal.aborted) yield;
      }
    } finally {
      this.signal.removeEventListener('abort', end);
    }
  }

  private setWaiter(wake: () => void): void {
    this.wake = wake;
  }
}

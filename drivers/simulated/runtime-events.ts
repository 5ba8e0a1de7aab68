// Delivers the simulated runtime's events to listeners. As with a real runtime, events are lost while it is down, and
// listeners get a `resync` when it is back.
import type { RuntimeEvent } from '../../actors/node/ports/runtime.ts';

/** A listener with a longer backlog loses its events and gets a `resync`. */
const MAX_BACKLOG = 10_000;

interface Listener {
  waiting: RuntimeEvent[];
  wake: (() => void) | undefined;
  isClosed: boolean;
}

export class SimulatedEvents {
  readonly #listeners = new Set<Listener>();

  /** If `isDown` is true, the runtime is down, and the first `resync` comes when it recovers. */
  async *listen(signal: AbortSignal, isDown: boolean): AsyncGenerator<RuntimeEvent> {
    const listener: Listener = {
      waiting: isDown ? [] : [{ type: 'resync' }],
      wake: undefined,
      isClosed: false,
    };
    const close = () => this.#close(listener);
    if (signal.aborted) return;
    signal.addEventListener('abort', close);
    this.#listeners.add(listener);
    try {
      while (!listener.isClosed) {
        const event = listener.waiting.shift();
        if (event !== undefined) yield event;
        else {
          await new Promise<void>((resolve) => {
            listener.wake = resolve;
          });
        }
      }
    } finally {
      signal.removeEventListener('abort', close);
      this.#listeners.delete(listener);
    }
  }

  emit(event: RuntimeEvent): void {
    for (const listener of this.#listeners) {
      if (listener.waiting.length >= MAX_BACKLOG) listener.waiting = [{ type: 'resync' }];
      else listener.waiting.push(event);
      this.#wake(listener);
    }
  }

  closeAll(): void {
    for (const listener of this.#listeners) this.#close(listener);
  }

  #close(listener: Listener): void {
    listener.isClosed = true;
    this.#wake(listener);
  }

  #wake(listener: Listener): void {
    listener.wake?.();
    listener.wake = undefined;
  }
}

// One source of changes for each actor, which is open while the actor has a follower in this handler.
import { keyOf } from '../../messaging/identity.ts';
import type { Target } from './snapshots.ts';

export class SharedSources<Source extends { close(): void }> {
  readonly #open: (target: Target, onChange: () => void) => Source;
  readonly #byKey = new Map<string, { readonly source: Source; readonly listeners: Set<() => void> }>();

  constructor(open: (target: Target, onChange: () => void) => Source) {
    this.#open = open;
  }

  /** Calls the listener at each change, until `signal` is aborted. */
  use(target: Target, signal: AbortSignal, listener: () => void): Source {
    const key = keyOf(target.id);
    const known = this.#byKey.get(key);
    const listeners = known?.listeners ?? new Set();
    const notify = () => {
      for (const one of [...listeners]) one();
    };
    const source = known?.source ?? this.#open(target, notify);
    this.#byKey.set(key, { source, listeners: listeners.add(listener) });
    const leave = () => {
      listeners.delete(listener);
      if (listeners.size > 0) return;
      this.#byKey.delete(key);
      source.close();
    };
    if (signal.aborted) leave();
    else signal.addEventListener('abort', leave);
    return source;
  }
}

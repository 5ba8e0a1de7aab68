// The listeners of a view, indexed by kind, so that a change costs nothing for those that watch other kinds.
import { type Change, pluralOf } from './view-entry.ts';

export type ChangeListener = (change: Change) => void;

/** The maximum number of kinds with a cached list, since custom kinds can be added and removed. */
const MAX_KINDS = 1_024;

export class ChangeListeners {
  private readonly all = new Map<ChangeListener, readonly string[] | undefined>();
  private readonly last: ChangeListener[] = [];
  private readonly byKind = new Map<string, readonly ChangeListener[]>();

  /** Without `plurals` it listens to every kind. Returns the function that removes it. */
  add(listener: ChangeListener, plurals?: readonly string[]): () => void {
    this.all.set(listener, plurals);
    this.byKind.clear();
    return () => {
      this.all.delete(listener);
      this.byKind.clear();
    };
  }

  /** Adds a listener for every kind that runs after those of `add`. */
  addLast(listener: ChangeListener): void {
    this.last.push(listener);
    this.byKind.clear();
  }

  /** A failing listener does not keep the change from the others. */
  notify(change: Change, onError: (error: unknown) => void): void {
    for (const listener of this.of(pluralOf(change.key))) {
      try {
        listener(change);
      } catch (error) {
        onError(error);
      }
    }
  }

  /** The listeners of a kind, in order of registration. Later registrations do not change the returned list. */
  of(plural: string): readonly ChangeListener[] {
    const cached = this.byKind.get(plural);
    if (cached) return cached;
    const listeners: ChangeListener[] = [];
    for (const [listener, plurals] of this.all)
      if (plurals?.includes(plural) ?? true) listeners.push(listener);
    listeners.push(...this.last);
    if (this.byKind.size >= MAX_KINDS) this.byKind.clear();
    this.byKind.set(plural, listeners);
    return listeners;
  }
}

// The listeners of a view, indexed by kind, so that a change costs nothing for those that do not want it.
import type { Trace } from '../../../messaging/ports.ts';
import { type Change, pluralOf } from './view-entry.ts';

export type ChangeListener = (change: Change) => void;

/** The maximum number of kinds with a cached list, since custom kinds can be added and removed. */
const MAX_KINDS = 1_024;

interface Interest {
  /** Undefined for every kind. */
  readonly plurals: readonly string[] | undefined;
  readonly wantsQuiet: boolean;
}

/** In order of registration. Later registrations do not change these lists. */
interface KindListeners {
  readonly all: readonly ChangeListener[];
  readonly ofQuiet: readonly ChangeListener[];
}

export class ChangeListeners {
  private readonly trace: Trace;
  private readonly interests = new Map<ChangeListener, Interest>();
  private readonly last: ChangeListener[] = [];
  private readonly byKind = new Map<string, KindListeners>();

  constructor(trace: Trace) {
    this.trace = trace;
  }

  /** Without `plurals` it listens to every kind. Returns the function that removes it. */
  add(listener: ChangeListener, plurals?: readonly string[], wantsQuiet = true): () => void {
    this.interests.set(listener, { plurals, wantsQuiet });
    this.byKind.clear();
    return () => {
      this.interests.delete(listener);
      this.byKind.clear();
    };
  }

  /** Adds a listener for every kind that runs after those of `add`, and gets no quiet changes. */
  addLast(listener: ChangeListener): void {
    this.last.push(listener);
    this.byKind.clear();
  }

  /** A failing listener does not keep the change from the others. */
  notify(change: Change, plural = pluralOf(change.key)): void {
    const { all, ofQuiet } = this.byKind.get(plural) ?? this.index(plural);
    for (const listener of change.isQuiet ? ofQuiet : all) {
      try {
        listener(change);
      } catch (error) {
        this.trace.log('error', 'failed to process a change', { key: change.key, message: String(error) });
      }
    }
  }

  private index(plural: string): KindListeners {
    const interested = [...this.interests].filter(([, { plurals }]) => plurals?.includes(plural) ?? true);
    const listeners = {
      all: [...interested.map(([listener]) => listener), ...this.last],
      ofQuiet: interested.flatMap(([listener, { wantsQuiet }]) => (wantsQuiet ? listener : [])),
    };
    if (this.byKind.size >= MAX_KINDS) this.byKind.clear();
    this.byKind.set(plural, listeners);
    return listeners;
  }
}

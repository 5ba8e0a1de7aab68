// The listeners of a view, indexed by kind, so that a change costs nothing for those that do not want it.
import type { Trace } from '../../../../messaging/ports.ts';
import { type Change, pluralOf } from './view-entry.ts';

export type ChangeListener = (change: Change) => void;

/** The maximum number of kinds with a cached list, since custom kinds can be added and removed. */
const MAX_KINDS = 1_024;

interface Interest {
  readonly listener: ChangeListener;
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
  private readonly interests = new Set<Interest>();
  private readonly last: ChangeListener[] = [];
  private readonly byKind = new Map<string, KindListeners>();

  constructor(trace: Trace) {
    this.trace = trace;
  }

  /** Without `plurals` it listens to every kind. Returns the function that removes it. */
  add(listener: ChangeListener, plurals?: readonly string[], wantsQuiet = true): () => void {
    const interest = { listener, plurals, wantsQuiet };
    this.interests.add(interest);
    this.invalidate(plurals);
    return () => {
      this.interests.delete(interest);
      this.invalidate(plurals);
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

  /** A service adds and removes a listener for each poll, so the lists of the other kinds stay cached. */
  private invalidate(plurals: readonly string[] | undefined): void {
    if (!plurals) this.byKind.clear();
    else for (const plural of plurals) this.byKind.delete(plural);
  }

  private index(plural: string): KindListeners {
    const all: ChangeListener[] = [];
    const ofQuiet: ChangeListener[] = [];
    for (const { listener, plurals, wantsQuiet } of this.interests) {
      if (plurals && !plurals.includes(plural)) continue;
      all.push(listener);
      if (wantsQuiet) ofQuiet.push(listener);
    }
    all.push(...this.last);
    if (this.byKind.size >= MAX_KINDS) this.byKind.clear();
    this.byKind.set(plural, { all, ofQuiet });
    return { all, ofQuiet };
  }
}

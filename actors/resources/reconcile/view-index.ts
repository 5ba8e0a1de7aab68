// Secondary indexes over a view, and cached summaries of its entries. Both are declared once in a module and hold
// their data per view, from the first use on, so an index that no actor reads costs nothing.
import { idOfKey } from '../../../messaging/identity.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { EntryOf, View, ViewEntry } from '../../runtime/index.ts';

/**
 * Caches `read` for each revision of an object, so that the record is decoded once. The parameter of `read` declares
 * the kind of the entries that it is given: `({ record }: ViewEntry<Pod>) => …`.
 */
export function summarize<T, Own = KubeObject>(read: (entry: ViewEntry<Own>) => T): (entry: ViewEntry) => T {
  return (entry) => (entry as ViewEntry<Own>).summary(read);
}

export const labelsIn = summarize(({ record }) => record.object.metadata.labels ?? {});

type Terms = Map<string, Map<string, ViewEntry>>;

const NONE: ReadonlyMap<string, ViewEntry> = new Map();

/** Indexes the objects of one kind by the terms that `termsOf` returns for each. */
export class ViewIndex<Plural extends string = string> {
  readonly termsOf: (entry: ViewEntry) => readonly string[];
  private readonly plural: string;
  private readonly built = new WeakMap<View, Terms>();

  /** The terms of each entry are cached, unless `termsOf` reads only its key and its summaries. */
  constructor(
    plural: Plural,
    termsOf: (entry: EntryOf<Plural>) => readonly string[],
    { readsRecord = true } = {},
  ) {
    this.plural = plural;
    this.termsOf = readsRecord ? summarize(termsOf) : (entry) => termsOf(entry as EntryOf<Plural>);
  }

  /** The entries under a term, by key. */
  get(view: View, term: string): ReadonlyMap<string, EntryOf<Plural>> {
    const entries = (this.built.get(view) ?? this.build(view)).get(term) ?? NONE;
    return entries as ReadonlyMap<string, EntryOf<Plural>>;
  }

  private build(view: View): Terms {
    const index: Terms = new Map();
    view.onEach([this.plural], ({ key, now, before }) => {
      const terms = now ? this.termsOf(now) : [];
      for (const term of before ? this.termsOf(before) : []) {
        if (terms.includes(term)) continue;
        const entries = index.get(term);
        entries?.delete(key);
        if (entries?.size === 0) index.delete(term);
      }
      for (const term of terms) index.set(term, (index.get(term) ?? new Map()).set(key, now));
    });
    this.built.set(view, index);
    return index;
  }
}

const byNamespace = new Map<string, ViewIndex>();

export function namespaceIndex(plural: string): ViewIndex {
  if (!byNamespace.has(plural))
    byNamespace.set(
      plural,
      new ViewIndex(plural, ({ key }) => [idOfKey(key).namespace], { readsRecord: false }),
    );
  return byNamespace.get(plural)!;
}

// Looks up the objects of one kind in one namespace. The index of a kind is built at its first use, and keeps the
// kind in the view. For a user's kind, first call `view.idle.load`.
import { namespaceIndex } from '../resources/index.ts';
import type { EntryOf, View } from '../runtime/index.ts';

export function entriesIn<Plural extends string>(
  view: View,
  plural: Plural,
  namespace: string,
): EntryOf<Plural>[] {
  if (view.count(plural) === 0) return [];
  return [...namespaceIndex(plural).get(view, namespace).values()] as EntryOf<Plural>[];
}

/** Sorted by name, so the order is the same on every host. */
export function sortedEntriesIn<Plural extends string>(
  view: View,
  plural: Plural,
  namespace: string,
): EntryOf<Plural>[] {
  return entriesIn(view, plural, namespace).sort((a, b) => (a.key < b.key ? -1 : 1));
}

// Selects entries of a view by the criteria of a list or watch. A record is decoded once for its labels and once for
// each field, however many selectors look at it. For a built-in kind, an index narrows the candidates first.

import { isUnboundedPlural, toToken } from '../../../messaging/identity.ts';
import { fieldValue, holdsFor } from '../../../schemas/field-selector.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { matches } from '../../../schemas/selector.ts';
import { type EntryOf, RecentCache, type View, type ViewEntry } from '../../runtime/index.ts';
import { labelsIn, namespaceIndex, summarize, ViewIndex } from '../reconcile/view-index.ts';
import { isRecentEnough, type ListCriteria, matchesCriteria, selectedKey } from './listing.ts';

/** No further index is read or built for this many candidates. */
const FEW = 32;
/** The definitions of custom kinds can name any number of fields over time. */
const MAX_FIELDS = 512;

type Entries = ReadonlyMap<string, ViewEntry>;

const fieldReaders = new RecentCache<(entry: ViewEntry) => unknown>(MAX_FIELDS);
/** For each built-in kind, one of its labels and one for each of its selectable fields. */
const indexes = new Map<string, ViewIndex>();

/** The matching entries in key order. `replaced` has the entries that count instead of the view's. */
export function selectEntries<Plural extends string>(
  view: View,
  kind: Kind<Plural>,
  criteria: ListCriteria,
  replaced: ReadonlyMap<string, ViewEntry | undefined> = new Map(),
): EntryOf<Plural>[] {
  const found: ViewEntry[] = [];
  const prefix = criteria.namespace === '' ? '' : `${kind.plural}.${toToken(criteria.namespace)}.`;
  const isSelected = filterOf(criteria);
  const look = (entry: ViewEntry) => {
    if (entry.key.startsWith(prefix) && isSelected(entry)) found.push(entry);
    entry.compact();
  };
  for (const entry of candidates(view, kind, criteria)) if (!replaced.has(entry.key)) look(entry);
  for (const entry of replaced.values()) if (entry) look(entry);
  return found.sort((left, right) => (left.key < right.key ? -1 : 1)) as EntryOf<Plural>[];
}

/** Tests all criteria but the namespace. */
export function filterOf(criteria: ListCriteria): (entry: ViewEntry) => boolean {
  const { labels, fields = [], show } = criteria;
  const terms = fields.map((term) => ({ term, read: readerOf(term.field) }));
  return (entry) => {
    if (!isRecentEnough(entry, criteria) || (labels && !matches(labels, labelsIn(entry)))) return false;
    // What a record shows depends on the release that runs, so it is not cached.
    if (show && terms.length > 0) return matchesCriteria(entry.record, criteria);
    return terms.every(({ term, read }) => holdsFor(term, read(entry)));
  };
}

function readerOf(field: string): (entry: ViewEntry) => unknown {
  const known = fieldReaders.get(field);
  if (known) return known;
  const read = summarize(({ record: { object, actor } }) =>
    fieldValue(field, object, actor.release?.state ?? actor.value, actor.version ?? 1),
  );
  fieldReaders.set(field, read, 1);
  return read;
}

/** Includes every match. */
function candidates(view: View, kind: Kind, criteria: ListCriteria): Iterable<ViewEntry> {
  const { plural } = kind;
  const key = selectedKey(kind, criteria);
  if (key) return [view.get(key) ?? []].flat();
  let fewest: readonly Entries[] | undefined;
  let count = view.count(plural);
  // An index would keep an unbounded kind in the view for ever.
  if (count <= FEW || isUnboundedPlural(plural)) return view.all(plural);
  for (const sets of requiredSets(view, plural, criteria)) {
    const size = sets.reduce((sum, set) => sum + set.size, 0);
    if (size < count) [fewest, count] = [sets, size];
    if (count <= FEW) break;
  }
  return fewest?.flatMap((set) => [...set.values()]) ?? view.all(plural);
}

/** For each requirement that an index can answer, the disjoint sets of the entries that meet it. */
function* requiredSets(
  view: View,
  plural: string,
  { namespace, labels, fields = [] }: ListCriteria,
): Generator<Entries[]> {
  if (namespace !== '') yield [namespaceIndex(plural).get(view, namespace)];
  for (const { key, operator, values } of labels?.requirements ?? []) {
    if (operator !== '=' && operator !== '==' && operator !== 'in') continue;
    const index = indexOf(plural, 'labels', labelTerms);
    yield values.map((value) => index.get(view, `${key}=${value}`));
  }
  for (const { field, equal, value } of fields) {
    if (!equal) continue;
    const read = readerOf(field);
    yield [indexOf(plural, `field ${field}`, (entry) => [String(read(entry))]).get(view, value)];
  }
}

function indexOf(plural: string, name: string, termsOf: (entry: ViewEntry) => string[]): ViewIndex {
  const id = `${plural} ${name}`;
  if (!indexes.has(id)) indexes.set(id, new ViewIndex(plural, termsOf, { readsRecord: false }));
  return indexes.get(id)!;
}

function labelTerms(entry: ViewEntry): string[] {
  return Object.entries(labelsIn(entry)).map(([key, value]) => `${key}=${value}`);
}

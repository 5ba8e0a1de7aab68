// Resolves `owns` and `watches` by index, in both directions: from a changed object to the affected actors, and from an
// actor to the objects that it depends on. A callback that throws for one actor must not break an index, and throws
// again when that actor reconciles.
import { idOfKey, keyOf } from '../../../messaging/identity.ts';
import { orElse } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { controllerOf } from '../../../schemas/owner.ts';
import { matches, type Selector } from '../../../schemas/selector.ts';
import type { View, ViewEntry } from '../../runtime/index.ts';
import {
  type KindWatch,
  type ObjectName,
  type Owns,
  type ReferenceWatch,
  type SelectorWatch,
  type SourceWatch,
  schemaOf,
  type Watch,
} from '../definition/watch.ts';
import { labelsIn, summarize, ViewIndex } from './view-index.ts';

export interface Relation {
  /** The plural of the watched kind. */
  readonly plural: string;
  readonly summary: KindWatch['summary'];
  /** True if equal summaries imply the same affected actors, so the cheaper comparison of summaries can run first. */
  readonly isMapped?: boolean;
  /** The keys of the actors that this revision of a watched object affects. */
  actorsOf(entry: ViewEntry, view: View): Iterable<string>;
}

const controllerIn = summarize(({ record }) => controllerOf(record.object));

export function ownerRelation(own: Kind, owns: Owns): Relation {
  const { kind, summary }: KindWatch = 'plural' in owns ? { kind: owns } : owns;
  return {
    plural: schemaOf(kind).plural,
    summary,
    actorsOf(entry) {
      const controller = controllerIn(entry);
      return controller?.kind === own.kind ? [referencedKey(own, controller.name, entry.key)] : [];
    },
  };
}

export function watchRelation(own: Kind, watch: Exclude<Watch, SourceWatch>): Relation {
  const base = { plural: schemaOf(watch.kind).plural, summary: watch.summary };
  if ('selector' in watch) return { ...base, actorsOf: selectorLookup(own, watch) };
  if ('references' in watch) return { ...base, actorsOf: referenceLookup(own, watch) };
  const actorsOf = (entry: ViewEntry, view: View) =>
    [...watch.actors(entry.record.object, { entry, view })].map((name) =>
      referencedKey(own, name, entry.key),
    );
  return { ...base, actorsOf, isMapped: true };
}

/** The key of a referenced object. A plain name resolves in the namespace of the key `from`. */
export function referencedKey({ plural, namespaced }: Kind, named: ObjectName, from: string): string {
  const { namespace, name } = typeof named === 'string' ? { ...idOfKey(from), name: named } : named;
  return keyOf({ plural, namespace: namespaced ? namespace : '', name });
}

function referenceLookup(own: Kind, { kind, references }: ReferenceWatch): Relation['actorsOf'] {
  const index = new ViewIndex(own.plural, (entry) =>
    orElse([], () =>
      references(entry.record.object, entry).map((name) => referencedKey(schemaOf(kind), name, entry.key)),
    ),
  );
  return ({ key }, view) => index.get(view, key).keys();
}

function selectorLookup(own: Kind, watch: SelectorWatch): Relation['actorsOf'] {
  const scopeOf = selectorScope(own, watch);
  const selectorIn = summarize((entry) =>
    orElse(undefined, () => watch.selector(entry.record.object, entry)),
  );
  // An actor is listed under its scope, and under one label that every match must have.
  const index = new ViewIndex(own.plural, (entry) => {
    const selector = selectorIn(entry);
    const scope = scopeOf(entry.key);
    return !selector || selector.nothing ? [] : [scope, `${scope}/${requiredLabels(selector).at(-1) ?? ''}`];
  });
  return function* (entry, view) {
    const scope = scopeOf(entry.key);
    if (index.get(view, scope).size === 0 || watch.filter?.(entry) === false) return;
    for (const term of labelTerms(scope, entry)) {
      for (const [key, actor] of index.get(view, term)) {
        if (matches(selectorIn(actor)!, labelsIn(entry))) yield key;
      }
    }
  };
}

const byController = new WeakMap<Kind, ViewIndex>();

/** The objects of a kind that `owner` controls. An owner in a namespace controls none outside it. */
export function controlledEntries(
  view: View,
  kind: Kind,
  owner: { uid?: string; namespace?: string },
): ViewEntry[] {
  const index =
    byController.get(kind) ??
    new ViewIndex(kind.plural, (entry) => {
      const uid = controllerIn(entry)?.uid;
      return uid === undefined ? [] : [uid];
    });
  byController.set(kind, index);
  const prefix = owner.namespace ? `${kind.plural}.${owner.namespace}.` : '';
  return [...index.get(view, owner.uid ?? '').values()].filter(({ key }) => key.startsWith(prefix));
}

const byLabel = new WeakMap<SelectorWatch, ViewIndex>();

/** The objects of a watch that match `selector`, for the actor of `object`. */
export function selectedEntries(
  view: View,
  watch: SelectorWatch,
  selector: Selector,
  { kind, object }: { readonly kind: Kind; readonly object: KubeObject },
): ViewEntry[] {
  const watched = schemaOf(watch.kind);
  const scopeOf = selectorScope(kind, watch);
  const termsOf = (entry: ViewEntry) =>
    watch.filter?.(entry) === false ? [] : labelTerms(scopeOf(entry.key), entry);
  const index = byLabel.get(watch) ?? new ViewIndex(watched.plural, termsOf);
  byLabel.set(watch, index);
  const scope = watched.namespaced ? (object.metadata.namespace ?? '') : '';
  const fewest = ['', ...requiredLabels(selector)]
    .map((label) => index.get(view, `${scope}/${label}`))
    .reduce((left, right) => (right.size < left.size ? right : left));
  return [...fewest.values()].filter((entry) => matches(selector, labelsIn(entry)));
}

/** A selector reaches across namespaces only when one of the two kinds is cluster-scoped. */
function selectorScope(own: Kind, { kind }: SelectorWatch): (key: string) => string {
  return own.namespaced && schemaOf(kind).namespaced ? (key) => idOfKey(key).namespace : () => '';
}

function requiredLabels({ requirements }: Selector): string[] {
  return requirements
    .filter(({ operator }) => operator === '=')
    .map(({ key, values }) => `${key}=${values[0]}`);
}

function labelTerms(scope: string, entry: ViewEntry): string[] {
  return [`${scope}/`, ...Object.entries(labelsIn(entry)).map(([key, value]) => `${scope}/${key}=${value}`)];
}

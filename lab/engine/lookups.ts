// Finds the user's invariants that asked only for objects that never existed, as with a misspelled name or selector.
import type { KubeObject } from '../../schemas/object.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import { matches, parseSelector } from '../../schemas/selector.ts';
import type { Check } from './check.ts';
import { labelOf, type ObjectIndex, pathOf } from './objects.ts';
import type { RunProblem } from './result.ts';
import type { Lookup } from './state.ts';

/** Beyond these limits, an invariant is assumed to have found an object. */
const MAX_OBJECTS = 100_000;
const MAX_LOOKUPS = 100;

type SeenObject = Pick<KubeObject, 'kind' | 'metadata'>;

export class LookupWatch {
  /** The invariants, changed so that `note` knows which one is running. */
  readonly checks: readonly Check[];
  /** Each object of the run, once for each set of labels. An invariant may wait for an object to be gone. */
  readonly #seen = new Map<string, SeenObject>();
  readonly #lookups = new Map<Check, Map<string, Lookup>>();
  readonly #unsubscribe: (() => void) | undefined;
  #running: Map<string, Lookup> | undefined;

  constructor(objects: ObjectIndex, invariants: readonly Check[]) {
    this.checks = invariants.map((check) => this.#follow(check));
    if (invariants.length === 0) return;
    for (const { object } of objects.all()) this.#see(object);
    this.#unsubscribe = objects.onChange(({ object }) => this.#see(object));
  }

  readonly note = (lookup: Lookup): void => {
    if (this.#running && this.#running.size < MAX_LOOKUPS) this.#running.set(textOf(lookup), lookup);
  };

  stop(): void {
    this.#unsubscribe?.();
  }

  /** A kind alone cannot be misspelled, and an invariant may require that it has no objects. */
  gaps(): RunProblem[] {
    if (this.#seen.size >= MAX_OBJECTS) return [];
    return [...this.#lookups].flatMap(([{ name }, lookups]) => {
      const all = [...lookups.values()];
      const narrow = all.find((one) => one.name || one.namespace || one.selector);
      if (!narrow || all.length >= MAX_LOOKUPS || all.some((one) => this.#hasExisted(one))) return [];
      const message = `"${name}" saw no object: the run had no ${textOf(narrow)}. Correct the invariant`;
      return { type: 'no-check', name: `no-check:${name}`, message };
    });
  }

  #follow(check: Check): Check {
    const lookups = new Map<string, Lookup>();
    this.#lookups.set(check, lookups);
    const problems: Check['problems'] = (state) => {
      this.#running = lookups;
      try {
        return check.problems(state);
      } finally {
        this.#running = undefined;
      }
    };
    return { ...check, problems };
  }

  #see({ kind, metadata: { namespace, name, labels } }: KubeObject): void {
    const object = { kind, metadata: { namespace, name, labels } };
    if (this.#seen.size < MAX_OBJECTS) this.#seen.set(`${labelOf(object)} ${JSON.stringify(labels)}`, object);
  }

  #hasExisted({ kind, name, namespace, selector = '' }: Lookup): boolean {
    const labels = orThrow(parseSelector(selector));
    return [...this.#seen.values()].some(
      (one) =>
        one.kind === kind &&
        (!name || [name, `default/${name}`].includes(pathOf(one))) &&
        (!namespace || one.metadata.namespace === namespace) &&
        matches(labels, one.metadata.labels),
    );
  }
}

function textOf({ kind, name, namespace, selector }: Lookup): string {
  return [kind, name, selector && `with ${selector}`, namespace && `in ${namespace}`]
    .filter(Boolean)
    .join(' ');
}

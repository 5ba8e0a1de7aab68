// Finds kinds by name or by an object's type. A cluster's kinds have only their names and scopes here, until it
// registers their schemas. Code that `troupe/actors` or `troupe get` loads imports this file, and other code kinds.ts.

import { bulkOperationKind } from './bulk-operation.ts';
import { CLUSTER_KIND_NAMES } from './cluster-kind-names.ts';
import { definitionKind } from './custom/definition.ts';
import { deadLetterKind } from './dead-letter.ts';
import { versionedPlural } from './discovery.ts';
import { eventKind } from './event.ts';
import { JETSTREAM_GROUP } from './jetstream/group.ts';
import { groupOf, type Kind, resourceOf } from './kind.ts';
import type { KubeObject } from './object.ts';

/** If a name is ambiguous, the kind that is listed first wins. */
export class KindTable {
  readonly #all: readonly Kind[];
  readonly #byName = new Map<string, Kind>();
  readonly #byType = new Map<string, Kind>();
  readonly #byPath = new Map<string, Kind>();

  constructor(kinds: readonly Kind[]) {
    this.#all = kinds;
    for (const kind of kinds) {
      this.#byType.set(`${kind.apiVersion}/${kind.kind}`, kind);
      this.#byPath.set(`${kind.apiVersion}/${resourceOf(kind)}`, kind);
      for (const kindName of namesOfKind(kind))
        if (!this.#byName.has(kindName)) this.#byName.set(kindName, kind);
    }
  }

  get all(): readonly Kind[] {
    return this.#all;
  }

  /** Each kind once, in its preferred version. */
  get preferred(): Kind[] {
    return this.all.filter(
      (kind) => !kind.resource || this.find(`${kind.resource}.${groupOf(kind)}`) === kind,
    );
  }

  find(kindName: string): Kind | undefined {
    return this.#byName.get(kindName.toLowerCase());
  }

  of(object: Pick<KubeObject, 'apiVersion' | 'kind'>): Kind | undefined {
    return this.#byType.get(`${object.apiVersion}/${object.kind}`);
  }

  /** The kind that is served at `/apis/<groupVersion>/…/<resource>`. */
  at(groupVersion: string, resource: string): Kind | undefined {
    return this.#byPath.get(`${groupVersion}/${resource}`);
  }
}

/** The built-in kinds that exist without a cluster. */
export const STANDALONE_KINDS: readonly Kind[] = [
  eventKind,
  definitionKind,
  deadLetterKind,
  bulkOperationKind,
];
const STANDALONE_TABLE = new KindTable(STANDALONE_KINDS);

let served = withVersions([...STANDALONE_KINDS, ...CLUSTER_KIND_NAMES]);

/** Replaces the built-in kinds with a result of `withVersions`, which has the same names and the whole schemas. */
export function registerKinds(kinds: readonly Kind[]): void {
  served = kinds;
}

/** Each built-in kind, in its preferred version. */
export function builtInKinds(): Kind[] {
  return served.filter(({ resource }) => resource === undefined);
}

/** The kinds as clients address them: each of `kinds`, and then their other versions under versioned plurals. */
export function withVersions(kinds: readonly Kind[]): readonly Kind[] {
  const others = kinds.flatMap(({ versions = [] }) => versions.slice(1));
  return [...kinds, ...others.map((kind) => ({ ...kind, plural: versionedPlural(kind) }))];
}

/** Every built-in kind that only a cluster has is in such a group. */
export function isBuiltInGroup(group: string): boolean {
  return !group.includes('.') || group.endsWith('.k8s.io') || group === JETSTREAM_GROUP;
}

/**
 * True for a name of a built-in kind that means a custom kind if the cluster has one of that name. Programs could use
 * these names before the built-in kinds existed, so add those of every new kind.
 */
export function isSharedName(kindName: string): boolean {
  return /^((deadletter|bulkoperation|nats(stream|consumer|bucket))s?|vac)(\.v1)?$/i.test(kindName);
}

/** The plural of a kind, with its group if the plural alone could mean another kind. */
export function exactPlural(kind: Pick<Kind, 'apiVersion' | 'plural'>): string {
  return kind.apiVersion && isSharedName(kind.plural) ? `${kind.plural}.${groupOf(kind)}` : kind.plural;
}

/** The group in a name such as `orders.example.dev` or `orders.v1.example.dev`. */
const groupIn = (kindName: string) => /^[^.]*\.(?:v\d\w*\.)?(.*)$/.exec(kindName.toLowerCase())?.[1] ?? '';

/** The built-in kinds, followed by `custom`. */
export class ServedKinds extends KindTable {
  readonly #custom: readonly Kind[];
  #cache: { readonly served: readonly Kind[]; readonly table: KindTable } | undefined;

  constructor(custom: readonly Kind[]) {
    super([...STANDALONE_KINDS, ...custom]);
    this.#custom = custom;
  }

  get #whole(): KindTable {
    if (this.#cache?.served !== served)
      this.#cache = { served, table: new KindTable([...served, ...this.#custom]) };
    return this.#cache.table;
  }

  override get all(): readonly Kind[] {
    return this.#whole.all;
  }

  override find(kindName: string): Kind | undefined {
    if (!isBuiltInGroup(groupIn(kindName))) return super.find(kindName);
    const custom = isSharedName(kindName) ? new KindTable(this.#custom).find(kindName) : undefined;
    return custom ?? STANDALONE_TABLE.find(kindName) ?? this.#whole.find(kindName);
  }

  override of(object: Pick<KubeObject, 'apiVersion' | 'kind'>): Kind | undefined {
    return this.#whole.of(object);
  }

  override at(groupVersion: string, resource: string): Kind | undefined {
    return this.#whole.at(groupVersion, resource);
  }
}

export const BUILT_IN: KindTable = new ServedKinds([]);

/** The plural of the one kind that is `confidential`. */
export const SECRET_PLURAL = 'secrets';

/** The built-in kind with this plural of keys and subjects. */
export function kindOfPlural(plural: string): Kind | undefined {
  return served.find((kind) => kind.plural === plural);
}

/**
 * The names of a kind, such as `pods`, `pod` and `po`, each also with its group or version: `pods.v1`,
 * `deployments.apps`, `deployments.v1.apps`.
 */
function namesOfKind(kind: Kind): string[] {
  const [version, group] = kind.apiVersion.split('/').reverse();
  const suffixes = [
    '',
    `.${version}`,
    group ? `.${group}` : `.${version}.`,
    group ? `.${version}.${group}` : '',
  ];
  const names = [kind.plural, resourceOf(kind), kind.singular, ...kind.shortNames, kind.kind.toLowerCase()];
  return suffixes.flatMap((suffix) => names.map((name) => `${name}${suffix}`));
}

/** Finds a built-in kind by a name such as `po`, `pod`, `pods`, `Pod` or `pods.v1`. */
export function findKind(kindName: string): Kind | undefined {
  return BUILT_IN.find(kindName);
}

/** The kind of an object, by its apiVersion and kind. */
export function kindOf(object: Pick<KubeObject, 'apiVersion' | 'kind'>): Kind | undefined {
  return BUILT_IN.of(object);
}

// Finds kinds by name or by an object's type.

import { SERVED_KINDS } from './built-in-kinds.ts';
import { definitionKind } from './custom/definition.ts';
import { deadLetterKind } from './dead-letter.ts';
import { eventKind } from './event.ts';
import { JETSTREAM_GROUP } from './jetstream/group.ts';
import { groupOf, type Kind, resourceOf } from './kind.ts';
import type { KubeObject } from './object.ts';

export type { Kind } from './kind.ts';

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
const ESSENTIAL: readonly Kind[] = [eventKind, definitionKind, deadLetterKind];
const ESSENTIAL_TABLE = new KindTable(ESSENTIAL);

/** Every built-in kind that is not essential has such a group. */
export function isBuiltInGroup(group: string): boolean {
  return !group.includes('.') || group.endsWith('.k8s.io') || group === JETSTREAM_GROUP;
}

/**
 * True for a name of a built-in kind that means a custom kind if the cluster has one of that name. Programs could use
 * these names before the built-in kinds existed, so add those of every new kind.
 */
export function isSharedName(kindName: string): boolean {
  return /^((deadletter|nats(stream|consumer|bucket))s?|vac)(\.v1)?$/i.test(kindName);
}

/** The plural of a kind, with its group if the plural alone could mean another kind. */
export function exactPlural(kind: Pick<Kind, 'apiVersion' | 'plural'>): string {
  return kind.apiVersion && isSharedName(kind.plural) ? `${kind.plural}.${groupOf(kind)}` : kind.plural;
}

/** The group in a name such as `orders.example.dev` or `orders.v1.example.dev`. */
const groupIn = (kindName: string) => /^[^.]*\.(?:v\d\w*\.)?(.*)$/.exec(kindName.toLowerCase())?.[1] ?? '';

/**
 * The built-in kinds, followed by `custom`. The library loads the list of built-in kinds when it is first read, and a
 * lookup of an essential kind or in a group of the user's does not read it.
 */
export class ServedKinds extends KindTable {
  readonly #custom: readonly Kind[];
  #table: KindTable | undefined;

  constructor(custom: readonly Kind[]) {
    super([...ESSENTIAL, ...custom]);
    this.#custom = custom;
  }

  get #whole(): KindTable {
    this.#table ??= new KindTable([...SERVED_KINDS, ...this.#custom]);
    return this.#table;
  }

  override get all(): readonly Kind[] {
    return this.#whole.all;
  }

  override find(kindName: string): Kind | undefined {
    if (!isBuiltInGroup(groupIn(kindName))) return super.find(kindName);
    const custom = isSharedName(kindName) ? new KindTable(this.#custom).find(kindName) : undefined;
    return custom ?? ESSENTIAL_TABLE.find(kindName) ?? this.#whole.find(kindName);
  }

  override of(object: Pick<KubeObject, 'apiVersion' | 'kind'>): Kind | undefined {
    if (this.#table) return this.#table.of(object);
    const isOwn = !isBuiltInGroup(String(object.apiVersion).split('/')[0]!);
    return isOwn ? super.of(object) : (ESSENTIAL_TABLE.of(object) ?? this.#whole.of(object));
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
  const hasPlural = (kind: Kind) => kind.plural === plural;
  const isOwn = !isBuiltInGroup(groupIn(plural.replaceAll('_', '.')));
  return ESSENTIAL.find(hasPlural) ?? (isOwn ? undefined : SERVED_KINDS.find(hasPlural));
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

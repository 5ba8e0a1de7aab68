// An index of the stored objects of a cluster under test, with the states of their actors. The `LabWorld` updates it,
// and the engine reads it.
import { isConditionTrue } from '../../schemas/conditions.ts';
import type { Kinds } from '../../schemas/kind-types.ts';
import type { KubeObject } from '../../schemas/object.ts';

/** The types of the built-in kinds that the lab reads, by the name in a manifest's `kind`. */
export interface KindsByName {
  DaemonSet: Kinds['daemonsets'];
  Deployment: Kinds['deployments'];
  EndpointSlice: Kinds['endpointslices'];
  Job: Kinds['jobs'];
  Node: Kinds['nodes'];
  PersistentVolume: Kinds['persistentvolumes'];
  PersistentVolumeClaim: Kinds['persistentvolumeclaims'];
  Pod: Kinds['pods'];
  PodDisruptionBudget: Kinds['poddisruptionbudgets'];
  ReplicaSet: Kinds['replicasets'];
  ReplicationController: Kinds['replicationcontrollers'];
  Service: Kinds['services'];
  StatefulSet: Kinds['statefulsets'];
}

type ObjectOfKind<Name extends string> = Name extends keyof KindsByName ? KindsByName[Name] : KubeObject;

export function isKind<Name extends keyof KindsByName>(
  object: KubeObject,
  kind: Name,
): object is KindsByName[Name] {
  return object.kind === kind;
}

export interface StoredObject<T = KubeObject> {
  /** The key in the store, such as `pods.default.web`. */
  readonly key: string;
  readonly object: T;
  /** The state value of the actor's machine. */
  readonly state?: unknown;
  /** The reason, if the actor is quarantined. */
  readonly quarantine?: string;
  /** Why a user's actor is stuck or has stopped. */
  readonly halt?: string;
  /** The keys of the actors whose reply it waits for. */
  readonly awaited?: readonly string[];
}

export class ObjectIndex {
  readonly #byKey = new Map<string, StoredObject>();
  readonly #byKind = new Map<string, Map<string, StoredObject>>();
  readonly #listeners = new Set<(changed: StoredObject) => void>();

  set(stored: StoredObject): void {
    const { kind } = stored.object;
    if (!this.#byKind.has(kind)) this.#byKind.set(kind, new Map());
    this.#byKind.get(kind)!.set(pathOf(stored.object), stored);
    this.#byKey.set(stored.key, stored);
    for (const listener of this.#listeners) listener(stored);
  }

  delete(key: string): void {
    const stored = this.#byKey.get(key);
    if (!stored) return;
    this.#byKey.delete(key);
    this.#byKind.get(stored.object.kind)!.delete(pathOf(stored.object));
    for (const listener of this.#listeners) listener(stored);
  }

  at(key: string): StoredObject | undefined {
    return this.#byKey.get(key);
  }

  /** `kind` is spelled as in a manifest, and `path` as by {@link pathOf}. */
  get<Name extends string>(kind: Name, path: string): StoredObject<ObjectOfKind<Name>> | undefined {
    return this.#byKind.get(kind)?.get(path) as StoredObject<ObjectOfKind<Name>> | undefined;
  }

  /** In order of creation. */
  all(kind?: string): StoredObject[] {
    return [...((kind === undefined ? this.#byKey : this.#byKind.get(kind))?.values() ?? [])];
  }

  list<Name extends string>(kind: Name): ObjectOfKind<Name>[] {
    return this.all(kind).map(({ object }) => object as ObjectOfKind<Name>);
  }

  /** The object's controller, that one's controller, and so on. */
  controllersOf(object: KubeObject): KubeObject[] {
    const chain: KubeObject[] = [];
    for (let { metadata } = object; ; ) {
      const ref = metadata.ownerReferences?.find(({ controller }) => controller);
      const owner =
        ref && (this.get(ref.kind, `${metadata.namespace}/${ref.name}`) ?? this.get(ref.kind, ref.name));
      if (!owner || chain.includes(owner.object)) return chain;
      chain.push(owner.object);
      metadata = owner.object.metadata;
    }
  }

  /** Returns a function that removes the listener. For a deletion, the listener gets the last version. */
  onChange(listener: (changed: StoredObject) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}

/** `default/web`, or `n1` for a cluster-scoped object. */
export function pathOf({ metadata: { namespace, name } }: Pick<KubeObject, 'metadata'>): string {
  return namespace ? `${namespace}/${name}` : name;
}

/** `Pod default/web`. */
export function labelOf(object: Pick<KubeObject, 'kind' | 'metadata'>): string {
  return `${object.kind} ${pathOf(object)}`;
}

export function hasCondition({ status }: { readonly status?: unknown }, type: string): boolean {
  const { conditions } = (status ?? {}) as { conditions?: { type: string; status: string }[] };
  return Array.isArray(conditions) && isConditionTrue(conditions, type);
}

/** The active states of a state value as dotted paths, each parent before its children. */
export function statePaths(value: unknown): string[] {
  if (typeof value === 'string') return [value];
  return Object.entries(value ?? {}).flatMap(([parent, child]) => [
    parent,
    ...statePaths(child).map((path) => `${parent}.${path}`),
  ]);
}

// A typed handle on all objects of a kind, which also creates the handles on single objects.

import type { ActorId } from '../messaging/identity.ts';
import { checkedOptions } from '../messaging/verb-options.ts';
import { definitionKind } from '../schemas/custom/definition.ts';
import { isUpgraded, UPGRADED } from '../schemas/custom/upgrade.ts';
import { TroupeError } from '../schemas/errors.ts';
import { findKind, isSharedName } from '../schemas/kind-table.ts';
import type { KubeObject } from '../schemas/object.ts';
import { definitionName } from './actor-rollback.ts';
import type { Client } from './client.ts';
import { ActorRef, type TypedKind } from './handle.ts';
import { type JobMethods, jobMethods } from './job.ts';
import type { Kinds, Manifest, Patch } from './kind-types.ts';
import { ObjectRef, withoutBookmarks } from './object-ref.ts';
import { PodRef } from './pod.ts';
import { Rollout, type Workload } from './rollout/rollout.ts';
import { type KindName, parseObjectId, qualifiedKindName } from './target.ts';
import type {
  DeleteOptions,
  ListOptions,
  ObjectList,
  PageOptions,
  PatchOptions,
  Scale,
  ScaleOptions,
  UntilOptions,
  WatchEvent,
  WatchOptions,
  WriteOptions,
} from './types.ts';

export interface ResourceOptions {
  /**
   * The default namespace of every call. Without it, names resolve in `default`, and lists and watches cover all
   * namespaces.
   */
  readonly namespace?: string;
}

/** An object whose kind may have the scale subresource. */
export class ScalableRef<T extends KubeObject<unknown, unknown>> extends ObjectRef<T> {
  /** Sets the number of replicas, or reads it without `replicas`. It does not wait for the pods. */
  readonly scale: (replicas?: number, options?: ScaleOptions) => Promise<Scale>;

  /** @internal */
  constructor(client: Client, kind: KindName, id: ActorId) {
    super(client, kind, id, client);
    this.scale = (replicas, options) => client.scale(qualifiedKindName(kind), this.path, replicas, options);
  }
}

type SetRollout<K extends 'statefulsets' | 'daemonsets'> = {
  readonly rollout: Omit<Rollout<Kinds[K]>, 'pause' | 'resume'>;
};

interface Refs {
  pods: PodRef;
  deployments: ScalableRef<Kinds['deployments']> & { readonly rollout: Rollout<Kinds['deployments']> };
  statefulsets: ScalableRef<Kinds['statefulsets']> & SetRollout<'statefulsets'>;
  daemonsets: ObjectRef<Kinds['daemonsets']> & SetRollout<'daemonsets'>;
  jobs: ObjectRef<Kinds['jobs']> & JobMethods;
  replicationcontrollers: ScalableRef<Kinds['replicationcontrollers']>;
  replicasets: ScalableRef<Kinds['replicasets']>;
}

const WITH_ROLLOUT: readonly string[] = ['deployments', 'statefulsets', 'daemonsets'];

/** The handle on one object of a built-in kind. */
export type RefOf<K extends keyof Kinds> = K extends keyof Refs ? Refs[K] : ObjectRef<Kinds[K]>;

type Stored<T> = T & KubeObject<unknown, unknown>;

/** The handle on a kind whose objects the caller describes as `T`. */
export type CustomResource<T> = Resource<Stored<T>, ScalableRef<Stored<T>>>;

/**
 * The methods of {@link Client} for one kind. Writes fill in `apiVersion` and `kind`, and refuse unknown fields unless
 * `fieldValidation` is set.
 *
 * @example
 * const web = client.resource('deployments').ref('web');
 * await web.scale(3);
 * await web.rollout.untilComplete({ withinMs: 30_000 });
 */
export class Resource<T extends KubeObject<unknown, unknown>, Ref = ObjectRef<T>> {
  readonly #client: Client;
  readonly #kindArgument: string | TypedKind<T, unknown>;
  readonly #kind: KindName;
  readonly #namespace: string | undefined;

  /** @internal */
  constructor(client: Client, kind: string | TypedKind<T, unknown>, options: ResourceOptions = {}) {
    checkedOptions('resource', options, ['namespace']);
    this.#client = client;
    this.#kindArgument = kind;
    this.#kind =
      typeof kind === 'string' ? (!isSharedName(kind) && findKind(kind)) || undiscovered(kind) : kind.kind;
    this.#namespace = options.namespace;
  }

  /** A handle on the object `name` or `namespace/name`, which need not exist. */
  ref(name: string): Ref {
    return this.#ref(name) as Ref;
  }

  async create(object: Manifest<T>, options?: WriteOptions): Promise<T> {
    return (await this.#client.create(await this.#withTypeMeta(object), this.#strict(options))) as T;
  }

  async apply(object: Manifest<T>, options?: WriteOptions): Promise<T> {
    const [applied] = await this.#client.apply(await this.#withTypeMeta(object), this.#strict(options));
    return applied!.object as T;
  }

  async replace(object: Manifest<T>, options?: WriteOptions): Promise<T> {
    return (await this.#client.replace(await this.#withTypeMeta(object), this.#strict(options))) as T;
  }

  async get(name: string, options?: Parameters<Client['get']>[2]): Promise<T> {
    return (await this.#client.get(qualifiedKindName(this.#kind), this.#path(name), options)) as T;
  }

  async list(options?: ListOptions & PageOptions): Promise<ObjectList<T>> {
    return (await this.#client.list(qualifiedKindName(this.#kind), this.#scoped(options))) as ObjectList<T>;
  }

  /** The existing objects, then each revision, without bookmarks. */
  watch(options?: WatchOptions): AsyncIterable<WatchEvent<T>> {
    return withoutBookmarks<T>(this.#client.watch(qualifiedKindName(this.#kind), this.#scoped(options)));
  }

  /**
   * For a kind from `defineKind`: resolves when its actors are upgraded to the release that runs, apart from paused and
   * stuck ones. It waits while releases are mixed. Errors: `TIMEOUT`; `BAD_REQUEST` for another kind.
   */
  async untilUpgraded(options: UntilOptions = {}): Promise<void> {
    const kind = await this.#client.kinds.named(qualifiedKindName(this.#kind));
    if (!kind.isSelectableByState)
      throw new TroupeError('BAD_REQUEST', `${kind.singular} is not a kind from defineKind`);
    const id = { plural: definitionKind.plural, namespace: '', name: definitionName(kind) };
    await new ObjectRef<KubeObject>(this.#client, definitionKind, id).until(isUpgraded, {
      expected: `the condition ${UPGRADED}`,
      ...options,
    });
  }

  async patch(name: string, patch: Patch<T>, options?: PatchOptions): Promise<T> {
    return this.#ref(name).patch(patch, options);
  }

  async delete(name: string, options?: DeleteOptions): Promise<KubeObject> {
    return this.#ref(name).delete(options);
  }

  #ref(name: string): ObjectRef<T> {
    const id = parseObjectId(this.#kind, this.#path(name));
    if (typeof this.#kindArgument !== 'string')
      return new ActorRef(this.#client, this.#kindArgument.kind, id);
    if (id.plural === 'pods') return new PodRef(this.#client, id) as unknown as ObjectRef<T>;
    const ref = new ScalableRef<T>(this.#client, this.#kind, id);
    if (id.plural === 'jobs')
      return Object.assign(ref, jobMethods(this.#client, ref as unknown as ObjectRef<Kinds['jobs']>));
    return WITH_ROLLOUT.includes(id.plural)
      ? Object.assign(ref, { rollout: new Rollout(this.#client, ref as unknown as ObjectRef<Workload>) })
      : ref;
  }

  #path(name: string): string {
    return this.#namespace && !name.includes('/') ? `${this.#namespace}/${name}` : name;
  }

  #scoped(options: ResourceOptions = {}): ResourceOptions {
    return { ...options, namespace: options.namespace ?? this.#namespace };
  }

  #strict(options?: WriteOptions): WriteOptions {
    return { fieldValidation: 'Strict', ...this.#scoped(options) };
  }

  async #withTypeMeta(object: Manifest<T>): Promise<KubeObject> {
    const own = await this.#client.kinds.named(qualifiedKindName(this.#kind));
    const { apiVersion = own.apiVersion, kind = own.kind, ...fields } = object as KubeObject;
    if (apiVersion === own.apiVersion && kind === own.kind) return { apiVersion, kind, ...fields };
    throw new TroupeError(
      'BAD_REQUEST',
      `expected ${own.apiVersion} ${own.kind}, but the object is ${apiVersion} ${kind}`,
    );
  }
}

/**
 * A placeholder for a kind that is not discovered yet. The client resolves the name on each request, and drops the
 * namespace if the kind is cluster-scoped.
 */
function undiscovered(name: string): KindName {
  return { apiVersion: '', plural: name, singular: name, namespaced: true };
}

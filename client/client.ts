// The client of a cluster's NATS API. It exposes the verbs as methods, over any Bus. It caches no objects: every result
// comes from the cluster. The CLI, the library and the specs all use it.

import { type ActorAddress, resolveActor } from '../messaging/actor-address.ts';
import type { ObjectHistory, PointInTime } from '../messaging/history.ts';
import type { Clock } from '../messaging/ports.ts';
import { Session } from '../messaging/session.ts';
import { ABORTED, sharedAbortController } from '../messaging/shared-abort.ts';
import { subjectsOf } from '../messaging/subjects.ts';
import { checkEncodable, checkedOptions } from '../messaging/verb-options.ts';
import { TroupeError } from '../schemas/errors.ts';
import type { Kind } from '../schemas/kind.ts';
import type { KubeObject, UntypedObject } from '../schemas/object.ts';
import { checkArgument, ofType, refuseOptions } from '../schemas/options.ts';
import type { PlacementReport } from '../schemas/placement-report.ts';
import type { MetricsList } from '../schemas/usage.ts';
import { type ActorSelector, ActorSet } from './actor-set.ts';
import { untilStarted } from './container-start.ts';
import { DirectRoutes } from './direct-routes.ts';
import { Discovery } from './discovery.ts';
import { FactStream } from './facts.ts';
import { type Failure, type FailuresOptions, findFailures } from './failures.ts';
import { ActorRef, type TypedKind } from './handle.ts';
import { evictionOf, parseObjects, withoutTrailingWildcard } from './inputs.ts';
import type { AnyManifest, Kinds } from './kind-types.ts';
import { CLIENT_LIMITS } from './limits.ts';
import { readList } from './listing.ts';
import { CLIENT_OPTIONS } from './options.ts';
import { PodRef } from './pod.ts';
import { PodStreams } from './pod-streams.ts';
import { RawClient } from './raw-client.ts';
import { RemoteConnection, RemoteProcess } from './remote.ts';
import { callApi, type Requester } from './request.ts';
import { type CustomResource, type RefOf, Resource, type ResourceOptions } from './resource.ts';
import { watchObjects } from './resumable-watch.ts';
import { requestScale } from './scale.ts';
import { unlessAborted } from './signals.ts';
import { StoredFacts } from './stored-facts.ts';
import { collectionOf, kindNamed, parseObjectId, qualifiedKindName } from './target.ts';
import type {
  Applied,
  ClientOptions,
  DeleteOptions,
  EvictOptions,
  ExecOptions,
  Fact,
  FieldValidation,
  Forward,
  ForwardOptions,
  ListOptions,
  LogOptions,
  ObjectList,
  PageOptions,
  PatchOptions,
  RequestIdOption,
  Scale,
  ScaleOptions,
  StreamOptions,
  UsageOptions,
  WatchEvent,
  WatchOptions,
  WriteOptions,
} from './types.ts';
import { WatchedFacts } from './watched-facts.ts';
import { writeObject } from './writes.ts';

const WATCH_OPTIONS = ['namespace', 'labelSelector', 'fieldSelector', 'resourceVersion', 'signal'];

/**
 * A client of one cluster. Unanswered requests are retried until `requestTimeoutMs` has passed, and each is applied
 * at most once. All errors are {@link TroupeError}s: `NOT_FOUND`, `ALREADY_EXISTS`, `CONFLICT`, `INVALID`, … and
 * `UNAVAILABLE` mean that a write was not applied; `TIMEOUT` means that its outcome is unknown. A write with an unknown
 * field fails with `BAD_REQUEST`, unless it sets `fieldValidation`.
 *
 * @example
 * await using client = await connect({ servers: 'nats://127.0.0.1:4222', cluster: 'dev' });
 * const [{ result }] = await client.apply(await readFile('web.yaml', 'utf8')); // 'created'
 * await client.pod('default/web').until((pod) => pod.status?.phase === 'Running', { withinMs: 30_000 });
 * for await (const fact of client.facts('pods.default.*')) console.log(fact.type, fact.subject);
 */
export class Client implements AsyncDisposable {
  readonly cluster: string;
  readonly clock: Clock;
  /** The low-level API, for programs that translate it into another protocol. */
  readonly raw: RawClient;
  /** The kinds that the cluster serves, custom ones included. */
  readonly kinds: Discovery;
  /** For writes that do not set `fieldValidation`. @internal */
  protected readonly fieldValidation: FieldValidation | undefined = 'Strict';
  readonly #streams: PodStreams;
  readonly #requester: Requester;
  /** Undefined for a derived client, which is closed with its parent. */
  readonly #shutdown: AbortController | undefined;
  readonly #facts = new Set<FactStream>();

  constructor(options: ClientOptions, /** @internal */ parent?: Client) {
    // A subclass can have further options.
    if (new.target === Client) checkArgument(CLIENT_OPTIONS, options, 'Client: options');
    const { clock, cluster, requestTimeoutMs = CLIENT_LIMITS.requestMs } = options;
    this.cluster = cluster;
    this.clock = clock;
    const shared = parent?.raw.requester;
    this.#shutdown = shared ? undefined : sharedAbortController();
    const { signal } = shared ?? this.#shutdown!;
    const { onWarning = () => {}, session = new Session() } = options;
    const onRetry = options.onRetry ?? (() => {});
    const subjects = shared?.subjects ?? subjectsOf(cluster);
    const routes = shared?.routes ?? new DirectRoutes(options.bus, options.clock, subjects);
    this.#requester = { ...options, routes, session, subjects, requestTimeoutMs, onRetry, onWarning, signal };
    this.kinds = parent?.kinds ?? new Discovery(this.#requester);
    this.#streams = new PodStreams(this.#requester);
    this.raw = new RawClient(this.#requester);
  }

  /** Creates an object and returns it as stored. Errors: `ALREADY_EXISTS`, `INVALID`. */
  async create(object: AnyManifest, options: WriteOptions = {}): Promise<KubeObject> {
    return (await this.#write('create', object as KubeObject, options)).object;
  }

  /**
   * Creates or updates objects. Accepts multi-document YAML or JSON text, an object or a list of objects, and
   * returns one {@link Applied} for each, in order. Stops at the first error without rolling back. Errors:
   * `BAD_REQUEST`, `INVALID`, `CONFLICT`.
   */
  async apply(
    desired: string | AnyManifest | readonly AnyManifest[],
    options: WriteOptions = {},
  ): Promise<Applied[]> {
    const applied: Applied[] = [];
    const objects = parseObjects(desired, this.#requester.onWarning);
    for (const [index, object] of objects.entries()) {
      // Two documents can describe one object.
      const requestId = options.requestId && index > 0 ? `${options.requestId}/${index}` : options.requestId;
      applied.push(await this.#write('apply', object, { ...options, requestId }));
    }
    return applied;
  }

  /**
   * Replaces the stored object. If `object` has a resourceVersion, it must match the stored one. As in Kubernetes, a
   * custom resource and some built-in kinds, such as Lease, need one.
   */
  async replace(object: AnyManifest, options: WriteOptions = {}): Promise<KubeObject> {
    return (await this.#write('replace', object as KubeObject, options)).object;
  }

  /** Applies a patch atomically: a JSON merge patch (RFC 7386), unless `patchType` names another format. */
  async patch(kind: string, name: string, patch: object, options: PatchOptions = {}): Promise<KubeObject> {
    const id = parseObjectId(await this.kinds.named(kind), name);
    const request = { verb: 'patch', id, body: patch, options: this.#validated(options) };
    return (await callApi(this.#requester, request)).value as KubeObject;
  }

  /**
   * Deletes an object and returns it with its deletionTimestamp. If that reply is lost and the object is gone, the
   * result is a Success `Status`. Errors: `NOT_FOUND`, `CONFLICT`.
   */
  async delete(kind: string, name: string, options: DeleteOptions = {}): Promise<KubeObject> {
    const id = parseObjectId(await this.kinds.named(kind), name);
    checkEncodable(options);
    const { dryRun, requestId, ...rest } = options;
    const body = { apiVersion: 'v1', kind: 'DeleteOptions', ...rest };
    return (await callApi(this.#requester, { verb: 'delete', id, body, options: { dryRun, requestId } }))
      .value as KubeObject;
  }

  /**
   * Evicts a pod. Errors: `NOT_FOUND`, `CONFLICT`, and `TOO_MANY_REQUESTS` if the eviction would violate a
   * disruption budget; a later retry may succeed.
   */
  async evict(name: string, options: EvictOptions = {}): Promise<void> {
    const id = parseObjectId(kindNamed('pods'), name);
    checkEncodable(options);
    const { dryRun, requestId, ...deleteOptions } = options;
    const body = evictionOf(id, deleteOptions, dryRun);
    await callApi(this.#requester, { verb: 'evict', id, body, options: { requestId } });
  }

  /** Sends a dead letter again, and deletes it. Errors: `NOT_FOUND`; the receiver's refusal, which keeps it. */
  async redeliver(name: string, options: RequestIdOption = {}): Promise<void> {
    const id = parseObjectId(kindNamed('deadletters'), name);
    await callApi(this.#requester, { verb: 'redeliver', id, options });
  }

  /**
   * The failed work of one kind from `defineKind`, or of all, by kind and cause. The most recent cause comes first.
   * Errors: `FORBIDDEN` for the named kind. Other kinds and dead letters that you may not list cause a warning.
   */
  async failures(kind?: string | { readonly kind: Kind }, options: FailuresOptions = {}): Promise<Failure[]> {
    if (kind === undefined) return findFailures(this, undefined, options);
    if (typeof kind !== 'string' && !kind?.kind?.plural)
      throw new TroupeError(
        'BAD_REQUEST',
        'kind must be a name, a result of defineKind, or undefined for all',
      );
    const name = typeof kind === 'string' ? kind : qualifiedKindName(kind.kind);
    return findFailures(this, await this.kinds.named(name), options);
  }

  /** Returns the current and desired replicas of a workload. With `replicas`, scales it first. */
  async scale(kind: string, name: string, replicas?: number, options: ScaleOptions = {}): Promise<Scale> {
    const id = parseObjectId(await this.kinds.named(kind), name);
    checkEncodable(options);
    return requestScale(this.#requester, id, replicas, options);
  }

  /** Gets one object. `name` is `default/web`, or `web` in the default namespace. Errors: `NOT_FOUND`. */
  async get(
    kind: string,
    name: string,
    options: { resourceVersion?: string; asOf?: PointInTime } = {},
  ): Promise<KubeObject> {
    const id = parseObjectId(await this.kinds.named(kind), name);
    return (await callApi(this.#requester, { verb: 'get', id, options })).value as KubeObject;
  }

  /** The retained changes of an object, even a deleted one. Errors: `NOT_FOUND`; `GONE` if `since` is too old. */
  async history(kind: string, name: string, options: { since?: PointInTime } = {}): Promise<ObjectHistory> {
    const id = parseObjectId(await this.kinds.named(kind), name);
    return (await callApi(this.#requester, { verb: 'history', id, options })).value as ObjectHistory;
  }

  /** Lists the objects of a kind at one revision. Errors: `GONE` if that revision has expired. */
  async list(kind: string, options: ListOptions & PageOptions = {}): Promise<ObjectList> {
    const { namespace, signal, ...rest } = options;
    return (
      await readList(this.#requester, collectionOf(await this.kinds.named(kind), namespace), rest, signal)
    ).list;
  }

  /**
   * Yields the existing objects, a BOOKMARK, and then each revision once, until the loop exits or `signal` is aborted.
   * Resumes after lost connections and hosts. Errors: `UNAVAILABLE` if no host responds for `requestTimeoutMs`.
   */
  watch(kind: string, options: WatchOptions = {}): AsyncIterable<WatchEvent> {
    checkedOptions('watch', options, WATCH_OPTIONS);
    return this.#watch(kind, options);
  }

  async *#watch(kind: string, { namespace, ...criteria }: WatchOptions): AsyncIterable<WatchEvent> {
    const found = await unlessAborted(this.kinds.named(kind), criteria.signal);
    if (found) yield* watchObjects(this.#requester, collectionOf(found, namespace), criteria);
  }

  /** Streams a container's log as bytes. `name` is as in {@link Client.get}. */
  logs(name: string, options: LogOptions = {}): AsyncIterable<Uint8Array> {
    const { waitForStart = false, ...rest } = options;
    checkArgument(ofType('boolean'), waitForStart, 'logs: options.waitForStart');
    const wait = waitForStart ? () => untilStarted(this, name, rest) : undefined;
    return this.#streams.logs(parseObjectId(kindNamed('pods'), name), rest, wait);
  }

  /**
   * Runs a command in a container of a running pod; resolves when its stream is open. Errors: `NOT_FOUND`,
   * `BAD_REQUEST`, `UNAVAILABLE`, `TIMEOUT`; later `STREAM_BROKEN` if the node stops responding.
   *
   * @example
   * await using wc = await client.exec('default/web', ['wc', '-c'], { stdin: true });
   * await wc.stdin.write('abc');
   * await wc.stdin.end();
   * for await (const bytes of wc.stdout) process.stdout.write(bytes); // 3
   * console.log(await wc.exit); // 0
   */
  async exec(name: string, command: readonly string[], options: ExecOptions = {}): Promise<RemoteProcess> {
    const { signal, container, ...rest } = options;
    const body = { ...rest, command };
    return new RemoteProcess(await this.#streams.stream('exec', name, { body, container, signal }), options);
  }

  /**
   * Attaches to a running container. Its stdin is writable if its spec has `stdin: true`. `exit` resolves to 0
   * when the container terminates; the real exit code is in the pod's status.
   */
  async attach(name: string, options: ExecOptions = {}): Promise<RemoteProcess> {
    const { signal, container, ...body } = options;
    return new RemoteProcess(
      await this.#streams.stream('attach', name, { body, container, signal }),
      options,
    );
  }

  /**
   * Connects to a port from inside a pod. If the connection is refused, reading from it throws.
   *
   * @example
   * await using connection = await client.portForward('default/web', 80);
   * await connection.write('GET / HTTP/1.0\r\n\r\n');
   * for await (const bytes of connection) process.stdout.write(bytes);
   */
  async portForward(name: string, port: number, options: StreamOptions = {}): Promise<RemoteConnection> {
    const id = parseObjectId(kindNamed('pods'), name);
    checkedOptions('portForward', options, ['signal']);
    return new RemoteConnection(await this.#streams.open('portforward', id, { port }, options.signal));
  }

  /**
   * Listens on a free local port for `service/NAME`, `pod/NAME` or `KIND/NAMESPACE/NAME`, until it or the client is
   * closed. Each connection to a Service goes to one of its ready pods. Errors: `NOT_FOUND`, `BAD_REQUEST`.
   *
   * @example
   * const { host, port } = await client.forward('service/web');
   * await fetch(`http://${host}:${port}/`);
   */
  async forward(target: string, options: ForwardOptions = {}): Promise<Forward> {
    const { forwardPort } = await import('./forward/local-port.ts');
    return forwardPort(this, target, options);
  }

  /** Explains the scheduling of a pod, with the result for every node. Errors: `NOT_FOUND`. */
  async why(name: string): Promise<PlacementReport> {
    const id = parseObjectId(kindNamed('pods'), name);
    return (await callApi(this.#requester, { verb: 'why', id })).value as PlacementReport;
  }

  /** Returns the bytes used on a claim's volume; undefined if no pod mounts it. Errors: `NOT_FOUND`. */
  async measure(claim: string): Promise<number | undefined> {
    const id = parseObjectId(kindNamed('persistentvolumeclaims'), claim);
    return ((await callApi(this.#requester, { verb: 'measure', id })).value as { usedBytes?: number })
      .usedBytes;
  }

  /**
   * Returns the current usage of pods or nodes as a `metrics.k8s.io/v1beta1` list; `name` selects one. Only
   * running objects with metrics are listed. Unresponsive nodes produce warnings. Errors: `NOT_FOUND`.
   */
  async usage(kind: 'pods' | 'nodes', options: UsageOptions = {}): Promise<MetricsList> {
    const { namespace, name, ...selectors } = options;
    const named = await this.kinds.named(kind);
    const id = name === undefined ? collectionOf(named, namespace) : parseObjectId(named, name);
    const { value } = await callApi(this.#requester, { verb: 'usage', id, options: selectors });
    return value as MetricsList;
  }

  /**
   * Subscribes to the cluster's facts. `filter` is an object key with NATS wildcards: `pods.default.*`,
   * `nodes.>`. Facts can be lost while disconnected. With `since`, it replays and follows the stored facts instead.
   * With a limited credential, the filter must name one kind, and only objects that the credential may watch.
   */
  facts(filter = '>', options: { since?: PointInTime } = {}): AsyncIterableIterator<Fact> & AsyncDisposable {
    const keys = withoutTrailingWildcard(filter);
    const isStored = Object.values(options).some((value) => value !== undefined);
    const { bus, subjects } = this.#requester;
    if (bus.isLimited) return new WatchedFacts(this.#requester, keys, options);
    if (isStored) return new StoredFacts(this.#requester, this.cluster, keys, options);
    const stream = new FactStream(bus, subjects.facts(keys), (closed) => this.#facts.delete(closed));
    this.#facts.add(stream);
    return stream;
  }

  /** Returns a handle for a pod, `default/web` or `web`. The pod need not exist. */
  pod(name: string): PodRef {
    return new PodRef(this, parseObjectId(kindNamed('pods'), name));
  }

  /** A typed handle on a kind: a built-in one by its plural, one from `defineKind`, or a custom resource by name. */
  resource<K extends keyof Kinds>(kind: K, options?: ResourceOptions): Resource<Kinds[K], RefOf<K>>;
  // Untyped: `T` falls back to its constraint for a definition without types, whose objects programs read freely.
  resource<T extends UntypedObject, E>(
    kind: TypedKind<T, E>,
    options?: ResourceOptions,
  ): Resource<T, ActorRef<T, E>>;
  resource<T extends object = KubeObject>(kind: string, options?: ResourceOptions): CustomResource<T>;
  resource(kind: string | TypedKind<KubeObject, unknown>, options?: ResourceOptions): unknown {
    return new Resource(this, kind, options);
  }

  /** A typed handle on the actor with this ID, of a kind from `defineKind`. It need not exist. */
  // Untyped: as for `resource`.
  actor<T extends UntypedObject, E, R, S extends string = string>(
    { kind }: TypedKind<T, E, R, S>,
    id: ActorAddress,
  ): ActorRef<T, E, R, S>;
  actor({ kind }: TypedKind<unknown, unknown>, id: ActorAddress, ...extra: unknown[]): unknown {
    refuseOptions(extra, 'actor', 'pass them to each call, and a namespace as { namespace, id }');
    return new ActorRef(this, kind, resolveActor(kind, id));
  }

  /** A typed handle on the actors of a kind that a selector or a cause selects. Errors: `BAD_REQUEST`. */
  // Untyped: as for `resource`.
  actors<T extends UntypedObject, E, R, S extends string = string>(
    { kind }: TypedKind<T, E, R, S>,
    selector: ActorSelector,
  ): ActorSet<E, S> {
    return new ActorSet(this.#requester, kind, selector);
  }

  /** Closes the client's streams and pending requests. A bus that the caller supplied stays open. */
  async close(): Promise<void> {
    this.#shutdown?.abort(ABORTED);
    for (const stream of this.#facts) stream.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  #write(verb: string, object: KubeObject, options: WriteOptions): Promise<Applied> {
    return writeObject(this.#requester, this.kinds, verb, object, this.#validated(options));
  }

  #validated<Options extends WriteOptions | PatchOptions>(options: Options): Options {
    return { ...options, fieldValidation: options.fieldValidation ?? this.fieldValidation };
  }
}

class UncheckedClient extends Client {
  protected override readonly fieldValidation = undefined;
}

/**
 * A {@link Client} for Troupe's own callers. They pass wider objects as options, and write back stored objects, which
 * can have unknown fields.
 */
export function clientOf(options: ClientOptions): Client {
  return new UncheckedClient(options);
}

/** A client for one request of a gateway. It shares the session, kinds and lifetime of `parent`, so it costs little. */
export function derivedClient(
  parent: Client,
  options: Pick<ClientOptions, 'onBehalfOf' | 'traceparent'>,
): Client {
  return new UncheckedClient({ ...parent.raw.requester, cluster: parent.cluster, ...options }, parent);
}

export { containerNamesOf } from './inputs.ts';

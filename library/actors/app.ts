// What `serve` and `connectApp` return: handles on actors, operations, virtual time, and the end of the replica.
import type { ActorDefinition } from '../../actors/resources/index.ts';
import type { Failure, FailuresOptions } from '../../client/failures.ts';
import type { Client } from '../../client/index.ts';
import { type ActorAddress, resolveActor } from '../../messaging/actor-address.ts';
import type { ObjectHistory, PointInTime } from '../../messaging/history.ts';
import { toToken } from '../../messaging/identity.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { refuseOptions } from '../../schemas/options.ts';
import type { ClusterStreams } from '../cluster-streams.ts';
import type { DashboardClient } from '../dashboard-client.ts';
import { createHandler, type Handler, type HandlerParts } from '../http/handler.ts';
import type { HandlerOptions } from '../http/options.ts';
import type { Projection } from '../projection/projection.ts';
import type { Projections } from '../projection/projections.ts';
import type { ApplyChanges, ProjectionOptions } from '../projection/types.ts';
import type { VirtualTime } from '../virtual-time.ts';
import type { Health } from './tier.ts';

export interface AppParts {
  readonly client: DashboardClient;
  readonly kinds: readonly ActorDefinition[];
  readonly streams: ClusterStreams;
  /** In a pod: its namespace, which replaces `default` and limits lists and watches. */
  readonly namespace?: string;
  readonly time: VirtualTime | undefined;
  readonly http: Omit<HandlerParts, 'client' | 'kinds'>;
  readonly projections: Projections;
  readonly health: () => Promise<Health>;
  readonly metrics: () => Promise<string>;
  readonly close: () => Promise<void>;
}

type Since = { readonly since?: PointInTime };

function kindOf(definition: ActorDefinition): ActorDefinition['kind'] {
  if (definition?.crd) return definition.kind;
  throw new TroupeError('BAD_REQUEST', 'kind must be a result of defineKind or defineHandlers');
}

function inNamespace(
  client: Client,
  namespace: string,
): Pick<Client, 'actor' | 'actors' | 'resource' | 'redeliver'> {
  const resource = (kind: string, options?: { readonly namespace?: string }) =>
    client.resource(kind, { ...options, namespace: options?.namespace ?? namespace });
  return {
    actor: (definition, id, ...extra) =>
      client.actor(definition, resolveActor(definition.kind, id, namespace), ...extra),
    actors: (definition, selector) =>
      client.actors(definition, { ...selector, namespace: selector?.namespace ?? namespace }),
    resource: resource as Client['resource'],
    redeliver: (name, options) =>
      client.redeliver(name.includes('/') ? name : `${namespace}/${name}`, options),
  };
}

/** A replica or a web tier. Its handles reach every actor, whichever replica runs it. */
export class App implements AsyncDisposable {
  /**
   * A typed handle on the actor with this ID. It need not exist.
   *
   * @example
   * ```ts
   * const booking = app.actor(Booking, 'b1');
   * await booking.send({ type: 'pay' });
   * const { status } = await booking.until((now) => now.status.phase === 'paid');
   * ```
   */
  readonly actor: Client['actor'];
  /**
   * A typed handle on the actors that a selector or a cause selects, to repair or change all of them.
   *
   * @example
   * ```ts
   * const { actors, failed } = await app.actors(Booking, { cause: '8fe7f59f' }).retry();
   * await app.actors(Booking, { fieldSelector: 'state=held' }).send({ type: 'pay' }, { rate: 50 });
   * ```
   */
  readonly actors: Client['actors'];
  /**
   * A typed handle on a kind, to list and watch its actors.
   *
   * @example
   * ```ts
   * const { items } = await app.resource(Booking).list({ fieldSelector: 'state=paid' });
   * ```
   */
  readonly resource: Client['resource'];
  /**
   * Serves the dashboard on 127.0.0.1, until it or the app is closed.
   *
   * @example
   * ```ts
   * const { url } = await app.dashboard({ port: 8001 });
   * ```
   */
  readonly dashboard: DashboardClient['dashboard'];
  /**
   * Creates and feeds JetStream streams, in memory too.
   *
   * @example
   * ```ts
   * await app.streams.publish('devices.pump.temperature', { celsius: 40 });
   * await app.streams.drained();
   * ```
   */
  readonly streams: ClusterStreams;
  /**
   * Sends a dead letter again, and deletes it. Errors: `NOT_FOUND`; the receiver's refusal, which keeps it.
   *
   * @example
   * ```ts
   * const { items } = await app.resource('deadletters').list({ namespace: 'default' });
   * for (const { metadata } of items) await app.redeliver(metadata.name);
   * ```
   */
  readonly redeliver: Client['redeliver'];
  readonly #parts: AppParts;

  /** @internal */
  constructor(parts: AppParts) {
    const { client, namespace } = parts;
    const handles = namespace === undefined ? client : inNamespace(client, namespace);
    this.actor = handles.actor.bind(handles);
    this.actors = handles.actors.bind(handles);
    this.resource = handles.resource.bind(handles);
    this.dashboard = client.dashboard.bind(client);
    this.redeliver = handles.redeliver.bind(handles);
    this.streams = parts.streams;
    this.#parts = parts;
  }

  /**
   * Serves the actors over HTTP: events, snapshots, server-sent events and OpenAPI. Errors: `BAD_REQUEST` for an
   * invalid or unknown option.
   *
   * @example
   * ```ts
   * const handler = app.handler({
   *   authorize(request, { id, event }) {
   *     const caller = userOf(request);
   *     if (!caller || id !== caller) return false;
   *     return (!event || event.type === 'pay') && { caller };
   *   },
   * });
   * const response = await handler(new Request('http://localhost/actors/bookings/b1'));
   * ```
   */
  handler(options: HandlerOptions): Handler {
    return createHandler({ ...this.#parts, ...this.#parts.http }, options);
  }

  /**
   * Checks the connection, the store and this replica. It resolves within two seconds, and never rejects.
   *
   * @example
   * ```ts
   * const { ready, reason } = await app.health();
   * const response = new Response(reason, { status: ready ? 200 : 503 });
   * ```
   */
  health(): Promise<Health> {
    return this.#parts.health();
  }

  /**
   * The metrics of this process in the Prometheus text format, also while NATS is down.
   *
   * @example
   * ```ts
   * const headers = { 'content-type': 'text/plain; version=0.0.4' };
   * const response = new Response(await app.metrics(), { headers });
   * ```
   */
  metrics(): Promise<string> {
    return this.#parts.metrics();
  }

  /**
   * The failed work of one kind, or of all, by kind and cause. The most recent cause comes first.
   *
   * @example
   * ```ts
   * for (const { cause, actors, message } of await app.failures(Booking)) console.log(cause, actors, message);
   * ```
   */
  async failures(kind?: ActorDefinition, options: FailuresOptions = {}): Promise<Failure[]> {
    const { client, namespace } = this.#parts;
    return client.failures(kind, namespace === undefined ? options : { namespace, ...options });
  }

  /**
   * The retained changes of an actor, even a deleted one. Errors: `NOT_FOUND`; `GONE` if `since` is too old.
   *
   * @example
   * ```ts
   * const { changes } = await app.history(Booking, 'b1');
   * for (const { time, cause, diff } of changes) console.log(time, cause.name, diff);
   * ```
   */
  async history(kind: ActorDefinition, id: ActorAddress, options: Since = {}): Promise<ObjectHistory> {
    const actor = resolveActor(kindOf(kind), id, this.#parts.namespace);
    return (await this.#parts.client.raw.ask('history', actor, { options })).value as ObjectHistory;
  }

  /**
   * Follows the facts of a kind: changes of state and emitted events. They can be lost while NATS is disconnected.
   * With `since`, it replays and follows the stored facts, which needs `factRetention`.
   *
   * @example
   * ```ts
   * for await (const fact of app.facts(Booking)) console.log(fact.type, fact.subject);
   * ```
   */
  facts(kind: ActorDefinition, options?: Since): ReturnType<Client['facts']> {
    const { client, namespace } = this.#parts;
    const { plural, namespaced } = kindOf(kind);
    return client.facts(
      namespace !== undefined && namespaced ? `${plural}.${toToken(namespace)}` : plural,
      options,
    );
  }

  /**
   * Passes every actor of a kind to `apply`, and then each one that changes or is deleted: in batches, at least once,
   * and never an older state after a newer one. One replica at a time does so, from a stored position.
   * Errors: `BAD_REQUEST`; `ALREADY_EXISTS` if this app uses the name; `FORBIDDEN` with a limited credential.
   *
   * @example
   * ```ts
   * const rows = new Map<string, { state: unknown; sequence: number }>();
   * const prune = (below: number) => rows.forEach((row, id) => row.sequence < below && rows.delete(id));
   * const projection = await app.project(Booking, { name: 'states', prune }, (changes) => {
   *   for (const { id, state, sequence, deleted } of changes)
   *     deleted ? rows.delete(id) : rows.set(id, { state, sequence });
   * });
   * await projection.caughtUp();
   * ```
   */
  async project<Kind extends ActorDefinition>(
    kind: Kind,
    options: ProjectionOptions,
    apply: ApplyChanges<Kind>,
  ): Promise<Projection> {
    kindOf(kind);
    return this.#parts.projections.start(kind, options, apply as ApplyChanges);
  }

  /**
   * Moves virtual time forward by milliseconds or by a duration such as `1h30m`, and runs everything that falls due.
   * Errors: `BAD_REQUEST` for an invalid duration, and in real time.
   *
   * @example
   * ```ts
   * await using app = await serve({ kinds: [Booking], time: 'virtual' });
   * await app.advance('24h');
   * ```
   */
  async advance(duration: number | string): Promise<void> {
    if (this.#parts.time) return this.#parts.time.advance(duration);
    throw new TroupeError('BAD_REQUEST', 'advance requires serve({ time: "virtual" })');
  }

  /**
   * Hands the actors over to the other replicas, and closes the connection unless it was given.
   *
   * @example
   * ```ts
   * process.once('SIGTERM', () => server.close(() => app.close()));
   * ```
   */
  close(): Promise<void>;
  close(...extra: unknown[]): Promise<void> {
    refuseOptions(extra, 'close', 'pass drain to serve');
    return this.#parts.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

// What `serve` returns: handles on actors, virtual time, and the end of the replica.
import type { ActorDefinition } from '../../actors/resources/index.ts';
import type { Client } from '../../client/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { ClusterStreams } from '../cluster-streams.ts';
import type { DashboardClient } from '../dashboard-client.ts';
import { createHandler, type Handler, type HandlerParts } from '../http/handler.ts';
import type { HandlerOptions } from '../http/options.ts';
import type { VirtualTime } from '../virtual-time.ts';

export interface AppParts {
  readonly client: DashboardClient;
  readonly kinds: readonly ActorDefinition[];
  readonly streams: ClusterStreams;
  readonly time: VirtualTime | undefined;
  readonly http: Omit<HandlerParts, 'client' | 'kinds'>;
  readonly close: () => Promise<void>;
}

/** A running replica. Its handles reach every actor, whichever replica runs it. */
export class App implements AsyncDisposable {
  /** A typed handle on the actor with this ID. It need not exist. */
  readonly actor: Client['actor'];
  /** A typed handle on a kind, to list and watch its actors. */
  readonly resource: Client['resource'];
  /** Serves the dashboard on 127.0.0.1, until it or the app is closed. */
  readonly dashboard: DashboardClient['dashboard'];
  /** Creates and feeds JetStream streams, in memory too. */
  readonly streams: ClusterStreams;
  readonly #parts: AppParts;

  /** @internal */
  constructor(parts: AppParts) {
    const { client } = parts;
    this.actor = client.actor.bind(client);
    this.resource = client.resource.bind(client);
    this.dashboard = client.dashboard.bind(client);
    this.streams = parts.streams;
    this.#parts = parts;
  }

  /**
   * Serves the actors over HTTP: events, snapshots, server-sent events and OpenAPI. Errors: `BAD_REQUEST` for an
   * invalid or unknown option.
   *
   * @example
   * const handler = app.handler({ authorize: (request, { id }) => userOf(request) === id });
   * hono.all('/actors/*', (context) => handler(context.req.raw));
   */
  handler(options: HandlerOptions): Handler {
    return createHandler({ ...this.#parts, ...this.#parts.http }, options);
  }

  /**
   * Moves virtual time forward by milliseconds or by a duration such as `1h30m`, and runs everything that falls due.
   * Errors: `BAD_REQUEST` for an invalid duration, and in real time.
   */
  async advance(duration: number | string): Promise<void> {
    if (this.#parts.time) return this.#parts.time.advance(duration);
    throw new TroupeError('BAD_REQUEST', 'advance requires serve({ time: "virtual" })');
  }

  /** Hands the actors over to the other replicas, and closes the connection unless it was given. */
  close(): Promise<void> {
    return this.#parts.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

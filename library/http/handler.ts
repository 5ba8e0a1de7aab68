// Serves an application's actors over HTTP, as a function from a Request to a Response. It keeps no state between
// requests, so any replica can answer any of them. No actor is read or sent to before `authorize` has allowed it.
import type { ActorDefinition } from '../../actors/resources/index.ts';
import { askUntil } from '../../client/ask-until.ts';
import type { Client } from '../../client/index.ts';
import { resolveActor } from '../../messaging/actor-address.ts';
import { HEADER, isReply } from '../../messaging/envelope.ts';
import { keyOf } from '../../messaging/identity.ts';
import { appliedWithoutResult, wasApplied, wasFinal } from '../../messaging/outcome.ts';
import type { Clock, Trace } from '../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Tracing } from '../tracing.ts';
import { authorizationOf } from './authorization.ts';
import { SnapshotStream } from './event-stream.ts';
import { openApiOf } from './openapi.ts';
import { type Access, type HandlerOptions, pluralOf, type Settings, settingsOf } from './options.ts';
import { type RecordSource, Records } from './records.ts';
import { type BodyReader, decodedSegment, eventIn, lastEventIdIn, requestIdIn, waitIn } from './requests.ts';
import { type AnyResponse, errorResponse, HEADERS, isPrivate, JsonResponse } from './responses.ts';
import { publicSnapshot, type Target } from './snapshots.ts';

/** It never rejects. */
export type Handler = (request: Request) => Promise<Response>;

type DirectHandler = (request: Request, body?: BodyReader) => Promise<AnyResponse>;

/** For each handler, the same without web streams for the bodies. */
export const directHandlers = new WeakMap<Handler, DirectHandler>();

export interface HandlerParts {
  readonly client: Client;
  readonly kinds: readonly ActorDefinition[];
  readonly clock: Clock;
  readonly trace: Trace;
  readonly tracing?: Tracing;
  /** Aborted when the process is told to terminate. An open stream would keep its HTTP server from closing. */
  readonly terminating: AbortSignal;
  /** The store and the view that the replica uses now. */
  readonly source: () => RecordSource;
  /** Resolves when `source` can be called. Errors: `UNAVAILABLE`. */
  readonly opened?: () => Promise<void>;
  /** Resolves with `work`. In virtual time, it moves the clock meanwhile. */
  readonly inTime: <T>(work: Promise<T>) => Promise<T>;
}

/** The method of each route, by the segment after the actor's ID. */
const METHODS = new Map([
  [undefined, 'GET'],
  ['watch', 'GET'],
  ['send', 'POST'],
  ['ask', 'POST'],
]);

/** Errors: `BAD_REQUEST` for an invalid or unknown option. */
export function createHandler(parts: HandlerParts, options: HandlerOptions): Handler {
  const routes = new Routes(parts, settingsOf(options, parts.kinds));
  const direct: DirectHandler = (request, body) => {
    const serve = () => routes.serve(request, body).catch((error: unknown) => routes.failed(request, error));
    return parts.tracing?.withRemoteParent(request.headers.get('traceparent'), serve) ?? serve();
  };
  const handler: Handler = async (request) => {
    const response = await direct(request);
    return response instanceof JsonResponse ? new Response(response.text, response) : response;
  };
  directHandlers.set(handler, direct);
  return handler;
}

class Routes {
  readonly #parts: HandlerParts;
  readonly #settings: Settings;
  readonly #recordsByView = new WeakMap<object, Records>();
  readonly #streams = new Set<SnapshotStream>();
  readonly #closed: AbortSignal;
  #requests = 0;

  constructor(parts: HandlerParts, settings: Settings) {
    this.#parts = parts;
    this.#settings = settings;
    this.#closed = parts.client.raw.requester.signal;
    for (const signal of [this.#closed, parts.terminating])
      signal.addEventListener('abort', () => {
        for (const stream of [...this.#streams]) stream.end();
      });
  }

  async serve(request: Request, body?: BodyReader): Promise<AnyResponse> {
    const { basePath, kinds, namespace, limits } = this.#settings;
    const { pathname, searchParams } = new URL(request.url);
    const path = pathname.startsWith(`${basePath}/`) ? pathname.slice(basePath.length + 1) : '';
    const [plural, segment, verb, ...more] = path.split('/');
    const definition = kinds.find((one) => pluralOf(one) === plural);
    const isRoute = definition && segment && more.length === 0;
    const method = path === 'openapi.json' ? 'GET' : isRoute ? METHODS.get(verb) : undefined;
    if (!method) throw new TroupeError('NOT_FOUND', `no such route; actors are at ${basePath}/<plural>/<id>`);
    if (request.method !== method)
      return errorResponse(new TroupeError('UNSUPPORTED', `the method must be ${method}`), { allow: method });
    if (!isRoute) return this.#describe(request);
    const actor = { kind: definition.kind.kind, id: decodedSegment(segment) };
    const wait = waitIn(searchParams, verb ?? 'get');
    const event = method === 'POST' ? await eventIn(request, limits.bodyBytes, body) : undefined;
    const access: Access = event ? { ...actor, action: 'send', event } : { ...actor, action: 'read' };
    const { refusal, caller } = await authorizationOf(this.#settings, request, access);
    if (refusal) return refusal;
    const target = { definition, id: resolveActor(definition.kind, { namespace, id: actor.id }) };
    if (this.#closed.aborted) throw new TroupeError('UNAVAILABLE', 'the app is closed');
    if (this.#requests >= limits.requests)
      throw new TroupeError('TOO_MANY_REQUESTS', `${limits.requests} requests are in progress`);
    this.#requests += 1;
    try {
      await this.#parts.opened?.();
      if (!event)
        return await this.#parts.inTime(verb ? this.#watch(request, target, access) : this.#get(target));
      const options = { requestId: requestIdIn(request, event, caller), ...wait };
      return await (verb === 'ask'
        ? this.#ask(request, target, event, options)
        : this.#send(target, event, options));
    } finally {
      this.#requests -= 1;
    }
  }

  failed({ headers }: Request, error: unknown): JsonResponse {
    this.#log(error);
    return errorResponse(error, {}, wasFinal(error) && headers.has('idempotency-key'));
  }

  /** Logs the causes that a response does not show. A wait that ends without its state is not a failure. */
  #log(error: unknown): void {
    const isKnown = error instanceof TroupeError;
    if (isKnown && (!isPrivate(error.code) || error.details.applied || this.#closed.aborted)) return;
    this.#parts.trace.log(isKnown ? 'warn' : 'error', 'an HTTP request failed', { message: String(error) });
  }

  async #describe(request: Request): Promise<AnyResponse> {
    const { kinds, basePath } = this.#settings;
    const allowed: ActorDefinition[] = [];
    let refusal: AnyResponse | undefined;
    for (const definition of kinds) {
      const access = { action: 'describe', kind: definition.kind.kind } as const;
      const { refusal: one } = await authorizationOf(this.#settings, request, access);
      if (!one) allowed.push(definition);
      refusal ??= one;
    }
    return allowed.length === 0 && refusal ? refusal : new JsonResponse(openApiOf(allowed, basePath));
  }

  get #records(): Records {
    const source = this.#parts.source();
    if (!this.#recordsByView.has(source.view)) this.#recordsByView.set(source.view, new Records(source));
    return this.#recordsByView.get(source.view)!;
  }

  async #get(target: Target): Promise<AnyResponse> {
    const version = await this.#records.current(keyOf(target.id));
    const snapshot = publicSnapshot(target, version, this.#parts.clock.now());
    if (snapshot.status !== 'stopped') return new JsonResponse(snapshot);
    throw new TroupeError('NOT_FOUND', `${pluralOf(target.definition)} "${target.id.name}" not found`);
  }

  async #watch(request: Request, target: Target, access: Access): Promise<AnyResponse> {
    const { streams, streamMs } = this.#settings.limits;
    const after = lastEventIdIn(request);
    // On the same connection, the client's next attempt would reach this replica again.
    if (this.#parts.terminating.aborted)
      return errorResponse(new TroupeError('UNAVAILABLE', 'the replica is stopping'), {
        connection: 'close',
      });
    if (this.#streams.size >= streams)
      throw new TroupeError('TOO_MANY_REQUESTS', `${streams} streams are open`);
    const end = () => stream.end();
    const stream: SnapshotStream = new SnapshotStream({
      target,
      records: this.#records,
      clock: this.#parts.clock,
      lifetimeMs: streamMs,
      isAllowed: async () => !(await authorizationOf(this.#settings, request, access)).refusal,
      onError: (error) => this.#log(error),
      onEnd: () => {
        this.#streams.delete(stream);
        request.signal.removeEventListener('abort', end);
      },
    });
    this.#streams.add(stream);
    request.signal.addEventListener('abort', end);
    const body = await stream.open(after);
    if (request.signal.aborted) end();
    // The last two keep compressing middleware and nginx from holding messages back.
    const headers = {
      ...HEADERS,
      'content-type': 'text/event-stream',
      'cache-control': 'no-store, no-transform',
      'x-accel-buffering': 'no',
    };
    return new Response(body, { headers });
  }

  async #send({ id }: Target, body: object, options: object): Promise<AnyResponse> {
    const { headers } = await this.#parts.client.raw.ask('send', id, { body, options, isMinimal: true });
    return new JsonResponse({ handled: headers[HEADER.result] !== 'unchanged' });
  }

  async #ask(
    request: Request,
    target: Target,
    body: { readonly type: string },
    options: { requestId?: string; until?: string[]; withinMs?: number },
  ): Promise<AnyResponse> {
    const { client, clock, inTime } = this.#parts;
    const isAsync = options.until && /\brespond-async\b/i.test(request.headers.get('prefer') ?? '');
    const wait = { ...options, ...(isAsync && { withinMs: 1 }), signal: request.signal };
    const sort = target.definition.kind.functions?.get(body.type);
    const [isQuery, isCall] = [sort === 'query', sort === 'handler'];
    let answer: Awaited<ReturnType<typeof askUntil>>;
    try {
      answer = options.until
        ? await askUntil(client.raw.requester, target.id, body, wait, isCall)
        : await client.raw.ask('ask', target.id, { body, options, isQuery, isCall });
    } catch (error) {
      // The caller can continue the wait at another replica, as it can after a 503.
      if (this.#closed.aborted && hasCode(error, 'TIMEOUT'))
        throw new TroupeError('TIMEOUT', 'the app is closed');
      if (isAsync && wasApplied(error)) return new JsonResponse({ applied: true }, 202);
      if (request.signal.aborted) return errorResponse(error);
      throw error;
    }
    const { value, headers } = answer;
    if (isReply(value) && value.isTicket) throw appliedWithoutResult('its first attempt had until');
    if (isReply(value)) return new JsonResponse({ reply: value.value });
    try {
      const revision = Number(headers[HEADER.revision]);
      const version = await inTime(this.#records.withObject(keyOf(target.id), value as KubeObject, revision));
      return new JsonResponse({ snapshot: publicSnapshot(target, version, clock.now()) });
    } catch (error) {
      // Any other status would say that the event was not applied.
      this.#log(error);
      throw appliedWithoutResult('its snapshot could not be read');
    }
  }
}

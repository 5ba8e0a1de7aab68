// Serves an application's actors over HTTP, as a function from a Request to a Response. Any replica can answer any
// request. No actor is read or sent to before `authorize` has allowed it.
import { internalMethodText, isInternalMethod } from '../../actors/machines/index.ts';
import type { DurableKind } from '../../actors/resources/index.ts';
import { resolveActor } from '../../messaging/actor-address.ts';
import { keyOf } from '../../messaging/identity.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { authorizationOf, boundedCaller } from './authorization.ts';
import { answerCaller, answerPage, type Call } from './calls.ts';
import type { Topic } from './channels.ts';
import { credentialsIn, OF_PAGE, watchingHeaders } from './credentials.ts';
import { readPublicLog } from './log-channel.ts';
import { openApiOf } from './openapi.ts';
import {
  type Access,
  type HandlerOptions,
  isBasePath,
  pluralOf,
  type Settings,
  settingsOf,
} from './options.ts';
import { type HandlerParts, type Services, servicesOf } from './parts.ts';
import {
  type BodyReader,
  decodedSegment,
  eventIn,
  lastEventIdIn,
  logQueryIn,
  pageIn,
  requestIdIn,
  waitIn,
} from './requests.ts';
import { type AnyResponse, errorResponse, forbiddenResponse, JsonResponse } from './responses.ts';
import { publicSnapshot, type Target } from './snapshots.ts';
import { Streams } from './streams.ts';

export type { HandlerParts };

/** It never rejects. */
export type Handler = (request: Request) => Promise<Response>;

type DirectHandler = (request: Request, body?: BodyReader) => Promise<AnyResponse>;

/** For each handler, the same without web streams for the bodies. */
export const directHandlers = new WeakMap<Handler, DirectHandler>();

/** The method of each route, by the path after the actor's ID. */
const METHODS = new Map([
  [undefined, 'GET'],
  ['watch', 'GET'],
  ['log', 'GET'],
  ['log/watch', 'GET'],
  ['send', 'POST'],
  ['ask', 'POST'],
]);

/** Errors: `BAD_REQUEST` for an invalid or unknown option. */
export function createHandler(parts: HandlerParts, options: HandlerOptions): Handler {
  const services = servicesOf(parts, settingsOf(options, parts.kinds, parts.namespace));
  const routes = new Routes(services);
  const failed = (error: unknown) => {
    services.logFailure(error);
    return errorResponse(error);
  };
  const direct: DirectHandler = (request, body) => {
    const serve = () => routes.serve(request, body).catch(failed);
    return parts.tracing?.withRemoteParent(request.headers.get('traceparent'), serve) ?? serve();
  };
  const handler: Handler = async (request) => {
    const response = await direct(request);
    return response instanceof JsonResponse ? new Response(response.text, response) : response;
  };
  directHandlers.set(handler, direct);
  return handler;
}

/** If the path is a route under another prefix, the error names the `basePath` that would serve it. */
function noSuchRoute(pathname: string, { basePath, kinds }: Settings): TroupeError {
  const segments = pathname.split('/');
  const starts = new Set(['openapi.json', ...kinds.map(pluralOf)]);
  const start = segments.findIndex((segment) => starts.has(segment));
  const prefix = segments.slice(0, start).join('/') || '/';
  const advice =
    start > 0 && prefix !== (basePath || '/') && isBasePath(prefix)
      ? `. If the handler is mounted at ${prefix}, give app.handler() the option basePath: '${prefix}'`
      : ', as the option basePath says';
  return new TroupeError('NOT_FOUND', `no such route; actors are at ${basePath}/<plural>/<id>${advice}`);
}

class Routes {
  readonly #services: Services;
  readonly #streams: Streams;

  constructor(services: Services) {
    this.#services = services;
    this.#streams = new Streams(services);
  }

  async serve(request: Request, body?: BodyReader): Promise<AnyResponse> {
    const arrivedAt = this.#services.clock.monotonic();
    const { basePath, kinds, namespace, limits } = this.#services.settings;
    const { pathname, searchParams } = new URL(request.url);
    const path = pathname.startsWith(`${basePath}/`) ? pathname.slice(basePath.length + 1) : '';
    const [plural, segment, ...rest] = path.split('/');
    const verb = rest.length > 0 ? rest.join('/') : undefined;
    const definition = kinds.find((one) => pluralOf(one) === plural);
    const isRoute = definition && segment;
    const method = path === 'openapi.json' ? 'GET' : isRoute ? METHODS.get(verb) : undefined;
    if (!method) throw noSuchRoute(pathname, this.#services.settings);
    if (request.method !== method)
      return errorResponse(new TroupeError('UNSUPPORTED', `the method must be ${method}`), { allow: method });
    if (!isRoute) return this.#describe(request);
    if (rest[0] === 'log' && !definition.publicLog)
      throw new TroupeError('NOT_FOUND', `no such route; ${definition.kind.kind} has no publicLog`);
    const actor = { kind: definition.kind.kind, id: decodedSegment(segment) };
    const wait = waitIn(searchParams, verb ?? 'get');
    const event = method === 'POST' ? await eventIn(request, limits.bodyBytes, body) : undefined;
    const access: Access = event ? { ...actor, action: 'send', event } : { ...actor, action: 'read' };
    const authorize = () => authorizationOf(this.#services.settings, request, access);
    const [{ refusal, caller }, read] = request.headers.has('idempotency-key')
      ? await watchingHeaders(request, authorize)
      : [await authorize(), []];
    if (refusal) return refusal;
    if (event && isInternalMethod(definition, event.type))
      return forbiddenResponse(internalMethodText(event.type));
    const target = { definition, id: resolveActor(definition.kind, { namespace, id: actor.id }) };
    const { counted, inTime } = this.#services;
    if (!verb) return counted(() => inTime(this.#get(target)));
    if (rest[0] === 'log') {
      const query = logQueryIn(request, searchParams, verb === 'log' ? 'readLog' : 'followLog');
      if (verb !== 'log') return this.#stream(request, target, access, { type: 'log', query });
      return new JsonResponse(await counted(() => readPublicLog(this.#services, target, query)));
    }
    if (!event)
      return this.#stream(request, target, access, {
        type: 'snapshots',
        after: lastEventIdIn(request),
        member: definition.presence && boundedCaller(caller),
      });
    const requestId = requestIdIn(request, event, caller);
    // Only a call with a key can be repeated in a stream.
    const page = requestId === undefined ? undefined : pageIn(request);
    let credentials: string | undefined;
    if (requestId && !caller)
      credentials = page ? OF_PAGE : credentialsIn(request, searchParams, read, requestId);
    // During a deploy, only the actor may know that a new method is internal.
    const mustBePublic = definition.kind.functions?.has(event.type) === false || undefined;
    const call: Call = {
      verb: verb as Call['verb'],
      event,
      arrivedAt,
      caller: boundedCaller(caller),
      options: { requestId, ...wait },
      flags: { isIdGenerated: page && true, mustBePublic, credentials },
      isAsync: wait.until !== undefined && /\brespond-async\b/i.test(request.headers.get('prefer') ?? ''),
    };
    if (page?.channel !== undefined) return this.#stream(request, target, access, { type: 'call', call });
    return (page ? answerPage : answerCaller)(this.#services, target, call, request.signal);
  }

  async #describe(request: Request): Promise<AnyResponse> {
    const { kinds, basePath } = this.#services.settings;
    const allowed: DurableKind[] = [];
    let refusal: AnyResponse | undefined;
    for (const definition of kinds) {
      const access = { action: 'describe', kind: definition.kind.kind } as const;
      const { refusal: one } = await authorizationOf(this.#services.settings, request, access);
      if (!one) allowed.push(definition);
      refusal ??= one;
    }
    return allowed.length === 0 && refusal ? refusal : new JsonResponse(openApiOf(allowed, basePath));
  }

  async #get(target: Target): Promise<AnyResponse> {
    const records = this.#services.records();
    const version = await records.upgradable(target, await records.current(keyOf(target.id)));
    const snapshot = publicSnapshot(target, version, this.#services.clock.now());
    if (snapshot.status !== 'stopped') return new JsonResponse(snapshot);
    throw new TroupeError('NOT_FOUND', `${pluralOf(target.definition)} "${target.id.name}" not found`);
  }

  #stream(request: Request, target: Target, access: Access, topic: Topic): Promise<AnyResponse> {
    const { channel, address, isLeaving } = pageIn(request) ?? {};
    if (address && channel !== undefined)
      return this.#streams.change({ address, channel, id: target.id, topic: isLeaving ? undefined : topic });
    const isAllowed = async () => !(await authorizationOf(this.#services.settings, request, access)).refusal;
    return this.#streams.open(request, { target, topic, channel, isAllowed });
  }
}

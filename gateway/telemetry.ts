// Counts and traces the gateway's requests, and routes the paths that serve metrics.

import type { FlowControl } from '../actors/flow-control/flow-control.ts';
import { type Client, derivedClient } from '../client/index.ts';
import { HEADER } from '../messaging/envelope.ts';
import { render } from '../messaging/telemetry/exposition.ts';
import { METRICS_TYPE, RequestMetrics, single } from '../messaging/telemetry/metrics.ts';
import { discoverHosts, scrape } from '../messaging/telemetry/scrape.ts';
import { isTraceparent, NOT_SAMPLED, type Span, type Tracer } from '../messaging/telemetry/tracer.ts';
import { BUILT_IN } from '../schemas/kinds.ts';
import { isLongRunning } from './attributes.ts';
import type { PathParams } from './objects/target.ts';
import type { GatewayRequest } from './request.ts';
import { lineOf } from './request-line.ts';
import type { GatewayResponse } from './responses.ts';
import type { IncomingMessage, ServerResponse } from './server.ts';

const READS = ['get', 'list', 'watch'];
const WRITES = ['create', 'update', 'patch', 'delete', 'deletecollection'];
/** The client closed the connection before the response. */
const CLIENT_CLOSED_REQUEST = 499;

interface RequestLabels {
  readonly verb: string;
  readonly resource: string;
  readonly isStream: boolean;
}

export class GatewayTelemetry {
  private readonly client: Client;
  private readonly tracer: Tracer | undefined;
  private readonly flowControl: FlowControl;
  private readonly requests = new RequestMetrics();
  private inFlight = 0;

  constructor(client: Client, tracer: Tracer | undefined, flowControl: FlowControl) {
    this.flowControl = flowControl;
    this.client = client;
    this.tracer = tracer;
  }

  /** `serve` must not reject. It receives the client that carries the request's trace. */
  async observe(
    request: IncomingMessage,
    response: ServerResponse,
    serve: (client: Client) => Promise<void>,
  ): Promise<void> {
    const { clock } = this.client;
    const startedAt = clock.monotonic();
    const { span, client } = this.trace(request);
    this.inFlight += 1;
    await serve(client ?? this.client);
    this.inFlight -= 1;
    const code = response.headersSent ? response.statusCode : CLIENT_CLOSED_REQUEST;
    const { verb, resource, isStream } = requestLabels(request, code);
    this.requests.count(verb, resource, code, isStream ? undefined : clock.monotonic() - startedAt);
    span?.set({ 'http.response.status_code': code });
    if (code >= 500) span?.fail(undefined);
    span?.end();
  }

  /** GET routes by path. */
  routes(): Record<string, (apiRequest: GatewayRequest, params: PathParams) => Promise<GatewayResponse>> {
    const { requester } = this.client.raw;
    const metrics = (text: string) => ({ text, type: METRICS_TYPE });
    const inFlight = () =>
      single(
        'gauge',
        'gateway_requests_in_flight',
        'Open requests, with watches and streams.',
        this.inFlight,
      );
    return {
      '/metrics': async () =>
        metrics(
          render([
            ...this.requests.families('gateway', 'the HTTPS API'),
            inFlight(),
            ...this.flowControl.families('gateway'),
          ]),
        ),
      '/metrics/hosts': async (apiRequest) =>
        targets(apiRequest, await discoverHosts(requester), (name) => `/metrics/hosts/${name}`),
      '/metrics/nodes': async (apiRequest) => {
        const names = (await apiRequest.client.list('nodes')).items.map(({ metadata }) => metadata.name);
        return targets(apiRequest, names, (name) => `/api/v1/nodes/${name}/proxy/metrics`);
      },
      '/metrics/hosts/:name': async (_request, { name }) => metrics(await scrape(requester, 'host', name!)),
    };
  }

  private trace(request: IncomingMessage): { span?: Span; client?: Client } {
    if (!this.tracer) return {};
    const given = request.headers[HEADER.traceparent];
    const parent = isTraceparent(given) ? given : undefined;
    const { verb, resource, isStream } = requestLabels(request, 0);
    if (isStream || (!parent && !WRITES.includes(verb))) return {};
    const attributes = { 'http.request.method': request.method, 'url.path': lineOf(request).path };
    const span = this.tracer.start(`gateway ${verb} ${resource}`.trim(), {
      parent,
      kind: 'server',
      attributes,
    });
    const client = derivedClient(this.client, { traceparent: () => span?.traceparent ?? NOT_SAMPLED });
    return { span, client };
  }
}

/** Targets behind this gateway, in the format of Prometheus' HTTP service discovery. */
function targets(
  { headers }: GatewayRequest,
  names: readonly string[],
  pathOf: (name: string) => string,
): GatewayResponse {
  const labelsOf = (name: string) => ({
    instance: name,
    __metrics_path__: pathOf(name),
    __scheme__: 'https',
  });
  return { value: names.map((name) => ({ targets: [headers.host], labels: labelsOf(name) })) };
}

/**
 * Derives the metric labels. Clients can send any path, so a resource is labeled only if it is built in or the request
 * succeeded.
 */
function requestLabels(request: IncomingMessage, code: number): RequestLabels {
  try {
    const target = lineOf(request).attributes;
    const { resource = '' } = target;
    const isNamed =
      (code > 100 && code < 300) || (code !== 401 && BUILT_IN.find(resource)?.plural === resource);
    const verb = READS.includes(target.verb) || WRITES.includes(target.verb) ? target.verb : 'other';
    return { verb, resource: isNamed ? resource : '', isStream: isLongRunning(target) };
  } catch {
    return { verb: 'other', resource: '', isStream: false };
  }
}

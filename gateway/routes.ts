// The gateway's routing table. Handlers receive the path parameters, and an unknown path is a 404.

import createRouter from 'find-my-way';
import { REVIEWS } from '../schemas/access/reviews.ts';
import { TroupeError } from '../schemas/errors.ts';
import { componentStatuses } from './component-statuses.ts';
import { versionDocument } from './discovery/documents.ts';
import { CONFIGURATION_PATH, KEYS_PATH, openidConfiguration, openidKeys } from './discovery/openid.ts';
import { discoveryRoutes, openapiRoutes } from './discovery/routes.ts';
import { healthMetrics, healthResponse, LIVE, readinessProbe } from './health.ts';
import { handleNodeProxy } from './kubelet/routes.ts';
import { handleObjectRequest } from './objects/dispatch.ts';
import { handleMetrics } from './objects/metrics.ts';
import { handleBinding } from './objects/pod-subresources.ts';
import { handleReview } from './objects/reviews.ts';
import { methodNotAllowed, type PathParams, resourceNotFound } from './objects/target.ts';
import type { WatchWorld } from './objects/watch.ts';
import type { Aggregation } from './proxy/aggregation.ts';
import { withProxies } from './proxy/routes.ts';
import { checkTimeout, isWatch } from './query.ts';
import type { GatewayRequest } from './request.ts';
import type { GatewayResponse } from './responses.ts';
import { serveLogs, serveUpgrade } from './streams/index.ts';
import type { GatewayTelemetry } from './telemetry.ts';

export type Route = (
  request: GatewayRequest,
  params: PathParams,
) => Promise<GatewayResponse> | GatewayResponse;

/** Errors: `NOT_FOUND`. */
export type Routes = (request: GatewayRequest) => Promise<GatewayResponse>;

const METHODS = ['GET', 'POST', 'PUT', 'PATCH', 'DELETE'] as const;
const POD_CONNECTION = /^\/api\/v1\/namespaces\/[^/]+\/pods\/[^/]+\/(exec|attach|portforward)\/?$/;
/** The longest Kubernetes name, with every character percent-encoded. */
const MAX_PARAM_LENGTH = 3 * 253;

export function createRoutes(
  world: WatchWorld,
  aggregation: Aggregation,
  telemetry: GatewayTelemetry,
): Routes {
  const router = createRouter({ ignoreTrailingSlash: true, maxParamLength: MAX_PARAM_LENGTH });
  const on = (methods: readonly (typeof METHODS)[number][], path: string, route: Route) =>
    router.on([...methods], path, () => {}, route);
  /** Rejects the other methods, which would otherwise reach the generic object route and get a 404. */
  const only = (method: (typeof METHODS)[number], path: string, route: Route) => {
    on([method], path, route);
    on(
      METHODS.filter((other) => other !== method),
      path,
      () => Promise.reject(methodNotAllowed()),
    );
  };
  const probes = { healthz: () => LIVE, livez: () => LIVE, readyz: readinessProbe(world.client) };
  for (const [name, probe] of Object.entries(probes)) {
    const health: Route = async ({ query }, { check }) => healthResponse(name, await probe(), query, check);
    for (const path of [`/${name}`, `/${name}/:check`]) on(['GET'], path, health);
  }
  for (const path of ['/api/v1/componentstatuses', '/api/v1/componentstatuses/:name'])
    only('GET', path, async (request, { name }) => componentStatuses(await probes.readyz(), request, name));
  on(['GET'], '/metrics/slis', async () =>
    healthMetrics({ healthz: LIVE, livez: LIVE, readyz: await probes.readyz() }),
  );
  on(['GET'], '/version', () => ({ value: versionDocument() }));
  on(['GET'], CONFIGURATION_PATH, () => openidConfiguration(world.client));
  on(['GET'], KEYS_PATH, () => openidKeys(world.client));
  for (const [path, route] of Object.entries(telemetry.routes())) on(['GET'], path, route);
  on(['GET'], '/api/v1/nodes/:name/proxy/*', (request, { name, '*': path }) =>
    handleNodeProxy(world.client, request, name!, path!),
  );
  const { kinds } = world.client;
  for (const [path, route] of Object.entries({
    ...discoveryRoutes(kinds, aggregation),
    ...openapiRoutes(kinds),
  }))
    on(['GET'], path, route);
  const objects: Route = (request, params) => handleObjectRequest(world, request, params);
  for (const base of ['/api/:version', '/apis/:group/:version']) {
    for (const path of pathsBelow(base)) on(METHODS, path, objects);
  }
  only('POST', '/api/v1/namespaces/:namespace/bindings', (request, { namespace }) =>
    handleBinding(request, namespace!),
  );
  const pod = '/api/v1/namespaces/:namespace/pods/:name';
  only('GET', `${pod}/log`, podStreamRoute(world, 'log'));
  for (const verb of ['exec', 'attach', 'portforward'])
    on(['GET', 'POST'], `${pod}/${verb}`, podStreamRoute(world, verb));
  for (const path of pathsBelow('/apis/metrics.k8s.io/v1beta1').filter((one) => !one.endsWith(':part'))) {
    on(['GET'], path, (request, params) => handleMetrics(world.client, request, params));
  }
  for (const { kind, apiVersion, resource, namespaced } of REVIEWS) {
    const path = `/apis/${apiVersion}${namespaced ? '/namespaces/:namespace' : ''}/${resource}`;
    only('POST', path, (request, { namespace }) => handleReview(request, kind, namespace));
  }
  return withProxies(world, aggregation, async (request) => {
    const route = router.find(request.method as (typeof METHODS)[number], request.path);
    // The body of an upgrade request is not read, so it must not reach a route that writes.
    const isWrite = request.upgrade && request.method !== 'GET' && !POD_CONNECTION.test(request.path);
    if (!route || isWrite) throw resourceNotFound();
    if (!isWatch(request.query)) checkTimeout(request.query);
    return (route.store as Route)(request, route.params);
  });
}

function podStreamRoute(world: WatchWorld, verb: string): Route {
  return ({ client, query, signal, upgrade }, { namespace, name }) => {
    const stream = { client, namespace: namespace!, name: name!, verb, query, signal };
    if (upgrade) return { writeRaw: () => serveUpgrade(stream, upgrade) };
    if (verb !== 'log') throw new TroupeError('BAD_REQUEST', 'Upgrade request required');
    return { writeRaw: (response) => serveLogs({ ...stream, client: world.client }, response) };
  };
}

/** The paths of collections, objects and subresources, with and without a namespace. */
function pathsBelow(base: string): string[] {
  const one = ['/:plural', '/:plural/:name', '/:plural/:name/:part'];
  return [...one.map((path) => base + path), ...one.map((path) => `${base}/namespaces/:namespace${path}`)];
}

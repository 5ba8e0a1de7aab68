// Routes the requests that another server handles: the `proxy` subresources, and the paths of APIServices.

import { UnknownPathError } from '../objects/target.ts';
import type { GatewayRequest } from '../request.ts';
import type { GatewayResponse } from '../responses.ts';
import type { Routes } from '../routes.ts';
import type { Aggregation } from './aggregation.ts';
import { forward, forwardUpgrade, type Upstream } from './forward.ts';
import { PROXY_PATH, type ProxyWorld, proxyUpstream } from './subresource.ts';

/** APIServices are consulted only for a path that `local` does not serve. */
export function withProxies(world: ProxyWorld, aggregation: Aggregation, local: Routes): Routes {
  return async (request) => {
    const { path, user, client, upgrade } = request;
    const proxyTo = (upstream: Upstream): GatewayResponse => ({
      writeRaw: (response) =>
        upgrade
          ? forwardUpgrade(upstream, upgrade, request.signal)
          : forward(upstream, response, request.signal),
    });
    const mayRedirect = !upgrade && ['GET', 'HEAD'].includes(request.method);
    if (mayRedirect && PROXY_PATH.test(path) && !PROXY_PATH.exec(path)![5]) return redirectToRoot(request);
    if (PROXY_PATH.test(path))
      return proxyTo(await proxyUpstream({ ...world, client }, path, request.signal));
    try {
      return await local(request);
    } catch (error) {
      const upstream =
        user && error instanceof UnknownPathError && (await aggregation.upstream(path, user, request.signal));
      if (!upstream) throw error;
      return proxyTo(upstream);
    }
  };
}

/** Without the trailing slash, a browser would resolve a page's relative links outside the proxy. */
function redirectToRoot({ path, query }: GatewayRequest): GatewayResponse {
  const location = `${path}/${query.size > 0 ? `?${query}` : ''}`;
  return { writeRaw: async (response) => void response.writeHead(301, { location }).end() };
}

// Routes the requests that another server handles: the `proxy` subresources, and the paths of APIServices.
import type { Answer } from '../answers.ts';
import { unserved } from '../objects/target.ts';
import type { Routes } from '../routes.ts';
import type { Aggregation } from './aggregation.ts';
import { forward, type Upstream } from './forward.ts';
import { PROXY_PATH, type ProxyWorld, proxyUpstream } from './subresource.ts';

const UNSERVED = unserved().message;

/** APIServices are consulted only for a path that `local` does not serve. */
export function withProxies(world: ProxyWorld, aggregation: Aggregation, local: Routes): Routes {
  return async (asked) => {
    const { path, who, client } = asked;
    const answer = (upstream: Upstream): Answer => ({
      own: (response) => forward(upstream, response, asked.signal),
    });
    if (PROXY_PATH.test(path)) return answer(await proxyUpstream({ ...world, client }, path, asked.signal));
    try {
      return await local(asked);
    } catch (error) {
      const upstream =
        who && (error as Error).message === UNSERVED && (await aggregation.upstream(path, who, asked.signal));
      if (!upstream) throw error;
      return answer(upstream);
    }
  };
}

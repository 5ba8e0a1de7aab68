// A hot reload stops a replica before it starts the next, and the earlier apps are still in use. Their requests wait.
import { isNotApplied } from '../messaging/outcome.ts';
import type { Bus } from '../messaging/ports.ts';
import { TroupeError } from '../schemas/errors.ts';
import { errorIn } from './write-attempts.ts';

type Route = Pick<Bus, 'request'>;

/** For the bus of an app with `hotReload`: tells whether a reload is in progress. */
export const reloadChecks = new WeakMap<Bus, () => boolean>();

/** During a reload, turns `NO_HOST` into `UNAVAILABLE`, which a client retries. */
export function awaitingReload(route: Route, isReloading: () => boolean): Route {
  return {
    async request(...args) {
      const reply = await route.request(...args);
      const error = isReloading() ? errorIn(reply) : undefined;
      if (error?.code === 'NO_HOST' && isNotApplied(error))
        throw new TroupeError('UNAVAILABLE', 'a hot reload is replacing the replica');
      return reply;
    },
  };
}

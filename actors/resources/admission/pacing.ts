// Keeps costly validations from blocking a host. One that takes more than about a millisecond runs on the host's worker
// thread, if it has one. The others are paced, since many in a row would delay heartbeats and every other request.
// Neither changes the result of a validation.

import type { Clock, World } from '../../../messaging/ports.ts';
import { Deferral, deferrable } from '../../../schemas/custom/costly.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { Pacer } from '../../flow-control/pacer.ts';

/** How long the validations of one source may run before they pause for the same time. */
const SLICE_MS = 5;
const MAX_WAIT_MS = 5_000;

const pacersByClock = new WeakMap<Clock, WeakMap<object, Pacer>>();

/**
 * Runs `validate` when its `source`, such as a kind or a policy, is not paused. It runs again for each task that
 * needs the worker thread. Tenants take turns. Errors: `TOO_MANY_REQUESTS`, `UNAVAILABLE`.
 */
export async function paced<T>(
  { clock, worker }: Pick<World, 'clock' | 'worker'>,
  source: object,
  validate: () => T,
  tenant = '',
): Promise<T> {
  const results: unknown[] = [];
  // Not retry(): the error is a request for a result, which the next run needs.
  for (;;) {
    const queuedAt = clock.monotonic();
    try {
      return await pacerOf(clock, source).run(tenant, () => {
        if (clock.monotonic() - queuedAt <= MAX_WAIT_MS)
          return worker ? deferrable(results, validate) : validate();
        throw new TroupeError(
          'TOO_MANY_REQUESTS',
          'too many costly validations are waiting; try again later',
        );
      });
    } catch (error) {
      if (!(error instanceof Deferral)) throw error;
      results.push(await worker!.run(error.call, tenant));
    }
  }
}

function pacerOf(clock: Clock, source: object): Pacer {
  const pacers = pacersByClock.get(clock) ?? new WeakMap<object, Pacer>();
  const pacer = pacers.get(source) ?? new Pacer({ clock, sliceMs: SLICE_MS, pauseFactor: () => 1 });
  pacersByClock.set(clock, pacers.set(source, pacer));
  return pacer;
}

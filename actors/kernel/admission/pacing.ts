// Keeps a burst of costly validations from blocking a host. A budget limits each one, but they are synchronous, and
// many in a row would delay heartbeats and every other request. Pacing only delays a validation and never changes its
// result.
import type { Clock } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';

/** How long the validations of one source may run before they yield to other work. */
const SLICE_MS = 50;
const MAX_WAIT_MS = 5_000;

interface Lane {
  busyMs: number;
  pause?: Promise<void>;
}

const lanesByClock = new WeakMap<Clock, WeakMap<object, Lane>>();

/** Runs `validate` when its `source`, such as a kind or a policy, is not paused. Errors: `TOO_MANY_REQUESTS`. */
export async function paced<T>(clock: Clock, source: object, validate: () => T): Promise<T> {
  const lane = laneOf(clock, source);
  const queuedAt = clock.monotonic();
  while (lane.pause) {
    await lane.pause;
    if (clock.monotonic() - queuedAt > MAX_WAIT_MS)
      throw new TroupeError('TOO_MANY_REQUESTS', 'too many costly validations are waiting; try again later');
  }
  const startedAt = clock.monotonic();
  try {
    return validate();
  } finally {
    const tookMs = clock.monotonic() - startedAt;
    lane.busyMs += tookMs;
    // A pause as long as the last validation leaves half the time for other work, and barely slows cheap validations.
    if (lane.busyMs > SLICE_MS) {
      lane.busyMs = 0;
      lane.pause = clock.sleep(Math.max(1, tookMs)).then(() => {
        lane.pause = undefined;
      });
    }
  }
}

function laneOf(clock: Clock, source: object): Lane {
  const lanes = lanesByClock.get(clock) ?? new WeakMap<object, Lane>();
  const lane = lanes.get(source) ?? { busyMs: 0 };
  lanesByClock.set(clock, lanes.set(source, lane));
  return lane;
}

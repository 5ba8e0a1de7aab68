import { setImmediate } from 'node:timers/promises';
import type { ManualClock } from '../../messaging/memory/index.ts';

/** Lets sockets work, but no time pass, so that a busy computer does not add heartbeats to the counts. */
export async function withoutTime<T>(clock: ManualClock, work: Promise<T>): Promise<T> {
  let isPending = true;
  const end = () => {
    isPending = false;
  };
  work.then(end, end);
  while (isPending) {
    await setImmediate();
    if (clock.untilNextMs === 0) clock.step();
  }
  return work;
}

// Waits for promises that settle only while simulated time advances.
import type { Timeline } from '../../lab/sim/timeline.ts';

/** The clock is advanced by at most this much. */
const MAX_SECONDS = 60;

/** Advances the clock one second at a time until all promises have resolved. */
export async function advanceUntilDone(
  timeline: Pick<Timeline, 'advance'>,
  work: Promise<unknown>[],
): Promise<void> {
  let isDone = false;
  const done = Promise.all(work).then(() => {
    isDone = true;
  });
  done.catch(() => {});
  for (let waited = 0; !isDone && waited < MAX_SECONDS; waited += 1) await timeline.advance(1_000);
  await done;
}

// Tells a hung container runtime from a slow one, by its cheapest call. A busy runtime can take minutes to start a
// container, but still reports its version.
import { backgroundOf } from '../../../../messaging/background-clock.ts';
import type { Clock } from '../../../../messaging/ports.ts';
import { type Runtime, runtimeErrorKind } from '../../ports/runtime.ts';

const CHECK_MS = 5_000;

/** An error that the runtime itself sends is an answer too. */
function answers(runtime: Runtime): Promise<boolean> {
  return runtime.version().then(
    () => true,
    (error: unknown) => runtimeErrorKind(error) !== 'unavailable' && runtimeErrorKind(error) !== 'timeout',
  );
}

export function answersWithin(runtime: Runtime, clock: Clock, withinMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = clock.after(withinMs, () => resolve(false));
    void answers(runtime)
      .then(resolve)
      .finally(() => timer.cancel());
  });
}

/**
 * Checks the runtime until `signal` is aborted, and reports for how long it has answered no check. A late answer
 * counts. Silence is measured in checks, so a pause of this process or of the computer adds at most one interval.
 */
export async function watchSilence(
  { runtime, clock, signal }: { runtime: Runtime; clock: Clock; signal: AbortSignal },
  onCheck: (silentMs: number) => void,
): Promise<void> {
  let unanswered = 0;
  // Not retry(): a check does not wait for the previous one.
  for (;;) {
    await backgroundOf(clock).sleep(CHECK_MS, signal);
    if (signal.aborted) return;
    onCheck(unanswered * CHECK_MS);
    unanswered += 1;
    void answers(runtime).then((hasAnswered) => {
      if (hasAnswered) unanswered = 0;
    });
  }
}

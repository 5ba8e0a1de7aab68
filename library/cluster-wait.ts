// Makes a service wait for its cluster, because their processes start in any order.
import { clientOf } from '../client/index.ts';
import type { Clock, Trace, World } from '../messaging/ports.ts';
import { exponential, retry } from '../messaging/retry.ts';
import { isUnanswered } from '../messaging/start-up.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';

const RETRY_DELAY = exponential(250, 5_000);
const REPORT_EVERY_MS = 30_000;

export interface ClusterWait {
  readonly clock: Clock;
  readonly trace: Trace;
  /** Default: no limit once `start` has found that the cluster exists, and no wait otherwise. */
  readonly withinMs?: number;
  /** Ends the wait, with its last error. */
  readonly signal?: AbortSignal;
}

/** Repeats `start` while the cluster does not answer. */
export function untilClusterAnswers<T>(
  { clock, trace, withinMs, signal }: ClusterWait,
  start: (onExists: () => void) => Promise<T>,
): Promise<T> {
  let waits = withinMs !== undefined;
  let reportAt = 0;
  const onRetry = (error: unknown) => {
    if (clock.monotonic() < reportAt) return;
    reportAt = clock.monotonic() + REPORT_EVERY_MS;
    const { message } = error as Error;
    trace.log('warn', 'still waiting for the cluster', { message });
  };
  const retryIf = (error: unknown) => waits && isUnanswered(error);
  return retry({ clock, delayMs: RETRY_DELAY, withinMs, retryIf, onRetry }, signal, () =>
    start(() => {
      waits = true;
    }),
  );
}

/** Errors: `UNAVAILABLE` unless a cluster's host answers. Replicas of `serve` answer too, but have no namespaces. */
export async function checkClusterRuns(world: World, cluster: string): Promise<void> {
  await clientOf({ ...world, cluster })
    .list('namespaces', { limit: 1 })
    .catch((cause) => {
      if (!hasCode(cause, 'UNSUPPORTED')) throw cause;
      const text = `only replicas of serve() run under the name "${cluster}", and no cluster`;
      throw new TroupeError('UNAVAILABLE', text, { cause });
    });
}

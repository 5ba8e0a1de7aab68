// Reports the shares of this node's pods that hang. It has to ask, since nothing else touches a running pod's share.
import { backgroundOf } from '../../../../messaging/background-clock.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import type { NodeScope } from '../scope.ts';

const CHECK_MS = 30_000;
const MAX_NAMED = 5;

/** Resolves to the names of the hung shares, among those of the node's volumes and of these paths. */
export type FindHungShares = (hostPaths: readonly string[]) => Promise<readonly string[]>;

/** Runs until the agent stops. Calls `onFailure` when the result changes, with undefined if all shares answer. */
export async function monitorShares(
  { clock, signal, trace }: Pick<NodeScope, 'clock' | 'signal' | 'trace'>,
  podWorkers: Pick<PodWorkers, 'workers'>,
  findHung: FindHungShares,
  onFailure: (failure: string | undefined) => void,
): Promise<void> {
  let last: string | undefined;
  // Not retry(): it is a schedule, which goes on after a success.
  for (;;) {
    await backgroundOf(clock).sleep(CHECK_MS, signal);
    if (signal.aborted) return;
    const volumes = [...podWorkers.workers()].flatMap(({ pod }) => pod.spec?.volumes ?? []);
    try {
      const failure = describe(await findHung(volumes.flatMap(({ hostPath }) => hostPath?.path ?? [])));
      if (failure !== last) onFailure(failure);
      last = failure;
    } catch (error) {
      trace.log('warn', 'failed to check the shares', { error: String(error) });
    }
  }
}

function describe(hung: readonly string[]): string | undefined {
  if (hung.length === 0) return undefined;
  const more = hung.length > MAX_NAMED ? ` and ${hung.length - MAX_NAMED} more` : '';
  return `no response from ${hung.slice(0, MAX_NAMED).join(', ')}${more}`;
}

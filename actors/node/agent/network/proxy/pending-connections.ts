// Waits for a pod to accept the connections that were already routed to it. If its containers are short of CPU,
// connections stay in the accept queue or are retransmitted a second or more later, and stopping the containers would
// drop them.

import type { Clock } from '../../../../../messaging/ports.ts';
import { exponential, poll } from '../../../../../messaging/retry.ts';
import type { PendingConnections, PodNetworkRef } from '../../../ports/pending-connections.ts';

const RETRY_DELAY = exponential(20, 1_000);

export interface AcceptWaitOptions {
  readonly clock: Clock;
  readonly maxMs: number;
  /** Aborts the wait. */
  readonly signal: AbortSignal;
}

/**
 * Resolves when the pod has accepted all pending connections, or after `maxMs`.
 */
export async function waitUntilAccepted(
  connections: PendingConnections,
  pod: PodNetworkRef,
  { clock, maxMs, signal }: AcceptWaitOptions,
): Promise<void> {
  const done = new AbortController();
  const end = () => done.abort();
  const isAccepted = async () => !(await connections.hasPending(pod));
  const policy = { clock, delayMs: RETRY_DELAY };
  signal.addEventListener('abort', end);
  await Promise.race([poll(policy, done.signal, isAccepted), clock.sleep(maxMs, done.signal)]);
  signal.removeEventListener('abort', end);
  end();
}

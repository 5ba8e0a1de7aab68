// Fetches the cluster settings that an agent needs before it starts. Retries until a host replies.

import { hedgedRequest } from '../../../../client/hedged-request.ts';
import { CLIENT_LIMITS } from '../../../../client/limits.ts';
import { decodeReply } from '../../../../messaging/envelope.ts';
import type { World } from '../../../../messaging/ports.ts';
import { onCodes, retryUntilAborted } from '../../../../messaging/retry.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { ClusterShape } from '../../../resources/index.ts';

/** Grows slowly, because a host that starts together with this agent replies within seconds. */
const RETRY_DELAY = (attempt: number) => Math.min(50 + 10 * attempt, 1_000);
const REQUEST_TIMEOUT_MS = 5_000;
const EMPTY = new Uint8Array(0);

/**
 * Returns undefined if `signal` is aborted before a host replies. Errors: `FORBIDDEN` if the credentials belong to
 * another node.
 */
export async function fetchClusterShape(
  { bus, clock }: Pick<World, 'bus' | 'clock'>,
  cluster: string,
  node: string,
  signal: AbortSignal,
): Promise<ClusterShape | undefined> {
  const subject = subjectsOf(cluster).fromNode(node).cluster('shape');
  // Resends the request early, because the host that received it may be stalled.
  const requestOptions = { clock, timeoutMs: REQUEST_TIMEOUT_MS, hedgeMs: CLIENT_LIMITS.readHedgeMs };
  const send = (timeoutMs: number) => bus.request(subject, EMPTY, { timeoutMs });
  const delayMs = RETRY_DELAY;
  return retryUntilAborted(
    { clock, delayMs, retryIf: onCodes('UNAVAILABLE', 'TIMEOUT') },
    signal,
    async () => {
      const answer = decodeReply(await hedgedRequest(send, requestOptions)) as ClusterShape;
      if (Number.isSafeInteger(answer?.shards) && answer.shards > 0) return answer;
      throw new TroupeError('INTERNAL', `cluster "${cluster}" did not report its shard count`);
    },
  );
}

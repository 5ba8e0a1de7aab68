// Sends a request to a pod that runs a NATS server. Each request opens its own connection and closes it after the
// reply.

import {
  podTimeoutError,
  podUnreachableError,
  responseTooLargeError,
} from '../../actors/node/ports/pod-request-errors.ts';
import type { PodMessage, PodResponse } from '../../actors/node/ports/pod-requests.ts';
import { asTroupeError } from '../../messaging/envelope.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import type { Clock } from '../../messaging/ports.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';

export async function requestOverNats(
  clock: Clock,
  podMessage: PodMessage,
): Promise<Omit<PodResponse, 'status'>> {
  const { host, port, subject, headers, body, timeoutMs, maxBytes } = podMessage;
  const deadline = clock.monotonic() + timeoutMs;
  const failed = (error: unknown): never => {
    const { code, message } = asTroupeError(error);
    throw code === 'TIMEOUT' || clock.monotonic() >= deadline
      ? podTimeoutError(podMessage)
      : podUnreachableError(podMessage, message);
  };
  const options = { servers: `nats://${host}:${port}`, name: 'troupe', connectTimeoutMs: timeoutMs };
  const world = { clock, random: systemRandom(), trace: silentTrace };
  const nats = await connectNats({ ...options, ...world }).catch(failed);
  try {
    const remainingMs = Math.max(1, deadline - clock.monotonic());
    const reply = await nats.bus.request(subject, body, { timeoutMs: remainingMs, headers }).catch(failed);
    if (reply.data.length > maxBytes) throw responseTooLargeError(podMessage);
    return { headers: reply.headers, body: reply.data };
  } finally {
    await nats.close();
  }
}

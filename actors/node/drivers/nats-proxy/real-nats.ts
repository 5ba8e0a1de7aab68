// Sends a request to a pod that runs a NATS server. Each request opens its own connection and closes it after the
// reply.

import { asTroupeError } from '../../../../messaging/envelope.ts';
import { connectNats } from '../../../../messaging/nats/index.ts';
import type { Clock } from '../../../../messaging/ports.ts';
import { silentTrace, systemRandom } from '../../../../messaging/system/index.ts';
import { late, tooLarge, unreachable } from '../../ports/pod-request-errors.ts';
import type { PodAnswer, PodMessage } from '../../ports/pod-requests.ts';

export async function askNats(clock: Clock, asked: PodMessage): Promise<Omit<PodAnswer, 'status'>> {
  const { host, port, subject, headers, body, timeoutMs, mostBytes } = asked;
  const until = clock.monotonic() + timeoutMs;
  const failed = (error: unknown): never => {
    const { code, message } = asTroupeError(error);
    throw code === 'TIMEOUT' || clock.monotonic() >= until ? late(asked) : unreachable(asked, message);
  };
  const options = { servers: `nats://${host}:${port}`, name: 'troupe', connectTimeoutMs: timeoutMs };
  const world = { clock, random: systemRandom(), trace: silentTrace };
  const nats = await connectNats({ ...options, ...world }).catch(failed);
  try {
    const leftMs = Math.max(1, until - clock.monotonic());
    const answer = await nats.bus.request(subject, body, { timeoutMs: leftMs, headers }).catch(failed);
    if (answer.data.length > mostBytes) throw tooLarge(asked);
    return { headers: answer.headers, body: answer.data };
  } finally {
    await nats.close();
  }
}

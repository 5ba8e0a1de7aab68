// Sends a request to a host that holds the cluster's signing keys. Retries, because the first attempt may reach a host
// that has just crashed.

import { requestFirstResponder } from '../../actors/cluster/joining/first-responder.ts';
import type { Bus, Clock } from '../../messaging/ports.ts';
import { exponential, linear, onCodes, retry } from '../../messaging/retry.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Context } from '../context.ts';

/** Short at first, because a host may have just crashed, and then long enough for a slow one. */
const requestTimeoutMs = exponential(4_000, 16_000);
const ATTEMPTS = 5;
const RETRY_DELAY_MS = 200;

export interface SignerConnection {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly context: Context;
}

/** Errors: `SETUP` if the cluster has no signing keys; `UNAVAILABLE` if no host replies; the host's own errors. */
export async function requestSigner(
  { bus, clock, context }: SignerConnection,
  verb: string,
  body: object,
  attempts = ATTEMPTS,
): Promise<unknown> {
  if (context.creds === undefined) {
    const fix = 'use troupe nats create to set up servers with signed credentials';
    throw new TroupeError('SETUP', `the NATS servers of this cluster support only passwords: ${fix}`);
  }
  const subject = subjectsOf(context.cluster).trust(verb);
  const retryIf = onCodes('UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS');
  const policy = { clock, delayMs: linear(RETRY_DELAY_MS), maxAttempts: attempts, retryIf };
  try {
    return await retry(policy, undefined, (attempt) =>
      requestFirstResponder(bus, subject, body, requestTimeoutMs(attempt)),
    );
  } catch (error) {
    throw retryIf(error) ? noSignerError(error as TroupeError) : error;
  }
}

function noSignerError(cause: Error): TroupeError {
  const text = "no host with the cluster keys is responding: start the cluster's first host, or another";
  return new TroupeError('UNAVAILABLE', `${text} that joined with a --signs token (${cause.message})`, {
    cause,
  });
}

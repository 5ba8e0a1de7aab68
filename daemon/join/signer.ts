// Sends a request to a host that holds the cluster's signing keys. Retries, because the first attempt may reach a host
// that has just crashed.
import { askOne } from '../../actors/cluster/joining/reception.ts';
import type { Bus, Clock } from '../../messaging/ports.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Context } from '../context.ts';

const ANSWER_MS = 4_000;
const ATTEMPTS = 5;
const PAUSE_MS = 200;

export interface Asking {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly context: Context;
}

/** Errors: `SETUP` if the cluster has no signing keys; `UNAVAILABLE` if no host replies; the host's own errors. */
export async function askSigner(
  { bus, clock, context }: Asking,
  verb: string,
  body: object,
): Promise<unknown> {
  if (context.creds === undefined) {
    const cure = 'use troupe nats create to set up servers with signed credentials';
    throw new TroupeError('SETUP', `the NATS servers of this cluster support only passwords: ${cure}`);
  }
  const subject = subjectsOf(context.cluster).trust(verb);
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await askOne(bus, subject, body, ANSWER_MS);
    } catch (error) {
      if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
      if (attempt >= ATTEMPTS) throw unanswered(error);
    }
    await clock.sleep(PAUSE_MS * attempt);
  }
}

function unanswered(cause: Error): TroupeError {
  const text = "no host with the cluster keys is responding: start the cluster's first host, or another";
  return new TroupeError('UNAVAILABLE', `${text} that joined with a --signs token (${cause.message})`, {
    cause,
  });
}

// Publishes one copy of a message to its NATS subject, and classifies the response of its stream.
import { decode, encode, statusOf } from '../../../messaging/envelope.ts';
import { type ApiError, JS_ERROR } from '../../../messaging/nats/jetstream-errors.ts';
import type { Message } from '../../../messaging/ports.ts';
import { hasCode, orElse, type Status, TroupeError } from '../../../schemas/errors.ts';
import type { Publication, Runtime } from '../../runtime/index.ts';
import { publication } from './targets.ts';

type PublisherHost = Pick<Runtime, 'world' | 'limits'>;

interface StreamResponse {
  readonly error?: ApiError;
  readonly stream?: string;
}

export function bodyOf({ data }: Publication): Uint8Array {
  return typeof data === 'string' ? Buffer.from(data) : encode(data);
}

/** Resolves to the refusal of the stream, if any. Rejects if NATS denies it, or if the outcome is not known. */
export async function publishOnce(
  { world: { bus, clock }, limits }: PublisherHost,
  message: Publication,
  id: string,
): Promise<Status | undefined> {
  const { subject, stream } = message;
  const headers = {
    'Nats-Msg-Id': id,
    ...message.headers,
    ...(stream && { 'Nats-Expected-Stream': stream }),
  };
  const send = async () =>
    bus.request(subject, bodyOf(message), { timeoutMs: limits.attemptTimeoutMs, headers });
  const response = send();
  if (stream) return refusalIn(await response, stream);
  // Subscribers need not respond. It is a request only because NATS reports a denied subject before the flush ends.
  let denied: unknown;
  response.catch((error: unknown) => {
    if (hasCode(error, 'FORBIDDEN', 'TOO_LARGE', 'BAD_REQUEST') || bus.status !== 'connected') denied = error;
  });
  await bus.flush();
  await clock.sleep(0);
  if (denied) throw denied;
  return undefined;
}

/** Publishes the message of a dead letter, which is checked like that of a machine. Errors: `BAD_REQUEST`. */
export function republish(host: PublisherHost, given: object, id: string): Promise<Status | undefined> {
  let message: Publication;
  try {
    message = publication(given as Publication);
  } catch (error) {
    throw new TroupeError('BAD_REQUEST', (error as Error).message);
  }
  return publishOnce(host, message, id);
}

/** A core subscriber of the subject may respond with anything before the stream does. */
function responseIn(data: Uint8Array): StreamResponse {
  return orElse({}, () => decode(data) ?? {});
}

/**
 * A stream that is full or has no leader answers 503, and gets the message again. So does one in a full account,
 * although that is a 400. A forbidden rollup is a 500.
 */
function refusalIn({ data }: Message, stream: string): Status | undefined {
  const { error, stream: storedIn } = responseIn(data);
  if (!error && storedIn === stream) return undefined;
  const text = `stream "${stream}": ${error?.description ?? 'the response is not an acknowledgement'}`;
  const isInvalid = error?.code === 400 && error.err_code !== JS_ERROR.accountResourcesExceeded;
  if (isInvalid || error?.err_code === JS_ERROR.rollupFailed)
    return statusOf(new TroupeError('BAD_REQUEST', text));
  throw new TroupeError('UNAVAILABLE', text);
}

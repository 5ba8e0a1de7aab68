// Publishes one copy of a message to its NATS subject, and classifies the response of its stream.
import { decode, encode, statusOf } from '../../../messaging/envelope.ts';
import { type ApiError, JS_ERROR } from '../../../messaging/nats/jetstream-errors.ts';
import type { Message, RequestOptions } from '../../../messaging/ports.ts';
import { hasCode, orElse, type Status, TroupeError } from '../../../schemas/errors.ts';
import type { Publication, Runtime } from '../../runtime/index.ts';
import type { StreamFitness } from './destinations.ts';
import { StreamFinder, UNKNOWN } from './stream-finder.ts';
import { publication } from './targets.ts';

/** A NATS user who may not look streams up waits this long for one to respond. */
const RESPONSE_MS = 100;

type PublisherHost = Pick<Runtime, 'world' | 'limits'>;

interface StreamResponse {
  readonly error?: ApiError;
  readonly stream?: string;
}

export function bodyOf({ data }: Publication): Uint8Array {
  return typeof data === 'string' ? Buffer.from(data) : encode(data);
}

/**
 * Resolves to the refusal of the stream that has the subject, if any. Rejects if NATS denies the message, or if the
 * outcome is not known.
 */
export async function publishOnce(
  host: PublisherHost,
  message: Publication,
  id: string,
): Promise<Status | undefined> {
  const { subject, stream: expected } = message;
  const headers = {
    'Nats-Msg-Id': id,
    ...message.headers,
    ...(expected && { 'Nats-Expected-Stream': expected }),
  };
  const send = async (accepts?: typeof isFromStream) =>
    responseIn((await request(host, subject, bodyOf(message), { headers, accepts })).data);
  if (expected) return refusalIn(await send(isFromStream), expected);
  const response = await responseOfAnyStream(host, subject, send);
  return response?.stream === undefined ? undefined : refusalIn(response, response.stream);
}

async function responseOfAnyStream(
  host: PublisherHost,
  subject: string,
  send: (accepts?: typeof isFromStream) => Promise<StreamResponse>,
): Promise<StreamResponse | undefined> {
  const finder = StreamFinder.of(host.world);
  const stream = await finder.streamOf(subject);
  const receiver = typeof stream === 'string' ? `stream ${stream}` : subject;
  const isAwaited = stream !== undefined && !finder.isSilent(receiver);
  const sent = send(isAwaited && stream !== UNKNOWN ? isFromStream : undefined);
  sent.then(
    (response) => response.stream && finder.setSilent(receiver, false),
    () => {},
  );
  if (!isAwaited) return untilSent(host, sent);
  const response =
    stream === UNKNOWN
      ? await responseSoon(host, sent)
      : await sent.catch((error) => unlessNoAck(host, stream, subject, error));
  if (!response) finder.setSilent(receiver, true);
  return response;
}

/** Subscribers need not respond. It is a request only because NATS reports a denied subject before the flush ends. */
async function untilSent(
  { world: { bus, clock } }: PublisherHost,
  sent: Promise<unknown>,
): Promise<undefined> {
  let denied: unknown;
  sent.catch((error: unknown) => {
    if (hasCode(error, 'FORBIDDEN', 'TOO_LARGE', 'BAD_REQUEST') || bus.status !== 'connected') denied = error;
  });
  await bus.flush();
  await clock.sleep(0);
  if (denied) throw denied;
}

/** Undefined if nothing responds in time, as with a plain subscriber. */
async function responseSoon(
  host: PublisherHost,
  sent: Promise<StreamResponse>,
): Promise<StreamResponse | undefined> {
  await untilSent(host, sent);
  return Promise.race([sent.catch(() => ({})), host.world.clock.sleep(RESPONSE_MS).then(() => undefined)]);
}

/** A stream with `no_ack` stores its messages without a response. */
async function unlessNoAck(
  host: PublisherHost,
  stream: string,
  subject: string,
  error: unknown,
): Promise<undefined> {
  if (!hasCode(error, 'TIMEOUT')) throw error;
  const query = encode({ subjects_filter: subject });
  const info = await request(host, `$JS.API.STREAM.INFO.${stream}`, query).catch(() => Promise.reject(error));
  if (!(decode(info.data) as StreamFitness).config?.no_ack) throw error;
}

function request(
  { world, limits }: PublisherHost,
  subject: string,
  data: Uint8Array,
  options?: Pick<RequestOptions, 'headers' | 'accepts'>,
): Promise<Message> {
  return world.bus.request(subject, data, { timeoutMs: limits.attemptTimeoutMs, ...options });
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

function responseIn(data: Uint8Array): StreamResponse {
  return orElse({}, () => decode(data) ?? {});
}

/** A plain subscriber of the subject may respond with anything before the stream does. */
export function isFromStream(data: Uint8Array): boolean {
  const { stream, error } = responseIn(data);
  return typeof stream === 'string' || error?.err_code !== undefined;
}

/**
 * A stream that is full or has no leader answers 503, and gets the message again. So does one in a full account,
 * although that is a 400. A forbidden rollup is a 500.
 */
function refusalIn({ error, stream: storedIn }: StreamResponse, stream: string): Status | undefined {
  if (!error && storedIn === stream) return undefined;
  const text = `stream "${stream}": ${error?.description ?? 'the response is not an acknowledgement'}`;
  const isInvalid = error?.code === 400 && error.err_code !== JS_ERROR.accountResourcesExceeded;
  if (isInvalid || error?.err_code === JS_ERROR.rollupFailed)
    return statusOf(new TroupeError('BAD_REQUEST', text));
  throw new TroupeError('UNAVAILABLE', text);
}

// Publishes one message to a user's stream, also while that stream is busy or elects a leader.
//
// A subject has no responders both when no stream stores it and when its stream has no leader, so JetStream is asked
// which it is. A message is sent again only if it was certainly not stored, or if it has a `Nats-Msg-Id`. It is
// therefore stored at most once, provided that the stream's duplicate window covers the retries. No ID is added: a
// consumer that copies headers would pass it on, and the stream would drop that message as a duplicate.
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { decode } from '../envelope.ts';
import type { JetStream } from '../jetstream.ts';
import type { Bus, Clock, Headers } from '../ports.ts';
import { exponential, retry } from '../retry.ts';
import { ELECTION_MS } from './failover.ts';
import { type ApiError, isBusy, isNoLeaderError, JetStreamError, JS_ERROR } from './jetstream-errors.ts';

const REQUEST_MS = 5_000;
const INFO_MS = 1_000;
const RETRY_DELAY = exponential(50, 1_000);

interface Ports {
  readonly bus: Pick<Bus, 'request' | 'status'>;
  readonly clock: Clock;
  readonly jetStream: Pick<JetStream, 'hasElections' | 'streamOf'>;
}

interface StreamMessage {
  readonly subject: string;
  readonly data: Uint8Array;
  readonly headers?: Headers;
}

interface Stored {
  readonly stream: string;
  readonly sequence: number;
}

interface Ack {
  readonly stream: string;
  readonly seq?: number;
  readonly duplicate?: boolean;
  readonly error?: ApiError;
}

/** Errors: `TIMEOUT` if the message may be stored; `NOT_FOUND`, `UNAVAILABLE` and `CONFLICT` if it is not. */
export function publishToStream(ports: Ports, message: StreamMessage): Promise<Stored> {
  if (ports.jetStream.hasElections) return publishWithRetries(ports, message);
  return whileBusy(ports.clock, () => send(ports, message)).catch((cause) => {
    throw hasNoResponders(cause) ? noStream(message, cause) : cause;
  });
}

/** Repeats a publication while the stream's inbound queue is full. */
function whileBusy<T>(clock: Clock, publish: () => Promise<T>): Promise<T> {
  return retry({ clock, delayMs: RETRY_DELAY, withinMs: ELECTION_MS, retryIf: isBusy }, undefined, publish);
}

async function publishWithRetries(ports: Ports, message: StreamMessage): Promise<Stored> {
  const { bus, clock, jetStream } = ports;
  const hasId = Boolean(message.headers?.['Nats-Msg-Id']);
  const retryIf = (error: unknown) =>
    bus.status !== 'closed' && (hasCode(error, 'UNAVAILABLE') || (hasId && hasCode(error, 'TIMEOUT')));
  let timeout: unknown;
  let mayLookUp = true;
  const attempt = () =>
    send(ports, message).catch(async (cause) => {
      if (hasCode(cause, 'TIMEOUT')) timeout = cause;
      if (!mayLookUp || isBusy(cause) || !retryIf(cause)) throw cause;
      const isStored = await jetStream.streamOf(message.subject).then(Boolean, (error) => {
        mayLookUp = !hasCode(error, 'FORBIDDEN');
      });
      throw isStored === false ? noStream(message, cause) : cause;
    });
  try {
    return await retry({ clock, delayMs: RETRY_DELAY, withinMs: ELECTION_MS, retryIf }, undefined, attempt);
  } catch (cause) {
    // After a timeout, no later error proves that the message was not stored.
    if (timeout || !hasNoResponders(cause)) throw timeout ?? cause;
    if (!mayLookUp && !(await hasLostQuorum(ports)))
      throw noStream(
        message,
        cause,
        ', or its stream has no leader: allow $JS.API.STREAM.NAMES to tell which',
      );
    const text = `${message.subject}: JetStream has had no leader for ${ELECTION_MS / 1_000} s`;
    throw new TroupeError('UNAVAILABLE', `${text}, so the message was not stored`, { cause });
  }
}

async function send({ bus }: Ports, { subject, data, headers }: StreamMessage): Promise<Stored> {
  const reply = await bus.request(subject, data, { headers, timeoutMs: REQUEST_MS });
  const { stream, seq, duplicate, error } = (decode(reply.data) ?? {}) as Ack;
  if (seq && !error) return { stream, sequence: seq };
  // Older servers report this as a duplicate without a sequence.
  if (duplicate || error?.err_code === JS_ERROR.duplicateInProgress)
    throw new TroupeError('TIMEOUT', `${subject}: a message with this ID is still being stored`);
  const text = `${subject}: ${error?.description ?? 'no stream has stored the message'}`;
  const cause = error && new JetStreamError(error);
  if (isBusy(cause)) throw new TroupeError('UNAVAILABLE', text, { cause });
  throw new TroupeError(error && isFromFormerLeader(error) ? 'UNAVAILABLE' : 'CONFLICT', text);
}

/** False if this user may not ask. */
function hasLostQuorum({ bus }: Ports): Promise<boolean> {
  return bus.request('$JS.API.INFO', new Uint8Array(), { timeoutMs: INFO_MS }).then(
    ({ data }) => 'error' in (decode(data) as object),
    (error) => !hasCode(error, 'FORBIDDEN'),
  );
}

/** A refused Raft proposal has no error code. */
function isFromFormerLeader(error: ApiError): boolean {
  return isNoLeaderError(new JetStreamError(error)) || error.description === 'raft: not leader';
}

function hasNoResponders(error: unknown): boolean {
  return hasCode(error, 'UNAVAILABLE') && error.details.noResponders === true;
}

function noStream({ subject }: StreamMessage, cause: unknown, doubt = ''): TroupeError {
  return new TroupeError('NOT_FOUND', `no stream stores the subject ${subject}${doubt}`, { cause });
}

// Interprets JetStream's reply to a write. An error is UNSURE unless the reply proves that the write was not stored.
import { TroupeError } from '../../schemas/errors.ts';
import { storeFull } from '../buckets.ts';
import { decode } from '../envelope.ts';
import { type ApiError, isBusy, JetStreamError, JS_ERROR } from './jetstream-errors.ts';
import type { NoReply } from './reply-mux.ts';

export const RAISE_QUOTA = 'raise the JetStream quota of the NATS account ("max_file" or "max_mem")';

export interface Write {
  readonly key: string;
  readonly stream: string;
  readonly mayBeReplicated: boolean;
}

/** Returns the new revision. Throws {@link JetStreamError} or a TroupeError. */
export function revisionIn(reply: Uint8Array, write: Write): number {
  const { seq, error } = parseAcknowledgement(reply);
  if (error) throw rejection(error, write);
  if (typeof seq === 'number') return seq;
  throw new TroupeError('UNSURE', `${write.key}: the reply to the write is not a JetStream acknowledgement`);
}

/** Converts a {@link NoReply}. Returns any other error unchanged. */
export function unacknowledged(why: unknown, key: string, timeoutMs: number): unknown {
  switch (why as NoReply) {
    case 'noResponders':
      return new TroupeError('UNAVAILABLE', `${key}: JetStream is not responding`);
    case 'timeout':
      return new TroupeError('UNSURE', `${key}: the write was not acknowledged within ${timeoutMs} ms`);
    case 'disconnected':
    case 'closed':
      return new TroupeError('UNSURE', `${key}: the connection was lost before the write was acknowledged`);
    case 'denied':
      return new TroupeError('UNSURE', `${key}: NATS closed the inbox before the write was acknowledged`);
    default:
      return why;
  }
}

interface Acknowledgement {
  readonly seq?: unknown;
  /** The ID and size of an atomic batch. */
  readonly batch?: unknown;
  readonly count?: unknown;
  readonly error?: ApiError;
}

export function parseAcknowledgement(reply: Uint8Array): Acknowledgement {
  try {
    return (decode(reply) as object | undefined) ?? {};
  } catch {
    return {};
  }
}

function rejection(error: ApiError, { key, stream, mayBeReplicated }: Write): Error {
  const cause = new JetStreamError(error);
  const full = (remedy: string) => storeFull(`${cause.message}. Delete objects, or ${remedy}`, cause);
  const code = error.err_code;
  if (code === JS_ERROR.storeFailed && /^maximum (bytes|messages)/.test(cause.message))
    return full(`raise the limit with "nats stream edit ${stream}" (max_bytes or max_msgs)`);
  if (code === JS_ERROR.accountResourcesExceeded) return full(RAISE_QUOTA);
  // Older servers check their own limit again after a write is replicated, when the other replicas may store it.
  if (code === JS_ERROR.serverResourcesExceeded && !mayBeReplicated)
    return full('raise max_file_store and max_memory_store of nats-server');
  if (isBusy(cause)) return new TroupeError('UNAVAILABLE', `${key}: ${cause.message}`, { cause });
  if (error.code >= 400 && error.code < 500) return cause;
  // An I/O error or a change of leader can be reported after the write reached a file or another replica.
  return new TroupeError('UNSURE', `${key}: the outcome of the write is unknown: ${cause.message}`, {
    cause,
  });
}

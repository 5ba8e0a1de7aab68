// Opens the streams of the NATS API: logs, exec, attach, portforward, import and images. A request is retried
// only if it certainly was not delivered, because a command must not run twice.

import { encode } from '../messaging/envelope.ts';
import type { ActorId } from '../messaging/identity.ts';
import type { Headers } from '../messaging/ports.ts';
import { type RetryPolicy, retry } from '../messaging/retry.ts';
import {
  type ByteStream,
  openStream,
  STREAM_CHANNELS,
  type StreamLimits,
  type StreamVerb,
} from '../messaging/stream/index.ts';
import { hasCode, type TroupeError } from '../schemas/errors.ts';
import { clientBackoffMs, type Requester, requestHeaders } from './request.ts';

/** Errors: the error that the cluster returns; `UNAVAILABLE` if no host responds, `TIMEOUT` if the node does not. */
export async function openApiStream(
  requester: Requester,
  verb: StreamVerb,
  id: ActorId,
  body: object,
  signal: AbortSignal,
  limits?: Partial<StreamLimits>,
  ownHeaders?: Headers,
): Promise<ByteStream> {
  const { bus, clock, random, subjects, requestTimeoutMs } = requester;
  const { up, down } = STREAM_CHANNELS[verb];
  const headers = { ...requestHeaders(requester, undefined), ...ownHeaders };
  const endsAt = clock.monotonic() + requestTimeoutMs;
  const policy: RetryPolicy = {
    clock,
    delayMs: (attempt) => clientBackoffMs(attempt, random),
    retryIf: (error, { delayMs }) => hasCode(error, 'UNAVAILABLE') && clock.monotonic() + delayMs < endsAt,
    onRetry: (error) => requester.onRetry(error as TroupeError),
  };
  const open = () =>
    openStream({
      bus,
      clock,
      subject: subjects.api(verb, id),
      data: encode(body),
      headers,
      incoming: down,
      outgoing: up,
      peer: verb === 'images' ? 'the host' : id.plural === 'nodes' ? 'the node' : 'the node of the pod',
      limits,
      signal,
    });
  return retry(policy, signal, open);
}

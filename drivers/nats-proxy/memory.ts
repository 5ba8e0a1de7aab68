// In-memory PodRequests adapter, in which a function plays the pods. A NATS request reaches it with the method `NATS`
// and the subject as its path. `ask` sends such a request.

import {
  podTimeoutError,
  podUnreachableError,
  responseTooLargeError,
} from '../../actors/node/ports/pod-request-errors.ts';
import type { PodRequest, PodRequests, PodResponse } from '../../actors/node/ports/pod-requests.ts';
import { asSimulated } from '../../messaging/bytes.ts';
import type { Clock } from '../../messaging/ports.ts';

type ScriptedResponse = (PodResponse & { readonly takesMs?: number }) | undefined;

/** Returns a pod's response, which is sent after `takesMs`. Undefined refuses the connection. */
export type PodScript = (podRequest: PodRequest) => ScriptedResponse | Promise<ScriptedResponse>;

export function memoryRequests(clock: Clock, script: PodScript): PodRequests {
  const request = async (podRequest: PodRequest): Promise<PodResponse> => {
    const scripted = await script(podRequest);
    if (!scripted) throw podUnreachableError(podRequest, 'ECONNREFUSED');
    const { takesMs = 0, ...response } = scripted;
    if (takesMs > 0) await clock.sleep(Math.min(takesMs, podRequest.timeoutMs));
    if (takesMs >= podRequest.timeoutMs) throw podTimeoutError(podRequest);
    if (response.body.length > podRequest.maxBytes) throw responseTooLargeError(podRequest);
    return { ...response, body: asSimulated(response.body) };
  };
  return {
    request,
    ask: ({ subject, ...podRequest }) => request({ ...podRequest, method: 'NATS', path: subject }),
  };
}

// The real PodRequests adapter. As with probes, each request opens its own connection and closes it after the response.
// `ask` sends a NATS request.
import { type IncomingMessage, request } from 'node:http';
import {
  podTimeoutError,
  podUnreachableError,
  responseTooLargeError,
} from '../../actors/node/ports/pod-request-errors.ts';
import type { PodRequest, PodRequests, PodResponse } from '../../actors/node/ports/pod-requests.ts';
import type { Clock } from '../../messaging/ports.ts';
import { requestOverNats } from './real-nats.ts';

export function realRequests(clock: Clock): PodRequests {
  return {
    request: (podRequest) => requestOverHttp(clock, podRequest),
    ask: (podRequest) => requestOverNats(clock, podRequest),
  };
}

function requestOverHttp(clock: Clock, podRequest: PodRequest): Promise<PodResponse> {
  const { host, port, method, path, headers, body, timeoutMs, maxBytes } = podRequest;
  return new Promise((resolve, reject) => {
    const outgoing = request({
      host,
      port,
      method,
      path,
      headers: { ...headers, 'content-length': String(body.length), connection: 'close' },
      agent: false,
    });
    const finish = (settle: () => void) => {
      timer.cancel();
      outgoing.destroy();
      settle();
    };
    const timer = clock.after(timeoutMs, () => finish(() => reject(podTimeoutError(podRequest))));
    const onError = (error: NodeJS.ErrnoException) => {
      finish(() => reject(podUnreachableError(podRequest, error.code ?? error.message)));
    };
    outgoing.on('error', onError);
    outgoing.on('response', (response) => {
      const chunks: Buffer[] = [];
      let size = 0;
      response.on('error', onError);
      response.on('data', (chunk: Buffer) => {
        size += chunk.length;
        if (size > maxBytes) finish(() => reject(responseTooLargeError(podRequest)));
        else chunks.push(chunk);
      });
      response.on('end', () => finish(() => resolve(toPodResponse(response, Buffer.concat(chunks)))));
    });
    outgoing.end(body);
  });
}

function toPodResponse({ statusCode = 0, headers }: IncomingMessage, body: Buffer): PodResponse {
  const flat = Object.entries(headers).map(([name, value]) => [name, [value].flat().join(', ')]);
  return { status: statusCode, headers: Object.fromEntries(flat) as Record<string, string>, body };
}

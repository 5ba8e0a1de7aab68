// Handles one HTTP request from its headers to the end of its response, or of its upgraded connection. An error becomes
// a Status response if no headers were sent yet, and otherwise aborts the response. No error escapes to the process.

import type { Client } from '../client/index.ts';
import { combineSignals } from '../client/signals.ts';
import { asTroupeError } from '../messaging/envelope.ts';
import type { Clock, Trace } from '../messaging/ports.ts';
import { ABORTED } from '../messaging/shared-abort.ts';
import { hasCode } from '../schemas/errors.ts';
import { auditResponse } from './audit.ts';
import { type GatewayFlowControl, RequestLimiter } from './flow-control.ts';
import type { GatewayLimits } from './limits.ts';
import { type AuthorizedCaller, authorizeRequest } from './permission.ts';
import { GatewayRequest } from './request.ts';
import { lineOf } from './request-line.ts';
import { statusResponse, writeResponse } from './responses.ts';
import type { Routes } from './routes.ts';
import type { IncomingMessage, ServerResponse } from './server.ts';
import { http2StreamOf } from './server-http2.ts';
import type { Upgrade } from './streams/index.ts';

export interface HandlerContext {
  readonly client: Client;
  readonly routes: Routes;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly limits: GatewayLimits;
  readonly flowControl: GatewayFlowControl;
  /** Aborted when the gateway shuts down. */
  readonly shutdown: AbortSignal;
}

/** Never rejects. */
export async function handleHttpRequest(
  request: IncomingMessage,
  response: ServerResponse,
  world: HandlerContext,
  upgrade?: Upgrade,
): Promise<void> {
  const { routes, clock, limits, trace } = world;
  // Most requests never need a signal, and creating and aborting one is costly.
  let combined: ReturnType<typeof combineSignals> | undefined;
  const signal = (): AbortSignal => {
    combined ??= combineSignals(closeSignal(response), world.shutdown);
    return combined.signal;
  };
  response.on('error', () => {});
  request.url = lineOf(request).url;
  const writeContext = {
    response,
    upgrade,
    clock,
    limits,
    acceptEncoding: request.headers['accept-encoding'],
  };
  let caller: AuthorizedCaller | undefined;
  let limiter: RequestLimiter | undefined;
  try {
    caller = await authorizeRequest(world.client, request, upgrade !== undefined);
    const { user, client, flow } = caller;
    if (user) {
      limiter = new RequestLimiter(world.flowControl, user, signal);
      const waiting = limiter.start(request.socket, flow, request);
      if (waiting) await waiting;
    }
    const apiRequest = new GatewayRequest({
      request,
      upgrade,
      user,
      client,
      limiter,
      signal,
      clock,
      bodyBytes: limits.bodyBytes,
    });
    const result = await routes(apiRequest);
    if ('writeRaw' in result) limiter?.openStream();
    limiter?.endWork();
    await writeResponse(result, { ...writeContext, limiter });
  } catch (error) {
    logInternalError(trace, request, error);
    auditResponse(request, statusResponse(error));
    if (response.headersSent || response.destroyed) response.destroy();
    else {
      if (mustClose(request, error, world)) {
        const stream = http2StreamOf(request);
        if (stream) stream.session?.close();
        else response.setHeader('Connection', 'close');
        // The client's retry needs a TLS handshake, which costs more than a request.
        if (hasCode(error, 'TOO_MANY_REQUESTS') && world.flowControl.overload.isOverloaded)
          await clock.sleep(limits.queueMs, signal());
      }
      await writeResponse(statusResponse(error), writeContext).catch(() => response.destroy());
    }
  } finally {
    limiter?.close();
    combined?.release();
    caller?.release?.();
  }
}

/**
 * With HTTP/1.1, the unread part of a request would be parsed as the next request. After a 429 the server reads and
 * discards it, since closing the connection during an upload would hide the response from the client.
 */
function mustClose(
  request: IncomingMessage,
  error: unknown,
  { flowControl, limits }: HandlerContext,
): boolean {
  const isUnread = !request.complete && !http2StreamOf(request);
  if (!hasCode(error, 'TOO_MANY_REQUESTS')) return isUnread;
  if (!flowControl.connections.hasUser(request.socket)) return true;
  return isUnread && !(Number(request.headers['content-length']) <= limits.bodyBytes);
}

function closeSignal(response: ServerResponse): AbortSignal {
  const closed = new AbortController();
  if (response.destroyed) closed.abort();
  else response.once('close', () => closed.abort(ABORTED));
  return closed.signal;
}

function logInternalError(trace: Trace, request: IncomingMessage, error: unknown): void {
  const { code, message } = asTroupeError(error);
  if (code !== 'INTERNAL') return;
  trace.log('error', 'a request to the gateway failed', { path: lineOf(request).path, message });
}

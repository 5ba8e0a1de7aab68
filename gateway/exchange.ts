// Handles one HTTP request from its headers to the end of its response. An error becomes a Status response if no
// headers were sent yet, and otherwise closes the connection. No error escapes to the process.

import type { Client } from '../messaging/client/index.ts';
import { anyOf } from '../messaging/client/signals.ts';
import { asTroupeError } from '../messaging/envelope.ts';
import type { Clock, Trace } from '../messaging/ports.ts';
import { refusalOf, write } from './answers.ts';
import type { GatewayLimits } from './limits.ts';
import { authorizeRequest, type Caller } from './permission.ts';
import { askedBy, partsOf } from './request.ts';
import type { Routes } from './routes.ts';
import type { IncomingMessage, ServerResponse } from './server.ts';

export interface ExchangeWorld {
  readonly client: Client;
  readonly routes: Routes;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly limits: GatewayLimits;
  /** Aborted when the gateway shuts down. */
  readonly ending: AbortSignal;
}

/** Never rejects. */
export async function exchange(
  request: IncomingMessage,
  response: ServerResponse,
  world: ExchangeWorld,
): Promise<void> {
  const { routes, clock, limits, trace } = world;
  // Most requests never need a signal, and creating and aborting one is costly.
  let either: ReturnType<typeof anyOf> | undefined;
  const signal = (): AbortSignal => {
    either ??= anyOf(closeSignal(response), world.ending);
    return either.signal;
  };
  response.on('error', () => {});
  const to = { response, clock, limits, acceptEncoding: request.headers['accept-encoding'] };
  let caller: Caller | undefined;
  try {
    caller = await authorizeRequest(world.client, request);
    const { who, client } = caller;
    const asked = askedBy({ request, who, client, signal, clock, bodyBytes: limits.bodyBytes });
    await write(await routes(asked), to);
  } catch (error) {
    note(trace, request, error);
    if (response.headersSent || response.destroyed) response.destroy();
    else {
      // The unread part of the request would be parsed as the next request.
      if (!request.complete) response.setHeader('Connection', 'close');
      await write(refusalOf(error), to).catch(() => response.destroy());
    }
  } finally {
    either?.release();
    caller?.release?.();
  }
}

function closeSignal(response: ServerResponse): AbortSignal {
  const closed = new AbortController();
  if (response.destroyed) closed.abort();
  else response.once('close', () => closed.abort());
  return closed.signal;
}

function note(trace: Trace, request: IncomingMessage, error: unknown): void {
  const { code, message } = asTroupeError(error);
  if (code !== 'INTERNAL') return;
  trace.log('error', 'a request to the gateway failed', { path: partsOf(request).path, message });
}

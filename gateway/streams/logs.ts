// `…/pods/web/log`: streams a container's log as plain text or over a WebSocket, with backpressure.

import { once } from 'node:events';
import type { WebSocket } from 'ws';
import type { LogOptions } from '../../client/index.ts';
import { booleanParam, integerParam, textParam } from '../query.ts';
import type { ServerResponse } from '../server.ts';
import { keepAlive, webSocketPeer } from './keep-alive.ts';
import { type PodStreamRequest, podKeyOf } from './stream-request.ts';
import type { StreamTransport } from './transport.ts';
import type { Upgrade } from './upgrade.ts';
import { NORMAL_CLOSURE } from './websocket-channels.ts';

/**
 * Resolves when the log ends or the client disconnects. Throws only before the response has started. A later error
 * aborts the response.
 */
export async function serveLogs(request: PodStreamRequest, response: ServerResponse): Promise<void> {
  const options = optionsOf(request.query);
  const { client, signal } = request;
  const onOpen = () => {
    response.writeHead(200, { 'Content-Type': 'text/plain', 'Cache-Control': 'no-store' });
    response.flushHeaders();
  };
  try {
    for await (const bytes of client.logs(podKeyOf(request), { ...options, signal, onOpen })) {
      if (!response.write(bytes)) await once(response, 'drain', { signal }).catch(() => {});
    }
    // A truncated log must not look complete.
    if (signal.aborted) response.destroy();
    else response.end();
  } catch (error) {
    if (!response.headersSent) throw error;
    response.destroy();
  }
}

/** Resolves when the connection has closed. After an error, the caller closes it without a close frame. */
export async function serveWebSocketLogs(
  request: PodStreamRequest,
  upgrade: Upgrade,
  { protocol }: StreamTransport,
): Promise<void> {
  const { client, signal, query } = request;
  let opening: Promise<WebSocket> | undefined;
  const open = () => {
    opening ??= upgrade.toWebSocket(protocol).then((socket) => {
      keepAlive(client.clock, upgrade.socket, webSocketPeer(socket));
      return socket;
    });
    return opening;
  };
  // A failed handshake ends the log, and the last `open` then throws its error.
  const failed = new AbortController();
  const onOpen = () => void open().catch(() => failed.abort());
  const reading = AbortSignal.any([signal, failed.signal]);
  for await (const bytes of client.logs(podKeyOf(request), {
    ...optionsOf(query),
    signal: reading,
    onOpen,
  })) {
    const socket = await open();
    const message = protocol.startsWith('base64.') ? Buffer.from(bytes).toString('base64') : bytes;
    await new Promise((resolve) => socket.send(message, resolve));
  }
  signal.throwIfAborted();
  const socket = await open();
  socket.close(NORMAL_CLOSURE);
  if (socket.readyState !== socket.CLOSED) await once(socket, 'close');
}

function optionsOf(query: URLSearchParams): LogOptions {
  return {
    // Without a container name, the cluster picks the default or returns an error that lists the choices.
    container: query.get('container') ?? '',
    follow: booleanParam(query, 'follow'),
    previous: booleanParam(query, 'previous'),
    timestamps: booleanParam(query, 'timestamps'),
    tailLines: integerParam(query, 'tailLines'),
    sinceSeconds: integerParam(query, 'sinceSeconds'),
    sinceTime: textParam(query, 'sinceTime'),
    limitBytes: integerParam(query, 'limitBytes'),
  };
}

// Serves the upgrade requests: exec, attach, port-forward and logs. The operation starts before the protocol switch, so
// that an error can still be an ordinary HTTP response. Closing the connection ends all that was started for it,
// except for a command that may finish; see command.ts.

import { createWebSocketStream } from 'ws';
import { combineSignals } from '../../client/signals.ts';
import { SpdyConnection, type StreamHandler } from '../../drivers/spdy/connection.ts';
import { mayOutlastClient, relayCommand, requestedStreams, startCommand } from './command.ts';
import { keepAlive, webSocketPeer } from './keep-alive.ts';
import { STREAM_LIMITS } from './limits.ts';
import { serveWebSocketLogs } from './logs.ts';
import { PortForwards, portDialerOf } from './port-forward.ts';
import { SpdyCommandClient } from './spdy-command-client.ts';
import type { PodStreamRequest } from './stream-request.ts';
import { negotiateTransport, type StreamTransport, TUNNELED_SPDY } from './transport.ts';
import type { Upgrade } from './upgrade.ts';
import { hasCloseChannel, WebSocketCommandClient } from './websocket-command-client.ts';
import { forwardPorts, requestedPorts } from './websocket-ports.ts';

/** Resolves when the stream has ended. Throws only before the protocol switch. A later error closes the connection. */
export async function serveUpgrade(streamRequest: PodStreamRequest, upgrade: Upgrade): Promise<void> {
  try {
    const transport = negotiateTransport(upgrade.request, streamRequest.verb);
    const serve = { portforward: servePorts, log: serveWebSocketLogs }[streamRequest.verb] ?? serveCommand;
    await serve(streamRequest, upgrade, transport);
  } catch (error) {
    if (upgrade.isPending) throw error;
    upgrade.socket.destroy();
  }
}

async function serveCommand(
  streamRequest: PodStreamRequest,
  upgrade: Upgrade,
  transport: StreamTransport,
): Promise<void> {
  const requested = requestedStreams(streamRequest.query);
  const { clock } = streamRequest.client;
  const { socket, shutdown } = upgrade;
  if (socket.destroyed) return;
  // A client that leaves abandons the start. After the start, `relayCommand` decides what a close means.
  const abandoned = new AbortController();
  const abandon = () => abandoned.abort();
  socket.once('close', abandon);
  const { signal, release } = combineSignals(abandoned.signal, shutdown);
  using _listeners = { [Symbol.dispose]: release };
  await using remote = await startCommand(streamRequest, requested, signal);
  socket.off('close', abandon);
  if (socket.destroyed) return;
  const stallMs = mayOutlastClient(requested) ? STREAM_LIMITS.silenceMs : 0;
  if (transport.type === 'websocket') {
    const webSocket = await upgrade.toWebSocket(transport.protocol);
    const endsInputByLeaving = mayOutlastClient(requested) && !hasCloseChannel(transport.protocol);
    keepAlive(clock, socket, webSocketPeer(webSocket), endsInputByLeaving ? STREAM_LIMITS.finishMs : stallMs);
    const caller = new WebSocketCommandClient(webSocket, transport.protocol, clock, endsInputByLeaving);
    await relayCommand(remote, caller, requested, shutdown, clock);
  } else {
    upgrade.toSpdy(transport.protocol);
    const caller = new SpdyCommandClient(upgrade, requested, clock);
    keepAlive(clock, socket, caller.connection, stallMs);
    if (await caller.opened()) await relayCommand(remote, caller, requested, shutdown, clock);
  }
}

async function servePorts(
  streamRequest: PodStreamRequest,
  upgrade: Upgrade,
  transport: StreamTransport,
): Promise<void> {
  const dial = await portDialerOf(streamRequest);
  if (transport.type === 'websocket' && transport.protocol !== TUNNELED_SPDY) {
    const requested = requestedPorts(streamRequest.query);
    const webSocket = await upgrade.toWebSocket(transport.protocol);
    keepAlive(streamRequest.client.clock, upgrade.socket, webSocketPeer(webSocket));
    return forwardPorts(streamRequest, dial, requested, webSocket, transport.protocol);
  }
  const ports = new PortForwards(dial);
  const connection = await openSpdy(streamRequest, upgrade, transport, (stream, headers) =>
    ports.accept(stream, headers),
  );
  const close = () => connection.close();
  streamRequest.signal.addEventListener('abort', close);
  if (streamRequest.signal.aborted) close();
  await connection.closed;
}

/** Opens a SPDY connection, either directly or tunneled through a WebSocket as a byte stream. */
async function openSpdy(
  { client: { clock } }: PodStreamRequest,
  upgrade: Upgrade,
  transport: StreamTransport,
  onStream: StreamHandler,
): Promise<SpdyConnection> {
  const { socket, head } = upgrade;
  if (transport.type === 'spdy') {
    upgrade.toSpdy(transport.protocol);
    const connection = new SpdyConnection(socket, head, onStream);
    keepAlive(clock, socket, connection);
    return connection;
  }
  const webSocket = await upgrade.toWebSocket(transport.protocol);
  keepAlive(clock, socket, webSocketPeer(webSocket));
  const tunnel = createWebSocketStream(webSocket);
  // The tunnel does not notice a closed socket while it is not being read.
  socket.once('close', () => tunnel.destroy());
  return new SpdyConnection(tunnel, Buffer.alloc(0), onStream);
}

// Serves the upgrade requests: exec, attach and port-forward. The operation starts before the protocol switch, so that
// an error can still be an ordinary HTTP response. Closing the connection ends everything that was started for it.
import { createWebSocketStream } from 'ws';
import { anyOf } from '../../messaging/client/signals.ts';
import { SpdyConnection, type TakeStream } from '../../messaging/spdy/connection.ts';
import type { IncomingMessage, TLSSocket } from '../server.ts';
import { keepAlive } from './alive.ts';
import { podOf, type StreamAsked } from './asked.ts';
import { joinCommand, startCommand, wantedOf } from './command.ts';
import { PortForwards } from './port-forward.ts';
import { SpdyCaller } from './spdy-caller.ts';
import { Upgrade } from './upgrade.ts';
import { type Way, wayOf } from './ways.ts';
import { WebSocketCaller } from './websocket-caller.ts';

/** Resolves when the connection has closed. Never throws. */
export async function serveUpgrade(
  asked: StreamAsked,
  request: IncomingMessage,
  socket: TLSSocket,
  head: Buffer,
): Promise<void> {
  const left = new AbortController();
  socket.once('close', () => left.abort());
  if (socket.destroyed) left.abort();
  const either = anyOf(left.signal, asked.signal);
  const upgrade = new Upgrade(request, socket, head);
  try {
    const way = wayOf(request, asked.verb);
    const serve = asked.verb === 'portforward' ? servePorts : serveCommand;
    await serve({ ...asked, signal: either.signal }, upgrade, way);
  } catch (error) {
    upgrade.fail(error);
  } finally {
    either.release();
  }
}

async function serveCommand(asked: StreamAsked, upgrade: Upgrade, way: Way): Promise<void> {
  const wanted = wantedOf(asked.query);
  const { clock } = asked.client;
  await using remote = await startCommand(asked, wanted, asked.signal);
  if (way.carrier === 'websocket') {
    const webSocket = await upgrade.toWebSocket(way.protocol);
    keepAlive(clock, upgrade.socket, () => webSocket.ping());
    await joinCommand(remote, new WebSocketCaller(webSocket), wanted, asked.signal);
  } else {
    upgrade.toSpdy(way.protocol);
    const caller = new SpdyCaller(upgrade, wanted, clock);
    keepAlive(clock, upgrade.socket, () => caller.connection.ping());
    if (await caller.opened()) await joinCommand(remote, caller, wanted, asked.signal);
  }
}

async function servePorts(asked: StreamAsked, upgrade: Upgrade, way: Way): Promise<void> {
  await asked.client.get('pods', podOf(asked));
  const ports = new PortForwards(asked);
  const connection = await spdyOf(asked, upgrade, way, (stream, headers) => ports.take(stream, headers));
  const close = () => connection.close();
  asked.signal.addEventListener('abort', close);
  if (asked.signal.aborted) close();
  await connection.closed;
}

/** Opens a SPDY connection, either directly or tunneled through a WebSocket as a byte stream. */
async function spdyOf(
  { client: { clock } }: StreamAsked,
  upgrade: Upgrade,
  way: Way,
  take: TakeStream,
): Promise<SpdyConnection> {
  const { socket, head } = upgrade;
  if (way.carrier === 'spdy') {
    upgrade.toSpdy(way.protocol);
    const connection = new SpdyConnection(socket, head, take);
    keepAlive(clock, socket, () => connection.ping());
    return connection;
  }
  const webSocket = await upgrade.toWebSocket(way.protocol);
  keepAlive(clock, socket, () => webSocket.ping());
  const tunnel = createWebSocketStream(webSocket);
  // The tunnel does not notice a closed socket while it is not being read.
  socket.once('close', () => tunnel.destroy());
  return new SpdyConnection(tunnel, Buffer.alloc(0), take);
}

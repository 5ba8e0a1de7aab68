// `…/pods/web/portforward?ports=80,443` over a plain WebSocket, as the JavaScript and Python clients request it. The
// WebSocket carries one connection to each port: the port at index n has the channel 2n for data and 2n + 1 for errors.
// The first message on each channel is the port, in two bytes with the low one first.
import type { WebSocket } from 'ws';
import { Backlog, ChunkQueue } from '../../drivers/spdy/chunk-queue.ts';
import { asTroupeError } from '../../messaging/envelope.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { STREAM_LIMITS } from './limits.ts';
import { type PortDialer, portOf, relayPort } from './port-forward.ts';
import type { PodStreamRequest } from './stream-request.ts';
import { WebSocketChannels } from './websocket-channels.ts';

/** Errors: `BAD_REQUEST`. */
export function requestedPorts(query: URLSearchParams): number[] {
  const texts = query.getAll('ports').flatMap((list) => list.split(','));
  if (texts.length === 0 || texts.length > STREAM_LIMITS.webSocketPorts)
    throw new TroupeError(
      'BAD_REQUEST',
      `the query parameter "ports" must have 1 to ${STREAM_LIMITS.webSocketPorts} ports`,
    );
  return texts.map((text) => {
    const port = portOf(text);
    if (port === undefined)
      throw new TroupeError('BAD_REQUEST', `unable to parse ${JSON.stringify(text)} as a port`);
    return port;
  });
}

/** Closes the WebSocket when all connections have ended. */
export async function forwardPorts(
  request: PodStreamRequest,
  dial: PortDialer,
  ports: readonly number[],
  socket: WebSocket,
  protocol: string,
): Promise<void> {
  const backlog = new Backlog(socket);
  const inputs = ports.map(() => new ChunkQueue(backlog));
  const channels = new WebSocketChannels(socket, protocol, (channel, bytes) =>
    inputs[channel / 2]?.add(bytes),
  );
  const forward = async (port: number, index: number) => {
    const [input, data, errors] = [inputs[index]!, 2 * index, 2 * index + 1];
    for (const channel of [data, errors]) void channels.send(channel, Buffer.of(port & 0xff, port >> 8));
    try {
      await relayPort(dial(port), {
        input,
        write: (bytes) => channels.send(data, bytes),
        signal: request.signal,
      });
    } catch (cause) {
      await channels.send(errors, Buffer.from(asTroupeError(cause).message));
    }
    // Unread input must block neither the other ports nor the client's close frame.
    input.discard();
  };
  await Promise.all(ports.map(forward));
  await channels.close();
}

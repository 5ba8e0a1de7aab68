// Serves DNS over TCP. Queries can be pipelined, and responses are sent as they complete. Limits apply to the number of
// connections and to each connection's queries in flight, unread bytes and idle time.
import { createServer, type Socket } from 'node:net';
import { FrameDecoder, frameMessage } from './real-framing.ts';
import type { ListenOptions } from './real-udp.ts';

export async function listenTcp(options: ListenOptions): Promise<{ port: number; close(): Promise<void> }> {
  const { endpoint: place, limits, onEnd } = options;
  const sockets = new Set<Socket>();
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    sockets.add(socket);
    socket.on('close', () => sockets.delete(socket));
    serve(socket, options);
  });
  server.maxConnections = limits.connections;
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen({ host: place.address, port: place.port, exclusive: true }, () => {
      server.off('error', reject);
      resolve();
    });
  });
  server.on('error', ({ message }) => onEnd(message));
  const { port } = server.address() as { port: number };
  return {
    port,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        for (const socket of sockets) socket.destroy();
      }),
  };
}

function serve(socket: Socket, { responder: answer, limits }: ListenOptions): void {
  const decoder = new FrameDecoder();
  const waiting: Uint8Array[] = [];
  let inFlight = 0;
  let isTerminating = false;
  const pump = () => {
    while (inFlight < limits.queriesPerConnection && waiting.length > 0) {
      inFlight += 1;
      void answer(waiting.shift()!, 'tcp').then(done);
    }
    if (waiting.length > 0) socket.pause();
    else if (socket.isPaused()) socket.resume();
    if (isTerminating && inFlight === 0) socket.end();
  };
  const done = (message: Uint8Array | undefined) => {
    inFlight -= 1;
    if (message && !socket.destroyed) socket.write(frameMessage(message));
    if (socket.writableLength > limits.unreadBytes) socket.destroy();
    if (!socket.destroyed) pump();
  };
  socket.setTimeout(limits.idleMs, () => socket.destroy());
  // Close a broken connection silently. The client sees the failure.
  socket.on('error', () => socket.destroy());
  socket.on('data', (chunk) => {
    waiting.push(...decoder.push(chunk));
    pump();
  });
  socket.on('end', () => {
    isTerminating = true;
    pump();
  });
}

// Detects dead clients. A computer that loses power or its network does not close its connections.
import type { Clock } from '../../messaging/ports.ts';
import type { TLSSocket } from '../server.ts';
import { STREAM_LIMITS } from './limits.ts';

/**
 * Pings the client every few seconds, and destroys the socket if the client stays silent. A paused socket receives
 * nothing, so in that case a dead client is detected when writing the ping fails.
 */
export function keepAlive(clock: Clock, socket: TLSSocket, ping: () => void): void {
  let lastBytesRead = socket.bytesRead;
  let lastReadAt = clock.monotonic();
  const tick = () => {
    if (socket.destroyed) return;
    const now = clock.monotonic();
    if (socket.bytesRead !== lastBytesRead || socket.isPaused()) {
      lastBytesRead = socket.bytesRead;
      lastReadAt = now;
    }
    if (now - lastReadAt >= STREAM_LIMITS.silenceMs) {
      socket.destroy();
      return;
    }
    ping();
    timer = clock.after(STREAM_LIMITS.pingMs, tick);
  };
  let timer = clock.after(STREAM_LIMITS.pingMs, tick);
  socket.once('close', () => timer.cancel());
}

// Detects dead clients. A machine that loses power or its network does not close its connections.
import type { Clock } from '../../messaging/ports.ts';
import type { TLSSocket } from '../server.ts';
import { STREAM_LIMITS } from './limits.ts';

/**
 * Pings the client every few seconds, and destroys the socket if the client stays silent. A paused socket receives
 * nothing, so in that case a dead client is detected when writing the ping fails.
 */
export function keepAlive(clock: Clock, socket: TLSSocket, ping: () => void): void {
  let heardBytes = socket.bytesRead;
  let heardAt = clock.monotonic();
  const beat = () => {
    if (socket.destroyed) return;
    const now = clock.monotonic();
    if (socket.bytesRead !== heardBytes || socket.isPaused()) {
      heardBytes = socket.bytesRead;
      heardAt = now;
    }
    if (now - heardAt >= STREAM_LIMITS.silenceMs) {
      socket.destroy();
      return;
    }
    ping();
    timer = clock.after(STREAM_LIMITS.pingMs, beat);
  };
  let timer = clock.after(STREAM_LIMITS.pingMs, beat);
  socket.once('close', () => timer.cancel());
}

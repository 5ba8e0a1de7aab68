// Ends a pod's connection, and tells its client why.
import type { Socket } from 'node:net';
import { lineOf } from '../../../messaging/nats/frames.ts';

/** How long one side may take to read what was sent to it, after the other has closed. */
const LINGER_MS = 5_000;
/** Stands in until a server has greeted. A client that reconnects checks its calls against these meanwhile. */
const ANY_SERVER = lineOf('INFO', {
  server_id: 'proxy',
  version: '2.12.0',
  proto: 1,
  headers: true,
  max_payload: 2 ** 26,
  nonce: 'refused',
});

/** Refuses a new connection as a full server does. Clients show an error only if it follows a greeting. */
export function refuse(socket: Socket, reason: string, greeting: Buffer = ANY_SERVER): void {
  socket.write(Buffer.concat([greeting, Buffer.from(errorLine(reason))]));
  close(socket);
}

export function close(socket: Socket): void {
  if (!socket.writable) return;
  socket.end(() => socket.destroy());
  // The stream of a WebSocket has no such method.
  socket.setTimeout?.(LINGER_MS, () => socket.destroy());
}

/** Each character is one byte. */
export const errorLine = (text: string): string => `-ERR '${text.replace(/[\r\n]/g, ' ')}'\r\n`;

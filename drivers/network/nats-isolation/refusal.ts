// Ends a pod's connection, and tells its client why.
import type { Socket } from 'node:net';
import { lineOf } from '../../../messaging/nats/frames.ts';
import { MAX_LINE_BYTES } from '../../../messaging/nats/scanner.ts';

export const MAX_REFUSED = 256;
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

/** The refused connections that are still open. The oldest is first. */
const refused = new Set<Socket>();

/**
 * Refuses a new connection as a full server does. A client shows the error only if it follows a greeting, and if the
 * client could write its CONNECT. So the connection stays open for reading until the client closes it.
 */
export function refuse(socket: Socket, reason: string, greeting: Buffer = ANY_SERVER): void {
  if (!socket.writable) return;
  socket.end(Buffer.concat([greeting, Buffer.from(errorLine(reason))]));
  socket.setTimeout?.(LINGER_MS, () => socket.destroy());
  socket.on('data', () => socket.bytesRead > MAX_LINE_BYTES && socket.destroy());
  socket.on('close', () => refused.delete(socket));
  if (refused.add(socket).size <= MAX_REFUSED) return;
  const [oldest] = refused;
  refused.delete(oldest!.destroy());
}

export function close(socket: Socket): void {
  if (!socket.writable) return;
  socket.end(() => socket.destroy());
  // The stream of a WebSocket has no such method.
  socket.setTimeout?.(LINGER_MS, () => socket.destroy());
}

/** Each character is one byte. */
export const errorLine = (text: string): string => `-ERR '${text.replace(/[\r\n]/g, ' ')}'\r\n`;

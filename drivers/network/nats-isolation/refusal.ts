// Ends a pod's connection, and tells its client why.
import type { Socket } from 'node:net';

/** How long one side may take to read what was sent to it, after the other has closed. */
const LINGER_MS = 5_000;

/** Gets the address of a refused client. Most clients do not show the error, so the pod gets an Event. */
export type OnRefusal = (source: string, reason: string) => void;

/** Sends no greeting first, since nats.js would then wait 20 s before its next attempt. */
export function refuse(socket: Socket, reason: string, onRefusal: OnRefusal): void {
  if (!socket.writable) return;
  onRefusal(socket.remoteAddress ?? '', reason);
  socket.write(errorLine(reason));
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

// Finds out whether this computer reaches that of a NATS server, whether or not the server runs.
import { connect } from 'node:net';
import type { ServerState } from '../../actors/node/ports/announced-addresses.ts';

const TIMEOUT_MS = 700;
const DEFAULT_PORTS: Readonly<Record<string, number>> = { 'ws:': 80, 'wss:': 443 };
const NATS_PORT = 4222;

/** `server` is a URL, or a host and port. The probe sends nothing; a running server sends its INFO first. */
export function probeServer(server: string): Promise<ServerState> {
  const text = server.includes('://') ? server : `nats://${server}`;
  if (!URL.canParse(text)) return Promise.resolve('unreachable');
  const url = new URL(text);
  const host = url.hostname.replace(/^\[|\]$/g, '');
  const port = Number(url.port) || (DEFAULT_PORTS[url.protocol] ?? NATS_PORT);
  return new Promise((resolve) => {
    let state: ServerState = 'unreachable';
    const socket = connect({ host, port, timeout: TIMEOUT_MS });
    socket.once('connect', () => {
      state = 'silent';
    });
    socket.once('data', () => {
      state = 'running';
      socket.destroy();
    });
    socket.on('error', ({ code }: NodeJS.ErrnoException) => {
      if (code === 'ECONNREFUSED') state = 'silent';
    });
    socket.once('timeout', () => socket.destroy());
    socket.once('close', () => resolve(state));
  });
}

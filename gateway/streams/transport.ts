// Negotiates the transport and subprotocol of a stream. kubectl 1.30 and later requests a WebSocket by default, and
// older versions request SPDY.
import { TroupeError } from '../../schemas/errors.ts';
import type { IncomingMessage } from '../server.ts';

export interface StreamTransport {
  readonly type: 'websocket' | 'spdy';
  /** The subprotocol name, as the client offered it and as the response repeats it. */
  readonly protocol: string;
}

interface Subprotocols {
  /** Each list is in order of preference. The empty name serves a client that offers none. */
  readonly websocket: readonly string[];
  readonly spdy: readonly string[];
}

/** Port forwarding with SPDY inside a WebSocket. */
export const TUNNELED_SPDY = 'SPDY/3.1+portforward.k8s.io';

const COMMAND: Subprotocols = {
  websocket: [
    'v5.channel.k8s.io',
    'v4.channel.k8s.io',
    'v4.base64.channel.k8s.io',
    'channel.k8s.io',
    'base64.channel.k8s.io',
    '',
  ],
  spdy: ['v4.channel.k8s.io'],
};

const SUBPROTOCOLS: Readonly<Record<string, Subprotocols>> = {
  exec: COMMAND,
  attach: COMMAND,
  log: { websocket: ['binary.k8s.io', 'base64.binary.k8s.io', ''], spdy: [] },
  portforward: {
    websocket: [TUNNELED_SPDY, 'v4.channel.k8s.io', 'v4.base64.channel.k8s.io', ''],
    spdy: ['portforward.k8s.io'],
  },
};

/** Errors: `BAD_REQUEST` if no offered protocol is supported. */
export function negotiateTransport(request: IncomingMessage, verb: string): StreamTransport {
  const isSpdy = request.headers.upgrade?.toLowerCase() === 'spdy/3.1';
  const type = isWebSocket(request) ? 'websocket' : isSpdy ? 'spdy' : undefined;
  const supported = SUBPROTOCOLS[verb];
  if (!type || !supported) throw new TroupeError('BAD_REQUEST', 'Upgrade request required');
  const offered = subprotocolsOf(request, isSpdy ? 'x-stream-protocol-version' : undefined);
  const protocol = supported[type].find((name) => (name ? offered.includes(name) : offered.length === 0));
  if (protocol !== undefined) return { type, protocol };
  const [theirs, ours] = [offered, supported[type]].map((names) => `[${names.join(' ').trim()}]`);
  throw new TroupeError('BAD_REQUEST', `unable to upgrade: the client offers ${theirs}, the server ${ours}`);
}

export function isWebSocket({ headers }: IncomingMessage): boolean {
  return headers.upgrade?.toLowerCase() === 'websocket';
}

/** The subprotocols that the client offers. */
export function subprotocolsOf({ headers }: IncomingMessage, header = 'sec-websocket-protocol'): string[] {
  return String(headers[header] ?? '')
    .split(',')
    .map((name) => name.trim())
    .filter((name) => name !== '');
}

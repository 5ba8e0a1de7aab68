// Opens a connection to a NATS server, up to the point at which a client sends its CONNECT.
import { on, once } from 'node:events';
import { connect, isIP, type Socket } from 'node:net';
import { checkServerIdentity, connect as connectTls } from 'node:tls';
import { FrameReader, optionsOf } from '../../../messaging/nats/frames.ts';
import { dialWebSocket, isWebSocketUrl } from '../../../messaging/nats/websocket.ts';
import type { PodCredential } from '../../../schemas/protocols/nats-identity.ts';

const NATS_PORT = 4_222;

export type Servers = Pick<PodCredential, 'servers' | 'ca' | 'tlsFirst'>;

export interface Upstream {
  readonly url: string;
  readonly socket: Socket;
  readonly info: Record<string, unknown>;
}

/** Rejects with the signal's reason as soon as that is aborted. */
export async function dialServer(
  text: string,
  { ca, tlsFirst }: Servers,
  signal: AbortSignal,
): Promise<Upstream> {
  const url = new URL(text.includes('://') ? text : `nats://${text}`);
  const host = url.hostname.replace(/^\[|\]$/g, '');
  let current: Socket | undefined;
  const use = (socket: Socket) => (current = socket.on('error', () => {}));
  const secure = async (socket: Socket) => {
    // The node's own client verifies `localhost` for an IP address, so either name is accepted.
    const check: typeof checkServerIdentity = (_, certificate) =>
      checkServerIdentity(host, certificate) &&
      checkServerIdentity(isIP(host) ? 'localhost' : host, certificate);
    const secured = use(
      connectTls({ socket, ca, servername: isIP(host) ? '' : host, checkServerIdentity: check }),
    );
    await once(secured, 'secureConnect', { signal });
    return secured;
  };
  const open = async (): Promise<Upstream> => {
    if (isWebSocketUrl(text)) {
      const socket = await dialWebSocket(text, { ca }, (stream) => use(stream) && !signal.aborted);
      return { url: text, socket, info: await readInfo(socket, signal) };
    }
    const plain = use(connect({ host, port: Number(url.port) || NATS_PORT, noDelay: true }));
    const socket = tlsFirst ? await secure(plain) : plain;
    const info = await readInfo(socket, signal);
    const needsTls = !tlsFirst && (info.tls_required || info.tls_available || ca || url.protocol === 'tls:');
    return { url: text, socket: needsTls ? await secure(socket) : socket, info };
  };
  try {
    return await Promise.race([open(), once(signal, 'abort').then(() => Promise.reject(signal.reason))]);
  } catch (error) {
    current?.destroy();
    throw signal.aborted ? signal.reason : error;
  }
}

async function readInfo(socket: Socket, signal: AbortSignal): Promise<Upstream['info']> {
  const reader = new FrameReader();
  for await (const [chunk] of on(socket, 'data', { signal, close: ['close'] }))
    for (const frame of reader.read(chunk)) return optionsOf(frame.bytes);
  throw new Error('the server closed the connection');
}

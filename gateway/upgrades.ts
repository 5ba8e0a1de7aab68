// A request that wants to leave HTTP, for a stream into a pod: who asks is known and may, as with any other.
import type { Client } from '../messaging/client/index.ts';
import { unserved } from './objects/target.ts';
import { authorizeRequest } from './permission.ts';
import { partsOf } from './request.ts';
import type { Duplex, IncomingMessage, TLSSocket } from './server.ts';
import { refuseUpgrade, serveUpgrade } from './streams/index.ts';

const PATH = /^\/api\/v1\/namespaces\/([^/%]+)\/pods\/([^/%]+)\/(exec|attach|portforward)$/;

/** `signal` ends the stream. Never rejects. */
export async function upgrade(
  { client: shared, signal }: { readonly client: Client; readonly signal: AbortSignal },
  request: IncomingMessage,
  connection: Duplex,
  head: Buffer,
): Promise<void> {
  const socket = connection as TLSSocket;
  try {
    const { path, query } = partsOf(request);
    const { client, release = () => {} } = await authorizeRequest(shared, request);
    if (socket.destroyed) return release();
    socket.once('close', release);
    const [, namespace, name, verb] = PATH.exec(path) ?? [];
    if (!namespace || !name || !verb) throw unserved();
    await serveUpgrade({ client, namespace, name, verb, query, signal }, request, socket, head);
  } catch (error) {
    refuseUpgrade(socket, error);
  }
}

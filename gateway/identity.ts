// Reads the credentials of a request: a client certificate issued by the cluster's CA, or else a bearer token.
import type { AccessCheck } from '../messaging/access.ts';
import { AUTHENTICATED, type UserInfo } from '../schemas/access/user.ts';
import { TroupeError } from '../schemas/errors.ts';
import type { IncomingMessage, TLSSocket } from './server.ts';

/** Parsing a certificate is expensive, so it is done once per connection. */
const users = new WeakMap<TLSSocket, UserInfo | undefined>();

/** Does not verify a token. Errors: `UNAUTHORIZED` if there are no credentials. */
export function credentialsOf(request: IncomingMessage): Pick<AccessCheck, 'user' | 'token'> {
  const socket = request.socket as TLSSocket;
  // The server updates `authorized` before each request; see server-clients.ts.
  if (socket.authorized && !users.has(socket)) users.set(socket, certifiedUser(socket));
  const user = socket.authorized && users.get(socket);
  if (user) return { user };
  const token = /^bearer +(\S+)$/i.exec(request.headers.authorization ?? '')?.[1];
  if (token) return { token };
  throw new TroupeError('UNAUTHORIZED', 'Unauthorized');
}

function certifiedUser(socket: TLSSocket): UserInfo | undefined {
  const { CN: username, O: groups = [] } = (socket.getPeerCertificate()?.subject ?? {}) as {
    CN?: string | string[];
    O?: string | string[];
  };
  if (typeof username !== 'string' || username === '') return undefined;
  return { username, groups: [...[groups].flat(), AUTHENTICATED] };
}

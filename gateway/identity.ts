// Reads the credentials of a request: a client certificate issued by the cluster's CA, or else a bearer token.
import { isUtf8 } from 'node:buffer';
import type { AccessCheck } from '../messaging/access.ts';
import { AUTHENTICATED, type UserInfo } from '../schemas/access/user.ts';
import { TroupeError } from '../schemas/errors.ts';
import { PROXY_PATH } from './proxy/subresource.ts';
import type { IncomingMessage, TLSSocket } from './server.ts';
import { peerOf } from './server-clients.ts';
import { isWebSocket, subprotocolsOf } from './streams/transport.ts';

/** A page cannot set the headers of a WebSocket, so it sends its token as a subprotocol. */
const TOKEN_PROTOCOL = 'base64url.bearer.authorization.k8s.io.';

const users = new WeakMap<TLSSocket, UserInfo | undefined>();

/**
 * Does not verify a token. Errors: `UNAUTHORIZED` if there are no credentials, `FORBIDDEN` for a cross-origin upgrade
 * that has only a certificate.
 */
export function credentialsOf(
  request: IncomingMessage,
  isUpgrade: boolean,
): Pick<AccessCheck, 'user' | 'token'> {
  const socket = request.socket as TLSSocket;
  const encodedTokens = takeTokenProtocols(request);
  // The server updates `authorized` before each request; see server-clients.ts.
  if (socket.authorized && !users.has(socket)) users.set(socket, certifiedUser(socket));
  const user = socket.authorized && users.get(socket);
  if (user && (!isUpgrade || mayUseCertificate(request))) return { user };
  const token =
    /^bearer +(\S+)$/i.exec(request.headers.authorization ?? '')?.[1] ??
    (isUpgrade && isWebSocket(request) && decodeToken(encodedTokens, subprotocolsOf(request)));
  if (token) return { token };
  if (!user) throw new TroupeError('UNAUTHORIZED', 'Unauthorized');
  throw new TroupeError(
    'FORBIDDEN',
    'cross-origin stream requests are not allowed with a client certificate: use a bearer token',
  );
}

/** Removes the tokens from the request, so that no response repeats them and no proxy forwards them. */
function takeTokenProtocols(request: IncomingMessage): string[] {
  if (!request.headers['sec-websocket-protocol']?.includes(TOKEN_PROTOCOL)) return [];
  const offered = subprotocolsOf(request);
  const others = offered.filter((name) => !name.includes(TOKEN_PROTOCOL));
  if (others.length > 0) request.headers['sec-websocket-protocol'] = others.join(', ');
  else delete request.headers['sec-websocket-protocol'];
  return offered
    .filter((name) => name.startsWith(TOKEN_PROTOCOL))
    .map((name) => name.slice(TOKEN_PROTOCOL.length));
}

/** Errors: `UNAUTHORIZED`. */
function decodeToken(
  [encoded, ...more]: readonly string[],
  otherProtocols: readonly string[],
): string | undefined {
  const invalid = (reason: string) => new TroupeError('UNAUTHORIZED', `Unauthorized: ${reason}`);
  if (more.length > 0) throw invalid('several subprotocols have a bearer token');
  if (!encoded) return undefined;
  const bytes = Buffer.from(encoded, 'base64url');
  if (!/^[\w-]+$/.test(encoded) || encoded.length % 4 === 1 || !isUtf8(bytes))
    throw invalid('the bearer token in a subprotocol must be UTF-8 in base64url, without padding');
  // A browser fails a handshake whose response selects none of its subprotocols.
  if (otherProtocols.length === 0)
    throw invalid('a bearer token in a subprotocol needs a second subprotocol');
  return bytes.toString();
}

/**
 * A browser lets any page open a WebSocket, and presents the user's client certificate for it. If that counted, any
 * website could watch Secrets and run commands in pods.
 */
function mayUseCertificate({ headers, url = '' }: IncomingMessage): boolean {
  const { origin, host = '' } = headers;
  // The backend of a proxy receives the Origin and decides. Behind `kubectl proxy`, its own pages have a foreign one.
  if (origin === undefined || PROXY_PATH.test(url.split('?', 1)[0]!)) return true;
  const withoutDefaultPort = (text: string) => text.replace(/:443$/, '');
  if (URL.canParse(origin) && withoutDefaultPort(new URL(origin).host) === withoutDefaultPort(host))
    return true;
  // Go's WebSocket clients send this placeholder. A page cannot change the browser's User-Agent.
  return origin === 'http://localhost' && !headers['user-agent']?.startsWith('Mozilla/');
}

function certifiedUser(socket: TLSSocket): UserInfo | undefined {
  const { CN: username, O: groups = [] } = (peerOf(socket).subject ?? {}) as {
    CN?: string | string[];
    O?: string | string[];
  };
  if (typeof username !== 'string' || username === '') return undefined;
  return { username, groups: [...[groups].flat(), AUTHENTICATED] };
}

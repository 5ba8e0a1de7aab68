// Each sort of credential stops working when it expires or is revoked, also on a connection that is already open.
import { once } from 'node:events';
import { request } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { text } from 'node:stream/consumers';
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls';
import { newClientCertificate } from '../../../daemon/nats-server/certificate.ts';
import { UserCredentials } from '../../../daemon/signing/user-credentials.ts';
import { type Cluster, startCluster } from '../../../library/cluster.ts';
import { gatewayOf, type SpecGateway } from '../../support/gateway.ts';
import { grantOf, rule } from '../../support/rbac.ts';

const DEFAULT = '/api/v1/namespaces/default';
const SECRETS = `${DEFAULT}/secrets`;
const LIFETIME_MS = 600_000;

interface Login {
  readonly tls?: ConnectionOptions;
  readonly token?: string;
  revoke(): unknown;
}

let cluster: Cluster;
let api: SpecGateway;
const sockets: TLSSocket[] = [];
beforeAll(async () => {
  cluster = await startCluster({ nodes: 0 });
  for (const user of ['ann', 'system:serviceaccount:default:robot'])
    await cluster.apply(grantOf(user, [rule('*', 'secrets')]));
});
beforeEach(async () => {
  api = await gatewayOf(cluster);
});
afterEach(async () => {
  jest.restoreAllMocks();
  for (const socket of sockets.splice(0)) socket.destroy();
  await api.stop();
});
afterAll(() => cluster.close());

/** Also passes the minute of leeway that a ServiceAccount token has. */
function expire(): void {
  const later = Date.now() + LIFETIME_MS + 61_000;
  jest.spyOn(Date, 'now').mockReturnValue(later);
  jest.spyOn(cluster.hosts[0]!.kernel.world.clock, 'now').mockReturnValue(later);
}

async function certificate(name: string, ...groups: string[]): Promise<Login> {
  const issued = await newClientCertificate(api.authority, { name, groups }, Date.now(), LIFETIME_MS);
  return { tls: { cert: issued.certificate, key: issued.key }, revoke: api.revokeAll };
}

async function issuedToken(): Promise<Login> {
  const { world } = cluster.hosts[0]!.kernel;
  const credentials = new UserCredentials({ world, context: { cluster: 'dev', server: '' } });
  const { secret, credential } = await credentials.issue({ username: 'ann', groups: [], ttlMs: LIFETIME_MS });
  return { token: secret, revoke: () => credentials.revoke(credential) };
}

async function accountToken(boundObjectRef?: {
  apiVersion: 'v1';
  kind: 'Secret';
  name: 'robot';
}): Promise<Login> {
  await cluster.apply({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'robot' } });
  await cluster.apply({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'robot' } });
  const body = { spec: { expirationSeconds: LIFETIME_MS / 1_000, boundObjectRef } };
  const { value } = await api.request('POST', `${DEFAULT}/serviceaccounts/robot/token`, { body });
  const plural = boundObjectRef ? 'secrets' : 'serviceaccounts';
  return { token: value.status.token, revoke: () => api.request('DELETE', `${DEFAULT}/${plural}/robot`) };
}

const LOGINS: Record<string, () => Promise<Login>> = {
  "the administrator's certificate": () => certificate('admin', 'system:masters'),
  "a user's certificate": () => certificate('ann'),
  'an issued token': issuedToken,
  'a ServiceAccount token': accountToken,
  'a bound token': () => accountToken({ apiVersion: 'v1', kind: 'Secret', name: 'robot' }),
};

async function openSocket(options: ConnectionOptions): Promise<TLSSocket> {
  const port = Number(new URL(api.url).port);
  const socket = connect({ host: '127.0.0.1', port, ca: api.authority.certificate, ...options });
  sockets.push(socket.on('error', () => {}));
  await once(socket, 'secureConnect');
  return socket;
}

/** `send` uses this one connection, and resolves to the status code. */
async function openConnection(protocol: string, { tls, token }: Omit<Login, 'revoke'>) {
  const socket = await openSocket({ ...tls, ALPNProtocols: [protocol] });
  const createConnection = () => socket;
  const session = protocol === 'h2' && connectHttp2(api.url, { createConnection }).on('error', () => {});
  const login = token ? { authorization: `Bearer ${token}` } : {};
  const send = async (method: string, path: string, more = {}): Promise<number> => {
    if (session) {
      const stream = session.request({ ':method': method, ':path': path, ...login }, { endStream: true });
      return (await once(stream.on('error', () => {}).resume(), 'response'))[0][':status'];
    }
    const headers = { connection: 'keep-alive', ...login, ...more };
    const [response] = await once(request({ method, path, headers, createConnection }).end(), 'response');
    await text(response);
    return response.statusCode;
  };
  return { socket, send, closed: new Promise((resolve) => socket.once('close', () => resolve('closed'))) };
}

describe.each([
  ['a read over HTTP/1.1', 'http/1.1', 'GET', SECRETS, {}],
  ['a read over HTTP/2', 'h2', 'GET', SECRETS, {}],
  ['a write over HTTP/1.1', 'http/1.1', 'DELETE', `${SECRETS}/a`, {}],
  ['a write over HTTP/2', 'h2', 'DELETE', `${SECRETS}/a`, {}],
  [
    'an upgrade',
    'http/1.1',
    'POST',
    `${DEFAULT}/pods/a/exec`,
    { connection: 'Upgrade', upgrade: 'SPDY/3.1' },
  ],
])('%s', (_title, protocol, method, path, headers) => {
  test.each(Object.entries(LOGINS))('gets 401 after %s has expired', async (_name, logIn) => {
    const { send } = await openConnection(protocol, await logIn());
    expect(await send('GET', SECRETS)).toBe(200);
    expire();
    expect(await send(method, path, headers)).toBe(401);
  });

  test.each(Object.entries(LOGINS))('fails after %s was revoked', async (_name, logIn) => {
    const login = await logIn();
    const { send, closed } = await openConnection(protocol, login);
    expect(await send('GET', SECRETS)).toBe(200);
    await login.revoke();
    if (login.token) expect(await send(method, path, headers)).toBe(401);
    else expect(await closed).toBe('closed');
  });
});

test('a revocation ends the watch of a certificate that has expired meanwhile', async () => {
  const { send, closed } = await openConnection('h2', await certificate('ann'));
  expect(await send('GET', `${SECRETS}?watch=true`)).toBe(200);
  expire();
  expect(await send('GET', SECRETS)).toBe(401);
  api.revokeAll();
  expect(await closed).toBe('closed');
});

test('a resumed TLS session does not outlast its certificate', async () => {
  const tls = { ...(await certificate('ann')).tls, maxVersion: 'TLSv1.2' } as const;
  const session = (await openSocket(tls)).getSession();
  expire();
  const { socket, send } = await openConnection('http/1.1', { tls: { ...tls, session } });
  expect([socket.isSessionReused(), await send('GET', SECRETS)]).toEqual([true, 401]);
});

test('a client cannot renegotiate TLS', async () => {
  const socket = await openSocket({ ...(await certificate('ann')).tls, maxVersion: 'TLSv1.2' });
  const outcome = await new Promise((resolve) =>
    socket.once('error', resolve).resume().renegotiate({}, resolve),
  );
  expect(String(outcome)).toContain('no renegotiation');
});

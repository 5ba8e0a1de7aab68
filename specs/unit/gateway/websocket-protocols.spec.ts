// Logs and port forwarding over WebSockets, the older and base64 protocols of exec, and the credentials of a WebSocket.
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import type { ClientOptions } from 'ws';
import {
  openWebSocket,
  POD,
  SocketCommand,
  type StreamGateway,
  startStreamGateway,
} from '../../support/gateway-streams.ts';
import { grantOf, rule } from '../../support/rbac.ts';

let gateway: StreamGateway;
beforeAll(async () => {
  gateway = await startStreamGateway();
});
afterAll(() => gateway.close());

const SEVEN = `exec?stdout=1&command=sh&command=-c&command=${encodeURIComponent('echo out; echo err >&2; exit 7')}`;
const FAILURE = 'command terminated with non-zero exit code: exit status 7';

/** Resolves to the messages that arrived before a normal closure. */
function messagesOf(
  path: string,
  protocol: string,
  options: ClientOptions = {},
  input?: string,
): Promise<string[]> {
  const socket = openWebSocket(gateway, `${POD}/${path}`, protocol ? [protocol] : [], options);
  const messages: string[] = [];
  socket.on('open', () => input && socket.send(input));
  socket.on('message', (data) => messages.push(String(data)));
  return new Promise((resolve, reject) => {
    socket.on('error', reject);
    socket.on('close', (code) =>
      code === 1_000 ? resolve(messages) : reject(new Error(`closed with ${code}`)),
    );
  });
}

test.each(['binary.k8s.io', 'base64.binary.k8s.io', ''])('serves a log over "%s"', async (protocol) => {
  const messages = await messagesOf('log?tailLines=2', protocol);
  expect(messages.map((one) => (protocol.startsWith('base64') ? atob(one) : one)).join('')).toBe(
    'two\nthree\n',
  );
});

test('an empty log closes normally, and a bad request fails before the upgrade', async () => {
  expect(await messagesOf('log?tailLines=0', 'binary.k8s.io')).toEqual([]);
  await expect(messagesOf('log?container=no', 'binary.k8s.io')).rejects.toThrow('400');
});

test.each(['channel.k8s.io', ''])('exec over "%s" reports a failure as text', async (protocol) => {
  expect(await messagesOf(SEVEN, protocol)).toEqual(['\x01', '\x01out\n', `\x03${FAILURE}`]);
});

test('exec over the base64 protocols encodes both directions', async () => {
  const size = `4${btoa('{"Width":101,"Height":41}')}`;
  expect(await messagesOf('exec?stdout=1&tty=1&command=size', 'base64.channel.k8s.io', {}, size)).toEqual([
    '1',
    `1${btoa('41 101')}`,
  ]);
  const last = (await messagesOf(SEVEN, 'v4.base64.channel.k8s.io')).at(-1)!;
  expect([last[0], JSON.parse(atob(last.slice(1))).reason]).toEqual(['3', 'NonZeroExitCode']);
});

test("accepts the placeholder origin of Go's clients, but not from a browser", async () => {
  const from = (agent: string) => ({ origin: 'http://localhost', headers: { 'User-Agent': agent } });
  expect(await messagesOf('log?tailLines=1', 'binary.k8s.io', from('e2e.test'))).toEqual(['three\n']);
  await expect(messagesOf('log', 'binary.k8s.io', from('Mozilla/5.0'))).rejects.toThrow('403');
});

describe('credentials', () => {
  const LOG = `${POD}/log`;
  const WATCH = '/api/v1/pods?watch=1';
  const PREFIX = 'base64url.bearer.authorization.k8s.io.';
  const protocolOf = (text: string | Buffer) => PREFIX + Buffer.from(text).toString('base64url');
  let token: string;
  beforeAll(async () => {
    await gateway.cluster.apply({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'page' } });
    const rules = [rule('get watch create', 'pods pods/log pods/exec pods/proxy')];
    await gateway.cluster.apply(grantOf('system:serviceaccount:default:page', rules));
    const path = '/api/v1/namespaces/default/serviceaccounts/page/token';
    token = (await gateway.request('POST', path, { body: { spec: {} } })).value.status.token;
  });

  /** Resolves to the status, and to the selected subprotocol or the body. */
  function handshake(path: string, offered: string[], more: object = {}, hasCertificate = false) {
    const headers = { ...(offered.length > 0 && { 'Sec-WebSocket-Protocol': offered.join() }), ...more };
    const identity = hasCertificate ? {} : { cert: undefined, key: undefined };
    const socket = openWebSocket(gateway, path, [], { headers, ...identity }).on('error', () => {});
    return new Promise<[number?, string?]>((resolve) => {
      socket.on('upgrade', (reply) => resolve([101, reply.headers['sec-websocket-protocol']]));
      socket.on('unexpected-response', async (_, reply) => resolve([reply.statusCode, await text(reply)]));
    }).finally(() => socket.terminate());
  }

  describe.each([
    ['a watch', WATCH, 'base64.binary.k8s.io'],
    ['a log', LOG, 'binary.k8s.io'],
    ['a command', `${POD}/${SEVEN}`, 'v4.channel.k8s.io'],
  ])('of %s', (_, path, protocol) => {
    const page = { Origin: 'https://example.com' };

    test.each([false, true])('a token works from another origin; certificate: %s', async (hasCertificate) => {
      const inHeader = { ...page, Authorization: `Bearer ${token}` };
      expect(await handshake(path, [protocolOf(token), protocol], page, hasCertificate)).toEqual([
        101,
        protocol,
      ]);
      expect(await handshake(path, [protocol], inHeader, hasCertificate)).toEqual([101, protocol]);
    });

    test('another origin cannot use the certificate, even with a made-up token', async () => {
      const statusOf = async (offered: string[], headers: object) =>
        (await handshake(path, [protocol, ...offered], headers, true))[0];
      expect(await statusOf([], page)).toBe(403);
      expect(await statusOf([], { Origin: 'null' })).toBe(403);
      expect(await statusOf([PREFIX], page)).toBe(403);
      expect(await statusOf([protocolOf('made-up')], page)).toBe(401);
      expect(await statusOf([], { ...page, Authorization: 'Bearer made-up' })).toBe(401);
      expect(await statusOf([protocolOf('made-up')], { Origin: gateway.url })).toBe(101);
    });
  });

  test("a page with a token has that token's permissions, not the certificate's", async () => {
    const offered = [protocolOf(token), 'any'];
    expect(
      await handshake('/api/v1/secrets?watch=1', offered, { Origin: 'https://example.com' }, true),
    ).toEqual([403, expect.stringContaining('serviceaccount:default:page')]);
  });

  test.each<[string, () => string[]]>([
    ['needs a second subprotocol', () => [protocolOf(token)]],
    ['several subprotocols', () => [protocolOf(token), protocolOf(token), 'any']],
    ['without padding', () => [`${protocolOf('a')}==`, 'any']],
    ['must be UTF-8', () => [protocolOf(Buffer.of(255)), 'any']],
  ])('refuses a token in a subprotocol: %s', async (reason, offered) => {
    expect(await handshake(WATCH, offered())).toEqual([401, expect.stringContaining(reason)]);
  });

  test('a token in a subprotocol counts only for a WebSocket', async () => {
    const headers = { 'Sec-WebSocket-Protocol': `${protocolOf(token)}, any` };
    expect((await gateway.request('GET', LOG, { headers, as: null })).status).toBe(401);
  });

  test.each([false, true])('no error or backend gets the token; certificate: %s', async (hasCertificate) => {
    const send = (path: string) => handshake(path, [protocolOf(token), 'chat'], {}, hasCertificate);
    expect(await send(LOG)).toEqual([400, expect.stringContaining('the client offers [chat],')]);
    const [, forwarded] = await send(`${POD}:8080/proxy/`);
    expect(forwarded).toContain('sec-websocket-protocol: chat\r\n');
    expect(forwarded).not.toContain('bearer');
  });
});

test('forwards one connection to each port over a plain WebSocket, with a channel for its errors', async () => {
  const forward = new SocketCommand(gateway, 'portforward?ports=81,80', 'v4.channel.k8s.io');
  await forward.send(2, 'hello');
  while (!forward.channels[2]!.endsWith('hello') || forward.channels[1]!.length <= 2)
    await once(forward.socket, 'message');
  // The ports 81 and 80 in two bytes each are "Q\0" and "P\0".
  expect(forward.channels).toEqual(['Q\0', expect.stringMatching(/^Q\0.*81/), 'P\0hello', 'P\0', '']);
  forward.socket.close();
  await forward.closed;
});

test('closes a port-forward WebSocket when its last connection has ended, and rejects bad ports', async () => {
  const messages = await messagesOf('portforward?ports=81', 'v4.base64.channel.k8s.io');
  expect(messages).toEqual([`0${btoa('Q\0')}`, `1${btoa('Q\0')}`, expect.stringMatching(/^1./)]);
  for (const query of ['', 'ports=0', 'ports=80,http', `ports=${Array(41).fill(80)}`])
    await expect(messagesOf(`portforward?${query}`, 'v4.channel.k8s.io')).rejects.toThrow('400');
});

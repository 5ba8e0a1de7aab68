// The proxy of isolated pods, between plain clients and a real nats-server. nats-isolation.spec.ts tries each grant.
import { once } from 'node:events';
import { connect } from 'node:net';
import { headers } from '@nats-io/transport-node';
import { newAuthority, newServerCertificate } from '../../daemon/nats-server/certificate.ts';
import { FrameReader } from '../../messaging/nats/frames.ts';
import { credsText, newUser, readCreds } from '../../messaging/nats/trust.ts';
import { privateKeyOf, signNonce } from '../../messaging/nats/user-key.ts';
import { type ApplicationNats, applicationNats } from '../support/application-nats.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';

jest.setTimeout(60_000);

const REFUSED = /Authorization Violation/;
const GRANT = { publish: ['a'], subscribe: ['a'], streams: ['ORDERS'] };
const LARGE = `PUB a 1000000\r\n${'a'.repeat(1e6)}\r\n`;
let nats: ApplicationNats;

beforeAll(async () => {
  const settings =
    'jetstream { store_dir: store, domain: hub }\nwebsocket { host: "127.0.0.1", port: -1, no_tls: true }';
  nats = await applicationNats(newerServer, settings);
  await (await nats.owner()).request(`${nats.privateApi}.STREAM.CREATE.ORDERS`, '{"name":"ORDERS"}', {
    timeout: 10_000,
  });
});
afterAll(() => nats.stop());

async function rawClient(creds?: string) {
  const { jwt, seed } = readCreds(creds ?? (await nats.substituteFor(await nats.credsOf(GRANT))), 'spec');
  const socket = connect(nats.proxyPort, '127.0.0.1');
  const { nonce } = JSON.parse(String(await once(socket, 'data')).slice(5));
  const sig = signNonce(privateKeyOf(seed), nonce);
  return { socket, login: `CONNECT ${JSON.stringify({ jwt, sig, verbose: false, headers: true })}\r\n` };
}

test('only the proxy accepts a substitute, with its own key, until the pod is released', async () => {
  const real = await nats.credsOf(GRANT);
  const substitute = await nats.substituteFor(real);
  const { jwt, seed } = readCreds(substitute, 'spec');
  for (const creds of [substitute, credsText(readCreds(real, 'spec').jwt, seed)])
    await expect(nats.dial(nats.server.url, creds)).rejects.toThrow(REFUSED);
  for (const creds of [real, credsText(jwt, newUser().seed)])
    await expect(nats.viaProxy(creds)).rejects.toThrow(REFUSED);
  await nats.viaProxy(substitute);
  nats.proxy.release('pod');
  await expect(nats.viaProxy(substitute)).rejects.toThrow(REFUSED);
});

test('a revocation closes the connection', async () => {
  const user = newUser();
  const substitute = await nats.substituteFor(await nats.credsOf(GRANT, user));
  const client = await nats.viaProxy(substitute);
  await nats.publish(['applicationAccount'], { [user.publicKey]: 2 ** 32 });
  await client.closed();
  await expect(nats.viaProxy(substitute)).rejects.toThrow(REFUSED);
});

test('a consumer delivers only within the grant, however the request is written', async () => {
  const client = await nats.isolated(GRANT);
  const create = (fields: string, subject = '$JS.API.CONSUMER.CREATE.ORDERS', more = {}) =>
    client.request(subject, `{"stream_name":"ORDERS",${fields}}`, { timeout: 10_000, ...more });
  const to = (subject: string) => `"config":{"deliver_subject":"${subject}"}`;
  const refusal = /deliver_subject must start with _INBOX.pod. or be in nats.troupe.dev\/publish/;
  for (const subject of ['_INBOX.pod.a', 'a'])
    expect((await create(to(subject))).json()).toMatchObject({ config: { deliver_subject: subject } });
  for (const fields of [
    ...['b', 'a.b', '$JS.API.INFO', '_INBOX.pod2.a', '_INBOX.pod.a b', '_INBOX.pod.a\\r\\n'].map(to),
    `${to('b')},"config":{}`,
    '"CONFIG":{"description":"", "Deliver_ſubject" :\n"b"}',
    '"config":{"description":"\\"","deliver\\u005fsubject":"\\u0062"}',
  ])
    await expect(create(fields)).rejects.toThrow(refusal);
  for (const subject of ['$JS.hub.API.CONSUMER.CREATE.ORDERS', '$JS.API.CONSUMER.DURABLE.CREATE.ORDERS.d'])
    await expect(create(to('b'), subject)).rejects.toThrow(refusal);
  await expect(create(`${to('b')}}`)).rejects.toThrow('not valid JSON');
  for (const name of ['Nats-Request-Info', 'Nats-Trace-Dest']) {
    const given = headers();
    given.set(name, 'a');
    await expect(create('"config":{}', undefined, { headers: given })).rejects.toThrow(`may not set ${name}`);
  }
});

test.each([
  ['PING\r\n', 'Authorization Violation'],
  ['CONNECT {\r\n', 'Parser Error'],
  ['LOGIN|LOGIN|', 'Unknown Protocol Operation'],
  ['LOGIN|pUb\ta \t b\t0\r\n\r\n?\r\n', 'the reply subject must'],
  ['LOGIN|PING\nPUB a b 0\r\n\r\n', 'Unknown Protocol Operation'],
  ['LOGIN|PUB a\rb 0\r\n\r\n', 'Unknown Protocol Operation'],
  ['LOGIN|RMSG A a b 0\r\n\r\n', 'Unknown Protocol Operation'],
  ['LOGIN|PUB a b _INBOX.pod.a 0\r\n\r\n', 'Parser Error'],
  ['LOGIN|PUB a 1e1\r\n', 'Parser Error'],
  ['LOGIN|PUB a 1\r\nab\r\n', 'Parser Error'],
  ['LOGIN|SUB a\r\n', 'Parser Error'],
  ['LOGIN|HPUB a 2 1\r\na\r\n', 'Parser Error'],
  ['LOGIN|PUB a 99999999\r\n', 'Maximum Payload Violation'],
  ['LOGIN|LONG', 'Maximum Control Line Exceeded'],
])('%j is refused', async (text, reason) => {
  const { socket, login } = await rawClient();
  socket.write(text.replaceAll('LOGIN|', login).replace(/LONG$/, 'a'.repeat(65_537)));
  expect((await socket.toArray()).join('')).toContain(reason);
});

test('the server drops a pod that does not read, because the node stops reading for it', async () => {
  const { socket, login } = await rawClient();
  socket.write(`${login}SUB a 1\r\nPING\r\n`);
  await once(socket, 'data');
  socket.pause();
  const owner = await nats.owner();
  for (let sent = 0; sent < 130; sent += 1) owner.publish('a', Buffer.alloc(1e6));
  expect(await nats.server.logged(/(Slow Consumer)/)).toBe('Slow Consumer');
  socket.destroy();
});

test('a pod can send while it is behind with reading', async () => {
  const { socket, login } = await rawClient();
  socket.pause();
  const owner = await nats.owner();
  const received = owner.subscribe('_INBOX.pod.last', { max: 1, timeout: 9_000 });
  await owner.flush();
  socket.write(`${login}SUB a 1\r\n`);
  for (let sent = 0; sent < 50; sent += 1) socket.write(LARGE);
  socket.write('PUB _INBOX.pod.last 1\r\n1\r\n');
  const last = received[Symbol.asyncIterator]().next();
  expect((await last.finally(() => socket.destroy())).value.string()).toBe('1');
});

test('a refusal reaches a pod that is behind with reading, and never within a message', async () => {
  const { socket, login } = await rawClient();
  socket.write(`${login}SUB a 1\r\nPING\r\n`);
  await once(socket, 'data');
  socket.pause();
  const owner = await nats.owner();
  for (let sent = 0; sent < 20; sent += 1) owner.publish('a', Buffer.alloc(1e6));
  await owner.flush();
  socket.write(`${'PUB a b 1\r\n1\r\n'.repeat(5_000)}PUB a 3\r\nend\r\n`);
  const reader = new FrameReader(1e6);
  const counts: Record<string, number> = {};
  for await (const chunk of socket) {
    const frames = reader.read(chunk);
    for (const { operation } of frames) counts[operation] = (counts[operation] ?? 0) + 1;
    if (frames.some(({ message }) => message?.body.length === 3)) break;
  }
  expect(counts).toMatchObject({ MSG: 21, '-ERR': 5_000 });
});

test("the unfinished headers of a pod's connections share a limit", async () => {
  const creds = await nats.substituteFor(await nats.credsOf(GRANT));
  const sockets = [];
  let replies = '';
  try {
    for (let count = 0; count < 20; count += 1) {
      const { socket, login } = await rawClient(creds);
      sockets.push(socket.on('error', () => {}).on('data', (text) => (replies += text)));
      await new Promise((resolve) =>
        socket.write(`${login}HPUB a 1000001 1000001\r\n${'a'.repeat(1e6)}`, resolve),
      );
    }
    await until('a connection is closed', () => replies.includes('16 MiB') || undefined);
    expect(sockets.filter((one) => !one.destroyed).length).toBeGreaterThan(10);
  } finally {
    for (const socket of sockets) socket.destroy();
  }
});

test('the proxy passes over a server that is down, and connects over WebSocket', async () => {
  const stopped = await applicationNats(newerServer, '');
  await stopped.stop();
  const servers = [stopped.server.url, await nats.server.logged(/websocket clients on (\S+)/)];
  const client = await nats.isolated({ publish: ['nobody'] }, { servers });
  await expect(client.request('nobody', '', { timeout: 10_000 })).rejects.toThrow(/no responders/);
});

test.each([false, true])(
  'the proxy verifies the certificate of the server (handshake first: %s)',
  async (tlsFirst) => {
    const [ca, other] = await Promise.all(['a', 'b'].map((name) => newAuthority(name, Date.now(), 1e8)));
    const files = await newServerCertificate(ca!, ['127.0.0.1'], Date.now(), 1e8);
    const settings = `tls { cert_file: certificate, key_file: key, ${tlsFirst ? 'handshake_first: true' : ''} }`;
    const secure = await applicationNats(newerServer, settings, files);
    try {
      const target = { servers: [secure.server.url], tlsFirst };
      expect(
        (await secure.isolated(GRANT, { ...target, ca: ca!.certificate })).info!.tls_required,
      ).toBeUndefined();
      await secure.substituteFor(await secure.credsOf(GRANT), { ...target, ca: other!.certificate });
      expect((await connect(secure.proxyPort, '127.0.0.1').toArray()).join('')).toMatch(
        /cannot reach NATS.*certificate/,
      );
    } finally {
      await secure.stop();
    }
  },
);

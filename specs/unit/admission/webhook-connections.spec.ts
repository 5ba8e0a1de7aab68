// The connections to a webhook: which certificates they trust, and when they are reused.
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { RemoteConnection } from '../../../client/remote.ts';
import { type Cluster, startCluster } from '../../../library/cluster.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import { ConnectionPool } from '../../../messaging/system/http.ts';
import {
  type ExtensionServer,
  startExtensionServer,
  webhookConfiguration,
} from '../../support/extension-server.ts';

let cluster: Cluster;
let hook: ExtensionServer;
let sockets: Socket[];
beforeEach(async () => {
  [cluster, hook] = await Promise.all([startCluster({ nodes: 0 }), startExtensionServer()]);
  sockets = [];
  hook.server.on('secureConnection', (socket) => sockets.push(socket));
});
afterEach(async () => {
  await cluster.close();
  hook.close();
});

async function install(clientConfig: object): Promise<void> {
  await cluster.apply(webhookConfiguration('Validating', { clientConfig }));
  // A list waits until the host's view has the change.
  await cluster.list('leases');
}
const create = (name: string) =>
  cluster.create({ apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: { name }, spec: {} });
const allowing = () => hook.review(() => ({ allowed: true }));

test('calls share a connection, which is closed when the host stops', async () => {
  await install(allowing());
  for (const name of ['a', 'b', 'c']) await create(name);
  expect(sockets).toHaveLength(1);
  await Promise.all([once(sockets[0]!, 'close'), cluster.close()]);
});

test('each of 200 concurrent calls gets its own response [long]', async () => {
  const stop = sharedAbortController();
  const pool = new ConnectionPool(stop.signal);
  const target = {
    to: { host: '127.0.0.1', port: hook.port },
    tls: { name: '127.0.0.1', caBundle: hook.caBundle },
  };
  const path = new URL(hook.serve((body) => body).url).pathname;
  const request = { method: 'POST', path, headers: {}, signal: stop.signal };
  const bodies = Array.from({ length: 200 }, (_, at) => String(at));
  const responses = await Promise.all(
    bodies.map((body) => pool.fetchText({ key: 'hook', open: async () => target }, request, body)),
  );
  stop.abort();
  expect(responses.map(({ text }) => text)).toEqual(bodies);
});

test('a call is repeated on a new connection if the server closes the reused one', async () => {
  await install(allowing());
  await create('a');
  hook.server.prependOnceListener('request', ({ socket }) => socket.destroy());
  await create('b');
  expect(sockets).toHaveLength(2);
});

test("the bundle may hold the server's own certificate, and a changed bundle applies at once", async () => {
  await install({ ...allowing(), caBundle: btoa(hook.certificate) });
  await create('a');
  const other = await startExtensionServer();
  other.close();
  await install({ ...allowing(), caBundle: other.caBundle });
  await expect(create('b')).rejects.toThrow('certificate');
});

test("a stream to a pod's port is reused like a TCP connection", async () => {
  const open = jest.fn(async () => {
    const tcp = connect(hook.port, '127.0.0.1');
    const to = {
      write: async (bytes: Uint8Array) => void tcp.write(bytes),
      end: async () => void tcp.end(),
      close: async () => void tcp.destroy(),
      [Symbol.asyncIterator]: () => tcp[Symbol.asyncIterator](),
    } as unknown as RemoteConnection;
    return { to, tls: { name: 'hook.default.svc', caBundle: hook.caBundle } };
  });
  const stop = new AbortController();
  const pool = new ConnectionPool(stop.signal);
  const request = {
    method: 'POST',
    path: new URL(hook.serve((body) => body).url).pathname,
    headers: {},
    signal: stop.signal,
  };
  for (const body of ['1', '2', '3'])
    expect(await pool.fetchText({ key: 'pod', open }, request, body)).toEqual({ status: 200, text: body });
  expect(open).toHaveBeenCalledTimes(1);
  stop.abort();
  await once(sockets[0]!, 'close');
});

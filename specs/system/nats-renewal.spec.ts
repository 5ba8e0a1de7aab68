// The C client, with its default options, keeps serving in exempt pods while their credentials are replaced.
// nats-plain.spec.ts has the isolated pods.
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { join } from 'node:path';
import { connect, credsAuthenticator, type NatsConnection } from '@nats-io/transport-node';
import { RealNatsRelay } from '../../drivers/network/nats-relay.ts';
import { ONE_AT_A_TIME, startResponders } from '../support/nats-programs/responders.ts';
import { type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

jest.setTimeout(180_000);

let cluster: RealCluster;
let directory: string;
let server: string;
let caller: NatsConnection;
const connections: NatsConnection[] = [];

async function dial(servers: string, creds: string, inboxPrefix?: string): Promise<NatsConnection> {
  const authenticator = credsAuthenticator(Buffer.from(creds));
  const connection = await connect({ servers, authenticator, inboxPrefix, reconnect: false });
  connections.push(connection);
  return connection;
}

const shell = async (pod: string, script: string) =>
  (await cluster.troupe('exec', pod, '--', 'sh', '-c', script)).stdout;

beforeAll(async () => {
  directory = mkdtempSync('/tmp/troupe-renewal-');
  cluster = await startRealCluster({ runtime: 'containerd' });
  const flags = ['--publish', 'relayed,onhost', '--nats', join(directory, 'caller')];
  const { stdout } = await cluster.troupe('credential', 'create', 'caller', ...flags);
  const { url, creds, inbox_prefix } = JSON.parse(readFileSync(stdout.trim(), 'utf8'));
  server = url;
  caller = await dial(url, readFileSync(creds, 'utf8'), inbox_prefix);
});

afterAll(async () => {
  for (const connection of connections) await connection.close();
  const left = await cluster?.remove();
  rmSync(directory, { recursive: true, force: true });
  expect(left).toEqual([]);
});

test.concurrent.each([
  ['relayed', {}],
  ['onhost', { hostNetwork: true }],
])('%s replicas take turns for more access, less access and a renewal', async (name, more) => {
  const { change, reconnected } = await startResponders(
    cluster,
    directory,
    name,
    { lifetime: '60s', isolated: 'false' },
    more,
  );
  // This process is on the host network too.
  const url = name === 'relayed' ? server : await shell(`${name}-1`, 'echo -n $NATS_URL');
  const copyCredential = async () => dial(url, await shell(`${name}-1`, 'cat $NATS_CREDS'));
  const first = await copyCredential();
  await change({ publish: 'audit' });
  expect(await reconnected(1)).toEqual(ONE_AT_A_TIME);
  const wider = await copyCredential();
  await change({});
  expect([String(await wider.closed()), first.isClosed()]).toEqual([
    expect.stringMatching(/revoked/i),
    false,
  ]);
  expect(await reconnected(3)).toEqual(ONE_AT_A_TIME);
  await until(`${name} replies`, () => caller.request(name).catch(() => undefined));
});

test('a pod that has the URL of the relay also loses its connections to announced servers, and no others', async () => {
  const stopped = new AbortController();
  const { signal } = stopped;
  const listen = async (host: string) => {
    const listener = createServer((socket) => socket.on('error', () => {}).write('INFO'));
    await once(listener.listen({ host, port: 0, signal }), 'listening');
    return `${host}:${(listener.address() as AddressInfo).port}`;
  };
  // This process is the pod, and the loopback interface its bridge.
  const pod = { uid: 'pod', ips: ['127.0.9.2'], pid: process.pid };
  const relay = new RealNatsRelay({ hasBridge: true, pidsOf: async () => [], signal });
  relay.setPodCidr('127.0.9.0/24');
  const relayed = await relay.urlForPods(await listen('127.0.0.1'));
  const [announced, other] = [await listen('127.0.0.2'), await listen('127.0.0.2')];
  const sockets = [relayed, `nats://${announced}`, `nats://${other}`].map((url) => {
    const { hostname: host, port } = new URL(url);
    return createConnection({ host, port: Number(port), localAddress: pod.ips[0], signal }).on(
      'error',
      () => {},
    );
  });
  try {
    await Promise.all(sockets.map((socket) => once(socket, 'data')));
    await (await relay.connectionsOf(pod, [relayed, announced])).close();
    await until('two are closed', () => (sockets[0]!.closed && sockets[1]!.closed) || undefined);
    expect(sockets[2]!.closed).toBe(false);
  } finally {
    stopped.abort();
  }
});

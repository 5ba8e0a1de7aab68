// Connections to a terminating pod, with real sockets in separate network namespaces. The pod accepts the connections
// that were already routed to it. Afterwards, clients that are still connected to its IP are rejected.
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { waitUntilAccepted } from '../../actors/node/agent/network/proxy/pending-connections.ts';
import { ipamDir } from '../../drivers/network/cni.ts';
import { realPendingConnections } from '../../drivers/network/real-pending-connections.ts';
import { rejectReleasedAddresses } from '../../drivers/network/released-addresses.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import { clock } from '../conformance/worlds.ts';
import {
  ADDRESS,
  BRIDGE,
  type NetnsPacketWorld,
  netnsPacketWorld,
  OWN_POD_CIDR,
  PORT,
} from '../support/packet-world.ts';
import { portRoute, routesById } from '../support/port-routes.ts';
import { until } from '../support/real-cluster.ts';

jest.setTimeout(60_000);

const CLUSTER_IP = '10.96.0.20';
let world: NetnsPacketWorld;

beforeAll(async () => {
  world = await netnsPacketWorld();
});
afterAll(() => world.close());

const node = (script: string) => [process.execPath, ['-e', script]] as const;

/** Makes this pod the only endpoint of the Service `web`. */
const routeTo = (pod: 'p1' | 'p2') => {
  const targets = [{ ip: ADDRESS[pod], port: PORT, isLocal: true }];
  return world.rules.reconcile(
    OWN_POD_CIDR,
    routesById([portRoute('web', { clusterIP: CLUSTER_IP, targets })]),
  );
};

describe('draining the connections of a pod', () => {
  const BUSY_PORT = 9000;
  /**
   * A server with an accept queue of two. It prints a line when it listens, and exits on SIGTERM after it has replied.
   */
  const SERVER = `const answer = (socket) => socket.once('data', () => socket.end('taken'));
const server = require('node:net').createServer(answer);
server.listen({ port: ${BUSY_PORT}, backlog: 1 }, () => console.log('ready'));
process.on('SIGTERM', () => server.close());`;
  const CLIENT = `const socket = require('node:net').connect(${BUSY_PORT}, '${ADDRESS.p1}');
socket.pipe(process.stdout);
socket.write('?');`;
  let server: ChildProcess;

  beforeAll(async () => {
    await routeTo('p1');
    server = world.spawnAt('p1', ...node(SERVER));
    await once(server.stdout!, 'data');
  });
  afterAll(() => server?.kill('SIGKILL'));

  test('waits until the pod has accepted both queued connections and those that overflowed the queue', async () => {
    const pendingConnections = realPendingConnections(world.run);
    const { signal } = new AbortController();
    const pod = { ip: ADDRESS.p1, pid: server.pid! };
    const connectOnce = () => world.runAt('outside', ...node(CLIENT));
    expect((await connectOnce()).stdout).toBe('taken');
    expect(await pendingConnections.hasPending(pod)).toBe(false);

    server.kill('SIGSTOP');
    const connections = Array.from({ length: 5 }, connectOnce);
    await until('somebody finds no room', async () => {
      const { stdout } = await world.run('conntrack', ['-L', '-p', 'tcp', '--state', 'SYN_SENT']);
      return stdout.includes(`src=${ADDRESS.p1}`) || undefined;
    });
    expect(await pendingConnections.hasPending(pod)).toBe(true);
    const since = clock.monotonic();
    await waitUntilAccepted(pendingConnections, pod, { clock, maxMs: 300, signal });
    expect(clock.monotonic() - since).toBeGreaterThanOrEqual(300);

    server.kill('SIGCONT');
    await waitUntilAccepted(pendingConnections, pod, { clock, maxMs: 30_000, signal });
    server.kill('SIGTERM');
    const answers = (await Promise.all(connections)).map(({ stdout }) => stdout);
    expect(answers).toEqual(Array.from({ length: 5 }, () => 'taken'));
  });
});

describe('the IP of a deleted pod', () => {
  const SOURCE_PORT = 40_000;
  const CONNECT = `require('node:net').connect({
  host: '${CLUSTER_IP}', port: 80, localPort: ${SOURCE_PORT}, allowHalfOpen: true,
})`;
  /** Prints the server's reply, and closes its side of the connection on input from stdin. */
  const SLOW = `const socket = ${CONNECT};
socket.pipe(process.stdout);
socket.on('error', () => {});
process.stdin.once('data', () => socket.end(() => process.exit()));`;
  const QUICK = `${CONNECT}.on('error', ({ code }) => console.log(code)).on('end', () => process.exit()).pipe(process.stdout);`;
  const stop = new AbortController();
  let directory: string;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'troupe-left-'));
    const folder = ipamDir(directory, BRIDGE);
    await mkdir(folder, { recursive: true });
    await writeFile(join(folder, ADDRESS.p1), '');
    void rejectReleasedAddresses({
      directory,
      bridge: BRIDGE,
      clock,
      trace: silentTrace,
      signal: stop.signal,
      run: world.run,
    });
  });
  afterAll(async () => {
    stop.abort();
    await rm(directory, { recursive: true, force: true });
  });

  const rejectTable = async () => (await world.run('nft', ['list', 'table', 'ip', `${BRIDGE}-left`])).stdout;

  test('rejects traffic, so that a reused client port is routed to a new endpoint', async () => {
    await until('the table is there', async () => (await rejectTable()) || undefined);
    await routeTo('p1');
    const client = world.spawnAt('outside', ...node(SLOW));
    const [answer] = await once(client.stdout!, 'data');
    expect(JSON.parse(String(answer)).name).toBe('p1');

    // The pod is removed before the client has closed its side.
    await world.run('ip', ['link', 'set', 'p1', 'down']);
    await routeTo('p2');
    await rm(join(ipamDir(directory, BRIDGE), ADDRESS.p1));
    await until('it is refused', async () => (await rejectTable()).includes(ADDRESS.p1) || undefined);
    client.stdin!.write('close\n');
    await once(client, 'exit');
    const next = await until('the port is free', async () => {
      const { stdout } = await world.runAt('outside', ...node(QUICK));
      return stdout.includes('EADDRINUSE') ? undefined : stdout;
    });
    expect(JSON.parse(next).name).toBe('p2');
  });

  test('accepts traffic again as soon as it is allocated to a new pod', async () => {
    await writeFile(join(ipamDir(directory, BRIDGE), ADDRESS.p1), '');
    await until('it is not refused', async () => !(await rejectTable()).includes(ADDRESS.p1) || undefined);
    await world.run('ip', ['link', 'set', 'p1', 'up']);
    await routeTo('p1');
    expect(await world.send({ from: 'outside', to: CLUSTER_IP, port: 80 })).toMatchObject([
      { responder: 'p1' },
    ]);
  });
});

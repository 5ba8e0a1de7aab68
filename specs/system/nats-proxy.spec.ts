// The life of a node's NATS proxy, and of the pods' connections through it, with real containers.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect, credsAuthenticator, type NatsConnection } from '@nats-io/transport-node';
import { nodeResourceNames } from '../../daemon/state/state-directory.ts';
import { natsProxyProcesses } from '../../drivers/computer/nats-proxy-process.ts';
import { busybox, type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';

jest.setTimeout(120_000);

const GREETING = 'sleep 1 | nc -w 2 $(echo $NATS_URL | cut -d/ -f3 | tr : " ") | head -c 4';

let cluster: RealCluster;
const connections: NatsConnection[] = [];

const proxies = () => natsProxyProcesses(nodeResourceNames(cluster.directory).bridge);
const context = () => JSON.parse(readFileSync(join(cluster.directory, 'context.json'), 'utf8'));
const shell = async (pod: string, script: string) =>
  (await cluster.troupe('exec', pod, '--', 'sh', '-c', script)).stdout;
const eventOf = (pod: string, reason: string) =>
  until(`${pod} has the Event ${reason}`, async () => {
    const selector = `involvedObject.name=${pod},reason=${reason}`;
    const { stdout } = await cluster.troupe('get', 'events', '--field-selector', selector);
    return stdout.includes(reason) ? stdout : undefined;
  });

function declare(name: string, isolated?: string) {
  const annotations = { 'nats.troupe.dev/subscribe': name, 'nats.troupe.dev/isolated': isolated };
  return cluster.client.apply({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name, annotations } });
}

async function startPod(name: string, serviceAccountName: string, more = {}): Promise<void> {
  const spec = { serviceAccountName, restartPolicy: 'Always', terminationGracePeriodSeconds: 1, ...more };
  await cluster.client.create({
    ...busybox(name, ['sleep', '3600'], spec),
    metadata: { name, labels: { app: name } },
  });
  await cluster.client.pod(name).until(({ status }) => status?.phase === 'Running');
}

/** Connects with the variables that the pod's container started with. */
async function asPod(pod: string, servers?: string): Promise<NatsConnection> {
  const [url, ...creds] = (await shell(pod, 'echo $NATS_URL; cat $NATS_CREDS')).split('\n');
  const authenticator = credsAuthenticator(Buffer.from(creds.join('\n')));
  const connection = await connect({ servers: servers ?? url!, authenticator, reconnect: false });
  connections.push(connection);
  return connection;
}

const reconnected = (pod: string) => until(`${pod} connects`, () => asPod(pod).catch(() => undefined));

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
});

afterAll(async () => {
  for (const connection of connections) await connection.close();
  expect(await cluster?.remove()).toEqual([]);
});

test('an exempt pod has a credential of the server, and starts no proxy', async () => {
  await declare('exempt', 'false');
  await startPod('exempt', 'exempt');
  await (await asPod('exempt', context().server)).flush();
  expect([await shell('exempt', GREETING), proxies()]).toEqual(['INFO', []]);
});

test('any other pod connects only through the proxy, also from the host network', async () => {
  await declare('web');
  await Promise.all([startPod('web', 'web'), startPod('onhost', 'web', { hostNetwork: true })]);
  for (const pod of ['web', 'onhost']) {
    expect(await shell(pod, `echo $NATS_URL; ${GREETING}`)).toMatch(/:10422\nINFO$/);
    await (await asPod(pod)).flush();
    await expect(asPod(pod, context().server)).rejects.toThrow(/Authorization Violation/);
  }
  expect(proxies()).toHaveLength(1);
});

test('the proxy takes at most 60 MB, and has no credential in its arguments, environment or log', () => {
  const read = (name: string) => readFileSync(`/proc/${proxies()[0]}/${name}`, 'utf8');
  // Most of the resident pages are those of the Node.js program, which it shares with the agent.
  expect(Number(/^Pss:\s+(\d+)/m.exec(read('smaps_rollup'))![1]) * 1_024).toBeLessThanOrEqual(60e6);
  expect([read('environ'), read('cmdline'), read('fd/2')]).toEqual([
    expect.stringMatching(/^((SSL|OPENSSL|LD|NODE)_[^\0]+\0)+$/),
    expect.not.stringMatching(/eyJ|SU[A-Z2-7]{50}/),
    '',
  ]);
});

test('a proxy that is killed comes back, and the pods get an Event', async () => {
  const [before] = proxies();
  process.kill(before!, 'SIGKILL');
  expect(await eventOf('web', 'NatsProxyFailed')).toContain('the NATS proxy exited');
  await (await reconnected('web')).flush();
  expect(proxies()).toEqual([expect.any(Number)]);
  expect(proxies()).not.toContain(before);
});

test('an egress policy lets a pod reach the proxy if it lets it reach the server', async () => {
  const port = Number(context().server.split(':').at(-1));
  const allow = async (egress: object[], greeting: string) => {
    const spec = { podSelector: { matchLabels: { app: 'web' } }, policyTypes: ['Egress'], egress };
    await cluster.client.apply({
      apiVersion: 'networking.k8s.io/v1',
      kind: 'NetworkPolicy',
      metadata: { name: 'web' },
      spec,
    });
    await until(JSON.stringify(egress), async () => (await shell('web', GREETING)) === greeting || undefined);
  };
  await allow([{ ports: [{ port: port + 1 }] }], '');
  await allow([{ ports: [{ port }] }], 'INFO');
  await allow([{ to: [{ ipBlock: { cidr: '192.0.2.0/24' } }], ports: [{ port }] }], '');
  await cluster.client.delete('networkpolicies', 'web');
});

test('running pods keep their way to connect when the annotation changes, and say so', async () => {
  const open = [await asPod('web'), await asPod('exempt')];
  await Promise.all([declare('web', 'false'), declare('exempt', 'true')]);
  expect(await eventOf('exempt', 'NotIsolated')).toContain('until it is replaced');
  expect(await eventOf('web', 'StillIsolated')).toContain('until it is replaced');
  for (const connection of open) await connection.flush();
  for (const pod of ['web', 'exempt']) await (await asPod(pod)).flush();
});

test('after --listen, an isolated pod keeps its address, and the containers of another restart', async () => {
  const directory = ['--directory', cluster.directory];
  const before = proxies();
  expect(await troupe(['stop', '--keep-containers', ...directory])).toMatchObject({ code: 0 });
  const bridge = /\/\/(.*):10422/.exec(connections.map((one) => `//${one.getServer()}`).join('\n'))![1];
  expect(await troupe(['up', '--detach', ...directory, '--listen', `${bridge}:4333`])).toMatchObject({
    code: 0,
  });
  await (await reconnected('web')).flush();
  expect(await eventOf('exempt', 'NatsAddressChanged')).toContain('restarting the containers');
  await until(
    'the new container connects',
    async () => (await shell('exempt', GREETING)) === 'INFO' || undefined,
  );
  const { status } = JSON.parse((await cluster.troupe('get', 'pod', 'web', '-o', 'json')).stdout);
  expect([status.containerStatuses[0].restartCount, proxies()]).toEqual([0, before]);
});

test('a stop that terminates the containers ends the proxy', async () => {
  expect(await troupe(['stop', '--directory', cluster.directory])).toMatchObject({ code: 0 });
  expect(proxies()).toEqual([]);
});

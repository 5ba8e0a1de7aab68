// A node's metrics port: the real server on loopback, in front of an agent with a simulated runtime and a whole host.
import { createPublicKey, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { connect, createServer } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { connect as connectTls } from 'node:tls';
import { gunzipSync } from 'node:zlib';
import { startManagedAgent } from '../../../../actors/node/agent/agent.ts';
import type { ManagedAgent } from '../../../../actors/node/agent/agent-handle.ts';
import { SCRAPE_LIMITS } from '../../../../actors/node/agent/metrics/scrapes.ts';
import type { PodMeter } from '../../../../actors/node/ports/metrics.ts';
import { KERNEL_LIMITS } from '../../../../actors/resources/index.ts';
import {
  driversOf,
  type SimulatedComputer,
  simulatedComputer,
} from '../../../../daemon/node/simulated-computer.ts';
import { selfSignedCertificate } from '../../../../drivers/metrics/real-certificate.ts';
import { realMetricsServer, SERVER_LIMITS } from '../../../../drivers/metrics/real-server.ts';
import { SIMULATED_CAPACITY } from '../../../../library/simulated-node.ts';
import { freePort } from '../../../../messaging/nats-server/process.ts';
import type { World } from '../../../../messaging/ports.ts';
import { silentTrace } from '../../../../messaging/system/index.ts';
import type { Node } from '../../../../schemas/node.ts';
import { type ClusterGateway, startSpecGateway } from '../../../support/gateway.ts';
import { injectLimits } from '../../../support/limits.ts';
import { bindingOf, roleOf, rule } from '../../../support/rbac.ts';
import { until } from '../../../support/real-cluster.ts';
import { metric } from '../../../support/telemetry.ts';

const ADDRESS = '127.0.0.1';
const PATHS = ['/metrics', '/metrics/cadvisor', '/metrics/probes', '/metrics/resource', '/stats/summary'];
const MEMORY = { usageBytes: 9, workingSetBytes: 8, rssBytes: 7, cacheBytes: 6, swapBytes: 5 };
const DISK = { device: '/dev/sda', reads: 11, writes: 12, readBytes: 13, writtenBytes: 14 };
const COUNTERS = {
  cpuNanos: 2e9,
  periods: 4,
  throttledPeriods: 3,
  throttledNanos: 1e9,
  ...MEMORY,
  disks: [DISK],
};
const ETH0 = {
  name: 'eth0',
  receivedBytes: 21,
  receivedPackets: 22,
  receiveDrops: 23,
  sentBytes: 24,
  sentPackets: 25,
  sendDrops: 26,
};

let gateway: ClusterGateway;
let world: World;
let computer: SimulatedComputer;
let agent: ManagedAgent;
let port: number;
let token: string;
let readings = 0;
const events: { readonly uid?: string; readonly reason: string }[] = [];
/** The meter waits for it. */
let gate: Promise<unknown> | undefined;

const meter: PodMeter = async (pods) => {
  readings += 1;
  await gate;
  return pods.map(({ containerIds }) => ({
    containers: new Map(containerIds.map((id) => [id, COUNTERS])),
    interfaces: [ETH0],
  }));
};

async function startNode(preferred: number | undefined): Promise<void> {
  await agent?.stop({ leavePods: true });
  agent = startManagedAgent({
    ...driversOf(computer, world.clock),
    world,
    cluster: gateway.cluster.cluster,
    node: 'n1',
    shards: KERNEL_LIMITS.shards,
    capacity: SIMULATED_CAPACITY,
    addresses: [{ type: 'InternalIP', address: ADDRESS }],
    limits: { usageCacheMs: 0, usageWindowMs: 1 },
    meter,
    recordEvent: ({ uid }, details) => void events.push({ uid, ...details }),
    metricsServer: preferred
      ? realMetricsServer({ address: ADDRESS, port: preferred, identity: `spec${preferred}` })
      : undefined,
  });
  await agent.ready;
}

const reportedPort = async () =>
  ((await gateway.cluster.get('nodes', 'n1')) as Node).status?.daemonEndpoints?.kubeletEndpoint?.Port;

/** The token of a new ServiceAccount that may get these resources. */
async function tokenFor(name: string, resources: string, names?: string): Promise<string> {
  const subjects = [{ kind: 'ServiceAccount', namespace: 'default', name }];
  await gateway.cluster.apply([
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name } },
    roleOf(name, [rule('get', resources, '', names)]),
    { ...bindingOf(name, `ClusterRole/${name}`), subjects },
  ]);
  const path = `/api/v1/namespaces/default/serviceaccounts/${name}/token`;
  return (await gateway.request('POST', path, { body: { spec: {} } })).value.status.token;
}

async function scrape(path: string, bearer: string | null = token, method = 'GET') {
  const headers = { 'accept-encoding': 'gzip', ...(bearer && { authorization: `Bearer ${bearer}` }) };
  const sent = request({
    host: ADDRESS,
    port,
    path,
    method,
    headers,
    agent: false,
    rejectUnauthorized: false,
  }).end();
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  const body = await buffer(response);
  return {
    status: response.statusCode,
    text: String(response.headers['content-encoding'] ? gunzipSync(body) : body),
  };
}

const statuses = (bearer: string | null) =>
  Promise.all(PATHS.map(async (path) => (await scrape(path, bearer)).status));

beforeAll(async () => {
  gateway = await startSpecGateway();
  const { bus, clock, random } = gateway.cluster.raw.requester;
  world = { bus, clock, random, trace: silentTrace } as World;
  computer = simulatedComputer({ world, completingPod: () => undefined });
  port = await freePort(ADDRESS);
  await startNode(port);
  const main = {
    name: 'main',
    image: 'app',
    resources: { limits: { cpu: '1' } },
    readinessProbe: { exec: { command: ['true'] } },
  };
  await gateway.cluster.apply({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'web' },
    spec: { containers: [main, { name: 'side', image: 'app' }] },
  });
  await gateway.cluster
    .pod('web')
    .until(({ status }) => status?.containerStatuses?.every(({ ready }) => ready) === true);
  token = await tokenFor('all', 'nodes/metrics nodes/stats');
});

afterAll(async () => {
  await agent.stop({ leavePods: true });
  computer.runtime.close();
  await gateway.close();
});

test("serves each counter under cAdvisor's name, and the results of probes", async () => {
  const { text } = await scrape('/metrics/cadvisor');
  const values = (prefix: string, names: string, labels: Record<string, string>) =>
    names
      .split(' ')
      .map((name) =>
        metric(text, `container_${prefix}_${name}`, { namespace: 'default', pod: 'web', ...labels }),
      );
  const main = { container: 'main' };
  const cpu = 'usage_seconds_total cfs_periods_total cfs_throttled_periods_total cfs_throttled_seconds_total';
  expect(values('cpu', cpu, main)).toEqual([2, 4, 3, 1]);
  expect(values('cpu', cpu, { container: 'side' })).toEqual([2, undefined, undefined, undefined]);
  expect(values('memory', 'usage_bytes working_set_bytes rss cache swap', main)).toEqual([9, 8, 7, 6, 5]);
  expect(
    values('fs', 'reads_total writes_total reads_bytes_total writes_bytes_total', {
      ...main,
      device: '/dev/sda',
    }),
  ).toEqual([11, 12, 13, 14]);
  const network = 'bytes_total packets_total packets_dropped_total';
  expect(
    ['receive', 'transmit'].flatMap((way) => values(`network_${way}`, network, { interface: 'eth0' })),
  ).toEqual([21, 22, 23, 24, 25, 26]);
  const probes = (await scrape('/metrics/probes')).text;
  expect(
    metric(probes, 'prober_probe_total', { ...main, probe_type: 'Readiness', result: 'successful' }),
  ).toBeGreaterThan(0);
  expect(metric(probes, 'prober_probe_total', { result: 'failed' })).toBeUndefined();
});

test.each(PATHS)("%s has the same content as through the API's proxy", async (path) => {
  const proxied = await gateway.request('GET', `/api/v1/nodes/https:n1:${port}/proxy${path}`);
  const withoutChanging = (text: string) =>
    text
      .replace(/^((troupe_process|container_last_seen|prober_).*) \S+$/gm, '$1')
      .replace(/"(time|usage\w*Nano\w+)":[^,}]+/g, '');
  expect(proxied.text).toMatch(/web|troupe_node_pods/);
  expect(withoutChanging((await scrape(path)).text)).toBe(withoutChanging(proxied.text));
});

test('a caller needs nodes/metrics or nodes/stats of this node', async () => {
  expect(await statuses(null)).toEqual([401, 401, 401, 401, 401]);
  expect(await statuses('wrong')).toEqual([401, 401, 401, 401, 401]);
  expect(await statuses(await tokenFor('metrics', 'nodes/metrics', 'n1'))).toEqual([200, 200, 200, 200, 403]);
  expect(await statuses(await tokenFor('stats', 'nodes/stats'))).toEqual([403, 403, 403, 403, 200]);
  expect(await statuses(await tokenFor('proxy', 'nodes nodes/proxy'))).toEqual([403, 403, 403, 403, 403]);
  expect(await scrape('/metrics', await tokenFor('other', 'nodes/metrics', 'n2'))).toEqual({
    status: 403,
    text: expect.stringContaining(
      'User "system:serviceaccount:default:other" cannot get resource "nodes/metrics"',
    ),
  });
});

test('serves nothing else, whatever the caller may do', async () => {
  const admin = await tokenFor('admin', '*');
  for (const path of [
    '/pods',
    '/logs/',
    '/healthz',
    '/exec/default/web/main',
    '/metrics/../pods',
    '/constructor',
  ])
    expect([path, (await scrape(path, admin)).status]).toEqual([path, 404]);
  expect((await scrape('/metrics', admin, 'POST')).status).toBe(405);
});

test('reuses a permission until it expires or newer ones replace it, and no refusal', async () => {
  await startNode(port);
  injectLimits(SCRAPE_LIMITS, { allowed: 1 });
  const status = async (bearer: string) => (await scrape('/metrics', bearer)).status;
  const revoke = () => gateway.cluster.delete('clusterrolebindings', 'brief');
  const brief = await tokenFor('brief', 'nodes/metrics');
  await status(brief);
  await revoke();
  expect([await status(brief), await status(token), await status(brief)]).toEqual([200, 200, 403]);
  await tokenFor('brief', 'nodes/metrics');
  injectLimits(SCRAPE_LIMITS, { allowedMs: 0 });
  expect(await status(brief)).toBe(200);
  await revoke();
  expect(await status(brief)).toBe(403);
});

test('concurrent scrapes are limited and share one reading, for which no pod waits', async () => {
  injectLimits(SCRAPE_LIMITS, { concurrent: 3 });
  let open = () => {};
  gate = new Promise<void>((resolve) => (open = resolve));
  readings = 0;
  const scrapes = Array.from({ length: 4 }, () => scrape('/metrics/cadvisor'));
  expect(await Promise.race(scrapes)).toEqual({
    status: 429,
    text: 'the node has too many scrapes in progress\n',
  });
  const main = { name: 'main', image: 'app', readinessProbe: { exec: { command: ['true'] } } };
  await gateway.cluster.apply({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'late' },
    spec: { containers: [main] },
  });
  await gateway.cluster.pod('late').until(({ status }) => status?.containerStatuses?.[0]?.ready === true);
  open();
  expect((await Promise.all(scrapes)).map(({ status }) => status).sort()).toEqual([200, 200, 200, 429]);
  expect(readings).toBe(1);
  expect((await scrape('/metrics/cadvisor')).status).toBe(200);
});

test('asks the runtime once a minute, if the kernel counts every container', async () => {
  await startNode(port);
  const listStats = jest.spyOn(computer.runtime, 'listContainerStats');
  readings = 0;
  for (let count = 0; count < 3; count += 1)
    expect(metric((await scrape('/metrics/cadvisor')).text, 'container_fs_usage_bytes')).toBe(0);
  expect([readings, listStats.mock.calls.length]).toEqual([3, 1]);
});

test('limits the connections of an address, and closes one that sends nothing', async () => {
  injectLimits(SERVER_LIMITS, { connectionsPerAddress: 1 });
  await startNode(port);
  const idle = connect(port, ADDRESS).resume();
  await once(idle, 'connect');
  await expect(scrape('/metrics')).rejects.toMatchObject({ code: 'ECONNRESET' });
  idle.destroy();
  injectLimits(SERVER_LIMITS, { requestMs: 20 });
  await startNode(port);
  await once(connect(port, ADDRESS).resume(), 'close');
});

test('a connection takes a request that arrives right after the previous response', async () => {
  const get = (connection: string) =>
    `GET /metrics HTTP/1.1\r\nHost: n1\r\nConnection: ${connection}\r\n\r\n`;
  let responses = 0;
  function* parts(): Iterable<string> {
    yield 'ok\n';
    // The server sends the response in this turn, and reads the request in the next one.
    responses += 1;
    if (responses === 1) client.write(get('close'));
  }
  const stop = new AbortController();
  const server = realMetricsServer({ address: ADDRESS, port: await freePort(ADDRESS), identity: 'reused' });
  const opened = await server.listen(
    async () => ({ status: 200, type: 'text/plain', parts: parts() }),
    stop.signal,
  );
  const client = connectTls({ host: ADDRESS, port: opened, rejectUnauthorized: false });
  client.write(get('keep-alive'));
  const received = await buffer(client).finally(() => stop.abort());
  expect(String(received).match(/^ok$/gm)).toEqual(['ok', 'ok']);
});

test('the certificate has version 3, the only one that rustls parses', () => {
  const { cert, key } = selfSignedCertificate();
  const certificate = new X509Certificate(cert);
  expect(certificate.verify(createPublicKey(key))).toBe(true);
  // The version precedes the serial number, and counts from 0.
  expect(certificate.raw.toString('hex')).toContain(
    `a0030201020210${certificate.serialNumber.toLowerCase()}`,
  );
});

test('the status has the port: its own, the same spare one while that is in use, or none', async () => {
  const preferred = port;
  expect(await reportedPort()).toBe(preferred);
  const withoutPort = async () => {
    await startNode(undefined);
    await until('the port is withdrawn', async () => (await reportedPort()) === undefined || undefined);
  };
  await withoutPort();
  await expect(scrape('/metrics')).rejects.toMatchObject({ code: 'ECONNREFUSED' });
  await using other = createServer().listen(preferred, ADDRESS);
  await once(other, 'listening');
  await startNode(preferred);
  port = await until('a port is reported', reportedPort);
  expect([port === preferred, (await scrape('/metrics')).status]).toEqual([false, 200]);
  expect(events.filter(({ reason }) => reason === 'MetricsPortInUse')).toEqual([
    {
      // `kubectl describe node` shows only the Events with this UID.
      uid: (await gateway.cluster.get('nodes', 'n1')).metadata.uid,
      type: 'Warning',
      reason: 'MetricsPortInUse',
      message: `The metrics port ${preferred} is in use: using ${port}`,
    },
  ]);
  await withoutPort();
  await startNode(preferred);
  expect(await until('a port is reported', reportedPort)).toBe(port);
});

// Cluster DNS on a real machine, queried with dig from the node and nslookup from pods. Covers UDP and TCP, endpoint
// changes, a comparison with CoreDNS, a NATS outage, and faults of the agent and of the DNS process.

import { DNS_LIMITS } from '../../actors/node/ports/dns-limits.ts';
import { nodeResourceNames, statePaths } from '../../daemon/state/state-directory.ts';
import { dnsProcesses } from '../../drivers/computer/dns-process.ts';
import { RealDnsSockets } from '../../drivers/dns/real-sockets.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import type { Node } from '../../schemas/node.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { differencesFromCoreDns } from '../support/coredns.ts';
import { resolveService } from '../support/dns.ts';
import { sliceOf } from '../support/fake-service-view.ts';
import { waitLimit } from '../support/load.ts';
import { busybox, type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

const WITHIN = waitLimit(30_000);
const DOMAIN = 'default.svc.cluster.local';

let cluster: RealCluster;
let server: string;
let webAddress: string;
let podAddress: string;

const service = (name: string, spec: KubeObject['spec']): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name, namespace: 'default' },
  spec,
});

function pod(name: string, more: object = {}): KubeObject {
  const object = busybox(name, ['sh', '-c', 'sleep 600'], more);
  object.metadata.labels = { app: 'web' };
  return object;
}

async function running(name: string): Promise<string> {
  const { status } = await cluster.client.pod(name).until((one) => one.status?.phase === 'Running', WITHIN);
  return status!.podIP!;
}

async function dig(...args: string[]): Promise<string> {
  const { stdout } = await runProgram('dig', [`@${server}`, '+tries=1', '+time=5', ...args]);
  return stdout;
}

/** The data of the answer records, sorted. */
async function digShort(...args: string[]): Promise<string[]> {
  return (await dig('+short', ...args)).split('\n').filter(Boolean).sort();
}

const dnsPids = () => dnsProcesses(nodeResourceNames(cluster.directory).bridge);

async function nslookup(name: string, from = 'web-0'): Promise<string> {
  return (await cluster.troupe('exec', from, '--', 'nslookup', name)).stdout;
}

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
  const node = (await cluster.client.get('nodes', 'n1')) as Node;
  server = node.spec!.podCIDR!.replace(/\.0\/24$/, '.1');
  const selector = { app: 'web' };
  const ports = [{ name: 'http', port: 80, targetPort: 8080 }];
  await cluster.client.create(service('web', { selector, ports }));
  await cluster.client.create(service('db', { selector, ports, clusterIP: 'None' }));
  await cluster.client.create(pod('web-0', { hostname: 'web-0', subdomain: 'db' }));
  podAddress = await running('web-0');
  const { spec } = (await cluster.client.get('services', 'web')) as any;
  webAddress = spec.clusterIP;
  await until(
    'the endpoint has its name',
    async () => (await digShort(`db.${DOMAIN}`)).includes(podAddress) || undefined,
  );
}, 60_000);
afterAll(async () => {
  expect(await cluster?.remove()).toEqual([]);
}, 60_000);

test('handles unknown names, TCP, EDNS buffer sizes and unsupported queries', async () => {
  expect(await dig(`none.${DOMAIN}`)).toMatch(
    /status: NXDOMAIN[\s\S]*AUTHORITY: 1[\s\S]*cluster\.local\.\s+5\s+IN\s+SOA/,
  );
  expect(await dig('+tcp', `web.${DOMAIN}`)).toMatch(/flags: qr aa rd ra[\s\S]*ANSWER: 1[\s\S]*\(TCP\)/);
  expect(await dig('+noedns', `web.${DOMAIN}`)).not.toMatch(/EDNS/);
  expect(await dig('+bufsize=4096', `web.${DOMAIN}`)).toMatch(/EDNS: version: 0, flags:; udp: 1232/);
  expect(await dig('AXFR', 'cluster.local')).toMatch(/Transfer failed/);
  expect(await dig('CH', 'TXT', 'version.bind')).toMatch(/status: REFUSED/);
});

test('pods resolve Services by short name, and hostNetwork pods can use cluster DNS', async () => {
  expect(await nslookup('web')).toContain(`web.${DOMAIN}\nAddress: ${webAddress}\n`);
  expect(await nslookup(`web-0.db.${DOMAIN}`)).toContain(`Address: ${podAddress}\n`);
  const spec = { hostNetwork: true, dnsPolicy: 'ClusterFirstWithHostNet' };
  await cluster.client.create(busybox('onhost', ['sh', '-c', 'sleep 600'], spec));
  await running('onhost');
  expect(await nslookup(`web.${DOMAIN}`, 'onhost')).toContain(`Address: ${webAddress}\n`);
}, 60_000);

test('a container has environment variables for the Services of its namespace', async () => {
  const { stdout } = await cluster.troupe('exec', 'web-0', '--', 'env');
  const variables = stdout.split('\n');
  expect(variables).toContain(`WEB_SERVICE_HOST=${webAddress}`);
  expect(variables).toContain('WEB_SERVICE_PORT_HTTP=80');
  expect(variables).toContain(`WEB_PORT=tcp://${webAddress}:80`);
});

test('DNS records are added and removed with their endpoint', async () => {
  await cluster.client.create(pod('web-1'));
  const address = await running('web-1');
  const name = `${address.replaceAll('.', '-')}.db.${DOMAIN}`;
  await until('it has a name', async () => (await digShort(name)).includes(address) || undefined);
  expect(await digShort(`db.${DOMAIN}`)).toEqual([address, podAddress].sort());
  await cluster.client.delete('pods', 'web-1');
  await until('it has none', async () => (await digShort(name)).length === 0 || undefined);
  expect(await digShort(`db.${DOMAIN}`)).toEqual([podAddress]);
}, 60_000);

test('DNS records follow each change of an EndpointSlice', async () => {
  await cluster.client.create(service('mine', { clusterIP: 'None', ports: [{ port: 80 }] }));
  const clock = systemClock();
  const sockets = new RealDnsSockets(clock, DNS_LIMITS);
  const changes = Array.from({ length: 15 }, (_, index) => `192.0.2.${index + 1}`);
  for (const address of changes) {
    await cluster.client.apply(sliceOf('mine', [address]));
    await until(
      `the name resolves to ${address}`,
      async () => (await resolveService(sockets, server, 'mine.default')).join() === address || undefined,
    );
  }
  expect(await digShort(`mine.${DOMAIN}`)).toEqual([changes.at(-1)]);
}, 60_000);

test("generated queries get the same answers as from CoreDNS' kubernetes plugin", async () => {
  const { kubeconfig } = statePaths(cluster.directory);
  expect(await differencesFromCoreDns(cluster.client, kubeconfig, server)).toEqual([]);
}, 240_000);

test('names resolve while the agent is frozen, and the next agent adopts the process and updates it', async () => {
  const pids = dnsPids();
  expect(pids).toHaveLength(1);
  process.kill(await cluster.pidOf('node'), 'SIGSTOP');
  try {
    await cluster.client.delete('services', 'mine');
    expect(await digShort(`web.${DOMAIN}`)).toEqual([webAddress]);
    expect(await digShort('+tcp', `mine.${DOMAIN}`)).toHaveLength(1);
  } finally {
    await cluster.restarted('node', await cluster.kill('node'));
  }
  await until(
    'the name is gone',
    async () => (await dig(`mine.${DOMAIN}`)).includes('NXDOMAIN') || undefined,
  );
  expect(dnsPids()).toEqual(pids);
}, 60_000);

test.each([
  ['SIGKILL', 'exited'],
  ['SIGSTOP', 'was not responding, and was killed'],
])(
  'after %s, the DNS process is replaced, with an Event',
  async (signal, what) => {
    const [former] = dnsPids();
    process.kill(former!, signal);
    await until(
      'another answers',
      async () => (await digShort(`web.${DOMAIN}`)).includes(webAddress) || undefined,
    );
    expect(dnsPids().map((pid) => pid === former)).toEqual([false]);
    const events = async () => (await cluster.troupe('get', 'events', '-A')).stdout;
    await until(
      'it is reported',
      async () => (await events()).includes(`the DNS process ${what}`) || undefined,
    );
  },
  60_000,
);

test('names still resolve while NATS is down, even after the agent and the DNS process are killed', async () => {
  const nats = await cluster.pidOf('nats-server');
  process.kill(nats, 'SIGSTOP');
  let former: number;
  try {
    expect(await digShort(`db.${DOMAIN}`)).toEqual([podAddress]);
    expect(await digShort(`web.${DOMAIN}`)).toEqual([webAddress]);
    former = await cluster.kill('node');
    expect(await digShort(`web.${DOMAIN}`)).toEqual([webAddress]);
    process.kill(dnsPids()[0]!, 'SIGKILL');
    await until(
      'they are served again',
      async () => (await digShort(`web.${DOMAIN}`)).includes(webAddress) || undefined,
    );
  } finally {
    process.kill(nats, 'SIGCONT');
  }
  await cluster.restarted('node', former);
  expect(await nslookup('web')).toContain(`Address: ${webAddress}\n`);
}, 60_000);

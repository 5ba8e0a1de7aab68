// How kubectl reaches a cluster: the output of `troupe kubeconfig`, and the Endpoints of the `kubernetes` Service.
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { parse } from 'yaml';
import { lateNodesOf } from '../../../actors/node/late-nodes.ts';
import { parseApiListen } from '../../../cli/gateway/flag.ts';
import { apiAuthoritySecret, issueApiCertificates } from '../../../daemon/gateway/certificates.ts';
import {
  type Address,
  gatewayAddressesIn,
  gatewayEndpoints,
  listServiceAddress,
  maintainRelayedEndpoints,
  publishGatewayEndpoint,
} from '../../../daemon/gateway/endpoints.ts';
import { kubeconfigText } from '../../../daemon/gateway/kubeconfig.ts';
import { type ClusterPlan, statePaths } from '../../../daemon/state/state-directory.ts';
import { startCluster } from '../../../library/cluster.ts';
import { poll } from '../../../messaging/retry.ts';
import { silentTrace, systemClock } from '../../../messaging/system/index.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Endpoints } from '../../../schemas/service/endpoints.ts';
import { Rig } from './rig.ts';

const NOW = Date.UTC(2026, 0, 2);
let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-kubeconfig-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

test('the kubeconfig names the cluster and embeds certificates that its CA verifies', async () => {
  const certificates = await issueApiCertificates('secret', 'dev', ['10.0.0.1'], NOW);
  const config = parse(kubeconfigText('dev', 'https://10.0.0.1:6443', certificates));
  expect([config['current-context'], config.contexts[0].context]).toEqual([
    'troupe-dev',
    { cluster: 'troupe-dev', user: 'troupe-dev-admin' },
  ]);
  const read = (text: string) => new X509Certificate(Buffer.from(text, 'base64'));
  const authority = read(config.clusters[0].cluster['certificate-authority-data']);
  const user = read(config.users[0].user['client-certificate-data']);
  const server = new X509Certificate(certificates.server.certificate);
  expect([user.subject, user.verify(authority.publicKey)]).toEqual(['O=system:masters\nCN=admin', true]);
  expect(server.verify(authority.publicKey)).toBe(true);
  expect(['10.0.0.1', '127.0.0.1'].map((ip) => server.checkIP(ip))).toEqual(['10.0.0.1', '127.0.0.1']);
  for (const name of ['kubernetes', 'kubernetes.default.svc', 'kubernetes.default.svc.cluster.local']) {
    expect(server.checkHost(name)).toBe(name);
  }
});

test('the key in the kubeconfig is in SEC 1 with a named curve, which fabric8 needs', async () => {
  const certificates = await issueApiCertificates('secret', 'dev', [], NOW);
  const { user } = parse(kubeconfigText('dev', 'https://10.0.0.1:6443', certificates)).users[0];
  const [label, ...lines] = atob(user['client-key-data']).trim().split('\n');
  expect(label).toBe('-----BEGIN EC PRIVATE KEY-----');
  // The version, the private value, the identifier of P-256 and the public key.
  expect(Buffer.from(lines.slice(0, -1).join(''), 'base64').toString('hex')).toMatch(
    /^30770201010420.{64}a00a06082a8648ce3d030107a144/,
  );
  const certificate = new X509Certificate(atob(user['client-certificate-data']));
  expect(certificate.checkPrivateKey(createPrivateKey(atob(user['client-key-data'])))).toBe(true);
});

test('the CA is derived from the cluster keys, or else from a private secret on the first machine', () => {
  const paths = statePaths(directory);
  const plan = { cluster: 'dev' } as ClusterPlan;
  const joined = { ...plan, joined: { role: 'host', name: 'h' } } as ClusterPlan;
  expect([apiAuthoritySecret(paths, undefined), apiAuthoritySecret(paths, joined)]).toEqual([
    undefined,
    undefined,
  ]);
  const own = apiAuthoritySecret(paths, plan);
  expect([
    (own as string).length,
    apiAuthoritySecret(paths, plan),
    statSync(paths.apiKey).mode & 0o777,
  ]).toEqual([32, own, 0o600]);
  mkdirSync(paths.nats);
  const seeds = { operator: 'SO', system: 'S', account: 'A', signer: 'K' };
  writeFileSync(join(paths.nats, 'trust.json'), JSON.stringify(seeds));
  expect([apiAuthoritySecret(paths, plan), apiAuthoritySecret(paths, joined)]).toEqual(['SO', 'SO']);
});

test('troupe kubeconfig prints the file or its path, and explains a missing file', async () => {
  const rig = await Rig.start();
  const missing = await rig.run(`kubeconfig --directory ${directory}`);
  expect([missing.code, missing.err]).toEqual([
    1,
    expect.stringContaining('hosts that have the cluster keys'),
  ]);
  writeFileSync(statePaths(directory).kubeconfig, 'kind: Config\n');
  expect((await rig.run(`kubeconfig --directory ${directory}`)).out).toBe('kind: Config\n');
  const { out } = await rig.run(`kubeconfig --path --context-file ${directory}/context.json`);
  expect(readFileSync(out.trim(), 'utf8')).toBe('kind: Config\n');
  await rig.stop();
});

test('Endpoints group gateways by port, and the gateway addresses can be read back', () => {
  const gateways = [
    { ip: '10.0.0.1', port: 6443 },
    { ip: '10.0.0.2', port: 6444 },
    { ip: '10.0.0.3', port: 6443 },
  ];
  const { subsets } = gatewayEndpoints(gateways) as { subsets?: any[] };
  expect(subsets!.map(({ addresses, ports }) => [addresses.length, ports[0].port])).toEqual([
    [2, 6443],
    [1, 6444],
  ]);
  expect(gatewayAddressesIn({ subsets })).toEqual([gateways[0], gateways[2], gateways[1]]);
  expect([gatewayAddressesIn(undefined), gatewayAddressesIn({})]).toEqual([[], []]);
});

test('a gateway adds itself to the Endpoints, removes unreachable gateways, and removes itself on shutdown', async () => {
  await using cluster = await startCluster({ nodes: 0 });
  const [dead, other, own] = ['10.0.0.1', '10.0.0.2', '10.0.0.3'].map((ip) => ({ ip, port: 6443 }));
  // The entries of a killed host and of a live one.
  await cluster.create(gatewayEndpoints([dead!, other!]));
  const { clock } = cluster;
  const isReachable = async ({ ip }: Address) => ip === other!.ip;
  const options = {
    client: cluster,
    clock,
    trace: silentTrace,
    address: own!.ip,
    port: 6443,
    checkIntervalMs: 5,
    isReachable,
  };
  const withdraw = publishGatewayEndpoint(options);
  for await (const { object } of cluster.watch('endpoints')) {
    if (isDeepStrictEqual(gatewayAddressesIn(object as Endpoints), [other, own])) break;
  }
  await withdraw();
  expect(gatewayAddressesIn((await cluster.get('endpoints', 'default/kubernetes')) as Endpoints)).toEqual([
    other,
  ]);
});

test('the frozen gateway of a late node is removed, although the store has no leader at first', async () => {
  // It accepts connections, but completes no handshake.
  const server = createServer((socket) => socket.destroy()).unref();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const [frozen, own] = [(server.address() as any).port, 6443].map((port) => ({ ip: '127.0.0.1', port }));
  // A cluster would refuse these addresses.
  let object = gatewayEndpoints([frozen!, own!]);
  const client: any = { get: jest.fn(async () => object), replace: async (next: any) => (object = next) };
  const view: any = { get: () => ({ record: { object } }) };
  const messages: string[] = [];
  const trace = { ...silentTrace, log: (_level: string, message: string) => void messages.push(message) };
  const clock = systemClock();
  const until = (isDone: () => boolean) => poll({ clock, delayMs: 10, withinMs: 4_000 }, undefined, isDone);
  const withdraw = publishGatewayEndpoint({ client, clock, trace, view, address: own!.ip, port: own!.port });
  await until(() => client.get.mock.calls.length > 0);

  client.get.mockRejectedValueOnce(new TroupeError('UNAVAILABLE', 'the store has no confirmed leader'));
  const lateNodes = lateNodesOf(view);
  lateNodes.onHeartbeat('lost', { intervalMs: 1_000 } as any, 0);
  lateNodes.onHeartbeat('live', { intervalMs: 1_000 } as any, 7_000);
  lateNodes.check(7_000, 40_000, () => 'ready');
  await until(() => messages.length === 2);
  const listed = gatewayAddressesIn(object as Endpoints);
  await withdraw();
  server.close();
  expect(listed).toEqual([own]);
  expect(messages).toEqual([
    'the Endpoints of the Kubernetes API are not up to date',
    'removed an unresponsive gateway from the kubernetes Service',
  ]);
});

test('a frozen gateway is removed although no node is late', async () => {
  const server = createServer((socket) => socket.destroy()).unref();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const [frozen, own] = [(server.address() as any).port, 6443].map((port) => ({ ip: '127.0.0.1', port }));
  let object = gatewayEndpoints([frozen!, own!]);
  const client: any = { get: async () => object, replace: async (next: any) => (object = next) };
  const clock = systemClock();
  const listed = () => gatewayAddressesIn(object as Endpoints);
  const options = {
    client,
    clock,
    trace: silentTrace,
    address: own!.ip,
    port: own!.port,
    checkIntervalMs: 1,
  };
  const withdraw = publishGatewayEndpoint(options);
  await poll({ clock, delayMs: 10, withinMs: 4_000 }, undefined, () => listed().length === 1);
  const remaining = listed();
  await withdraw();
  server.close();
  expect(remaining).toEqual([own]);
});

test('a gateway on loopback removes lost gateways, but not one that adds itself again', async () => {
  await using cluster = await startCluster({ nodes: 0 });
  const [lost, hidden, live] = ['10.0.0.1', '10.0.0.2', '10.0.0.3'].map((ip) => ({ ip, port: 6443 }));
  let object = await cluster.create(gatewayEndpoints([lost!, hidden!, live!]));
  const stopping = new AbortController();
  const listed: Address[][] = [];
  const sleep = async () => {
    object = await cluster.get('endpoints', 'default/kubernetes');
    const round = listed.push(gatewayAddressesIn(object as Endpoints));
    if (round === 3) object = await cluster.replace(gatewayEndpoints([hidden!, live!]));
    if (round === 8) stopping.abort();
  };
  await maintainRelayedEndpoints(
    {
      client: cluster,
      clock: { sleep } as any,
      trace: silentTrace,
      view: { get: () => ({ record: { object } }) as any },
      isReachable: async ({ ip }) => ip === live!.ip,
    },
    stopping.signal,
  );
  expect([listed[1], listed[2], listed[7]]).toEqual([[lost, hidden, live], [live], [hidden, live]]);
});

test("the Endpoints list the Service's own address only while no gateway is exposed", async () => {
  await using cluster = await startCluster({ nodes: 0 });
  const { view } = cluster.hosts[0]!.kernel;
  const options = { client: cluster, clock: cluster.clock, trace: silentTrace, serviceIP: '10.96.0.1' };
  const untilSliceHas = async (expected: string) => {
    for await (const { object } of cluster.watch('endpointslices')) {
      const { metadata, endpoints = [], ports = [] } = object as any;
      if (
        `${metadata.name} ${endpoints.map(({ addresses }: any) => addresses)}:${ports[0]?.port}` === expected
      )
        break;
    }
  };
  await listServiceAddress({ ...options, view });
  await untilSliceHas('kubernetes 10.96.0.1:443');

  const withdraw = publishGatewayEndpoint({ ...options, address: '10.0.0.1', port: 6443 });
  await untilSliceHas('kubernetes 10.0.0.1:6443');
  await listServiceAddress({ ...options, view });
  expect(gatewayAddressesIn((await cluster.get('endpoints', 'kubernetes')) as Endpoints)).toEqual([
    { ip: '10.0.0.1', port: 6443 },
  ]);
  await withdraw();
});

test('--api-listen requires an address that other machines can reach', () => {
  expect(parseApiListen({ apiListen: '10.0.0.1:7443' }, 'up')).toEqual({ address: '10.0.0.1', port: 7443 });
  expect(parseApiListen({}, 'up')).toBeUndefined();
  expect(() => parseApiListen({ apiListen: '0.0.0.0' }, 'host')).toThrow('invalid --api-listen "0.0.0.0"');
});

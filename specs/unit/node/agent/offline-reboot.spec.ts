// A node that reboots while the cluster is unreachable. specs/system/lab-edge.spec.ts does so with real containers.
import type { AgentOptions } from '../../../../actors/node/agent/agent.ts';
import type { ManagedAgent } from '../../../../actors/node/agent/agent-handle.ts';
import type { ContainerConfig } from '../../../../actors/node/ports/runtime.ts';
import { MemoryPodRoutes } from '../../../../drivers/network/memory-routes.ts';
import { MemoryPacketRules } from '../../../../drivers/proxy/memory-rules.ts';
import { seededRandom } from '../../../../messaging/memory/seeded-random.ts';
import { MANAGED_BY, SERVICE_NAME, SLICE_CONTROLLER } from '../../../../schemas/service/endpoint-slice.ts';
import { agentFixture, aPod } from '../../../support/fake-host.ts';
import { base64, mounted } from '../../../support/volume-fixture.ts';

const CONFIG = { configMap: { name: 'settings' } };
const SECRET = { secret: { secretName: 'key' } };
const TOKEN = { projected: { sources: [{ serviceAccountToken: { path: 'a', expirationSeconds: 3_600 } }] } };
const withVolume = (name: string, source: object) =>
  aPod(name, mounted('v', '/v'), { volumes: [{ name: 'v', ...source }] });
const withVariables = (name: string, source: object) => aPod(name, { envFrom: [source] });

async function edgeNode(options: Partial<AgentOptions> = {}) {
  const link = { isCut: false };
  /** The containers that have started since the last boot, by pod. */
  const started = new Map<string, ContainerConfig>();
  const run = (config: ContainerConfig) => {
    started.set(config.labels!['io.kubernetes.pod.name']!, config);
    return {};
  };
  const fixture = agentFixture({
    onMessage: () => (link.isCut ? 'drop' : 'deliver'),
    runtime: { images: { nginx: { run } } },
  });
  const { clock, host, runtime, volumes } = fixture;
  let agent = await fixture.start({ mountsTokens: true, ...options });
  await clock.until(agent.ready);
  host.put('configmaps', 'kube-root-ca.crt', { data: { 'ca.crt': 'PEM' } });
  host.put('configmaps', 'settings', { data: { a: 'first' } });
  host.put('secrets', 'key', { data: { a: base64('s3cr3t') } });
  const restart = async (changed: Partial<AgentOptions>, meanwhile = async () => {}) => {
    await clock.until(agent.stop({ leavePods: true }));
    await meanwhile();
    agent = await fixture.start({ mountsTokens: true, ...options, ...changed });
    await clock.advance(30_000);
  };
  return {
    ...fixture,
    link,
    restart,
    async run(...pods: ReturnType<typeof aPod>[]) {
      for (const pod of pods) await clock.until(host.run(pod));
      await clock.advance(3_000);
    },
    rebootOffline: (changed: Partial<AgentOptions> = {}) =>
      restart(changed, async () => {
        link.isCut = true;
        runtime.losePower();
        started.clear();
        for (const uid of await volumes.list('memory')) await volumes.remove(`memory/${uid}`);
      }),
    /** The variable or file `a` of each pod that has started. */
    values: () =>
      Object.fromEntries(
        [...started].map(([pod, { env = [], mounts = [] }]) => [
          pod,
          env.find(({ name }) => name === 'a')?.value ?? volumes.read(mounts, '/v/a') ?? 'none',
        ]),
      ),
  };
}

const PODS = [
  withVolume('config-file', CONFIG),
  withVariables('config-env', { configMapRef: { name: 'settings' } }),
  withVariables('optional', { configMapRef: { name: 'missing', optional: true } }),
  withVolume('secret-file', SECRET),
  withVariables('secret-env', { secretRef: { name: 'key' } }),
  withVolume('token', TOKEN),
];

test('pods start with the ConfigMaps that they last read, and get later changes when the link returns', async () => {
  const { run, rebootOffline, values, host, link, clock, files } = await edgeNode();
  const write = jest.spyOn(files, 'write');
  await run(...PODS);
  host.put('configmaps', 'settings', { data: { a: 'second' } });
  await clock.advance(1_000);
  await rebootOffline();
  expect(values()).toEqual({ 'config-file': 'second', 'config-env': 'first', optional: 'none' });
  host.put('configmaps', 'settings', { data: { a: 'third' } }, true);
  link.isCut = false;
  await clock.advance(70_000);
  expect(values()).toMatchObject({ 'config-file': 'third', 'secret-file': 's3cr3t', 'secret-env': 's3cr3t' });
  const written = write.mock.calls.map(([, content]) => Buffer.from(content)).join();
  expect(written).toContain('third');
  expect(written).not.toMatch(new RegExp(`s3cr3t|${base64('s3cr3t')}|token-\\d`));
});

test('secretsOnDisk also covers running pods, and turning it off removes their secrets', async () => {
  const { run, restart, rebootOffline, values, files } = await edgeNode();
  await run(...PODS);
  await restart({ secretsOnDisk: true });
  const before = values();
  expect(before).toMatchObject({
    'secret-file': 's3cr3t',
    'secret-env': 's3cr3t',
    token: expect.stringMatching(/^token-/),
  });
  for (let boots = 0; boots < 2; boots += 1) {
    await rebootOffline({ secretsOnDisk: true });
    expect(values()).toEqual(before);
  }
  await restart({});
  expect(await files.list('last-known-secrets')).toEqual([]);
});

test('saved values are removed with their pod, and those of an unknown pod at the next start', async () => {
  const { run, restart, host, clock, files } = await edgeNode({ secretsOnDisk: true });
  const saved = async () => [await files.list('last-known'), await files.list('last-known-secrets')];
  const pod = withVolume('web', { projected: { sources: [CONFIG, { secret: { name: 'key' } }] } });
  await run(pod);
  await files.write('last-known-secrets/uid-old/secrets/key', new Uint8Array());
  await restart({});
  expect(await saved()).toEqual([['uid-web'], ['uid-web']]);
  await clock.until(host.stop(pod));
  await clock.advance(1_000);
  expect(await saved()).toEqual([[], []]);
});

test.each(['deleted', 'damaged', 'outdated by a failed write'])(
  'a pod waits for the link if its saved Secret is %s',
  async (state) => {
    const { run, rebootOffline, values, host, clock, files } = await edgeNode({ secretsOnDisk: true });
    await run(withVolume('web', SECRET), withVolume('other', CONFIG));
    if (state === 'deleted') host.drop('secrets', 'key');
    else if (state === 'damaged')
      await files.write('last-known-secrets/uid-web/secrets/key', Buffer.from('{'));
    else {
      jest.spyOn(files, 'write').mockRejectedValue(new Error('no space left on device'));
      host.put('secrets', 'key', { data: { a: base64('newer') } });
    }
    await clock.advance(1_000);
    jest.restoreAllMocks();
    await rebootOffline();
    expect(values()).toEqual({ other: 'first' });
  },
);

test("a Service reaches the node's pods at their new addresses, and only while they are ready", async () => {
  const { run, rebootOffline, host, clock, runtime } = await edgeNode();
  const readinessProbe = { exec: { command: ['true'] }, initialDelaySeconds: 60, periodSeconds: 1 };
  await run(aPod('web', { readinessProbe }), withVolume('waiting', SECRET));
  const endpoints = ['web', 'waiting'].map((name) => ({
    addresses: [host.lastReportOf(name).status.podIP!],
    targetRef: { uid: `uid-${name}` },
  }));
  const ports = [{ port: 80, protocol: 'TCP' }];
  for (const [name, manager, clusterIP] of [
    ['web', SLICE_CONTROLLER, '10.96.0.5'],
    ['custom', 'user', '10.96.0.6'],
  ] as const) {
    const metadata = { name, namespace: 'default', labels: { [SERVICE_NAME]: name, [MANAGED_BY]: manager } };
    host.setServiceObject({
      apiVersion: 'v1',
      kind: 'Service',
      metadata,
      spec: { type: 'ClusterIP', clusterIP, ports },
    });
    host.setServiceObject({
      apiVersion: 'discovery.k8s.io/v1',
      kind: 'EndpointSlice',
      metadata,
      addressType: 'IPv4',
      ports,
      endpoints: [...endpoints, { addresses: ['10.244.9.9'] }],
    });
  }
  await clock.advance(3_000);
  const packetRules = new MemoryPacketRules({
    clock,
    random: seededRandom('rules'),
    addresses: [],
    podNetwork: '10.244.0.0/16',
  });
  const targets = (name: string) =>
    packetRules.routes.get(`default/${name}/tcp/80`)!.targets.map(({ ip }) => ip);
  await rebootOffline({ packetRules });
  expect(targets('web')).toEqual(['10.244.9.9']);
  await clock.advance(60_000);
  const sandbox = (await clock.until(runtime.listPodSandbox())).find(({ state }) => state === 'ready')!;
  const { ip } = await clock.until(runtime.podSandboxStatus(sandbox.id));
  expect(targets('web')).toEqual([ip, '10.244.9.9']);
  expect(targets('custom')).toEqual([
    ...endpoints.flatMap(({ addresses }) => addresses).sort(),
    '10.244.9.9',
  ]);
  expect(targets('custom')).not.toContain(ip);
});

test.each(['fails its probe', 'is shut down'])(
  'a node that was late keeps using its own pod until that %s',
  async (end) => {
    let isHealthy = true;
    const { clock, host, runtime, start } = agentFixture();
    const execSync = runtime.execSync.bind(runtime);
    jest
      .spyOn(runtime, 'execSync')
      .mockImplementation(async (...args) => ({ ...(await execSync(...args)), exitCode: isHealthy ? 0 : 1 }));
    const network = { addresses: [], podNetwork: '10.244.0.0/16' };
    const packetRules = new MemoryPacketRules({ clock, random: seededRandom('rules'), ...network });
    const agent = await start({ packetRules });
    await clock.until(agent.ready);
    await clock.until(host.run(aPod('web', { readinessProbe: { exec: { command: ['true'] } } })));
    await clock.advance(15_000);
    const ip = host.lastReportOf('web').status.podIP!;
    const ports = [{ port: 80, protocol: 'TCP' }];
    const labels = { [SERVICE_NAME]: 'web', [MANAGED_BY]: SLICE_CONTROLLER };
    const metadata = { name: 'web', namespace: 'default', labels };
    const spec = { type: 'ClusterIP', clusterIP: '10.96.0.5', ports };
    host.setServiceObject({ apiVersion: 'v1', kind: 'Service', metadata, spec });
    const isUsedAfter = async (serving: boolean) => {
      const own = { addresses: [ip], targetRef: { uid: 'uid-web' }, conditions: { ready: serving, serving } };
      const slice = { metadata, addressType: 'IPv4', ports, endpoints: [own, { addresses: ['10.244.9.9'] }] };
      host.setServiceObject({ apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', ...slice });
      await clock.advance(3_000);
      return isUsed();
    };
    const isUsed = () => packetRules.routes.get('default/web/tcp/80')!.targets.some((one) => one.ip === ip);
    expect([await isUsedAfter(false), await isUsedAfter(true), await isUsedAfter(false)]).toEqual([
      false,
      true,
      true,
    ]);
    if (end === 'is shut down') {
      await isUsedAfter(true);
      void (agent as ManagedAgent).suspend('regular');
      await isUsedAfter(false);
    } else isHealthy = false;
    await clock.advance(60_000);
    expect(isUsed()).toBe(false);
  },
);

test('a pod that was reported as not ready at shutdown serves at the same address, until the cluster replies', async () => {
  const { run, rebootOffline, host, clock, link } = await edgeNode();
  await run(aPod('web', {}, { hostNetwork: true }));
  const ports = [{ port: 80, protocol: 'TCP' }];
  const metadata = {
    name: 'web',
    namespace: 'default',
    resourceVersion: '1',
    labels: { [SERVICE_NAME]: 'web', [MANAGED_BY]: SLICE_CONTROLLER },
  };
  const spec = { type: 'ClusterIP', clusterIP: '10.96.0.5', ports, trafficDistribution: 'PreferSameNode' };
  const endpoints = [
    {
      addresses: ['192.168.0.1'],
      nodeName: 'n1',
      targetRef: { uid: 'uid-web' },
      conditions: { ready: false, serving: false },
    },
    { addresses: ['192.168.0.2'], nodeName: 'n2', hints: { forNodes: [{ name: 'n2' }] } },
  ];
  host.setServiceObject({ apiVersion: 'v1', kind: 'Service', metadata, spec });
  host.setServiceObject({
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata,
    addressType: 'IPv4',
    ports,
    endpoints,
  });
  await clock.advance(3_000);
  const packetRules = new MemoryPacketRules({
    clock,
    random: seededRandom('rules'),
    addresses: [],
    podNetwork: '10.244.0.0/16',
  });
  const targets = () => packetRules.routes.get('default/web/tcp/80')!.targets.map(({ ip }) => ip);
  await rebootOffline({ packetRules });
  expect(targets()).toEqual(['192.168.0.1']);
  link.isCut = false;
  await clock.advance(60_000);
  expect(targets()).toEqual(['192.168.0.2']);
});

test('the routes to the pods of other nodes are installed again', async () => {
  const { restart, rebootOffline, host } = await edgeNode();
  const addresses = [{ type: 'InternalIP', address: '192.0.2.2' }];
  host.nodeList = [{ metadata: { name: 'n2' }, spec: { podCIDR: '10.244.2.0/24' }, status: { addresses } }];
  await restart({ podRoutes: new MemoryPodRoutes() });
  const podRoutes = new MemoryPodRoutes();
  await rebootOffline({ podRoutes });
  expect(await podRoutes.list()).toEqual([{ podCIDR: '10.244.2.0/24', via: '192.0.2.2', how: 'direct' }]);
});

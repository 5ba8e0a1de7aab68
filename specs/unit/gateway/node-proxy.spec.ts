// kubelet's read endpoints behind the proxy subresource of a node.
import { type ClusterGateway, startSpecGateway } from '../../support/gateway.ts';
import { bindingOf } from '../../support/rbac.ts';
import { metric } from '../../support/telemetry.ts';

const MIB = 2 ** 20;
/** More than one part of a file. */
const LINES = Array.from({ length: 50 }, (_, index) => `${index}`.repeat(500));
let gateway: ClusterGateway;
beforeAll(async () => {
  gateway = await startSpecGateway({ nodes: 2, images: { app: { run: { log: LINES } } } });
  const limited = { name: 'main', image: 'app', resources: { limits: { cpu: '500m', memory: '64Mi' } } };
  for (const [name, nodeName] of [
    ['web', 'n1'],
    ['other', 'n2'],
  ]) {
    const spec = { nodeName, containers: [limited, { name: 'side', image: 'app' }] };
    await gateway.cluster.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec } as never);
    await gateway.cluster.pod(name!).until(({ status }) => status?.phase === 'Running');
  }
});
afterAll(() => gateway.close());

const get = (path: string, options = {}) => gateway.request('GET', `/api/v1/nodes/n1/proxy/${path}`, options);
const main = { namespace: 'default', pod: 'web', container: 'main' };

test('the summary has the usage of the node, its pods and their containers', async () => {
  expect((await get('stats/summary?only_cpu_and_memory=true')).value).toMatchObject({
    node: { nodeName: 'n1', memory: { workingSetBytes: 2 * MIB, usageBytes: 2 * MIB, rssBytes: 2 * MIB } },
    pods: [
      {
        podRef: { name: 'web', namespace: 'default' },
        memory: { workingSetBytes: 2 * MIB },
        containers: [
          {
            name: 'main',
            cpu: { usageNanoCores: 1_000_000 },
            memory: { workingSetBytes: MIB, availableBytes: 63 * MIB },
          },
          { name: 'side' },
        ],
      },
    ],
  });
});

test('runningpods lists the running containers of the node', async () => {
  expect((await get('runningpods/')).value.items).toMatchObject([
    { metadata: { name: 'web' }, spec: { containers: [{ name: 'main' }, { name: 'side' }] } },
  ]);
});

test('resource and cAdvisor metrics have a series for each container of the node', async () => {
  const [resource, cadvisor] = [(await get('metrics/resource')).text, (await get('metrics/cadvisor')).text];
  for (const text of [resource, cadvisor]) {
    expect(metric(text, 'container_memory_working_set_bytes', main)).toBe(MIB);
    expect(metric(text, 'container_cpu_usage_seconds_total', main)).toBeGreaterThan(0);
    expect(text).toContain('# TYPE container_cpu_usage_seconds_total counter');
    expect(text).not.toContain('"other"');
  }
  expect(metric(resource, 'pod_memory_working_set_bytes', { pod: 'web' })).toBe(2 * MIB);
  expect(
    ['main', 'side'].map((container) => metric(cadvisor, 'container_spec_cpu_quota', { container })),
  ).toEqual([50_000, undefined]);
  expect(metric(cadvisor, 'machine_cpu_cores')).toBe(8);
});

test('every endpoint needs nodes/proxy, and pods and logs also their own permission', async () => {
  const headers = { 'Impersonate-User': 'prometheus' };
  const statuses = () =>
    Promise.all(
      ['healthz', 'stats/summary', 'metrics/cadvisor', 'pods', 'logs/'].map(
        async (path) => (await get(path, { headers })).status,
      ),
    );
  expect(await statuses()).toEqual([403, 403, 403, 403, 403]);
  await gateway.cluster.apply(bindingOf('prometheus', 'ClusterRole/system:monitoring'));
  expect(await statuses()).toEqual([200, 200, 200, 403, 403]);
  expect((await get('pods')).value).toMatchObject({
    kind: 'PodList',
    items: [{ metadata: { name: 'web' } }],
  });
});

test("accepts kubelet's port, and names the endpoints that exist", async () => {
  const status = async (target: string) =>
    (await gateway.request('GET', `/api/v1/nodes/${target}/proxy/healthz`)).status;
  expect(await Promise.all(['n1:10250', 'https:n1:', 'n1:9100'].map(status))).toEqual([200, 200, 404]);
  expect((await get('configz')).value).toMatchObject({
    code: 404,
    message: expect.stringContaining('/stats/summary'),
  });
});

test("serves the log files of the node's containers, and no other file", async () => {
  const links = async (path: string) =>
    [...(await get(path)).text.matchAll(/href="(.*?)"/g)].map(([, name]) => name);
  expect(await links('logs/')).toEqual(['pods/']);
  const [folder, ...others] = await links('logs/pods/');
  expect([folder, others]).toEqual([expect.stringMatching(/^default_web_/), []]);
  const pod = `logs/pods/${folder}`;
  expect([await links(pod), await links(`${pod}main`)]).toEqual([['main/', 'side/'], ['0.log']]);
  const { text } = await get(`${pod}main/0.log`);
  expect(
    text
      .trimEnd()
      .split('\n')
      .map((line) => line.split(' stdout F ')[1]),
  ).toEqual(LINES);
  for (const path of [
    'logs/syslog',
    'logs/pods/other',
    `${pod}none/0.log`,
    `${pod}main/1.log`,
    `${pod}main/0.log/x`,
  ])
    expect([path, (await get(path)).status]).toEqual([path, 404]);
});

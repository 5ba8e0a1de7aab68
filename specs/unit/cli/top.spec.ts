// `troupe top` on an in-memory cluster: kubectl's columns and messages, and nodes without valid metrics.
import { Rig } from './rig.ts';

const MEBIBYTE = 1024 * 1024;
let rig: Rig;

const pod = (name: string, namespace: string, labels: object) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, namespace, labels },
  spec: {
    containers: [
      { name: 'a', image: 'i' },
      { name: 'b', image: 'i' },
    ],
  },
});

beforeEach(async () => {
  rig = await Rig.start();
});
afterEach(() => rig.stop());

/** Creates two pods and sets their usage. Each container uses more CPU and less memory than the previous one. */
async function createPodsWithUsage(): Promise<void> {
  await rig.client.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'other' } } as any);
  await rig.client.apply([pod('web', 'default', { app: 'web' }), pod('db', 'other', { app: 'db' })] as any);
  const pods: object[] = [];
  let step = 0;
  for (const name of ['default/web', 'other/db']) {
    const { metadata } = await rig.client.pod(name).until(({ status }) => status?.phase === 'Running');
    const containers = ['a', 'b'].map((container) => {
      step += 1;
      return {
        name: container,
        cpuNanoCores: step * 1_500_000,
        memoryBytes: (10 - step) * MEBIBYTE,
        storageBytes: 2_048,
      };
    });
    pods.push({ uid: metadata.uid, containers });
  }
  const at = Date.parse('2026-01-01T00:00:00Z');
  rig.agent.usage = { at, windowMs: 1_000, cpuNanoCores: 1e9, memoryBytes: 2 * 1024 * MEBIBYTE, pods };
}

test('top pods supports --containers, --sort-by, -A, a selector and a name', async () => {
  await createPodsWithUsage();
  const top = async (line: string) => (await rig.run(`top ${line}`)).out;
  expect(await top('pods')).toBe('NAME   CPU(cores)   MEMORY(bytes)\nweb    5m           17Mi\n');
  expect(await top('pods -A --sort-by cpu')).toBe(
    'NAMESPACE   NAME   CPU(cores)   MEMORY(bytes)\n' +
      'other       db     11m          13Mi\n' +
      'default     web    5m           17Mi\n',
  );
  expect(await top('pods -A --sort-by memory --no-headers')).toBe(
    'default   web   5m    17Mi\nother     db    11m   13Mi\n',
  );
  expect(await top('pods web --containers')).toBe(
    'POD   NAME   CPU(cores)   MEMORY(bytes)\nweb   a      2m           9Mi\nweb   b      3m           8Mi\n',
  );
  expect(await top('po -A -l app=db --no-headers')).toBe('other   db    11m   13Mi\n');
});

test('top nodes shows percentages, and -o json prints metrics.k8s.io lists', async () => {
  await createPodsWithUsage();
  expect((await rig.run('top nodes')).out).toBe(
    'NAME   CPU(cores)   CPU%   MEMORY(bytes)   MEMORY%\nn1     1000m        25%    2048Mi          25%\n',
  );
  expect(JSON.parse((await rig.run('top nodes n1 -o json')).out)).toMatchObject({
    kind: 'NodeMetricsList',
    apiVersion: 'metrics.k8s.io/v1beta1',
    metadata: {},
    items: [
      {
        kind: 'NodeMetrics',
        metadata: { name: 'n1' },
        timestamp: '2026-01-01T00:00:00Z',
        window: '1s',
        usage: { cpu: '1000000000n', memory: '2097152Ki' },
      },
    ],
  });
  expect(JSON.parse((await rig.run('top pods -o json')).out)).toMatchObject({
    kind: 'PodMetricsList',
    items: [
      {
        kind: 'PodMetrics',
        metadata: { name: 'web', namespace: 'default', labels: { app: 'web' } },
        containers: [
          { name: 'a', usage: { cpu: '1500000n', memory: '9216Ki', 'ephemeral-storage': '2Ki' } },
          { name: 'b', usage: { cpu: '3000000n', memory: '8192Ki' } },
        ],
      },
    ],
  });
});

test('a node with an invalid usage response is reported and omitted', async () => {
  await createPodsWithUsage();
  rig.agent.usage = { at: 'yesterday' };
  expect(await rig.run('top nodes')).toEqual({
    code: 1,
    out: '',
    err: expect.stringContaining('node "n1" did not report its usage: its response is invalid'),
  });
});

test('reports when there are no pods or no metrics yet', async () => {
  expect(await rig.run('top pods')).toEqual({
    code: 0,
    out: '',
    err: 'No resources found in default namespace.\n',
  });
  await rig.client.apply([pod('web', 'default', {})] as any);
  await rig.client.pod('web').until(({ status }) => status?.phase === 'Running');
  const { code, err } = await rig.run('top pods');
  expect([code, err]).toEqual([1, 'error: metrics not available yet\n']);
});

test.each([
  ['top', "missing required argument 'kind'"],
  ['top services', 'unknown command "services": only pods, workloads and nodes have usage'],
  ['top pods --sort-by=name', '--sort-by accepts only cpu or memory'],
  ['top pods web -l app=web', 'only one of NAME or --selector can be provided'],
  ['top pods nope', 'Error from server (NotFound): pods "nope" not found'],
  ['top pods -o wide', 'unable to match a printer suitable for the output format "wide"'],
])('rejects troupe %s', async (line, problem) => {
  const { code, out, err } = await rig.run(line);
  expect([code, out]).toEqual([1, '']);
  expect(err).toContain(problem);
});

// In-place resize in a cluster: the API's rules, and the room that a resized pod takes on its node.
import { readFileSync } from 'node:fs';
import { type Cluster, startCluster } from '../../../library/cluster.ts';
import { validate } from '../../../schemas/validate.ts';

let cluster: Cluster;
const warnings: string[] = [];
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, time: 'virtual', onWarning: (text) => warnings.push(text) });
});
afterAll(() => cluster.close());

const sized = (name: string, cpu: string | null, more: object = {}) => ({
  name,
  image: 'app',
  resources: { requests: { cpu, memory: '1Mi' } },
  ...more,
});
const create = (name: string, spec: object) =>
  cluster.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec } as never);
const resize = (name: string, spec: object) =>
  cluster.patch('pods', name, { spec }, { subresource: 'resize' });
const running = (name: string) => cluster.pod(name).until(({ status }) => status?.phase === 'Running');

test("a bound pod's resize follows Kubernetes' rules", async () => {
  const restarts = { resizePolicy: [{ resourceName: 'cpu', restartPolicy: 'RestartContainer' }] };
  const containers = [sized('a', '1m'), sized('b', '1m', restarts)];
  await create('rules', {
    nodeName: 'n1',
    restartPolicy: 'Never',
    containers,
    initContainers: [sized('init', '1m')],
  });
  const refusals: [object, string][] = [
    [
      { containers: [containers[1], containers[0]] },
      'spec.containers[1].name: Forbidden: containers may not be renamed or reordered on resize',
    ],
    [
      { containers: [{ name: 'a', resources: { requests: { memory: '1Mi' } } }] },
      'resource requests cannot be removed',
    ],
    [{ initContainers: [sized('init', '2m')] }, 'resources for non-sidecar init containers are immutable'],
    [{ containers: [sized('b', '2m', restarts)] }, "must be 'NotRequired' when `restartPolicy` is 'Never'"],
  ];
  for (const [spec, message] of refusals) await expect(resize('rules', spec)).rejects.toThrow(message);
});

const PENDING = { nodeSelector: { no: 'node' } };
const resizePolicy = [{ resourceName: 'cpu', restartPolicy: 'RestartContainer' }];

test("a pending pod's containers match by name, and a partial one keeps its resizePolicy", async () => {
  await create('pending', { ...PENDING, containers: [sized('a', '1m', { resizePolicy }), sized('b', '1m')] });
  await expect(resize('pending', { containers: [sized('c', '2m')] })).rejects.toThrow('may not be renamed');
  await resize('pending', { containers: [sized('b', '3m'), sized('a', '2m', { image: undefined })] });
  expect((await cluster.pod('pending').get()).spec!.containers).toMatchObject([
    sized('a', '2m', { resizePolicy }),
    sized('b', '3m'),
  ]);
});

test.each([
  ['policy', { nodeName: 'n1' }, { containers: [sized('a', '2m', { resizePolicy })] }, 'only cpu and memory'],
  ['init', PENDING, { initContainers: [sized('init', '2m')] }, 'init containers are immutable'],
  ['removal', PENDING, { containers: [{ name: 'a', resources: {} }] }, 'cannot be removed'],
  [
    'pod-level',
    { ...PENDING, resources: { limits: { cpu: '1' }, requests: { cpu: '10m' } } },
    { containers: [sized('a', '2m')] },
    'pod-level resources',
  ],
])(
  'a resize that only Kubernetes rejects warns, unless the example policy refuses it: %s',
  async (name, spec, change, text) => {
    await create(name, { ...spec, containers: [sized('a', '1m')], initContainers: [sized('init', '1m')] });
    await cluster.apply(readFileSync('examples/admission/strict-resize.yaml', 'utf8'));
    await expect(resize(name, change)).rejects.toThrow(new RegExp(`strict-resize.*${text}`));
    if (name !== 'pod-level') await resize(name, { containers: [sized('a', '3m')] });
    await cluster.resource('validatingadmissionpolicybindings').ref('strict-resize').delete();
    warnings.length = 0;
    await cluster.patch('pods', name, { spec: change }, { subresource: 'resize', fieldValidation: 'Strict' });
    expect((await cluster.pod(name).get()).spec).toMatchObject(change);
    expect(warnings).toEqual([expect.stringMatching(`Kubernetes would reject.*${text}`)]);
  },
);

test("a resize gets a newer LimitRange's defaults, unless they would make it invalid", async () => {
  await create('older', { nodeName: 'n1', containers: [sized('a', '1m')] });
  const spec = { limits: [{ type: 'Container', default: { cpu: '5m' } }] };
  await cluster.create({ apiVersion: 'v1', kind: 'LimitRange', metadata: { name: 'newer' }, spec } as never);
  const limitsAt = async (cpu: string) => {
    await resize('older', { containers: [sized('a', cpu)] });
    return (await cluster.pod('older').get()).spec!.containers[0]!.resources!.limits;
  };
  warnings.length = 0;
  await expect(limitsAt('many')).rejects.toMatchObject({ code: 'INVALID' });
  expect([await limitsAt('6m'), await limitsAt('2m')]).toEqual([undefined, { cpu: '5m' }]);
  expect(warnings).toEqual([expect.stringMatching(/defaults are not set.*less than or equal to cpu limit/)]);
  await cluster.resource('limitranges').ref('newer').delete();
});

test('a resizePolicy that Kubernetes rejects in a new pod gives warnings', () => {
  const policy = { resourceName: 'cpu', restartPolicy: 'RestartContainer' };
  const spec = { restartPolicy: 'Never', containers: [sized('a', '1m', { resizePolicy: [policy, policy] })] };
  const expected = ['a resource twice', "must be 'NotRequired'"].map((text) => expect.stringContaining(text));
  expect(
    validate({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'a' }, spec }, { strict: true }),
  ).toMatchObject({
    right: { warnings: expected },
  });
});

test('a deferred resize gets the room that another pod frees, and a shrinking pod makes room for a pending one', async () => {
  const allocated = (name: string, cpu: string) =>
    cluster.pod(name).until(({ status }) => status?.containerStatuses?.[0]?.allocatedResources?.cpu === cpu);
  const pending = (reason: string) =>
    cluster
      .pod('a')
      .until(
        ({ status }) =>
          !!status?.conditions?.some((one) => one.type === 'PodResizePending' && one.reason === reason),
      );
  for (const name of ['a', 'b']) await create(name, { containers: [sized('main', '3')] });
  await Promise.all([running('a'), running('b')]);
  await resize('a', { containers: [sized('main', '9')] });
  await pending('Infeasible');
  await resize('a', { containers: [sized('main', '6')] });
  expect((await pending('Deferred')).status!.containerStatuses![0]!.allocatedResources!.cpu).toBe('3');
  await resize('b', { containers: [sized('main', '1')] });
  await allocated('a', '6');
  await create('c', { containers: [sized('main', '2')] });
  await cluster.pod('c').until(({ status }) => status?.conditions?.[0]?.reason === 'Unschedulable');
  await resize('a', { containers: [sized('main', '4')] });
  await running('c');
  const { status } = await running('a');
  expect(status!.containerStatuses).toMatchObject([
    { restartCount: 0, resources: { requests: { cpu: '4' } } },
  ]);
  expect(status!.conditions!.map(({ observedGeneration }) => observedGeneration)).toEqual([4, 4, 4, 4, 4]);
});

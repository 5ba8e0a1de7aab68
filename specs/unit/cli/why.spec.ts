// The output of `troupe why`: text for a pending and a running pod, JSON and YAML, and errors.
import { formatPlacementReport } from '../../../cli/commands/why.ts';
import { isConditionTrue } from '../../../schemas/conditions.ts';
import type { PlacementReport } from '../../../schemas/placement-report.ts';
import { timestamp } from '../../../schemas/time.ts';
import { Rig } from './rig.ts';

const pending: PlacementReport = {
  apiVersion: 'troupe.dev/v1',
  kind: 'PlacementReport',
  metadata: { name: 'web', namespace: 'default', uid: 'u' },
  phase: 'Pending',
  state: 'unschedulable',
  message: '0/3 nodes are available: 1 node(s) did not answer, 2 Insufficient cpu.',
  nodes: [
    {
      name: 'n1',
      fits: true,
      reasons: [],
      score: 188,
      scores: { NodeResourcesFit: 88, ImageLocality: 100 },
      answered: ['node(s) did not answer'],
    },
    { name: 'n2', fits: false, reasons: ['Insufficient cpu', 'Insufficient memory'], couldMakeRoom: true },
  ],
};

test('prints the result for each node for a pending pod', () => {
  expect(formatPlacementReport(pending)).toBe(
    [
      'Pod default/web is Pending.',
      'Placement: 0/3 nodes are available: 1 node(s) did not answer, 2 Insufficient cpu.',
      '',
      'NODE   FITS   SCORE   WHY',
      'n1     yes    188     NodeResourcesFit=88 ImageLocality=100 answered: node(s) did not answer',
      'n2     no     -       Insufficient cpu, Insufficient memory',
      '',
    ].join('\n'),
  );
});

test('prints the scheduling decision for a scheduled pod', () => {
  const decided = {
    at: '2026-01-01T00:00:00Z',
    nodes: 3,
    fit: 2,
    scores: { n1: 188, n2: 90 },
    refused: '1 Too many pods',
  };
  const text = formatPlacementReport({
    ...pending,
    phase: 'Running',
    nodeName: 'n1',
    decided,
    message: '2/3 nodes are available',
  });
  expect(text.split('\n').slice(0, 4)).toEqual([
    'Pod default/web is Running on n1.',
    'Scheduled at 2026-01-01T00:00:00Z: 2 of 3 nodes were feasible, top scores n1 188, n2 90',
    'Other nodes: 1 Too many pods',
    'Now: 2/3 nodes are available',
  ]);
});

describe('the command', () => {
  let rig: Rig;
  beforeAll(async () => {
    rig = await Rig.start();
    const spec = { nodeSelector: { disk: 'ssd' }, containers: [{ name: 'main', image: 'nginx' }] };
    await rig.client.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec });
    await rig.client
      .pod('web')
      .until((pod) => pod.status?.conditions?.[0]?.reason === 'Unschedulable', { withinMs: 45_000 });
  });
  afterAll(() => rig.stop());

  test.each(['why pod/web', 'why web', 'why pods web'])(
    'troupe %s prints why the node does not fit',
    async (line) => {
      const { code, out } = await rig.run(line);
      expect(code).toBe(0);
      expect(out).toContain("n1     no     -       node(s) didn't match Pod's node affinity/selector\n");
    },
  );

  test('follows any object to its root cause', async () => {
    await rig.run('expose pod web --port 80 --name front --selector app=none');
    expect((await rig.run('why service/front')).out).toBe(
      'Service default/front: SelectorMatchesNoPod: no pod has the labels app=none\nSee spec.selector of the Service.\n',
    );
    expect((await rig.run('why node/n1')).out).toBe('Node n1 has no problem.\n');
    expect(JSON.parse((await rig.run('why pod/web -o json')).out).causes).toMatchObject([
      { reason: 'Unschedulable' },
    ]);
  });

  test('names the missing pool of a pending LoadBalancer, until there is one', async () => {
    const spec = { type: 'LoadBalancer', ports: [{ port: 80 }] };
    const create = (name: string, more: object = {}) =>
      rig.client.create({
        apiVersion: 'v1',
        kind: 'Service',
        metadata: { name },
        spec: { ...spec, ...more },
      });
    const untilPrinted = async (line: string, text: RegExp) => {
      for (let left = 100; left > 0 && !text.test((await rig.run(line)).out); left--)
        await rig.clock.sleep(20);
      expect((await rig.run(line)).out).toMatch(text);
    };
    await create('edge');
    await create('empty', { selector: { app: 'none' } });
    await create('foreign', { loadBalancerClass: 'example.com/lb' });
    await untilPrinted(
      'why service/edge',
      /^Service default.edge: SyncLoadBalancerFailed: no address pool is configured.*\n$/,
    );
    await untilPrinted('why service/empty', /SelectorMatchesNoPod.*no address pool is configured/s);
    await untilPrinted('why service/foreign', /NotAssigned: .*"example.com\/lb"/);
    await rig.run('create configmap load-balancer -n kube-system --from-literal=pool=192.0.2.0/28');
    await untilPrinted('why service/edge', /^(?!.*pool)/s);
  });

  test('shows a Warning about any kind, until its source reports a success or it is an hour old', async () => {
    await rig.run('create configmap settings');
    const { uid } = (await rig.client.get('configmaps', 'settings')).metadata;
    let count = 0;
    const record = (type: string, component: string, agoMs: number, about: object = {}) =>
      rig.client.create({
        apiVersion: 'v1',
        kind: 'Event',
        metadata: { name: `event-${count++}` },
        involvedObject: { kind: 'ConfigMap', namespace: 'default', name: 'settings', uid, ...about },
        type,
        reason: 'Failed',
        message: 'it is invalid',
        source: { component },
        lastTimestamp: timestamp(rig.clock.now() - agoMs),
      });
    const why = async (flags = '') => (await rig.run(`why configmap/settings${flags}`)).out;
    const healthy = 'ConfigMap default/settings has no problem.\n';
    await record('Warning', 'operator', 3_700_000);
    await record('Warning', 'operator', 0, { uid: 'of-an-earlier-object' });
    expect(await why()).toBe(healthy);
    await record('Warning', 'operator', 1_200_000);
    await record('Normal', 'another', 0);
    expect(await why()).toBe('ConfigMap default/settings: Failed: it is invalid (last seen 20m ago)\n');
    expect(JSON.parse(await why(' -o json')).causes).toMatchObject([{ reason: 'Failed' }]);
    await record('Normal', 'operator', 0);
    expect(await why()).toBe(healthy);
    // An agent does not know the UID of its Node, and its successes concern other matters.
    const node = { kind: 'Node', namespace: '', name: 'n1', uid: '' };
    await record('Warning', 'kubelet', 1_000, node);
    await record('Normal', 'kubelet', 0, node);
    expect((await rig.run('why node/n1')).out).toMatch(/^Node n1: Failed: it is invalid/);
  });

  test('prints a PlacementReport as JSON or YAML', async () => {
    const { out } = await rig.run('why pod/web -o json');
    expect(JSON.parse(out)).toMatchObject({ kind: 'PlacementReport', nodes: [{ name: 'n1', fits: false }] });
    expect((await rig.run('why pod/web -o yaml')).out).toContain('kind: PlacementReport\n');
  });

  test.each([
    ['why nodes,pods n1', 'exactly one object is required'],
    ['why pod/a pod/b', 'exactly one object is required'],
    ['why pod/none', 'pods "none" not found'],
  ])('troupe %s fails with: %s', async (line, message) => {
    const { code, err } = await rig.run(line);
    expect(code).toBe(1);
    expect(err).toContain(message);
  });
});

test('follows the requests of an Ingress to the NetworkPolicy that drops them [long]', async () => {
  const rig = await Rig.start({ autoReportsRunning: true });
  try {
    const networking = { apiVersion: 'networking.k8s.io/v1', metadata: { name: 'web' } };
    const metadata = { name: 'web', labels: { app: 'web' } };
    await rig.client.create({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata,
      spec: { containers: [{ name: 'main', image: 'nginx' }] },
    });
    await rig.client
      .pod('web')
      .until((pod) => isConditionTrue(pod.status?.conditions, 'Ready'), { withinMs: 45_000 });
    await rig.run('expose pod web --port 80');
    const defaultBackend = { service: { name: 'web', port: { number: 80 } } };
    await rig.client.create({ ...networking, kind: 'Ingress', spec: { defaultBackend } });
    expect((await rig.run('why ingress/web')).out).toBe('Ingress default/web has no problem.\n');
    const spec = { podSelector: {}, ingress: [{ from: [{ podSelector: {} }] }] };
    await rig.client.create({ ...networking, kind: 'NetworkPolicy', spec });
    expect((await rig.run('why ingress/web')).out).toContain(
      'BlockedByNetworkPolicy: its controller cannot reach Service "web": NetworkPolicy "web" isolates the pods',
    );
  } finally {
    await rig.stop();
  }
});

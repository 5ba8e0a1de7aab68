// The output of `troupe why`: text for a pending and a running pod, JSON and YAML, and errors.
import { formatPlacementReport } from '../../../cli/commands/why.ts';
import { isConditionTrue } from '../../../schemas/conditions.ts';
import type { PlacementReport } from '../../../schemas/placement-report.ts';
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

// Topology spread constraints: maxSkew, which nodes and pods are counted, and scoring.
import type { KubeObject } from '../../../../schemas/object.ts';
import { nodeObject, podObject, SpecScene } from '../../../support/scene.ts';

const ZONE = 'zone';
const UNEVEN = "node(s) didn't match pod topology spread constraints";
const NOWHERE = `${UNEVEN} (missing required label)`;

const nodes = () => [
  nodeObject('a1', { labels: { [ZONE]: 'a' } }),
  nodeObject('a2', { labels: { [ZONE]: 'a' } }),
  nodeObject('b1', { labels: { [ZONE]: 'b' } }),
  nodeObject('c1', { labels: { [ZONE]: 'c' } }),
  nodeObject('x'),
];

function spread(name: string, constraint: object = {}, more: object = {}, labels: object = {}): KubeObject {
  const whole = {
    maxSkew: 1,
    topologyKey: ZONE,
    whenUnsatisfiable: 'DoNotSchedule',
    labelSelector: { matchLabels: { app: 'web' } },
    ...constraint,
  };
  const spec = { topologySpreadConstraints: [whole], ...more };
  return podObject(name, { labels: { app: 'web', ...labels }, spec });
}

/** A cluster with these numbers of pods in the zones a, b and c. */
function populated(a: number, b: number, c: number): SpecScene {
  const scene = new SpecScene(...nodes());
  const put = (node: string, count: number) => {
    for (let n = 0; n < count; n += 1)
      scene.bind(podObject(`${node}-${n}`, { labels: { app: 'web' } }), node);
  };
  put('a1', a);
  put('b1', b);
  put('c1', c);
  return scene;
}

test.each([
  ['all are equal', [1, 1, 1], {}, 'a1 a2 b1 c1'],
  ['one is behind', [1, 1, 0], {}, 'c1'],
  ['one is ahead', [2, 1, 1], {}, 'b1 c1'],
  ['two may differ', [2, 1, 0], { maxSkew: 2 }, 'b1 c1'],
  ['too few places', [1, 1, 1], { minDomains: 4 }, ''],
  ['enough places', [1, 1, 1], { minDomains: 3 }, 'a1 a2 b1 c1'],
  [
    'a pod that is not among those counted adds nothing',
    [1, 0, 0],
    { labelSelector: { matchLabels: { app: 'db' } } },
    'a1 a2 b1 c1',
  ],
])("feasible nodes under maxSkew: %s", (_what, [a, b, c], constraint, names) => {
  const scene = populated(a!, b!, c!);
  const pod = spread('p', constraint);
  expect(scene.ranked(pod).sort().join(' ')).toBe(names);
  expect(scene.choose(pod).refused.get('x')).toEqual({ reasons: [NOWHERE], isFull: false });
  const rest = ['a1', 'a2', 'b1', 'c1'].filter((name) => !names.split(' ').includes(name));
  for (const name of rest) {
    expect(scene.choose(pod).refused.get(name)).toEqual({ reasons: [UNEVEN], isFull: true });
  }
});

test("does not count terminating pods or pods in other namespaces", () => {
  const scene = populated(0, 0, 0);
  const leaving = { metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } };
  scene.bind(podObject('leaving', { labels: { app: 'web' }, ...leaving }), 'a1');
  scene.bind(podObject('theirs', { labels: { app: 'web' }, namespace: 'other' }), 'b1');
  expect(scene.ranked(spread('p'))).toHaveLength(4);
});

test("counts only nodes that match the pod's node affinity, unless nodeAffinityPolicy is Ignore", () => {
  const scene = populated(1, 1, 0);
  const away = {
    affinity: {
      nodeAffinity: {
        requiredDuringSchedulingIgnoredDuringExecution: {
          nodeSelectorTerms: [{ matchExpressions: [{ key: ZONE, operator: 'NotIn', values: ['c'] }] }],
        },
      },
    },
  };
  expect(scene.ranked(spread('p', {}, away)).sort()).toEqual(['a1', 'a2', 'b1']);
  expect(scene.ranked(spread('p', { nodeAffinityPolicy: 'Ignore' }, away))).toEqual([]);
});

test("counts nodes with untolerated taints, unless nodeTaintsPolicy is Honor", () => {
  const scene = populated(1, 1, 0);
  scene.show(
    nodeObject('c1', { labels: { [ZONE]: 'c' }, spec: { taints: [{ key: 'gpu', effect: 'NoSchedule' }] } }),
  );
  expect(scene.ranked(spread('p'))).toEqual([]);
  expect(scene.ranked(spread('p', { nodeTaintsPolicy: 'Honor' })).sort()).toEqual(['a1', 'a2', 'b1']);
});

test("matchLabelKeys counts only pods with the same label values", () => {
  const scene = populated(0, 0, 0);
  scene.bind(podObject('old', { labels: { app: 'web', version: '1' } }), 'a1');
  const pod = spread('p', { matchLabelKeys: ['version'] }, {}, { version: '2' });
  expect(scene.ranked(pod)).toHaveLength(4);
});

test("two constraints must both be satisfied", () => {
  const scene = populated(1, 1, 0);
  const hosts = { maxSkew: 1, topologyKey: 'kubernetes.io/hostname', whenUnsatisfiable: 'DoNotSchedule' };
  const zones = { maxSkew: 2, topologyKey: ZONE, whenUnsatisfiable: 'DoNotSchedule' };
  const labelSelector = { matchLabels: { app: 'web' } };
  const topologySpreadConstraints = [hosts, zones].map((one) => ({ ...one, labelSelector }));
  const pod = podObject('p', { labels: { app: 'web' }, spec: { topologySpreadConstraints } });
  expect(scene.ranked(pod).sort()).toEqual(['a2', 'c1']);
});

test("ScheduleAnyway ranks the emptiest zone first and rejects no node", () => {
  const scene = populated(3, 1, 0);
  const pod = spread('p', { whenUnsatisfiable: 'ScheduleAnyway' });
  const [first, second] = scene.ranked(pod);
  expect([first, second]).toEqual(['c1', 'b1']);
  expect(scene.refused(pod)).toEqual({});
});

test("100 pods scheduled in sequence never exceed maxSkew", () => {
  const scene = populated(0, 0, 0);
  for (let n = 0; n < 100; n += 1) {
    const pod = spread(`p${n}`);
    scene.bind(pod, scene.ranked(pod)[0]!);
    const counts = ['a', 'b', 'c'].map(
      (zone) => [...scene.table.placed.all()].filter(({ node }) => node.startsWith(zone)).length,
    );
    expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1);
  }
});

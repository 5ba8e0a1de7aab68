// Inter-pod affinity and anti-affinity: required rules, preferred rules, and the rules of existing pods.
import type { KubeObject } from '../../../../schemas/object.ts';
import { nodeObject, podObject, SpecScene } from '../../../support/scene.ts';

const ZONE = 'topology.kubernetes.io/zone';
const HOST = 'kubernetes.io/hostname';
const NEAR = "node(s) didn't match pod affinity rules";
const FAR = "node(s) didn't match pod anti-affinity rules";
const UNWELCOME = "node(s) didn't satisfy existing pods anti-affinity rules";

/** Two zones with two nodes each, and one node without a zone. */
const nodes = () => [
  nodeObject('a1', { labels: { [ZONE]: 'a' } }),
  nodeObject('a2', { labels: { [ZONE]: 'a' } }),
  nodeObject('b1', { labels: { [ZONE]: 'b' } }),
  nodeObject('b2', { labels: { [ZONE]: 'b' } }),
  nodeObject('c1'),
];

const term = (app: string, topologyKey: string, more: object = {}) => ({
  topologyKey,
  labelSelector: { matchLabels: { app } },
  ...more,
});

function ruled(
  name: string,
  app: string,
  how: 'podAffinity' | 'podAntiAffinity',
  ...terms: object[]
): KubeObject {
  const rule = { requiredDuringSchedulingIgnoredDuringExecution: terms };
  return podObject(name, { labels: { app }, spec: { affinity: { [how]: rule } } });
}

const app = (name: string, of: string, more: object = {}) =>
  podObject(name, { labels: { app: of }, ...more });

test("required affinity fits only zones that have a matching pod", () => {
  const scene = new SpecScene(...nodes());
  const pod = ruled('web', 'web', 'podAffinity', term('db', ZONE));
  expect(scene.ranked(pod)).toEqual([]);
  expect(scene.choose(pod).refused.get('a1')).toEqual({ reasons: [NEAR], isFull: false });
  scene.bind(app('db', 'db'), 'b1');
  expect(scene.ranked(pod).sort()).toEqual(['b1', 'b2']);
  scene.remove(app('db', 'db'));
  expect(scene.ranked(pod)).toEqual([]);
});

test("with self-affinity, the first pod fits any node in a zone and the next must join its zone", () => {
  const scene = new SpecScene(...nodes());
  const pod = (name: string) => ruled(name, 'web', 'podAffinity', term('web', ZONE));
  expect(scene.ranked(pod('w1')).sort()).toEqual(['a1', 'a2', 'b1', 'b2']);
  expect(scene.refused(pod('w1'))).toEqual({ c1: [NEAR] });
  scene.bind(pod('w1'), 'a2');
  expect(scene.ranked(pod('w2')).sort()).toEqual(['a1', 'a2']);
});

test("one existing pod must match all required affinity terms, as in Kubernetes", () => {
  const scene = new SpecScene(...nodes());
  const pod = ruled('web', 'web', 'podAffinity', term('db', ZONE), {
    topologyKey: HOST,
    labelSelector: { matchLabels: { tier: 'hot' } },
  });
  scene.bind(app('db', 'db'), 'a1');
  expect(scene.ranked(pod)).toEqual([]);
  scene.bind(podObject('hot', { labels: { app: 'db', tier: 'hot' } }), 'b1');
  expect(scene.ranked(pod)).toEqual(['b1']);
});

test("required anti-affinity excludes zones with a matching pod, but not nodes without a zone", () => {
  const scene = new SpecScene(...nodes());
  const pod = ruled('web', 'web', 'podAntiAffinity', term('web', ZONE));
  scene.bind(app('other', 'web'), 'a1');
  expect(scene.ranked(pod).sort()).toEqual(['b1', 'b2', 'c1']);
  expect(scene.choose(pod).refused.get('a2')).toEqual({ reasons: [FAR], isFull: true });
});

test("the anti-affinity of existing pods excludes a matching new pod", () => {
  const scene = new SpecScene(...nodes());
  scene.bind(ruled('loner', 'loner', 'podAntiAffinity', term('web', ZONE)), 'b2');
  expect(scene.ranked(app('web', 'web')).sort()).toEqual(['a1', 'a2', 'c1']);
  expect(scene.choose(app('web', 'web')).refused.get('b1')).toEqual({ reasons: [UNWELCOME], isFull: true });
  expect(scene.ranked(app('db', 'db'))).toHaveLength(5);
});

test("hostname anti-affinity puts three pods on three nodes, and rejects a fourth", () => {
  const scene = new SpecScene(...['x', 'y', 'z'].map((name) => nodeObject(name)));
  const pod = (n: number) => ruled(`w${n}`, 'web', 'podAntiAffinity', term('web', HOST));
  for (let n = 0; n < 3; n += 1) scene.bind(pod(n), scene.ranked(pod(n))[0]!);
  expect(scene.refused(pod(3))).toEqual({ x: [FAR], y: [FAR], z: [FAR] });
});

test.each([
  ['the own one when none is named', {}, ['b1', 'b2', 'c1']],
  ['those named', { namespaces: ['prod'] }, ['a1', 'a2', 'c1']],
  ['those with labels', { namespaceSelector: { matchLabels: { env: 'prod' } } }, ['a1', 'a2', 'c1']],
  ['all', { namespaceSelector: {} }, ['c1']],
  [
    'both ways together',
    { namespaces: ['default'], namespaceSelector: { matchLabels: { env: 'prod' } } },
    ['c1'],
  ],
])("an affinity term selects namespaces: %s", (_what, more, names) => {
  const scene = new SpecScene(...nodes(), {
    apiVersion: 'v1',
    kind: 'Namespace',
    metadata: { name: 'prod', labels: { env: 'prod' } },
  });
  scene.bind(app('own', 'web'), 'a1');
  scene.bind(app('theirs', 'web', { namespace: 'prod' }), 'b1');
  expect(scene.ranked(ruled('p', 'x', 'podAntiAffinity', term('web', ZONE, more))).sort()).toEqual(names);
});

test("re-evaluates a namespaceSelector when namespace labels change", () => {
  const namespace = (env: string) => ({
    apiVersion: 'v1',
    kind: 'Namespace',
    metadata: { name: 'prod', labels: { env } },
  });
  const scene = new SpecScene(...nodes(), namespace('test'));
  scene.bind(app('theirs', 'web', { namespace: 'prod' }), 'b1');
  const more = { namespaceSelector: { matchLabels: { env: 'prod' } } };
  const pod = ruled('p', 'x', 'podAntiAffinity', term('web', ZONE, more));
  expect(scene.ranked(pod)).toHaveLength(5);
  scene.show(namespace('prod'));
  expect(scene.ranked(pod).sort()).toEqual(['a1', 'a2', 'c1']);
});

test("matchLabelKeys and mismatchLabelKeys use the pod's own label values", () => {
  const scene = new SpecScene(...nodes());
  scene.bind(podObject('old', { labels: { app: 'web', version: '1' } }), 'a1');
  scene.bind(podObject('new', { labels: { app: 'web', version: '2' } }), 'b1');
  const pod = (keys: object) =>
    podObject('p', {
      labels: { app: 'web', version: '2' },
      spec: {
        affinity: {
          podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term('web', ZONE, keys)] },
        },
      },
    });
  expect(scene.ranked(pod({ matchLabelKeys: ['version'] })).sort()).toEqual(['a1', 'a2', 'c1']);
  expect(scene.ranked(pod({ mismatchLabelKeys: ['version'] })).sort()).toEqual(['b1', 'b2', 'c1']);
});

test("scores preferred affinity and anti-affinity, including the preferences of existing pods", () => {
  const wishes = (how: string, weight: number, of: string) => ({
    affinity: {
      [how]: {
        preferredDuringSchedulingIgnoredDuringExecution: [{ weight, podAffinityTerm: term(of, ZONE) }],
      },
    },
  });
  const scene = new SpecScene(...nodes().slice(0, 4));
  scene.bind(app('db', 'db'), 'b1');
  const zones = (pod: KubeObject) =>
    scene
      .ranked(pod)
      .map((name) => name[0])
      .join('');
  expect(zones(podObject('p', { spec: wishes('podAffinity', 50, 'db') }))).toBe('bbaa');
  expect(zones(podObject('p', { spec: wishes('podAntiAffinity', 50, 'db') }))).toBe('aabb');
  scene.bind(podObject('shy', { labels: { app: 'shy' }, spec: wishes('podAntiAffinity', 100, 'web') }), 'a1');
  expect(zones(app('p', 'web'))).toBe('bbaa');
});

test("updates cached match counts as pods are added, changed and removed", () => {
  const scene = new SpecScene(...nodes());
  const pod = ruled('web', 'web', 'podAntiAffinity', term('db', HOST));
  expect(scene.ranked(pod)).toHaveLength(5);
  for (const name of ['a1', 'a2', 'b1']) scene.bind(app(`db-${name}`, 'db'), name);
  expect(scene.ranked(pod).sort()).toEqual(['b2', 'c1']);
  // One pod changes its labels, one finishes, and one is deleted.
  scene.bind(podObject('db-a1', { labels: { app: 'cache' } }), 'a1');
  scene.bind(app('db-a2', 'db', { status: { phase: 'Succeeded' } }), 'a2');
  scene.remove(app('db-b1', 'db'));
  expect(scene.ranked(pod)).toHaveLength(5);
});

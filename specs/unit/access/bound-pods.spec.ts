// Which objects a node can read on behalf of its pods during their lifetime, and every pod field that can reference a
// ConfigMap or Secret.

import { BoundPods } from '../../../actors/access/node-authorizer/bound-pods.ts';
import { referencedKeys } from '../../../actors/access/node-authorizer/references.ts';
import type { View } from '../../../actors/runtime/index.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';

function podOf(spec: object, name = 'web'): Pod {
  const whole = { containers: [], ...spec };
  return { apiVersion: 'v1', kind: 'Pod', metadata: { name, namespace: 'shop' }, spec: whole } as Pod;
}

const key = (plural: string) => `${plural}.shop.x`;

test.each([
  [
    'a variable from a ConfigMap',
    { containers: [{ env: [{ valueFrom: { configMapKeyRef: { name: 'x' } } }] }] },
    'configmaps',
  ],
  [
    'a variable from a Secret',
    { containers: [{ env: [{ valueFrom: { secretKeyRef: { name: 'x' } } }] }] },
    'secrets',
  ],
  [
    'variables of an init container',
    { initContainers: [{ envFrom: [{ secretRef: { name: 'x' } }] }] },
    'secrets',
  ],
  [
    'variables from a ConfigMap',
    { containers: [{ envFrom: [{ configMapRef: { name: 'x' } }] }] },
    'configmaps',
  ],
  ['a volume of a ConfigMap', { volumes: [{ configMap: { name: 'x' } }] }, 'configmaps'],
  ['a volume of a Secret', { volumes: [{ secret: { secretName: 'x' } }] }, 'secrets'],
  [
    'a projected ConfigMap',
    { volumes: [{ projected: { sources: [{ configMap: { name: 'x' } }] } }] },
    'configmaps',
  ],
  ['a projected Secret', { volumes: [{ projected: { sources: [{ secret: { name: 'x' } }] } }] }, 'secrets'],
  ['a pull secret', { imagePullSecrets: [{ name: 'x' }] }, 'secrets'],
])('finds the reference in %s', (_what, spec, plural) => {
  expect([...referencedKeys(podOf(spec))]).toEqual([key(plural)]);
});

test('a pod without references has no keys', () => {
  expect(
    referencedKeys(podOf({ volumes: [{ emptyDir: {} }], containers: [{ env: [{ value: 'x' }] }] })).size,
  ).toBe(0);
});

/** Creates a BoundPods on a fake view. `show` emits a change of a pod, or its deletion if no object is given. */
function setup() {
  let emit: (change: object) => void = () => {};
  const view = {
    all: () => [],
    onChange: (listener: (change: object) => void) => {
      emit = listener;
    },
  };
  const bound = new BoundPods(view as unknown as View);
  const show = (name: string, object?: KubeObject) =>
    emit({
      key: `pods.shop.${name}`,
      now: object && { record: { object } },
    });
  return { bound, show };
}

const spec = { imagePullSecrets: [{ name: 'x' }] };

test("a node can read a pod's references from its binding until its deletion", () => {
  const { bound, show } = setup();
  const state = () => [bound.isBound('n1', 'pods.shop.web'), bound.isReferenced('n1', key('secrets'))];
  expect(state()).toEqual([false, false]);
  show('web', podOf(spec));
  expect(state()).toEqual([false, false]);
  show('web', podOf({ ...spec, nodeName: 'n1' }));
  expect(state()).toEqual([true, true]);
  expect(bound.isReferenced('n2', key('secrets'))).toBe(false);
  show('web', podOf({ nodeName: 'n1' }));
  expect(state()).toEqual([true, false]);
  show('web', podOf({ ...spec, nodeName: 'n1' }));
  show('web');
  expect(state()).toEqual([false, false]);
});

test('an object that two pods reference stays readable until both are deleted', () => {
  const { bound, show } = setup();
  for (const name of ['a', 'b']) show(name, podOf({ ...spec, nodeName: 'n1' }, name));
  show('a');
  expect(bound.isReferenced('n1', key('secrets'))).toBe(true);
  show('b');
  expect(bound.isReferenced('n1', key('secrets'))).toBe(false);
});

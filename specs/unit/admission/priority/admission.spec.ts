// Priority admission: the values that a new pod gets from its PriorityClass, Kubernetes' errors, and updates.
import type { Client } from '../../../../client/index.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import { KernelWorld, podNamed } from '../../../support/kernel-world.ts';

const classOf = (name: string, value: number, more: object = {}) =>
  ({
    apiVersion: 'scheduling.k8s.io/v1',
    kind: 'PriorityClass',
    metadata: { name },
    value,
    ...more,
  }) as unknown as KubeObject;

let world: KernelWorld;
let client: Client;
const until = <T>(promise: Promise<T>) => world.clock.until(promise);
const priorityFieldsOf = ({ spec }: KubeObject) => {
  const { priorityClassName, priority, preemptionPolicy } = spec as Record<string, unknown>;
  return { priorityClassName, priority, preemptionPolicy };
};

beforeEach(async () => {
  world = new KernelWorld();
  await world.host('h1');
  client = world.client();
});

test('the system priority classes exist', async () => {
  const { items } = await until(client.list('priorityclasses'));
  expect(items.map(({ metadata, value }) => [metadata.name, value]).sort()).toEqual([
    ['system-cluster-critical', 2_000_000_000],
    ['system-node-critical', 2_000_001_000],
  ]);
  const pod = await until(client.create(podNamed('dns', { priorityClassName: 'system-node-critical' })));
  expect(priorityFieldsOf(pod)).toMatchObject({
    priority: 2_000_001_000,
    preemptionPolicy: 'PreemptLowerPriority',
  });
});

test("a pod gets priority 0 without a class, and otherwise the class's value and policy", async () => {
  expect(priorityFieldsOf(await until(client.create(podNamed('plain'))))).toEqual({
    priorityClassName: undefined,
    priority: 0,
    preemptionPolicy: 'PreemptLowerPriority',
  });
  await until(client.create(classOf('high', 1_000, { preemptionPolicy: 'Never' })));
  // A class can be used immediately after it is created.
  expect(
    priorityFieldsOf(await until(client.create(podNamed('web', { priorityClassName: 'high' })))),
  ).toEqual({
    priorityClassName: 'high',
    priority: 1_000,
    preemptionPolicy: 'Never',
  });
});

test('the lowest of several globalDefault classes applies to pods created afterwards', async () => {
  await until(client.create(podNamed('before')));
  await until(client.create(classOf('a', 500, { globalDefault: true })));
  await until(client.create(classOf('b', 50, { globalDefault: true })));
  await world.clock.advance(100);
  expect(priorityFieldsOf(await until(client.create(podNamed('after'))))).toMatchObject({
    priorityClassName: 'b',
    priority: 50,
  });
  expect(priorityFieldsOf(await until(client.get('pods', 'before')))).toMatchObject({ priority: 0 });
});

test.each([
  [
    'an unknown class',
    { priorityClassName: 'none' },
    'pods "web" is forbidden: no PriorityClass with name none was found',
  ],
  [
    'an explicit priority',
    { priority: 7 },
    'pods "web" is forbidden: the integer value of priority (7) must not be provided in pod spec; ' +
      'priority admission controller computed 0 from the given PriorityClass name',
  ],
  [
    'an explicit preemptionPolicy',
    { preemptionPolicy: 'Never' },
    'pods "web" is forbidden: the string value of PreemptionPolicy (Never) must not be provided in pod spec; ' +
      'priority admission controller computed PreemptLowerPriority from the given PriorityClass name',
  ],
])('rejects a pod with %s', async (_what, spec, message) => {
  await expect(until(client.create(podNamed('web', spec)))).rejects.toMatchObject({
    code: 'FORBIDDEN',
    message,
  });
  await expect(until(client.apply(podNamed('web', spec)))).rejects.toMatchObject({ code: 'FORBIDDEN' });
  // The rejected pod left no state behind, so the same name can be created.
  expect(priorityFieldsOf(await until(client.create(podNamed('web'))))).toMatchObject({ priority: 0 });
});

test('apply and replace keep the priority if the manifest omits it', async () => {
  await until(client.create(classOf('high', 1_000)));
  const [created] = await until(client.apply(podNamed('web', { priorityClassName: 'high' })));
  const [again] = await until(client.apply(podNamed('web', { priorityClassName: 'high' })));
  expect([created!.result, again!.result]).toEqual(['created', 'unchanged']);
  const labelled = {
    ...podNamed('web', { priorityClassName: 'high' }),
    metadata: { name: 'web', labels: { a: 'b' } },
  };
  const replaced = await until(client.replace(labelled));
  expect(priorityFieldsOf(replaced)).toMatchObject({
    priority: 1_000,
    preemptionPolicy: 'PreemptLowerPriority',
  });
});

test.each([
  [
    'a value above the user maximum',
    classOf('huge', 1_000_000_001),
    'value: Forbidden: maximum allowed value',
  ],
  [
    'a system- name',
    classOf('system-mine', 1),
    "metadata.name: Forbidden: priority class names with 'system-'",
  ],
  [
    'an unknown policy',
    classOf('odd', 1, { preemptionPolicy: 'Always' }),
    'preemptionPolicy: Unsupported value: "Always"',
  ],
])('rejects a class with %s', async (_what, object, message) => {
  await expect(until(client.create(object))).rejects.toMatchObject({
    code: 'INVALID',
    message: expect.stringContaining(message),
  });
});

test('the value of a class is immutable', async () => {
  await until(client.create(classOf('high', 1_000)));
  await expect(until(client.patch('priorityclass', 'high', { value: 1 }))).rejects.toMatchObject({
    code: 'INVALID',
    message: expect.stringContaining('value: Forbidden: may not be changed in an update.'),
  });
  await until(client.patch('pc', 'high', { description: 'for what must run' }));
});

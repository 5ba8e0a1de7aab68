// Repeated applies of ConfigMaps and Secrets with strict validation, as the CLI sends them.
import { KernelWorld } from '../../../support/kernel-world.ts';
import { BASE_KINDS } from '../../../support/kind-sets.ts';

test.each([
  ['ConfigMap', { data: { a: '1' } }, { data: { a: '2' } }],
  ['Secret', { stringData: { a: '1' } }, { stringData: { a: '2' } }],
])('reapplies a %s with strict validation', async (kind, first, second) => {
  const world = new KernelWorld().withKinds(BASE_KINDS);
  await world.host('h1');
  const client = world.client();
  const apply = async (values: object) => {
    const object = { apiVersion: 'v1', kind, metadata: { name: 'c' }, ...values };
    const [applied] = await world.clock.until(client.apply(object, { fieldValidation: 'Strict' }));
    return applied!.result;
  };
  const results = [await apply(first), await apply(first), await apply(second), await apply(second)];
  expect(results).toEqual(['created', 'unchanged', 'configured', 'unchanged']);
});

test.each([
  ['ConfigMap', 'data'],
  ['Secret', 'stringData'],
])('never stores a null value in the %s field %s', async (kind, field) => {
  const world = new KernelWorld().withKinds(BASE_KINDS);
  await world.host('h1');
  const client = world.client();
  const metadata = { name: 'c', labels: { kept: 'x', unset: null } };
  const object = { apiVersion: 'v1', kind, metadata, [field]: { kept: 'x', unset: null } } as any;
  const [first] = await world.clock.until(client.apply(object));
  expect([first!.object.metadata.labels, first!.object.data].map((map) => Object.keys(map!))).toEqual([
    ['kept'],
    ['kept'],
  ]);
  expect((await world.clock.until(client.apply(object)))[0]!.result).toBe('unchanged');
});

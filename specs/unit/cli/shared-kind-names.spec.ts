// A custom kind keeps a name that a built-in kind took later, and the built-in kind stays reachable with its group.

import { KINDS } from '../../../schemas/built-in-kinds.ts';
import { groupOf } from '../../../schemas/kind.ts';
import { isSharedName } from '../../../schemas/kinds.ts';
import { startSpecGateway } from '../../support/gateway.ts';
import { Rig } from './rig.ts';

const definitionOf = (kind: string, plural = `${kind.toLowerCase()}s`) => ({
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { name: `${plural}.shop.dev` },
  spec: {
    group: 'shop.dev',
    scope: 'Namespaced',
    names: { plural, kind },
    versions: [{ name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } }],
  },
});
const OWN = KINDS.filter((kind) => groupOf(kind).endsWith('troupe.dev'));

let rig: Rig;
beforeAll(async () => {
  rig = await Rig.start();
});
afterAll(() => rig.stop());

test("all names of Troupe's own kinds are shared", () => {
  const names = OWN.flatMap(({ kind, plural, singular, shortNames }) => [
    kind,
    plural,
    singular,
    ...shortNames,
  ]);
  expect(names.filter((name) => !isSharedName(name))).toEqual([]);
});

test.each(OWN)('a custom kind called $kind has that name in the client and in commands', async (builtIn) => {
  const { client } = rig;
  const { kind, plural, singular } = builtIn;
  const qualified = `${plural}.${groupOf(builtIn)}`;
  expect(await client.kinds.named(plural)).toBe(builtIn);
  await client.create(definitionOf(kind));
  await client.resource(plural).create({ metadata: { name: 'a' } });

  expect((await client.resource(qualified).list()).items).toEqual([]);
  expect((await rig.run(`get ${qualified} -o name`)).out).toBe('');
  for (const command of ['get % a', 'describe % a', 'label % a b=c', 'delete % a'])
    expect((await rig.run(command.replace('%', qualified))).err).toContain('not found');

  expect((await client.list(plural)).items).toHaveLength(1);
  expect((await client.resource(kind).ref('a').get()).apiVersion).toBe('shop.dev/v1');
  expect((await rig.run(`get ${plural} -o name`)).out).toBe(`${singular}.shop.dev/a\n`);
});

test("discovery lists custom groups before Troupe's own, so kubectl prefers them too", async () => {
  const api = await startSpecGateway();
  try {
    await api.request('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
      body: definitionOf('DeadLetter'),
    });
    const { groups } = (await api.request('GET', '/apis')).value;
    const names = groups.map(({ name }: any) => name).filter((name: string) => name.endsWith('.dev'));
    expect(names).toEqual(['shop.dev', 'messaging.troupe.dev', 'jetstream.troupe.dev']);
  } finally {
    await api.close();
  }
});

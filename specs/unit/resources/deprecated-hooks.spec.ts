// The write hooks of 0.2.0 keep working, and no built-in kind uses them.
import { DEFINITIONS } from '../../../actors/host.ts';
import { passiveActor } from '../../../actors/resources/index.ts';
import { withCurrentHooks } from '../../../actors/resources/registry/convert-hooks.ts';
import { defineActor, startCluster, TroupeError } from '../../../index.ts';
import { objectOf } from '../../../schemas/object.ts';
import { anything } from '../../../schemas/scalars.ts';
import { counterKind } from '../../support/counter.ts';

test('no built-in kind has a deprecated hook', () => {
  expect(DEFINITIONS.filter((one) => withCurrentHooks(one) !== one).map(({ kind }) => kind.kind)).toEqual([]);
});

test('each deprecated hook of defineActor is called at its point of a write', async () => {
  const calls: string[] = [];
  const record = (name: string) => () => void calls.push(name);
  const { kind } = counterKind();
  const codec = objectOf(kind.kind, kind.apiVersion, anything, anything);
  const Counter = defineActor({
    ...passiveActor({
      ...kind,
      codec,
      defaults: undefined,
      prepareUpdate: undefined,
      rules: undefined,
      updateRules: undefined,
    }),
    admission: { admit: async () => ({ admitted: 1 }), fields: ['admitted'] },
    carry: (before, wanted) => ({
      ...wanted,
      spec: { ...wanted.spec, address: (before.spec as any).address },
    }),
    claim: async ({ before }) => (before ? undefined : { address: 7 }),
    checkUpdate: record('update'),
    checkStatus: record('status'),
    checkLimits: record('limits'),
    checkDelete() {
      throw new TroupeError('FORBIDDEN', 'protected');
    },
    beforeRequest: async () => {},
    plugins: [
      {
        name: 'All',
        validate: ({ id }) => void (id.plural === 'configmaps' && id.name === 'a' && calls.push('plugin')),
      },
    ],
    subresources: new Map([
      [
        'bump',
        { update: (old: any) => ({ ...old, spec: { ...old.spec, n: 9 } }), checkUpdate: record('bump') },
      ],
    ]),
    verbs: { ping: async ({ name }) => ({ pong: name }) },
  });
  const cluster = await startCluster({ nodes: 0, time: 'virtual', definitions: [Counter] });
  try {
    const body = (spec: object) => ({
      apiVersion: kind.apiVersion,
      kind: kind.kind,
      metadata: { name: 'a' },
      spec,
    });
    expect((await cluster.create(body({ n: 1 }))).spec).toEqual({ n: 1, admitted: 1, address: 7 });
    const { metadata } = await cluster.get('counters', 'a');
    expect((await cluster.replace({ ...body({ n: 2 }), metadata })).spec).toEqual({
      n: 2,
      admitted: 1,
      address: 7,
    });
    await cluster.patch('counters', 'a', { status: { a: 1 } }, { subresource: 'status' });
    expect((await cluster.patch('counters', 'a', {}, { subresource: 'bump' })).spec).toMatchObject({ n: 9 });
    await cluster.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a' } });
    expect(calls).toEqual(['limits', 'update', 'limits', 'status', 'limits', 'bump', 'limits', 'plugin']);
    const id = { plural: 'counters', namespace: 'default', name: 'a' };
    expect((await cluster.raw.ask('ping', id, { body: {} })).value).toEqual({ pong: 'a' });
    await expect(cluster.delete('counters', 'a')).rejects.toThrow('protected');
  } finally {
    await cluster.close();
  }
});

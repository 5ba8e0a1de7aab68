// NatsStream, NatsConsumer and NatsBucket in the features that apply to every built-in kind.
import { defineKind, effect, type RelatedChanged } from 'troupe';
import { assign, setup } from 'xstate';
import { stubsFor } from '../../../lab/check/stubs.ts';
import { forkCluster } from '../../../lab/fork/fork.ts';
import { natsObject, stateOf } from '../../support/jetstream-objects.ts';
import { clusterPerSpec } from '../../support/policy-cluster.ts';

const Tenant = defineKind({
  kind: 'Tenant',
  machine: setup({
    types: {} as { context: { streams?: unknown[] }; events: { type: 'get' } | RelatedChanged },
    actions: { createStream: effect() },
  }).createMachine({
    entry: 'createStream',
    on: { 'related.changed': { actions: assign({ streams: ({ event }) => event.children.map(stateOf) }) } },
  }),
  owns: ['NatsStream'],
  watches: [{ kind: 'NatsBucket', references: () => ['cache'] }],
  replies: { get: ({ context }) => context.streams },
  effects: {
    createStream: (_, scope) => scope.apply(natsObject('Stream', 'tenant', { deletionPolicy: 'Delete' })),
  },
});

const spec = clusterPerSpec({ definitions: [Tenant] });

const definition = (group: string) => ({
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { name: `natsstreams.${group}` },
  spec: {
    group,
    scope: 'Namespaced',
    names: { kind: 'NatsStream', plural: 'natsstreams' },
    versions: [{ name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } }],
  },
});

test('a kind that owns a NatsStream sees its status, and deletes it with the actor', async () => {
  const { cluster } = spec;
  const tenant = cluster.actor(Tenant, 'ada');
  await tenant.ask({ type: 'get' });
  await cluster.advance('2s');
  expect(await tenant.ask({ type: 'get' })).toEqual(['Ready']);
  expect(await cluster.streams.publish('tenant', '')).toEqual({ stream: 'tenant', sequence: 1 });
  await cluster.delete('tenant', 'ada');
  await cluster.advance('5s');
  expect((await cluster.resource('natsstreams').list()).items).toEqual([]);
  await expect(cluster.streams.publish('tenant', '')).rejects.toThrow();
});

test('a ResourceQuota counts NatsStreams', async () => {
  const { cluster } = spec;
  const hard = { 'count/natsstreams.jetstream.troupe.dev': '1' };
  await cluster.apply(natsObject('Stream', 'first', {}));
  await cluster.resource('resourcequotas').apply({ metadata: { name: 'streams' }, spec: { hard } });
  await cluster.advance('1s');
  expect((await cluster.get('resourcequota', 'streams')).status).toEqual({ hard, used: hard });
  await expect(cluster.apply(natsObject('Stream', 'second', {}))).rejects.toThrow('exceeded quota');
});

test('a CustomResourceDefinition can have the name NatsStream only in another group', async () => {
  const { cluster } = spec;
  await expect(cluster.apply(definition('jetstream.troupe.dev'))).rejects.toThrow('is already in use');
  await cluster.apply(definition('example.com'));
  await cluster.apply({ apiVersion: 'example.com/v1', kind: 'NatsStream', metadata: { name: 'own' } });
  expect((await cluster.list('natsstreams.example.com')).items).toHaveLength(1);
  expect((await cluster.list('natsstreams.jetstream.troupe.dev')).items).toEqual([]);
});

test('a check needs no stub for a NatsStream, and a fork copies it without a warning', async () => {
  const stream = natsObject('Stream', 'orders', {});
  expect(stubsFor([{ ...stream, spec: {} }])).toEqual([]);
  await spec.cluster.apply(stream);
  const { objects, warnings } = await forkCluster(spec.cluster, { kinds: [] });
  expect(objects).toContainEqual(expect.objectContaining({ kind: 'NatsStream' }));
  expect(warnings).toEqual([]);
});

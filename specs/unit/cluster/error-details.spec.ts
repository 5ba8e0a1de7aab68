// The details on which callers branch arrive from a host, and are recovered from the text of an earlier release.
import { createMachine } from 'xstate';
import { startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { defineKind } from '../../../index.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { configMapOf } from '../../support/retention.ts';

test('a read before the retention window says so', async () => {
  const world = new KernelWorld();
  await world.host('h1', { historyRetention: { maxAgeMs: 30_000 } });
  const [clock, client] = [world.clock, world.client()];
  const asOf = new Date(clock.now());
  for (const value of ['1', '2']) {
    await clock.advance(1_000);
    await clock.until(client.apply(configMapOf('a', value)));
  }
  await clock.advance(45_000);
  const error = await clock.until(client.list('pods', { asOf }).catch((thrown) => thrown));
  expect(error).toMatchObject({ code: 'GONE', details: { isOutsideWindow: true } });
});

test("a kind does not take over a user's CustomResourceDefinition", async () => {
  const world = new KernelWorld();
  await world.host('h1');
  const { clock, cluster } = world;
  const group = 'example.dev';
  const versions = [
    { name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } },
  ];
  await clock.until(
    world.client().create({
      apiVersion: 'apiextensions.k8s.io/v1',
      kind: 'CustomResourceDefinition',
      metadata: { name: `lamps.${group}` },
      spec: { group, scope: 'Namespaced', names: { plural: 'lamps', kind: 'Lamp' }, versions },
    }),
  );
  const definitions = [defineKind({ group, kind: 'Lamp', machine: createMachine({}) })];
  const started = startKindHosts({ world: world.of('s1'), cluster, name: 's1', definitions });
  await expect(clock.until(started)).rejects.toThrow('exists and does not come from defineKind');
});

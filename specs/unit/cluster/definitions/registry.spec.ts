// A built-in kind that is registered only on the host is served everywhere.
import { passiveActor } from '../../../../actors/resources/index.ts';
import { objectOf } from '../../../../schemas/object.ts';
import { controlledBy } from '../../../../schemas/owner.ts';
import { int32 } from '../../../../schemas/scalars.ts';
import { struct } from '../../../../schemas/shape.ts';
import { startSpecGateway } from '../../../support/gateway.ts';
import { podNamed } from '../../../support/kernel-world.ts';

const Gauge = passiveActor({
  kind: 'Gauge',
  apiVersion: 'spec.dev/v1',
  plural: 'gauges',
  singular: 'gauge',
  shortNames: ['gg'],
  namespaced: true,
  categories: [],
  codec: objectOf('Gauge', 'spec.dev/v1', struct('GaugeSpec', { level: int32 }, {})),
  printerColumns: [{ name: 'Level', type: 'integer', jsonPath: '.spec.level' }],
});

test('a kind registered on the host works in the client, discovery, OpenAPI, tables and garbage collection', async () => {
  const gateway = await startSpecGateway({ definitions: [Gauge] });
  try {
    const { cluster } = gateway;
    const get = async (path: string, headers = {}) => (await gateway.request('GET', path, { headers })).value;
    const gauge = await cluster.create({
      apiVersion: 'spec.dev/v1',
      kind: 'Gauge',
      metadata: { name: 'a' },
      spec: { level: 3 },
    });
    expect((await get('/apis/spec.dev/v1')).resources[0]).toMatchObject({
      name: 'gauges',
      shortNames: ['gg'],
    });
    expect(JSON.stringify(await get('/openapi/v3/apis/spec.dev/v1'))).toContain('"level":{"type":"integer"}');
    const table = await get('/apis/spec.dev/v1/gauges', {
      accept: 'application/json;as=Table;v=v1;g=meta.k8s.io',
    });
    expect(table.rows[0].cells).toEqual(['a', '3']);
    await cluster.create({
      ...podNamed('p'),
      metadata: { name: 'p', ownerReferences: [controlledBy(gauge)] },
    });
    await cluster.delete('gg', 'a');
    await cluster.pod('p').untilGone();
  } finally {
    await gateway.close();
  }
});

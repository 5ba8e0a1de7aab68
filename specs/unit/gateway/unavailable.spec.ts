// A gateway fails fast when no host is reachable.
import { clientOf } from '../../../client/index.ts';
import { memoryNetwork } from '../../../messaging/memory/index.ts';
import { silentTrace, systemClock, systemRandom } from '../../../messaging/system/index.ts';
import { gatewayOf } from '../../support/gateway.ts';

test('without a host, reads and writes return 503 and watches end with a 503 error', async () => {
  const ports = { clock: systemClock(), random: systemRandom() };
  const bus = memoryNetwork({ ...ports, trace: silentTrace }).bus('gateway');
  await using client = clientOf({ ...ports, bus, cluster: 'dev', requestTimeoutMs: 200 });
  const gateway = await gatewayOf(client);
  try {
    const maps = '/api/v1/namespaces/default/configmaps';
    const read = await gateway.request('GET', maps);
    expect([read.status, read.value.reason, read.headers['retry-after']]).toEqual([
      503,
      'ServiceUnavailable',
      undefined,
    ]);
    const body = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a' } };
    expect((await gateway.request('POST', maps, { body })).status).toBe(503);
    const { text } = await gateway.request('GET', `${maps}?watch=true&resourceVersion=7`);
    expect(JSON.parse(text)).toMatchObject({ type: 'ERROR', object: { code: 503 } });
    expect((await gateway.request('GET', '/version')).status).toBe(200);
  } finally {
    await gateway.stop();
    await bus.close();
  }
});

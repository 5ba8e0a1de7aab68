// `/readyz`, `/livez` and HTTPS reads while a gateway's host loses the store.
import { startHost } from '../../../actors/host.ts';
import { clientOf } from '../../../client/index.ts';
import { healthResponse, readinessProbe } from '../../../gateway/health.ts';
import { memoryNetwork, type NetworkFaults } from '../../../messaging/memory/index.ts';
import { silentTrace, systemClock, systemRandom } from '../../../messaging/system/index.ts';
import { apiWorld, configMap } from '../../support/api-world.ts';
import { gatewayOf } from '../../support/gateway.ts';

const MAPS = '/api/v1/namespaces/default/configmaps';

test.each<[string, NetworkFaults, string[]]>([
  ['nothing', {}, []],
  ['a store that does not answer', { onRead: () => 'lose' }, ['quorum', 'view']],
  ['a deposed leader', { onRead: () => 'before' }, ['quorum', 'view']],
  ['a lagging view', { onWatch: () => ({ delayMs: 5_000 }) }, ['view']],
  ['a lost host', { connected: (name) => name !== 'h1' }, ['host', 'quorum', 'view']],
  ['a lost connection', { connected: (name) => name !== 'client' }, ['nats', 'host', 'quorum', 'view']],
])('readiness reports %s, and recovers', async (_name, faults, expected) => {
  const { world, client, until } = await apiWorld();
  const probe = readinessProbe(client);
  const failed = async () =>
    Object.entries(await until(probe())).flatMap(([name, isOk]) => (isOk ? [] : [name]));
  world.network.faults = { onWatch: faults.onWatch };
  await until(client.create(configMap('a')));
  world.network.faults = faults;
  world.network.refresh();
  expect(await failed()).toEqual(expected);
  world.network.faults = {};
  world.network.refresh();
  await world.clock.advance(10_000);
  expect(await failed()).toEqual([]);
});

test('formats health checks like kube-apiserver, and omits passing checks from a non-verbose failure', () => {
  const answer = (query: string, only?: string) =>
    healthResponse('readyz', { ping: true, quorum: false }, new URLSearchParams(query), only);
  const text = '[+]ping ok\n[-]quorum failed: reason withheld\nreadyz check failed\n';
  expect(answer('verbose')).toEqual({ status: 500, text });
  expect(answer('')).toEqual({ status: 500, text: text.replace('[+]ping ok\n', '') });
  expect(answer('exclude=quorum')).toEqual({ text: 'ok' });
  expect(answer('verbose&exclude=quorum&exclude=etcd').text).toBe(
    '[+]ping ok\n[+]quorum excluded: ok\nwarn: some health checks cannot be excluded: no matches for "etcd"\nreadyz check passed\n',
  );
  expect([answer('', 'ping').text, answer('', 'quorum').status]).toEqual(['ok', 500]);
  expect(() => answer('', 'constructor')).toThrow('could not find');
});

test('over HTTPS, a deposed leader fails reads, /readyz and a ComponentStatus, but not /livez', async () => {
  const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
  const network = memoryNetwork(ports);
  const world = { ...ports, bus: network.bus('h1'), store: network.store('h1') };
  await using _host = await startHost({ world, cluster: 'dev', name: 'h1' });
  await using client = clientOf({ ...ports, bus: network.bus('healthy'), cluster: 'dev' });
  // Only the requests that must fail have a short timeout, which a busy computer could reach by itself.
  await using impatient = clientOf({
    ...ports,
    bus: network.bus('gateway'),
    cluster: 'dev',
    requestTimeoutMs: 200,
  });
  const [healthy, gateway] = [await gatewayOf(client), await gatewayOf(impatient)];
  const statusOf = async (path: string, as?: null) => (await gateway.request('GET', path, { as })).status;
  try {
    expect((await healthy.request('GET', '/readyz?verbose', { as: null })).text).toBe(
      '[+]ping ok\n[+]nats ok\n[+]host ok\n[+]quorum ok\n[+]view ok\nreadyz check passed\n',
    );
    const components = async (rest: string) =>
      JSON.parse((await healthy.request('GET', `/api/v1/componentstatuses${rest}`)).text);
    expect((await components('?fieldSelector=metadata.name=quorum')).items).toEqual([
      {
        apiVersion: 'v1',
        kind: 'ComponentStatus',
        metadata: { name: 'quorum' },
        conditions: [{ type: 'Healthy', status: 'True', message: 'ok' }],
      },
    ]);
    expect([(await components('/etcd-0')).code, (await components('?watch=1')).code]).toEqual([404, 405]);
    network.faults = { onRead: () => 'before' };
    const [quorum, slis] = await Promise.all([
      components('/quorum'),
      healthy.request('GET', '/metrics/slis'),
    ]);
    expect(quorum.conditions).toMatchObject([{ status: 'False' }]);
    expect(slis.text).toContain('kubernetes_healthcheck{name="quorum",type="readyz"} 0');
    expect(slis.text).toContain('kubernetes_healthcheck{name="nats",type="readyz"} 1');
    for (const path of [MAPS, `${MAPS}/a`, `${MAPS}?watch=1`, `${MAPS}?watch=1&resourceVersion=`])
      expect(`${path} ${await statusOf(path)}`).toMatch(/ 50[34]$/);
    expect([await statusOf('/readyz', null), await statusOf('/livez', null)]).toEqual([500, 200]);
  } finally {
    network.faults = {};
    await Promise.all([healthy.stop(), gateway.stop()]);
  }
});

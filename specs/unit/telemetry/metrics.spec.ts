// The metrics of in-memory hosts, agents and gateways.
import { readFileSync } from 'node:fs';
import fc from 'fast-check';
import * as t from 'io-ts';
import { defineKind, startCluster } from 'troupe';
import { assign, createMachine } from 'xstate';
import { render } from '../../../messaging/telemetry/exposition.ts';
import { family, Histogram, LabeledCounter, MAX_SERIES } from '../../../messaging/telemetry/metrics.ts';
import { startSpecGateway } from '../../support/gateway.ts';
import { bindingOf } from '../../support/rbac.ts';
import { metric, webDeployment } from '../../support/telemetry.ts';

const configMap = (name: string, data = {}) => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name },
  data,
});

test('metrics summed over all hosts describe the cluster, without per-object labels', async () => {
  await using cluster = await startCluster({ time: 'virtual', hosts: 2 });
  await cluster.advance('10s');
  await cluster.apply(webDeployment('shopfront', 7));
  await expect(cluster.get('pods', 'shopfront')).rejects.toThrow('not found');
  await cluster.advance('10s');
  const [h1, h2] = [await cluster.metrics('h1'), await cluster.metrics('h2')];
  const both = h1 + h2;
  expect(metric(both, 'troupe_actors', { resource: 'pods', state: 'running' })).toBe(7);
  expect(metric(both, 'troupe_shards_held')).toBe(64);
  expect(metric(h1, 'troupe_shards_held')).toBe(cluster.hosts[0]!.kernel.shardCount);
  expect(
    metric(both, 'troupe_api_requests_total', { verb: 'apply', resource: 'deployments', code: '200' }),
  ).toBe(1);
  expect(metric(both, 'troupe_api_requests_total', { verb: 'get', resource: 'pods', code: '404' })).toBe(1);
  expect(metric(both, 'troupe_api_request_duration_seconds_count', { verb: 'apply' })).toBe(
    metric(both, 'troupe_api_requests_total', { verb: 'apply' }),
  );
  const { bucket } = cluster.hosts[0]!.kernel;
  const { sizeBytes, entries } = await bucket.usage();
  expect([metric(h1, 'troupe_store_size_bytes'), metric(h2, 'troupe_store_entries')]).toEqual([
    sizeBytes,
    entries,
  ]);
  const pods = (await cluster.list('pods')).items.map(({ metadata }) =>
    bucket.history(`pods.default.${metadata.name}`),
  );
  expect(metric(both, 'troupe_commits_total', { resource: 'pods' })).toBe(
    (await Promise.all(pods)).flat().length,
  );
  expect(both + (await cluster.metrics('n1'))).not.toMatch(/shopfront|default/);
});

test('one host reports each node, also while the node is down', async () => {
  await using cluster = await startCluster({ time: 'virtual', hosts: 2, nodes: 2 });
  await cluster.faults.killNode('n2');
  await cluster.advance('2m');
  const both = (await cluster.metrics('h1')) + (await cluster.metrics('h2'));
  expect(both.match(/^troupe_node_(ready|problem).*/gm)?.sort()).toEqual([
    'troupe_node_ready{node="n1"} 1',
    'troupe_node_ready{node="n2"} 0',
  ]);
});

test('clusters in one process have separate metrics', async () => {
  await using first = await startCluster({ time: 'virtual' });
  await using second = await startCluster({ time: 'virtual' });
  await first.apply(configMap('a'));
  const applies = async (one: typeof first) =>
    metric(await one.metrics('h1'), 'troupe_api_requests_total', { resource: 'configmaps' });
  expect([await applies(first), await applies(second)]).toEqual([1, undefined]);
});

test('an agent measures each pod start once, and not again after it restarts', async () => {
  await using cluster = await startCluster({ time: 'virtual', images: { slow: { pullMs: 3_000 } } });
  await cluster.apply(webDeployment('web', 2, { image: 'slow' }));
  await cluster.advance('1s');
  expect(metric(await cluster.metrics('n1'), 'troupe_node_pods', { phase: 'Pending' })).toBe(2);
  await cluster.advance('10m');
  const text = await cluster.metrics('n1');
  expect(metric(text, 'troupe_node_pods', { phase: 'Running' })).toBe(2);
  const below = (le: string) => metric(text, 'troupe_pod_start_duration_seconds_bucket', { le });
  expect([below('2'), below('5'), below('+Inf')]).toEqual([0, 2, 2]);
  expect(metric(text, 'troupe_pod_start_duration_seconds_sum')).toBeCloseTo(6, 0);
  const fault = await cluster.faults.killNode('n1');
  await expect(cluster.metrics('n1')).rejects.toThrow('node "n1" is not connected');
  await fault.heal();
  await cluster.advance('1m');
  expect(metric(await cluster.metrics('n1'), 'troupe_pod_start_duration_seconds_count')).toBe(0);
});

test('reports the mailbox depth, quarantines and dead letters of a custom kind', async () => {
  const fail = assign(() => {
    throw new Error('broken');
  });
  const Bomb = defineKind({
    ...{ group: 'example.dev', version: 'v1', kind: 'Bomb', spec: t.type({}) },
    events: t.type({ type: t.literal('go') }),
    machine: createMachine({
      initial: 'armed',
      states: { armed: { on: { 'object.deleted': { actions: fail } } } },
    }),
  });
  await using cluster = await startCluster({ time: 'virtual', definitions: [Bomb] });
  await cluster.actor(Bomb, 'b').apply({});
  const bombs = async (name: string) =>
    metric(await cluster.metrics('h1'), name, { resource: 'bombs_example_dev' });
  expect(await bombs('troupe_actors_quarantined')).toBe(0);
  // The first message is retried after a delay, and the others wait behind it.
  const { bus } = cluster.hosts[0]!.kernel.world;
  bus.publish('troupe.dev.api.delete.bombs.default.b', Buffer.from('{}'));
  await cluster.advance('1ms');
  for (let sent = 0; sent < 3; sent += 1)
    bus.publish('troupe.dev.api.send.bombs.default.b', Buffer.from('{"type":"go"}'));
  expect(await bombs('troupe_mailbox_depth')).toBeGreaterThanOrEqual(3);
  await cluster.advance('10s');
  const names = ['mailbox_depth', 'actors_quarantined', 'quarantines_total', 'dead_letters_total'];
  expect(await Promise.all(names.map((name) => bombs(`troupe_${name}`)))).toEqual([0, 1, 1, 1]);
  expect(metric(await cluster.metrics('h1'), 'troupe_actors', { state: 'armed' })).toBe(1);
});

test('counts a commit that loses the compare-and-set as a conflict', async () => {
  await using cluster = await startCluster({ time: 'virtual' });
  await cluster.apply(configMap('a'));
  const { bucket } = cluster.hosts[0]!.kernel;
  const update = bucket.update.bind(bucket);
  jest.spyOn(bucket, 'update').mockImplementationOnce(async (key, value, expected) => {
    await update(key, (await bucket.get(key))!.value, expected);
    return update(key, value, expected);
  });
  await cluster.apply(configMap('a', { x: '1' }));
  const text = await cluster.metrics('h1');
  const counts = ['commit_conflicts_total', 'commits_total'].map((name) =>
    metric(text, `troupe_${name}`, { resource: 'configmaps' }),
  );
  expect(counts).toEqual([1, 2]);
});

test('a host reports its metrics while the store does not respond', async () => {
  await using cluster = await startCluster({ time: 'virtual' });
  jest.spyOn(cluster.hosts[0]!.kernel.bucket, 'usage').mockReturnValue(new Promise(() => {}));
  const text = await cluster.metrics('h1');
  expect(
    ['store_up', 'store_size_bytes', 'shards_held'].map((name) => metric(text, `troupe_${name}`)),
  ).toEqual([0, undefined, 64]);
});

describe('through a gateway', () => {
  let gateway: Awaited<ReturnType<typeof startSpecGateway>>;
  const PATHS = ['/metrics', '/metrics/hosts/h2', '/api/v1/nodes/n1/proxy/metrics'];
  beforeAll(async () => {
    gateway = await startSpecGateway({ hosts: 2, nodes: 1 });
  });
  afterAll(() => gateway.close());

  test('every metrics path requires authorization, which system:monitoring grants', async () => {
    const statuses = (options: object) =>
      Promise.all(
        [...PATHS, '/metrics/hosts', '/metrics/nodes'].map(
          async (path) => (await gateway.request('GET', path, options)).status,
        ),
      );
    const headers = { 'Impersonate-User': 'prometheus' };
    expect(await statuses({ as: null })).toEqual(Array(5).fill(401));
    expect(await statuses({ headers })).toEqual(Array(5).fill(403));
    await gateway.cluster.apply(bindingOf('prometheus', 'ClusterRole/system:monitoring'));
    expect(await statuses({ headers })).toEqual(Array(5).fill(200));
  });

  test('the gateway counts its own requests, and unknown paths create no labels', async () => {
    await gateway.request('POST', '/api/v1/namespaces/default/configmaps', { body: configMap('a') });
    await gateway.request('GET', '/api/v1/namespaces/default/configmaps/missing');
    for (const path of ['/api/v1/junk', '/junk', '/api/v1/%zz']) await gateway.request('GET', path);
    const { text, headers } = await gateway.request('GET', '/metrics');
    expect(headers['content-type']).toBe('text/plain; version=0.0.4; charset=utf-8');
    expect(text).toContain(
      'troupe_gateway_requests_total{verb="create",resource="configmaps",code="201"} 1\n',
    );
    expect(text).toContain('troupe_gateway_requests_total{verb="get",resource="configmaps",code="404"} 1\n');
    expect(metric(text, 'troupe_gateway_request_duration_seconds_count', { verb: 'create' })).toBe(1);
    expect(text).not.toMatch(/junk|zz|missing/);
  });

  test.each([
    ['/metrics/hosts/h9', 503, 'host "h9" is not connected'],
    ['/metrics/hosts/%3E', 503, 'host ">" is not connected'],
    ['/api/v1/nodes/n9/proxy/metrics', 404, 'nodes "n9" not found'],
  ])('GET %s returns an error', async (path, status, message) => {
    expect(await gateway.request('GET', path)).toMatchObject({ status, value: { message } });
  });

  test('the reference lists exactly the metric families that are served', async () => {
    const texts = await Promise.all(PATHS.map(async (path) => (await gateway.request('GET', path)).text));
    const served = [...texts.join('').matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name);
    const guide = readFileSync('docs/reference/metrics.md', 'utf8')
      .split('\n')
      .filter((line) => line.startsWith('| `troupe_'));
    const listed = guide.flatMap((row) => row.split('|')[1]!.match(/troupe_\w+/g)!);
    expect(listed.sort()).toEqual([...new Set(served)].sort());
  });
});

test('limits the number of series in a metric family, and escapes label values', () => {
  const tally = new LabeledCounter('state');
  tally.add(['a"} 1\nforged 2']);
  for (let index = 0; index < MAX_SERIES + 10; index += 1) tally.add([`s${index}`]);
  const text = render([family('gauge', 'actors', 'Actors.', tally.samples)]);
  expect(tally.samples).toHaveLength(MAX_SERIES + 1);
  expect(metric(text, 'troupe_actors', { state: 'other' })).toBe(11);
  expect(text).toContain('troupe_actors{state="a\\"} 1\\nforged 2"} 1\n');
});

test('the text format merges families and adds up series with the same labels', () => {
  const text = render([
    family('counter', 'a_total', 'A\\B\nC', [{ labels: { x: '1', y: '\\' }, value: 1 }]),
    family('gauge', 'b', 'B.', [{ labels: {}, value: Number.POSITIVE_INFINITY }]),
    family('counter', 'a_total', 'A', [
      { labels: { y: '\\', x: '1' }, value: 2 },
      { labels: { x: '2', y: '' }, value: 0.5 },
    ]),
    family('histogram', 'c', 'C.', new Histogram([1]).samples('c')),
  ]);
  expect(text).toBe(String.raw`# HELP troupe_a_total A\\B\nC
# TYPE troupe_a_total counter
troupe_a_total{x="1",y="\\"} 3
troupe_a_total{x="2",y=""} 0.5

# HELP troupe_b B.
# TYPE troupe_b gauge
troupe_b +Inf

# HELP troupe_c C.
# TYPE troupe_c histogram
troupe_c_bucket{le="1"} 0
troupe_c_bucket{le="+Inf"} 0
troupe_c_sum 0
troupe_c_count 0
`);
});

test('each bucket of a histogram counts the values up to its bound', () => {
  const values = fc.array(fc.integer({ min: 0, max: 12 }));
  const property = fc.property(values, (all) => {
    const histogram = new Histogram([1, 5, 10]);
    for (const value of all) histogram.observe(value);
    const buckets = [1, 5, 10, Infinity].map((bound) => all.filter((value) => value <= bound).length);
    const sum = all.reduce((total, value) => total + value, 0);
    expect(histogram.samples('x').map(({ value }) => value)).toEqual([...buckets, sum, all.length]);
  });
  fc.assert(property, { seed: 1 });
});

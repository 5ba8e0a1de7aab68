// Traces of in-memory clusters, through the provider that an application registers.
import { AsyncLocalStorage } from 'node:async_hooks';
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { type Context, context, ROOT_CONTEXT, trace } from '@opentelemetry/api';
import {
  AlwaysOffSampler,
  BasicTracerProvider,
  InMemorySpanExporter,
  type Sampler,
  SamplingDecision,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-base';
import { type Cluster, startCluster } from 'troupe';
import { parse } from 'yaml';
import { encode } from '../../../messaging/envelope.ts';
import { ancestry, type SeenSpan, stages, webDeployment } from '../../support/telemetry.ts';

const TRACE_ID = '4bf92f3577b34da6a3ce929d0e0e4736';
const CHAIN = /^api deployments replicasets( deployments| replicasets)* pods node cri$/;

function register(sampler?: Sampler) {
  const exporter = new InMemorySpanExporter();
  trace.setGlobalTracerProvider(
    new BasicTracerProvider({ sampler, spanProcessors: [new SimpleSpanProcessor(exporter)] }),
  );
  const spans = (): SeenSpan[] =>
    exporter.getFinishedSpans().map((span) => {
      const { name, attributes, parentSpanContext } = span;
      return { name, attributes, ...span.spanContext(), parentId: parentSpanContext?.spanId };
    });
  return { spans, named: (name: string) => spans().filter((span) => span.name === name), exporter };
}

const records = (cluster: Cluster) =>
  [...cluster.hosts[0]!.kernel.view.everything()].map(({ key, revision, record }) => ({
    key,
    revision,
    record,
  }));

afterEach(() => {
  trace.disable();
  context.disable();
});

test.each([
  { seed: 1, tag: '' },
  { seed: 2, tag: ' [long]' },
  { seed: 3, tag: ' [long]' },
])('one trace follows an apply over three hosts to the CRI calls, seed $seed$tag', async ({ seed }) => {
  const { spans, named } = register();
  await using cluster = await startCluster({ time: 'virtual', hosts: 3, nodes: 2, seed });
  await cluster.advance('10s');
  expect(spans()).toEqual([]);
  await cluster.apply(webDeployment('web', 12));
  await cluster.advance('10s');

  expect(new Set(spans().map(({ traceId }) => traceId)).size).toBe(1);
  for (const call of ['RunPodSandbox', 'CreateContainer', 'StartContainer']) {
    expect(named(`cri ${call}`)).toHaveLength(12);
    for (const span of named(`cri ${call}`))
      expect(stages(ancestry(spans(), span))).toMatch(/^api deployments replicasets .*node cri$/);
  }
  expect(stages(ancestry(spans(), named('cri PullImage')[0]!))).toMatch(CHAIN);
  const instances = new Set(spans().map(({ attributes }) => attributes['troupe.instance']));
  expect([...instances].sort()).toEqual(['h1', 'h2', 'h3', 'n1', 'n2']);
  expect(named('pods node.reported').at(-1)!.attributes).toMatchObject({ 'troupe.state': 'running' });

  const count = spans().length;
  await cluster.advance('10m');
  expect(spans()).toHaveLength(count);
});

test('a rolling update and a scale each have a trace of their own', async () => {
  const { spans, named, exporter } = register();
  await using cluster = await startCluster({ time: 'virtual', seed: 1 });
  await cluster.apply(webDeployment('web', 3));
  await cluster.advance('10s');
  const roots = (name: string) => named(name).map((span) => ancestry(spans(), span)[0]!.name);

  exporter.reset();
  await cluster.apply(webDeployment('web', 3, { image: 'web:2' }));
  await cluster.advance('1m');
  expect(roots('cri StartContainer')).toEqual(Array(3).fill('api apply deployments'));
  expect(roots('cri StopContainer')).toEqual(Array(3).fill('api apply deployments'));

  exporter.reset();
  await cluster.scale('deployments', 'web', 4);
  await cluster.advance('10s');
  expect(roots('cri StartContainer')).toEqual(['api scale deployments']);
});

test('a NATS request continues a valid traceparent, and obeys its sampled flag', async () => {
  const { spans, named, exporter } = register();
  await using cluster = await startCluster({ time: 'virtual' });
  const { bus } = cluster.raw.requester;
  const apply = async (name: string, traceparent: string) => {
    exporter.reset();
    const options = { timeoutMs: 5_000, headers: { traceparent } };
    await bus.request(
      `troupe.dev.api.apply.deployments.default.${name}`,
      encode(webDeployment(name)),
      options,
    );
    await cluster.advance('5s');
    expect((await cluster.get('deployments', name)).status).toMatchObject({ readyReplicas: 1 });
  };
  await apply('sampled', `00-${TRACE_ID}-00f067aa0ba902b7-01`);
  expect(named('api apply deployments')).toMatchObject([{ traceId: TRACE_ID, parentId: '00f067aa0ba902b7' }]);
  expect(named('cri StartContainer')).toMatchObject([{ traceId: TRACE_ID }]);
  await apply('unsampled', `00-${TRACE_ID}-00f067aa0ba902b7-00`);
  expect(spans()).toEqual([]);
  await apply('malformed', `00-${'0'.repeat(32)}-nonsense`);
  expect(named('api apply deployments')).toMatchObject([{ parentId: undefined }]);
  expect(named('cri StartContainer')).toHaveLength(1);
});

test("a client's request is a child of the application's active span", async () => {
  const { named } = register();
  const storage = new AsyncLocalStorage<Context>();
  context.setGlobalContextManager({
    active: () => storage.getStore() ?? ROOT_CONTEXT,
    with: (given: Context, run: (span: unknown) => unknown, _self: unknown, span: unknown) =>
      storage.run(given, run, span),
    // An enabled storage slows down every promise of the worker's later specs.
    disable: () => storage.disable(),
  } as never);
  await using cluster = await startCluster({ time: 'virtual' });
  const own = await trace.getTracer('shop').startActiveSpan('deploy', async (span) => {
    await cluster.apply(webDeployment('web'));
    return span.spanContext();
  });
  await cluster.advance('5s');
  expect(named('api apply deployments')).toMatchObject([{ parentId: own.spanId }]);
  expect(named('cri StartContainer')).toMatchObject([{ traceId: own.traceId }]);
});

test('the gateway makes one sampling decision per request, and traces reads only with a traceparent', async () => {
  const { NOT_RECORD, RECORD_AND_SAMPLED } = SamplingDecision;
  const { spans, exporter } = register({
    shouldSample: (_context, _traceId, name) => ({
      decision: name === 'gateway create secrets' ? NOT_RECORD : RECORD_AND_SAMPLED,
    }),
  });
  await using cluster = await startCluster({ nodes: 0, api: true });
  const { clusters, users } = parse(readFileSync(cluster.kubeconfigPath, 'utf8'));
  const config = { ...clusters[0].cluster, ...users[0].user };
  const [ca, cert, key] = ['certificate-authority', 'client-certificate', 'client-key'].map((name) =>
    atob(config[`${name}-data`]),
  );
  const tracedBy = async (method: string, plural: string, kind?: string, headers = {}) => {
    exporter.reset();
    const url = `${config.server}/api/v1/namespaces/default/${plural}`;
    const status = await new Promise((resolve, reject) => {
      request(url, { method, ca, cert, key, headers, agent: false }, (response) =>
        response.resume().on('end', () => resolve(response.statusCode)),
      )
        .on('error', reject)
        .end(kind && JSON.stringify({ apiVersion: 'v1', kind, metadata: { name: 'a' } }));
    });
    expect(status).toBe(kind ? 201 : 200);
    return spans().filter(
      ({ name, attributes }) =>
        name.includes(plural) && attributes['troupe.object.name'] !== 'kube-root-ca.crt',
    );
  };
  const created = await tracedBy('POST', 'configmaps', 'ConfigMap');
  expect(stages(ancestry(created, created.find(({ name }) => name === 'configmaps object.create')!))).toBe(
    'gateway api configmaps',
  );
  expect(await tracedBy('POST', 'secrets', 'Secret')).toEqual([]);
  expect(await tracedBy('GET', 'secrets')).toEqual([]);
  expect(
    await tracedBy('GET', 'secrets', undefined, { traceparent: `00-${TRACE_ID}-00f067aa0ba902b7-01` }),
  ).toMatchObject([
    { name: 'api list secrets', traceId: TRACE_ID },
    { name: 'gateway list secrets', traceId: TRACE_ID },
  ]);
});

test('spans contain object names and error codes, but no field values', async () => {
  const { named, exporter } = register();
  await using cluster = await startCluster({ time: 'virtual' });
  const value = 'hunter2-hunter2';
  const secret = {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: 'db' },
    stringData: { password: value },
  };
  await cluster.apply(secret);
  await expect(cluster.apply({ ...secret, type: value })).rejects.toThrow(value);
  const env = [{ name: 'PASSWORD', valueFrom: { secretKeyRef: { name: 'db', key: 'password' } } }];
  await cluster.apply(webDeployment('web', 1, { image: 'web', env, args: [value] }));
  await cluster.advance('5s');
  expect(named('cri CreateContainer')).toHaveLength(1);
  expect(named('api apply secrets')[1]!.attributes).toMatchObject({
    'error.type': 'INVALID',
    'troupe.object.name': 'db',
  });
  const text = JSON.stringify(
    exporter
      .getFinishedSpans()
      .map(({ name, attributes, events, status }) => [name, attributes, events, status]),
  );
  expect(text).not.toContain(value);
  expect(text).not.toContain(Buffer.from(value).toString('base64'));
});

test('tracing changes no revision and no record, except for the traceparent of sampled commits [long]', async () => {
  const run = async () => {
    await using cluster = await startCluster({ time: 'virtual', hosts: 2, nodes: 2, seed: 7 });
    await cluster.apply(webDeployment('web', 5));
    await cluster.advance('10s');
    await cluster.apply(webDeployment('web', 4, { image: 'web:2' }));
    await cluster.advance('1m');
    return JSON.stringify(records(cluster));
  };
  const off = await run();
  expect(off).not.toContain('traceparent');
  register(new AlwaysOffSampler());
  expect(await run()).toBe(off);
  trace.disable();
  register();
  const on = await run();
  expect(on).toContain('traceparent');
  expect(on.replace(/,"traceparent":"[^"]+"/g, '')).toBe(off);
});

test('a traceparent header is not stored when tracing is off', async () => {
  await using cluster = await startCluster({ time: 'virtual' });
  const options = { timeoutMs: 5_000, headers: { traceparent: `00-${TRACE_ID}-00f067aa0ba902b7-01` } };
  await cluster.raw.requester.bus.request(
    'troupe.dev.api.apply.deployments.default.web',
    encode(webDeployment('web')),
    options,
  );
  await cluster.advance('5s');
  expect(await cluster.list('pods')).toMatchObject({ items: [{ status: { phase: 'Running' } }] });
  expect(JSON.stringify(records(cluster))).not.toContain(TRACE_ID);
});

// Requests to the subject of a Service whose autoscaler is at zero, on simulated nodes.
import { clusterPerSpec, deployment } from '../../support/policy-cluster.ts';

const SUBJECT = 'troupe.dev.svc.default.web';
const spec = clusterPerSpec({ hosts: 2, nodes: 2, images: { missing: { exists: false } } });

const autoscale = (more: object = {}, matchLabels: Record<string, string> = { service: 'web' }) =>
  spec.cluster.resource('horizontalpodautoscalers').apply({
    metadata: { name: 'web' },
    spec: {
      scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' },
      minReplicas: 0,
      maxReplicas: 4,
      metrics: [
        {
          type: 'External',
          external: {
            metric: { name: 'nats_requests_per_second', selector: { matchLabels } },
            target: { type: 'AverageValue', averageValue: '1' },
          },
        },
      ],
      behavior: { scaleDown: { stabilizationWindowSeconds: 0 } },
      ...more,
    },
  });

async function deploy(image = 'nginx'): Promise<void> {
  await spec.cluster.apply(deployment(0, { image }));
  await spec.cluster.resource('services').apply({
    metadata: { name: 'web', annotations: { 'troupe.dev/nats': 'http' } },
    spec: { selector: { app: 'web' }, ports: [{ port: 80 }] },
  });
  await autoscale();
  await spec.cluster.advance('3s');
}

/** Resolves to the status of the reply, or to the code of the failure. */
function request(path = '', headers: Record<string, string> = {}, data = new Uint8Array()): Promise<string> {
  return spec.cluster.raw.requester.bus.request(SUBJECT + path, data, { timeoutMs: 60_000, headers }).then(
    (reply) => reply.headers['Troupe-Status'] ?? reply.headers['Nats-Service-Error-Code']!,
    (error) => error.code,
  );
}
const replicas = async () => (await spec.cluster.resource('deployments').get('web')).spec!.replicas;
const counts = (statuses: string[]) =>
  Object.fromEntries(
    [...new Set(statuses)].map((one) => [one, statuses.filter((other) => other === one).length]),
  );

test('a request starts a pod and is answered; none fails while pods come and go', async () => {
  await deploy();
  expect(await replicas()).toBe(0);
  const replies = [request('.api.items')];
  await spec.cluster.advance(100);
  expect(await replicas()).toBe(1);
  for (let i = 0; i < 200; i += 1) {
    replies.push(request());
    await spec.cluster.advance(100);
  }
  await spec.cluster.advance('20s');
  expect(await replicas()).toBe(4);
  for (let i = 0; i < 1_000 && (await replicas()) !== 0; i += 1) await spec.cluster.advance(100);
  expect(await replicas()).toBe(0);
  for (let i = 0; i < 20; i += 1) {
    replies.push(request());
    await spec.cluster.advance(20);
  }
  await spec.cluster.advance('10s');
  expect(counts(await Promise.all(replies))).toEqual({ 200: 221 });
});

test('the wait is bounded in time, requests and bytes', async () => {
  await deploy('missing');
  const short = request('', { 'Troupe-Timeout': '500' });
  await spec.cluster.advance(600);
  expect(await short).toBe('504');
  const many = Array.from({ length: 260 }, () => request('', { 'Troupe-Timeout': '100' }));
  await spec.cluster.advance(200);
  expect(counts(await Promise.all(many))).toEqual({ 504: 256, 429: 4 });
  const large = Array.from({ length: 20 }, () => request('', {}, new Uint8Array(1_000_000)));
  await spec.cluster.advance('31s');
  expect(counts(await Promise.all(large))).toEqual({ 504: 16, 429: 4 });
});

test('the other host takes over when the one that holds the subject crashes', async () => {
  await deploy();
  const id = { plural: 'horizontalpodautoscalers', namespace: 'default', name: 'web' };
  await spec.cluster.faults.crashHost(spec.cluster.hosts.find(({ kernel }) => kernel.owns(id))!.kernel.name);
  await spec.cluster.advance('30s');
  const reply = request();
  await spec.cluster.advance('10s');
  expect([await reply, await replicas()]).toEqual(['200', 1]);
});

test('without such an autoscaler, a request has no responders and starts nothing', async () => {
  await deploy();
  await spec.cluster.delete('hpa', 'web');
  await spec.cluster.advance('1s');
  const reply = request();
  await spec.cluster.advance('5s');
  expect([await reply, await replicas()]).toEqual(['UNAVAILABLE', 0]);
  await expect(autoscale({}, { name: 'web' })).rejects.toThrow('matchLabels[service]: Required');
  await autoscale({}, { service: 'other' });
  await spec.cluster.advance('1s');
  expect(JSON.stringify((await spec.cluster.get('hpa', 'web')).status)).toContain(
    'there is no Service \\"other\\"',
  );
});

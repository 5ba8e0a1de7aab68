// Quotas, Pod Security and autoscaling with kubectl, on three hosts and a real nats-server.
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect, type NatsConnection } from '@nats-io/transport-node';
import { type Cluster, startCluster } from 'troupe';
import { kubectl as program } from '../support/kubectl.ts';
import { until } from '../support/real-cluster.ts';
import { JETSTREAM, type UserNats, userNats } from '../support/user-nats.ts';

jest.setTimeout(60_000);

let server: UserNats;
let nats: NatsConnection;
let cluster: Cluster;

beforeAll(async () => {
  server = await userNats(JETSTREAM);
  nats = await connect({ servers: server.url });
  cluster = await startCluster({ nats: { servers: [server.url] }, hosts: 3, api: true });
});

afterAll(async () => {
  await cluster?.close();
  await nats?.close();
  await server?.[Symbol.asyncDispose]();
});

async function kubectl(line: string): Promise<string> {
  const flags = ['--kubeconfig', cluster.kubeconfigPath, '--cache-dir', join(server.directory, 'kubectl')];
  const { stdout, stderr } = await promisify(execFile)(program, [...flags, ...line.split(' ')]);
  return stdout + stderr;
}

const autoscalers = () => cluster.resource('horizontalpodautoscalers');
const untilPods = (app: string, count: number) =>
  until(`${app} has ${count} pods`, async () => {
    const { items } = await cluster.list('pods', { labelSelector: `app=${app}` });
    return items.length === count || undefined;
  });

test('of 200 concurrent creates, a quota of 120 admits exactly 120', async () => {
  await kubectl('create quota team --hard=secrets=120');
  const secrets = cluster.resource('secrets');
  const results = await Promise.allSettled(
    Array.from({ length: 200 }, (_, i) => secrets.create({ metadata: { name: `s${i}` } })),
  );
  expect(results.flatMap((one) => (one.status === 'rejected' ? one.reason.code : []))).toEqual(
    Array(80).fill('FORBIDDEN'),
  );
  expect((await secrets.list()).items).toHaveLength(120);
  expect(await kubectl('get quota')).toContain('secrets: 120/120');
  expect(await kubectl('describe namespace default')).toMatch(/secrets +120 +120/);
});

test('Pod Security warns when a namespace is labelled, and checks kubectl debug', async () => {
  const label = 'label namespace default pod-security.kubernetes.io/enforce';
  await kubectl('run plain --image=nginx');
  expect(await kubectl(`${label}=restricted --dry-run=server`)).toContain(
    'Warning: plain: allowPrivilegeEscalation',
  );
  await kubectl(`${label}=baseline`);
  await expect(kubectl('debug plain --image=busybox -c root --profile=sysadmin')).rejects.toThrow(
    'violates PodSecurity "baseline:latest": privileged (container "root"',
  );
  await kubectl('debug plain --image=busybox --profile=baseline');
});

test('kubectl autoscale scales a Deployment, and an update through autoscaling/v1 keeps the fields of v2', async () => {
  await kubectl('create deployment web --image=nginx');
  await kubectl('autoscale deployment web --min=2 --max=3 --cpu-percent=50');
  await untilPods('web', 2);
  expect(await kubectl('get hpa')).toMatch(/web +Deployment\/web +cpu: <unknown>\/50% +2 +3/);
  expect(await kubectl('describe hpa web')).toMatch(/AbleToScale +True/);
  const before = await autoscalers().patch('web', {
    spec: { behavior: { scaleDown: { selectPolicy: 'Disabled' } } },
  });
  await kubectl(
    'patch horizontalpodautoscalers.v1.autoscaling web -p {"spec":{"targetCPUUtilizationPercentage":70}}',
  );
  const { metadata, spec, status } = await autoscalers().get('web');
  expect(spec).toMatchObject({
    behavior: before.spec!.behavior,
    metrics: [{ resource: { target: { averageUtilization: 70 } } }],
  });
  expect([metadata.annotations, status?.desiredReplicas]).toEqual([undefined, 2]);
});

test("a consumer's backlog scales its workers to zero and back; unacknowledged messages count", async () => {
  const jetStream = (verb: string, body: object) => nats.request(`$JS.API.${verb}`, JSON.stringify(body));
  await kubectl('create deployment worker --image=nginx');
  const metric = {
    name: 'jetstream_consumer_backlog',
    selector: { matchLabels: { stream: 'JOBS', consumer: 'work' } },
  };
  let maxReplicas = 5;
  await autoscalers().create({
    metadata: { name: 'worker' },
    spec: {
      scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'worker' },
      minReplicas: 0,
      maxReplicas,
      metrics: [
        { type: 'External', external: { metric, target: { type: 'AverageValue', averageValue: '2' } } },
      ],
      behavior: { scaleDown: { stabilizationWindowSeconds: 0 } },
    },
  });
  // A spec change triggers a reconcile without waiting for the next period.
  const readNow = () => autoscalers().patch('worker', { spec: { maxReplicas: ++maxReplicas } });
  await until('the missing stream is reported', async () =>
    (await autoscalers().get('worker')).status?.conditions?.find(({ message }) =>
      message?.includes('stream "JOBS" not found'),
    ),
  );
  await untilPods('worker', 1);
  await jetStream('STREAM.CREATE.JOBS', { name: 'JOBS', subjects: ['jobs'] });
  await jetStream('CONSUMER.DURABLE.CREATE.JOBS.work', {
    stream_name: 'JOBS',
    config: { durable_name: 'work', ack_policy: 'explicit' },
  });
  await readNow();
  await untilPods('worker', 0);

  const jobs = Array.from({ length: 6 }, (_, i) => `job ${i}`);
  await Promise.all(jobs.map((job) => nats.request('jobs', job)));
  await untilPods('worker', 3);
  const inbox = nats.subscribe('deliveries', { max: jobs.length });
  nats.publish('$JS.API.CONSUMER.MSG.NEXT.JOBS.work', String(jobs.length), { reply: 'deliveries' });
  const acks: string[] = [];
  for await (const { reply } of inbox) acks.push(reply!);
  for (const left of [2, 0]) {
    await Promise.all(acks.splice(left).map((ack) => nats.request(ack, '+ACK')));
    await readNow();
    await untilPods('worker', left / 2);
  }
});

// Every workload backs off when the API rejects its create requests, for any cause, and recovers afterwards.
import { webhookDenial } from '../../../actors/admission/webhooks/review.ts';
import { type Cluster, startCluster } from '../../../index.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { rulesFor, webhookConfiguration } from '../../support/extension-server.ts';
import {
  cronJob,
  daemonSet,
  deployment,
  job,
  replicaSet,
  statefulSet,
  template,
} from '../../support/workloads.ts';

const WORKLOADS = ['replicasets', 'deployments', 'statefulsets', 'daemonsets', 'jobs', 'cronjobs'];
const named = (object: KubeObject, name: string) => ({ ...object, metadata: { name } });

/** One workload of each kind that creates pods, with 1 + 3 + 3 + 1 + 3 desired pods. */
function podWorkloads(cpu = '100m'): KubeObject[] {
  const spec = {
    ...template().spec,
    containers: [{ name: 'main', image: 'nginx', resources: { requests: { cpu } } }],
  };
  const of = (app: string) => ({
    selector: { matchLabels: { app } },
    template: { metadata: { labels: { app } }, spec },
  });
  return [
    named(replicaSet(1, of('one')), 'one'),
    named(deployment(3, of('web')), 'web'),
    named(statefulSet(3, { ...of('db'), podManagementPolicy: 'Parallel' }), 'db'),
    named(daemonSet(of('agent')), 'agent'),
    job({ parallelism: 3, completions: 3, template: { spec: { ...spec, restartPolicy: 'Never' } } }),
  ];
}

/** Starts a cluster. Webhooks are called only if `api` is true. */
async function start(api = false): Promise<Cluster> {
  const cluster = await startCluster({ time: 'virtual', seed: 1, api, onWarning: () => {} });
  await cluster.faults.delayMessages(1);
  return cluster;
}

const quota = (cluster: Cluster, hard: object) =>
  cluster.apply({ apiVersion: 'v1', kind: 'ResourceQuota', metadata: { name: 'quota' }, spec: { hard } });

const enforce = (cluster: Cluster, level: string) =>
  cluster.patch('namespaces', 'default', {
    metadata: { labels: { 'pod-security.kubernetes.io/enforce': level } },
  });

/** Registers a webhook whose Service has no endpoints, so every call fails. */
async function brokenWebhook(cluster: Cluster, rules: object[]): Promise<void> {
  await cluster.apply(
    '{apiVersion: v1, kind: Service, metadata: {name: hook}, spec: {ports: [{port: 443}]}}',
  );
  const clientConfig = { service: { namespace: 'default', name: 'hook' } };
  await cluster.apply(webhookConfiguration('Validating', { clientConfig, rules }));
}
const removeWebhook = (cluster: Cluster) => cluster.delete('validatingwebhookconfigurations', 'spec');

/** Retries occur at 0, 1, 3, … 63, 127 and 255 s, so each workload must retry once between 70 and 240 s. */
async function expectBackOff(cluster: Cluster, workloads: number): Promise<void> {
  await cluster.advance('70s');
  const commits = new Map<string, number>();
  const stop = cluster.hosts[0]!.kernel.view.onChange(
    ({ key }) => commits.set(key, (commits.get(key) ?? 0) + 1),
    WORKLOADS,
  );
  await cluster.advance('170s');
  stop();
  expect(commits.size).toBeGreaterThanOrEqual(workloads);
  expect([...commits].filter(([, count]) => count > 4)).toEqual([]);
}

const count = async (cluster: Cluster, plural: string) => (await cluster.list(plural)).items.length;

async function reporters(cluster: Cluster, reason: string, text: string): Promise<string[]> {
  const { items } = await cluster.resource('events').list();
  const found = items.filter((event) => event.reason === reason && event.message?.includes(text));
  return [...new Set(found.map(({ involvedObject }) => String(involvedObject?.kind)))].sort();
}

async function conditionOf(cluster: Cluster, plural: string, name: string, type: string): Promise<unknown> {
  const { status } = await cluster.get(plural, name);
  return (status as { conditions?: { type: string }[] }).conditions?.find((one) => one.type === type);
}

const POD_CREATORS = ['DaemonSet', 'Job', 'ReplicaSet', 'StatefulSet'];

test.each([
  {
    cause: 'exceeded quota',
    refuse: (cluster: Cluster) => quota(cluster, { pods: '0' }),
    allow: (cluster: Cluster) => quota(cluster, { pods: '99' }),
  },
  {
    cause: 'violates PodSecurity',
    refuse: (cluster: Cluster) => enforce(cluster, 'restricted'),
    allow: (cluster: Cluster) => enforce(cluster, 'privileged'),
  },
  {
    cause: 'failed calling webhook',
    refuse: (cluster: Cluster) => brokenWebhook(cluster, rulesFor('pods')),
    allow: removeWebhook,
  },
])(
  'pods that are refused with "$cause" are retried with a back-off [long]',
  async ({ cause, refuse, allow }) => {
    await using cluster = await start(cause.includes('webhook'));
    await refuse(cluster);
    for (const workload of podWorkloads()) await cluster.create(workload);
    await cluster.advance('500ms');
    const first = (await conditionOf(cluster, 'replicasets', 'one', 'ReplicaFailure')) as {
      lastTransitionTime: string;
    };
    await expectBackOff(cluster, 5);
    expect(await reporters(cluster, 'FailedCreate', cause)).toEqual(POD_CREATORS);
    expect(await conditionOf(cluster, 'replicasets', 'one', 'ReplicaFailure')).toMatchObject({
      lastTransitionTime: first.lastTransitionTime,
    });
    await allow(cluster);
    await cluster.advance('30s');
    expect(await count(cluster, 'pods')).toBe(11);
    expect(await conditionOf(cluster, 'replicasets', 'one', 'ReplicaFailure')).toBeUndefined();
  },
);

test('a quota that admits some of the pods does not reset the back-off', async () => {
  await using cluster = await start();
  await quota(cluster, { pods: '4' });
  await cluster.create(replicaSet(20));
  await expectBackOff(cluster, 1);
  expect(await count(cluster, 'pods')).toBe(4);
});

test('invalid pods are retried with a back-off, and at once when the template is corrected [long]', async () => {
  await using cluster = await start();
  // The default limit is below the pods' request.
  await cluster.apply(
    '{apiVersion: v1, kind: LimitRange, metadata: {name: cpu}, spec: {limits: [{type: Container, default: {cpu: 200m}}]}}',
  );
  for (const workload of podWorkloads('300m')) await cluster.create(workload);
  await expectBackOff(cluster, 5);
  expect(await reporters(cluster, 'FailedCreate', 'is invalid')).toEqual(POD_CREATORS);
  for (const { kind, metadata, spec } of podWorkloads().slice(0, -1))
    await cluster.patch(kind, metadata.name, { spec });
  await cluster.advance('3s');
  expect(await count(cluster, 'pods')).toBe(8);
});

test('workloads in a terminating namespace back off without recording Events [long]', async () => {
  await using cluster = await start(true);
  await brokenWebhook(cluster, [{ ...rulesFor(...WORKLOADS)[0], operations: ['DELETE'] }]);
  await cluster.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'old' } });
  for (const { metadata, ...workload } of podWorkloads())
    await cluster.create({ ...workload, metadata: { ...metadata, namespace: 'old' } });
  await cluster.advance('2s');
  await cluster.delete('namespaces', 'old');
  // The Job counts its deleted pods as failed, and so starts to retry 40 s later than the others.
  await cluster.advance('110s');
  await expectBackOff(cluster, 5);
  const { items } = await cluster.list('events', { namespace: 'old', fieldSelector: 'reason=FailedCreate' });
  expect(items).toEqual([]);
});

test.each([
  {
    cause: 'exceeded quota',
    refuse: (cluster: Cluster) => quota(cluster, { 'count/replicasets.apps': '0', 'count/jobs.batch': '0' }),
    allow: (cluster: Cluster) => cluster.delete('resourcequotas', 'quota'),
  },
  {
    cause: 'failed calling webhook',
    refuse: (cluster: Cluster) => brokenWebhook(cluster, rulesFor('replicasets', 'jobs')),
    allow: removeWebhook,
  },
])(
  'ReplicaSets and Jobs that are refused with "$cause" are retried with a back-off',
  async ({ cause, refuse, allow }) => {
    await using cluster = await start(cause.includes('webhook'));
    await refuse(cluster);
    await cluster.create(cronJob('1 0 * * *'));
    await cluster.create(named(cronJob('1 0 * * *', { startingDeadlineSeconds: 100 }), 'late'));
    await cluster.advance('60s');
    await cluster.create(deployment(1, { progressDeadlineSeconds: 30 }));
    await expectBackOff(cluster, 2);
    expect(await reporters(cluster, 'FailedCreate', cause)).toEqual(['CronJob']);
    expect(await reporters(cluster, 'ReplicaSetCreateError', cause)).toEqual(['Deployment']);
    const progress = () => conditionOf(cluster, 'deployments', 'web', 'Progressing');
    expect(await progress()).toMatchObject({ status: 'False', reason: 'ReplicaSetCreateError' });
    await allow(cluster);
    await cluster.advance('30s');
    expect(await progress()).toMatchObject({ status: 'True', reason: 'NewReplicaSetAvailable' });
    expect((await cluster.list('jobs')).items.map(({ metadata }) => metadata.name)).toEqual([
      expect.stringMatching(/^tick-/),
    ]);
  },
);

test('treats a webhook denial with code 500 as a webhook error, unlike other internal errors', () => {
  const denial = webhookDenial('check.example.dev', { code: 500 });
  expect(denial.details.webhook).toBe('check.example.dev');
});

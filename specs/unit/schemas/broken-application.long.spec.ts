// Breaks a small application in ordinary ways. `troupe why`, a failed wait and the dashboard each name the cause, and
// are quiet once it is mended. Each way has its own namespace, so one cluster runs them all.
import { type Cluster, startCluster } from 'troupe';
import { stackOf } from '../../../actors/machines/effects/user-code.ts';
import { toJson } from '../../../actors/machines/index.ts';
import { messageOf } from '../../../actors/machines/record/stored-machine.ts';
import { Feed } from '../../../dashboard/server/feed.ts';
import { errorOf } from '../../../library/actors/handlers/errors.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { followMap, why as whyOf } from '../../support/diagnosis-agreement.ts';
import { natsObject } from '../../support/jetstream-objects.ts';

const object = (apiVersion: string, kind: string, name: string, more: object = {}): any => ({
  apiVersion,
  kind,
  metadata: { name },
  ...more,
});

function application(namespace: string) {
  const labels = { app: 'web' };
  const container: any = { name: 'main', image: 'web', ports: [{ name: 'http', containerPort: 80 }] };
  const pod: any = { containers: [container], serviceAccountName: 'worker' };
  const template = { metadata: { labels }, spec: pod };
  const queue = { stream: namespace, consumer: 'worker' };
  const metric = { name: 'jetstream_consumer_backlog', selector: { matchLabels: queue } };
  const target = { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' };
  const metrics: any[] = [
    { type: 'External', external: { metric, target: { type: 'AverageValue', averageValue: '10' } } },
  ];
  const service: any = { selector: labels, ports: [{ port: 80, targetPort: 'http' }] };
  const quota = { pods: '9' };
  const policy: any = { podSelector: {}, policyTypes: ['Ingress'], ingress: [{}] };
  const stream: any = { name: namespace };
  const grant = { 'nats.troupe.dev/streams': `${namespace}/worker` };
  const deployment = { selector: { matchLabels: labels }, template, paused: false };
  const objects = [
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'worker', annotations: grant } },
    object('v1', 'ResourceQuota', 'limits', { spec: { hard: quota } }),
    object('networking.k8s.io/v1', 'NetworkPolicy', 'entry', { spec: policy }),
    natsObject('Stream', 'orders', stream, namespace),
    natsObject('Consumer', 'worker', { stream_name: namespace }, namespace),
    object('apps/v1', 'Deployment', 'web', { spec: deployment }),
    object('v1', 'Service', 'web', { spec: service }),
    object('autoscaling/v2', 'HorizontalPodAutoscaler', 'web', {
      spec: { scaleTargetRef: target, maxReplicas: 3, metrics },
    }),
  ];
  return {
    container,
    pod,
    queue,
    target,
    metrics,
    service,
    quota,
    policy,
    stream,
    grant,
    deployment,
    objects,
  };
}

type Application = ReturnType<typeof application>;
type Way = readonly [name: string, asked: string, cause: RegExp, breakIt: (app: Application) => unknown];

const inContainer = (fields: object) => (app: Application) => Object.assign(app.container, fields);
const inPod = (fields: object) => (app: Application) => Object.assign(app.pod, fields);
const inService = (fields: object) => (app: Application) => Object.assign(app.service, fields);
const mounting = (source: object) => (app: Application) => {
  app.container.volumeMounts = [{ name: 'data', mountPath: '/data' }];
  app.pod.volumes = [{ name: 'data', ...source }];
};
const probe = { exec: { command: ['false'] }, periodSeconds: 2 };
const claim = {
  storageClassName: 'fast',
  accessModes: ['ReadWriteOnce'],
  resources: { requests: { storage: '1Gi' } },
};
const cpu = {
  type: 'Resource',
  resource: { name: 'cpu', target: { type: 'Utilization', averageUtilization: 50 } },
};
const micro = { name: 'nats_requests_per_second', selector: { matchLabels: { micro: 'web' } } };
const secretKey = { name: 'A', valueFrom: { secretKeyRef: { name: 'password', key: 'a' } } };

const WAYS: readonly Way[] = [
  ['image', 'deployment', /Failed to pull image "absent"/, inContainer({ image: 'absent' })],
  ['command', 'deployment', /no such program/, inContainer({ image: 'unstartable' })],
  ['exit', 'deployment', /exited with code 3/, inContainer({ image: 'broken' })],
  [
    'init',
    'deployment',
    /migrate: it exited with code 3/,
    inPod({ initContainers: [{ name: 'migrate', image: 'broken' }] }),
  ],
  [
    'memory',
    'deployment',
    /limit of 64Mi/,
    inContainer({ image: 'hungry', resources: { limits: { memory: '64Mi' } } }),
  ],
  ['crash-loop', 'deployment', /exited with code 2, after 2/, inContainer({ image: 'looping' })],
  [
    'restarted-oom',
    'deployment',
    /limit of 32Mi/,
    inContainer({ image: 'hungry-once', resources: { limits: { memory: '32Mi' } } }),
  ],
  [
    'no-volume',
    'deployment',
    /no persistent volumes available/,
    mounting({ ephemeral: { volumeClaimTemplate: { spec: { ...claim, storageClassName: '' } } } }),
  ],
  ['secret-key', 'deployment', /"password" not found/, inContainer({ env: [secretKey] })],
  ['secret-volume', 'deployment', /"certificate"/, mounting({ secret: { secretName: 'certificate' } })],
  ['config-map', 'deployment', /"settings"/, mounting({ configMap: { name: 'settings' } })],
  ['claim', 'deployment', /"data" not found/, mounting({ persistentVolumeClaim: { claimName: 'data' } })],
  [
    'storage-class',
    'deployment',
    /"fast"/,
    mounting({ ephemeral: { volumeClaimTemplate: { spec: claim } } }),
  ],
  ['readiness', 'deployment', /Readiness probe failed/, inContainer({ readinessProbe: probe })],
  [
    'liveness',
    'deployment',
    /liveness probe killed it/,
    inContainer({ livenessProbe: probe, readinessProbe: probe }),
  ],
  ['cpu', 'deployment', /Insufficient cpu/, inContainer({ resources: { requests: { cpu: '100' } } })],
  ['node-selector', 'deployment', /node affinity\/selector/, inPod({ nodeSelector: { disk: 'ssd' } })],
  ['priority-class', 'deployment', /PriorityClass.*urgent/, inPod({ priorityClassName: 'urgent' })],
  ['quota', 'deployment', /exceeded quota: limits/, ({ quota }) => Object.assign(quota, { pods: '0' })],
  ['selector', 'service', /no pod has the labels app=wbe/, inService({ selector: { app: 'wbe' } })],
  ['port', 'service', /port named "htpp"/, inService({ ports: [{ port: 80, targetPort: 'htpp' }] })],
  ['policy', 'service', /NetworkPolicy "entry"/, ({ policy }) => policy.ingress.pop()],
  [
    'stream-name',
    'deployment',
    /"ODRERS" not found/,
    ({ queue }) => Object.assign(queue, { stream: 'ODRERS' }),
  ],
  [
    'micro',
    'deployment',
    /application account/,
    ({ metrics }) => Object.assign(metrics[0].external, { metric: micro }),
  ],
  [
    'grant',
    'deployment',
    /may read only grant\/workers/,
    ({ grant }) => Object.assign(grant, { 'nats.troupe.dev/streams': 'grant/workers' }),
  ],
  [
    'paused',
    'deployment',
    /until it is resumed/,
    ({ deployment }) => Object.assign(deployment, { paused: true }),
  ],
  ['cpu-request', 'deployment', /missing request for cpu/, ({ metrics }) => metrics.splice(0, 1, cpu)],
  ['scale-target', 'hpa', /"wbe" not found/, ({ target }) => Object.assign(target, { name: 'wbe' })],
  [
    'stream',
    'deployment',
    /"other" does not exist/,
    ({ stream }) => Object.assign(stream, { sources: [{ name: 'other' }] }),
  ],
];

const images = {
  web: { run: { exec: () => ({ exitCode: 1 }) } },
  absent: { exists: false },
  unstartable: { run: { startError: 'no such program' } },
  hungry: { run: { exitAfterMs: 100, isOutOfMemory: true } },
  looping: { run: ({ attempt }: any) => ({ exitAfterMs: attempt < 2 ? 100 : 70_000, exitCode: 2 }) },
  'hungry-once': {
    run: ({ attempt }: any) => (attempt === 0 ? { exitAfterMs: 100, isOutOfMemory: true } : {}),
  },
  broken: { run: { exitAfterMs: 100, exitCode: 3, log: ['starting', 'set \u001b[1mDB_PASSWORD'] } },
};

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ time: 'virtual', seed: 1, nodes: 1, images });
});
afterAll(() => cluster.close());

const why = (namespace: string, asked: string) => whyOf(cluster, namespace, `${asked}/web`);

function failedWait(namespace: string, asked: string): Promise<string> {
  const ref = cluster.resource(asked).ref(`${namespace}/web`);
  return ref
    .until(() => false, { timeoutMs: 1 })
    .then(String, ({ message }) => message.split('\nCause:')[1] ?? '');
}

/** By namespace, the reasons of the items that a page shows as problems after its first diagnosis. */
async function dashboardProblems(): Promise<Map<string, string>> {
  const stop = new AbortController();
  const items = new Map<string, any>();
  let updates = 0;
  for await (const { changed, isLoaded, problem } of new Feed(cluster, '', stop.signal).updates()) {
    expect(problem?.code).not.toBe('FORBIDDEN');
    for (const item of changed) items.set(item.key, item);
    if (isLoaded && ++updates > 3) stop.abort();
  }
  const problems = new Map<string, string>();
  for (const { namespace, health, reason } of items.values())
    if (health === 'bad') problems.set(namespace, `${problems.get(namespace) ?? ''}${reason}\n`);
  return problems;
}

describe('a broken application', () => {
  let problems: Map<string, string>;
  beforeAll(async () => {
    for (const [namespace, , , breakIt] of WAYS) {
      const app = application(namespace);
      breakIt(app);
      await cluster.apply(object('v1', 'Namespace', namespace));
      await cluster.apply(app.objects, { namespace });
    }
    await cluster.advance('65s');
    problems = await dashboardProblems();
  }, 120_000);

  test.each(WAYS)('%s: why and a failed wait name the cause', async (namespace, asked, cause) => {
    expect(await why(namespace, asked)).toMatch(cause);
    expect(await failedWait(namespace, asked)).toMatch(cause);
  });

  test.each(WAYS)('%s: the dashboard names the cause', (namespace, _asked, cause) => {
    expect(problems.get(namespace) ?? '').toMatch(cause);
  });

  test('the dashboard and why agree on every object', async () => {
    await using page = followMap(cluster);
    await page.agreed();
  }, 120_000);

  test('a user who may not list Events or NetworkPolicies still gets the causes that statuses show', async () => {
    const list = cluster.list.bind(cluster);
    const refusal = jest.spyOn(cluster, 'list').mockImplementation(async (kind, options) => {
      if (kind === 'Event' || kind === 'NetworkPolicy') throw new TroupeError('FORBIDDEN', 'cannot list');
      return list(kind, options);
    });
    const seen = await dashboardProblems().finally(() => refusal.mockRestore());
    expect(seen.get('exit')).toMatch(/exited with code 3/);
    expect(seen.get('selector')).toMatch(/no pod has the labels/);
    expect(seen.get('policy')).toBeUndefined();
  }, 60_000);

  test.each(['exit', 'init'])(
    '%s: the exit comes with its last lines, which no Event has',
    async (namespace) => {
      const lines = /exited with code 3\. Its last lines:\n {2}\| starting\n {2}\| set DB_PASSWORD/;
      expect(await why(namespace, 'deployment')).toMatch(lines);
      const { rollout } = cluster.resource('deployments').ref(`${namespace}/web`);
      await expect(rollout.untilComplete({ timeoutMs: 10 })).rejects.toMatchObject({
        code: 'TIMEOUT',
        message: expect.stringMatching(lines),
      });
      expect(JSON.stringify(await cluster.list('events', { namespace }))).not.toContain('DB_PASSWORD');
    },
  );

  test("an actor that fails with a wait's error keeps the cause, and not the log", async () => {
    const { rollout } = cluster.resource('deployments').ref('exit/web');
    const error = await rollout.untilComplete({ timeoutMs: 10 }).catch((thrown) => thrown);
    expect(error.message).toContain('DB_PASSWORD');
    expect(messageOf(error)).toMatch(/exited with code 3\.$/);
    const stored = toJson(error, 'error', () => {});
    expect(JSON.stringify([errorOf(error), stackOf(new Error('', { cause: error })), stored])).not.toContain(
      'DB_PASSWORD',
    );
    expect(stackOf(error)).toMatch(/exited with code 3\.\n +at /);
  });

  test('a copy says that the container has ended', async () => {
    const [pod] = (await cluster.list('pods', { namespace: 'exit' })).items;
    await expect(cluster.pod(`exit/${pod!.metadata.name}`).readFile('/out')).rejects.toMatchObject({
      code: 'NOT_FOUND',
      message: expect.stringContaining('has ended with exit code 3'),
      details: { endedContainer: 'main' },
    });
  });
});

describe('the mended application', () => {
  beforeAll(async () => {
    for (const [namespace] of WAYS) await cluster.apply(application(namespace).objects, { namespace });
    await cluster.advance('2m');
  }, 120_000);

  test.each(WAYS)('%s: why and a failed wait name no cause', async (namespace, asked) => {
    for (const kind of new Set([asked, 'deployment', 'hpa']))
      expect(await why(namespace, kind)).toMatch(/^[^\n]* has no problem\.\n$/);
    expect(await failedWait(namespace, asked)).toBe('');
  });

  test('the dashboard has no problem, and agrees with why on every object', async () => {
    await using page = followMap(cluster);
    expect((await page.agreed()).problems).toEqual([]);
  }, 120_000);
});

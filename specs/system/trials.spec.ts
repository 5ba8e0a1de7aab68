// Releases on trial in real containers: three replicas of a service and of a worker, under steady traffic.

import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect, credsAuthenticator, type NatsConnection } from '@nats-io/transport-node';
import { statePaths } from '../../daemon/state/state-directory.ts';
import type { PodMetrics } from '../../schemas/usage.ts';
import { condaProgram } from '../support/conda-programs.ts';
import { natsObject, stateOf } from '../support/jetstream-objects.ts';
import { kubectlFor } from '../support/kubectl-run.ts';
import { importMoody, MOODY_IMAGE } from '../support/moody-image.ts';
import { type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

jest.setTimeout(180_000);

const HELM = condaProgram('helm');
const PER_SECOND = 40;
/** The new pod is one of four. */
const SHARE_PER_SECOND = PER_SECOND / 4;

let cluster: RealCluster;
let directory: string;
let caller: NatsConnection;
const kubectl = kubectlFor(() => cluster);

const WORKLOADS = {
  prices: { grant: { 'nats.troupe.dev/subscribe': 'prices.get' }, args: ['serve', 'prices.get'] },
  worker: { grant: { 'nats.troupe.dev/streams': 'ORDERS/work' }, args: ['pull', 'ORDERS', 'work'] },
};

/** `mood` is the release. */
function release(name: keyof typeof WORKLOADS, mood: string) {
  const { grant, args } = WORKLOADS[name];
  writeFileSync(join(directory, 'moods', mood), mood);
  const command = ['/usr/bin/node', '/moody.mjs', `/moods/${mood}`, ...args];
  const spec = {
    serviceAccountName: name,
    readinessGates: [{ conditionType: 'nats.troupe.dev/subscribed' }],
    volumes: [{ name: 'moods', hostPath: { path: join(directory, 'moods') } }],
    containers: [
      { name, image: MOODY_IMAGE, command, volumeMounts: [{ name: 'moods', mountPath: '/moods' }] },
    ],
  };
  const labels = { app: name };
  return cluster.client.apply([
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name, annotations: grant } },
    {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { name, annotations: { 'troupe.dev/trial': '10s' } },
      spec: { replicas: 3, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
    },
  ] as never);
}

const status = (name: string) => cluster.troupe('rollout', 'status', `deployment/${name}`, '--timeout=120s');

/** Sends requests until the rollout has ended and three pods are left. Resolves to the number of those that failed. */
async function rollOut(name: keyof typeof WORKLOADS, mood: string, subject: string) {
  const requests: Promise<boolean>[] = [];
  const send = () =>
    caller.request(subject, '', { timeout: 5_000 }).then(
      ({ headers }) => !headers,
      () => false,
    );
  const load = setInterval(() => requests.push(send()), 1_000 / PER_SECOND);
  try {
    await release(name, mood);
    const result = await status(name);
    await until('three pods are left', async () => {
      const { items } = await cluster.client.list('pods', { labelSelector: `app=${name}` });
      return items.length === 3 || undefined;
    });
    clearInterval(load);
    return {
      ...result,
      sent: requests.length,
      failed: (await Promise.all(requests)).filter((ok) => !ok).length,
    };
  } finally {
    clearInterval(load);
  }
}

async function workerCounts() {
  const { items } = await cluster.client.usage('pods', { labelSelector: 'app=worker', traffic: true });
  const sum = (field: 'acks' | 'redeliveries') =>
    (items as PodMetrics[]).reduce((total, { nats }) => total + nats![field], 0);
  return { acks: sum('acks'), redeliveries: sum('redeliveries') };
}

beforeAll(async () => {
  directory = mkdtempSync('/tmp/troupe-trials-');
  mkdirSync(join(directory, 'moods'));
  cluster = await startRealCluster({ runtime: 'containerd' });
  await importMoody(cluster, directory);
  const flags = ['--publish', 'prices.>,orders.>', '--nats', join(directory, 'caller')];
  const { stdout } = await cluster.troupe('credential', 'create', 'caller', ...flags);
  const context = JSON.parse(readFileSync(stdout.trim(), 'utf8'));
  const authenticator = credsAuthenticator(readFileSync(context.creds));
  caller = await connect({ servers: context.url, authenticator, inboxPrefix: context.inbox_prefix });
  await cluster.client.apply([
    natsObject('Stream', 'orders', { name: 'ORDERS', subjects: ['orders.>'] }),
    natsObject('Consumer', 'work', { stream_name: 'ORDERS', ack_wait: 8e9 }),
  ]);
  const isReady = async () => stateOf(await cluster.client.get('natsconsumer', 'work')) === 'Ready';
  await until('the consumer is ready', async () => (await isReady()) || undefined, 60_000);
  await release('prices', 'good');
  await release('worker', 'good');
  for (const name of ['prices', 'worker']) expect(await status(name)).toMatchObject({ code: 0 });
});

afterAll(async () => {
  await caller?.close();
  expect(await cluster?.remove()).toEqual([]);
  rmSync(directory, { recursive: true, force: true });
});

const BAD = [
  ['fail', /was rejected: pod \S+ failed \d+ of \d+ messages, while the old pods failed 0 of/],
  ['hang', /was rejected: pod \S+ left (\d+) of \1 messages without a reply or an ack/],
] as const;

test.each(BAD)("a service whose requests %s costs at most 10 s of one pod's share", async (mood, message) => {
  const { code, stderr, failed } = await rollOut('prices', mood, 'prices.get');
  console.info(`${failed / SHARE_PER_SECOND} s of one pod's share`, stderr);
  expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringMatching(message) });
  expect(failed).toBeGreaterThan(0);
  expect(failed).toBeLessThanOrEqual(10 * SHARE_PER_SECOND);
});

test('kubectl and why report the rejection, and kubectl undoes it', async () => {
  const why = await cluster.troupe('why', 'deployment/prices');
  expect(why.stdout).toMatch(/^Deployment default\/prices: ReleaseRejected: pod \S+ left/);
  expect((await kubectl.run('rollout status deployment/prices')).stderr).toContain(
    'exceeded its progress deadline',
  );
  await kubectl.run('rollout undo deployment/prices');
  expect((await kubectl.run('rollout status deployment/prices')).stdout).toContain('successfully rolled out');
});

test.each(BAD)(
  'the messages of a worker that makes them %s are all handled in the end',
  async (mood, message) => {
    const before = await workerCounts();
    const { code, stderr, sent, failed } = await rollOut('worker', mood, 'orders.new');
    expect({ code, stderr, failed }).toEqual({ code: 1, stderr: expect.stringMatching(message), failed: 0 });
    const after = await until('the old pods have acknowledged all messages', async () => {
      const counts = await workerCounts();
      return counts.acks - before.acks >= sent ? counts : undefined;
    });
    const redelivered = after.redeliveries - before.redeliveries;
    console.info(`${redelivered / SHARE_PER_SECOND} s of one pod's share`, stderr);
    expect(redelivered).toBeGreaterThan(0);
    expect(redelivered).toBeLessThanOrEqual(10 * SHARE_PER_SECOND);
  },
);

test('a sound worker passes', async () => {
  expect(await rollOut('worker', 'better', 'orders.new')).toMatchObject({ code: 0, failed: 0 });
  const { status: { conditions } = {} } = await cluster.client.resource('deployments').get('worker');
  expect(conditions).toContainEqual(expect.objectContaining({ type: 'TrialPassed', reason: 'WorkCompared' }));
});

test('Helm fails soon for a release of one replica that is ready for a moment', async () => {
  const labels = { app: 'charted' };
  const containers = [
    { name: 'main', image: MOODY_IMAGE, command: ['/usr/bin/node', '-e', '{{ .Values.code }}'] },
  ];
  const template = { metadata: { labels }, spec: { containers, terminationGracePeriodSeconds: 1 } };
  const metadata = { name: 'charted', annotations: { 'troupe.dev/trial': '10s' } };
  const spec = { selector: { matchLabels: labels }, template };
  const chart = join(directory, 'chart');
  mkdirSync(join(chart, 'templates'), { recursive: true });
  writeFileSync(join(chart, 'Chart.yaml'), 'apiVersion: v2\nname: charted\nversion: 1.0.0\n');
  const manifest = { apiVersion: 'apps/v1', kind: 'Deployment', metadata, spec };
  writeFileSync(join(chart, 'templates/all.yaml'), JSON.stringify(manifest, undefined, 1));
  const upgrade = (lifeMs: number) => {
    writeFileSync(join(chart, 'values.yaml'), `code: setTimeout(process.exit, ${lifeMs}, 1)`);
    const env = { HOME: directory, KUBECONFIG: statePaths(cluster.directory).kubeconfig };
    return promisify(execFile)(HELM, ['upgrade', '--install', 'charted', chart, '--wait', '--timeout=40s'], {
      env,
    });
  };
  await upgrade(1e9);
  const { stderr } = await upgrade(3_000).catch((error) => error);
  expect(stderr).toMatch(/UPGRADE FAILED.*Failed/s);
  expect(stderr).not.toContain('context deadline exceeded');
});

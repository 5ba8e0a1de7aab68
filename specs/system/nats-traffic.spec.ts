// The work of real pods in NATS, as `top`, `why`, a failed wait, the metrics port and the dashboard show it.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect, credsAuthenticator, type NatsConnection } from '@nats-io/transport-node';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { launchBrowser, openPage } from '../support/browser.ts';
import { natsObject, stateOf } from '../support/jetstream-objects.ts';
import { importMoody, MOODY_IMAGE } from '../support/moody-image.ts';
import { bindingOf, grantOf, roleOf, rule } from '../support/rbac.ts';
import {
  MAIN,
  type RealCluster,
  troupe as runTroupe,
  startRealCluster,
  until,
} from '../support/real-cluster.ts';
import { metric } from '../support/telemetry.ts';

jest.setTimeout(180_000);

let cluster: RealCluster;
let directory: string;
let caller: NatsConnection;

async function troupe(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await cluster.troupe(...args);
  if (code !== 0) throw new Error(stderr);
  return stdout;
}

/** A Deployment of one pod with the readiness gate. */
function deploy(name: string, grant: Record<string, string>, ...args: string[]) {
  const annotations = Object.fromEntries(
    Object.entries(grant).map(([key, value]) => [`nats.troupe.dev/${key}`, value]),
  );
  const command = ['/usr/bin/node', '/moody.mjs', `/moods/${name}`, ...args];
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
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name, annotations } },
    {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { name },
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
    },
  ] as never);
}

const setMood = (name: string, mood: string) => writeFileSync(join(directory, 'moods', name), mood);
const rolledOut = (name: string) => troupe('rollout', 'status', `deployment/${name}`, '--timeout=90s');
const podOf = async (name: string) =>
  (await cluster.client.list('pods', { labelSelector: `app=${name}` })).items[0]!.metadata.name;

async function send(subject: string, count: number): Promise<void> {
  for (let sent = 0; sent < count; sent++) await caller.request(subject, '', { timeout: 10_000 });
}

/** Resolves to the output of `why` once it contains the text. */
function whySays(target: string, wanted: string): Promise<string> {
  return until(`why ${target} says ${wanted}`, async () => {
    const output = await troupe('why', target);
    return output.includes(wanted) ? output : undefined;
  });
}

beforeAll(async () => {
  directory = mkdtempSync('/tmp/troupe-traffic-');
  mkdirSync(join(directory, 'moods'));
  cluster = await startRealCluster({ runtime: 'containerd' });
  await importMoody(cluster, directory);
  const flags = ['--publish', 'prices.>,rates.>,orders.>', '--nats', join(directory, 'caller')];
  const context = JSON.parse(
    readFileSync((await troupe('credential', 'create', 'caller', ...flags)).trim(), 'utf8'),
  );
  const authenticator = credsAuthenticator(readFileSync(context.creds));
  caller = await connect({ servers: context.url, authenticator, inboxPrefix: context.inbox_prefix });
  await deploy('prices', { subscribe: 'prices.get' }, 'serve', 'prices.get');
  await rolledOut('prices');
});

afterAll(async () => {
  await caller?.close();
  expect(await cluster?.remove()).toEqual([]);
  rmSync(directory, { recursive: true, force: true });
});

test('top and the metrics port count the requests of a pod that is ready through its gate', async () => {
  await send('prices.get', 20);
  const row = / +\d+m +\d+Mi +20 +0 +<\S+s +<\S+s +0 +0$/m;
  expect(await troupe('top', 'pods')).toMatch(row);
  expect(await troupe('top', 'deployment/prices')).toMatch(row);
  expect(await troupe('why', 'subject/prices.get')).toMatch(
    /^1 pod serves "prices.get".\n.*\ndefault +prices-\S+ +prices.get +q\n$/,
  );

  const subjects = [{ kind: 'ServiceAccount', namespace: 'default', name: 'default' }];
  await cluster.client.apply([
    roleOf('scraper', [rule('get', 'nodes/metrics')]),
    { ...bindingOf('scraper', 'ClusterRole/scraper'), subjects },
  ]);
  const { status } = await cluster.client.resource('nodes').get('n1');
  const account = { plural: 'serviceaccounts', namespace: 'default', name: 'default' };
  const { value } = await cluster.client.raw.ask('token', account, { body: { spec: {} } });
  const request = get({
    host: status!.addresses![0]!.address,
    port: status!.daemonEndpoints!.kubeletEndpoint!.Port,
    path: '/metrics/resource',
    headers: { authorization: `Bearer ${(value as any).status.token}` },
    rejectUnauthorized: false,
  });
  const scraped = await text((await once(request, 'response'))[0]);
  const labels = { namespace: 'default', pod: await podOf('prices') };
  const names = ['requests_total', 'error_replies_total', 'request_duration_seconds_count', 'connections'];
  expect(names.map((name) => metric(scraped, `troupe_pod_nats_${name}`, labels))).toEqual([20, 0, 20, 1]);
});

test('a service that mostly fails is named by why and the dashboard, until it is mended', async () => {
  setMood('prices', 'fail');
  await send('prices.get', 40);
  expect(await troupe('why', 'deployment/prices')).toMatch(
    /RequestsFailing: 40 of \d+ requests on "prices.get" got an error/,
  );

  const args = [MAIN, 'dashboard', '--context-file', statePaths(cluster.directory).context];
  const server = spawn(process.execPath, args);
  // The figures cover a minute, which the browser may need to start.
  const load = setInterval(() => send('prices.get', 1).catch(() => {}), 200);
  const browser = await launchBrowser();
  try {
    const url = String((await once(server.stdout, 'data'))[0]).trim();
    const { page } = await openPage(browser, url);
    await page.locator('.problems', { hasText: 'RequestsFailing' }).waitFor();
    await page.goto(url.replace(/#.*/, `#/actor?object=pods.default.${await podOf('prices')}`));
    await page.locator('.title', { hasText: 'got an error' }).waitFor();
    await page.locator('.traffic tr', { hasText: /prices.get queue group q\d+<\S+s<\S+s/ }).waitFor();
    setMood('prices', '');
    await page.locator('.title[data-health=good]').waitFor();
  } finally {
    clearInterval(load);
    server.kill('SIGINT');
    await browser.close();
  }
  expect(await troupe('why', 'deployment/prices')).toContain('has no problem');
});

test('a refused subject keeps the gate closed, and is named with the annotation that mends it', async () => {
  await deploy('rates', { subscribe: 'rate.quote' }, 'serve', 'rates.quote');
  const advice = 'add "rates.quote" to the annotation nats.troupe.dev/subscribe of ServiceAccount "rates"';
  await whySays('deployment/rates', advice);
  expect(await troupe('why', 'subject/rates.quote')).toMatch(
    /^No pod serves "rates.quote".\nPod .*SubjectRefused/,
  );
  const wait = cluster.client
    .resource('deployments')
    .ref('rates')
    .until(({ status }) => status?.readyReplicas === 1, { withinMs: 500 });
  await expect(wait).rejects.toThrow(advice);

  // Without the permission for CPU and memory, a user sees no traffic, nor a subject in it.
  const context = (await troupe('kubeconfig', 'create', 'ann', '--nats', join(directory, 'ann'))).trim();
  const asAnn = (...args: string[]) => runTroupe([...args, '--context-file', context]);
  await cluster.client.apply(grantOf('ann', [rule('get list', 'pods serviceaccounts')], 'default'));
  expect((await asAnn('why', await podOf('rates'))).stdout).toMatch(/^Pod default\/rates-\S+: NotSubscribed/);
  expect((await asAnn('why', 'subject/rates.quote')).stderr).toContain('metrics.k8s.io');

  await troupe('annotate', 'serviceaccount/rates', 'nats.troupe.dev/subscribe=rates.quote', '--overwrite');
  await whySays('deployment/rates', 'restart the pod');
  await troupe('rollout', 'restart', 'deployment/rates');
  await rolledOut('rates');
  await send('rates.quote', 1);
  await whySays('deployment/rates', 'has no problem');
});

test('a worker is ready once it pulls, and is named while it acknowledges nothing', async () => {
  await cluster.client.apply([
    natsObject('Stream', 'orders', { name: 'ORDERS', subjects: ['orders.>'] }),
    natsObject('Consumer', 'booker', { stream_name: 'ORDERS' }),
  ]);
  const isReady = async () => stateOf(await cluster.client.get('natsconsumer', 'booker')) === 'Ready';
  await until('the consumer is ready', async () => (await isReady()) || undefined, 60_000);
  setMood('booker', 'fail');
  await deploy('booker', { streams: 'ORDERS/booker' }, 'pull', 'ORDERS', 'booker');
  await rolledOut('booker');
  expect(await troupe('why', 'deployment/booker')).toContain('has no problem');
  await send('orders.new', 3);
  await whySays('deployment/booker', 'NothingAcknowledged');
  expect(await troupe('top', 'deployment/booker')).toMatch(/ 0 +0 +- +- +[1-9]\d* +[1-9]\d*$/m);
  setMood('booker', '');
  await whySays('deployment/booker', 'has no problem');
});

test('a pod is quiet and ready through renewals, and is named once it has lost its connection', async () => {
  await deploy('brief', { subscribe: 'prices.brief', lifetime: '10s' }, 'serve', 'prices.brief');
  await rolledOut('brief');
  const pod = cluster.client.pod(await podOf('brief'));
  const version = async () => (await pod.until(() => true)).metadata.resourceVersion;
  const before = await version();
  for (const end = Date.now() + 16_000; Date.now() < end; )
    expect(await troupe('why', 'deployment/brief')).toContain('has no problem');
  expect(await version()).toBe(before);

  setMood('brief', 'close');
  expect(await whySays('deployment/brief', 'ConnectionLost')).toMatch(/no connection to NATS for \d+s: \w/);
  expect(await troupe('why', 'subject/prices.brief')).toMatch(/^No pod serves.*\nPod .*ConnectionLost/);
});

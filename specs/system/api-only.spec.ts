// An API-only cluster and kube-apiserver, set up as by envtest, get the requests that suites for envtest rely on.
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Api, endpointIn } from '../../bench/versus/api.ts';
import { startApiServer } from '../../bench/versus/api-server.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { programPath, roleProcesses } from '../../daemon/supervision/roles.ts';
import { startCluster } from '../../library/cluster.ts';
import { object, service, template, workload } from '../sim/support/apps.ts';
import { condaProgram } from '../support/conda-programs.ts';
import { suiteTranscript } from '../support/differential/envtest.ts';

const PROGRAMS = new Map(['etcd', 'kube-apiserver'].map((name) => [name, condaProgram(name)]));
const [CORE, APPS, BATCH, POLICY] = ['api/v1', 'apis/apps/v1', 'apis/batch/v1', 'apis/policy/v1'].map(
  (group) => `/${group}/namespaces/test`,
);
const FOREGROUND = { propagationPolicy: 'Foreground', gracePeriodSeconds: 0 };

const pod = (name: string, spec?: object) => ({
  ...template(name, {}, spec),
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, labels: { app: name } },
});
const eviction = (name: string) => ({
  apiVersion: 'policy/v1',
  kind: 'Eviction',
  metadata: { name },
  deleteOptions: { gracePeriodSeconds: 0 },
});

/** A line for each request, with its status code and the fields that controllers would change. */
async function transcript(api: Api): Promise<string[]> {
  const lines: string[] = [];
  const send = async (method: string, path: string, body?: object) => {
    const response = await api.exchange(method, path, method === 'PATCH' ? 'merge-patch+json' : 'json', body);
    const value = JSON.parse(Buffer.concat(await response.toArray()).toString());
    const {
      metadata = {},
      spec = {},
      status = {},
      items,
    } = method === 'DELETE' ? ({} as typeof value) : value;
    const shown = {
      finalizers: metadata.finalizers ?? spec.finalizers,
      isTerminating: metadata.deletionTimestamp && true,
      phase: status.phase,
      taints: spec.taints?.map(({ key }: { key: string }) => key),
      node: spec.nodeName,
      account: spec.serviceAccountName,
      hasAddress: spec.clusterIP && true,
      allowed: status.disruptionsAllowed,
      failed: status.failed,
      items: items?.length,
    };
    lines.push(`${method} ${path} ${response.statusCode} ${JSON.stringify(shown)}`);
    return value;
  };
  await send('POST', '/api/v1/namespaces', { metadata: { name: 'test' } });

  const web = await send('POST', `${APPS}/deployments`, workload('Deployment', 'web', {}));
  await send('POST', `${APPS}/deployments?dryRun=All`, {
    ...web,
    metadata: { ...web.metadata, name: 'copy' },
  });
  await send('GET', `${APPS}/deployments/copy`);
  await send('POST', `${CORE}/services`, service('web'));

  const node = await send('POST', '/api/v1/nodes', { metadata: { name: 'n1' } });
  await send('PUT', '/api/v1/nodes/n1/status', { ...node, status: { phase: 'Running' } });
  await send('POST', `${CORE}/pods`, pod('evicted'));
  await send('POST', `${CORE}/pods/evicted/eviction`, eviction('evicted'));
  await send('GET', `${CORE}/pods/evicted`);
  await send('POST', `${CORE}/pods`, pod('bound', { serviceAccountName: 'missing' }));
  await send('POST', `${CORE}/pods/bound/binding`, { metadata: { name: 'bound' }, target: { name: 'n1' } });
  await send('DELETE', `${CORE}/pods/bound`);
  await send('GET', `${CORE}/pods/bound`);
  await send('DELETE', `${CORE}/pods/bound`, { gracePeriodSeconds: 0 });
  await send('GET', `${CORE}/pods/bound`);

  const budget = object('policy/v1', 'PodDisruptionBudget', 'db', {
    selector: { matchLabels: { app: 'db' } },
  });
  await send('POST', `${POLICY}/poddisruptionbudgets`, budget);
  await send('POST', `${CORE}/pods`, pod('db'));
  const ready = { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] };
  await send('PATCH', `${CORE}/pods/db/status`, { status: ready });
  const allow = (disruptionsAllowed: number) =>
    send('PATCH', `${POLICY}/poddisruptionbudgets/db/status`, {
      status: { observedGeneration: 1, disruptionsAllowed },
    });
  for (const count of [0, 1]) {
    await allow(count);
    await send('POST', `${CORE}/pods/db/eviction`, eviction('db'));
  }
  await send('GET', `${POLICY}/poddisruptionbudgets/db`);

  const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
  await send('POST', `${CORE}/persistentvolumeclaims`, object('v1', 'PersistentVolumeClaim', 'data', claim));
  await send('PATCH', `${CORE}/persistentvolumeclaims/data/status`, { status: { phase: 'Bound' } });
  await send('DELETE', `${CORE}/persistentvolumeclaims/data`);

  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'Deployment', name: 'web', uid: web.metadata.uid }];
  const job = object('batch/v1', 'Job', 'work', {
    template: template('work', {}, { restartPolicy: 'Never' }),
  });
  await send('POST', `${BATCH}/jobs`, { ...job, metadata: { name: 'work', ownerReferences } });
  await send('POST', `${CORE}/configmaps`, { metadata: { name: 'owned', ownerReferences } });
  await send('PATCH', `${BATCH}/jobs/work/status`, { status: { failed: 1 } });
  await send('DELETE', `${BATCH}/jobs/work`, FOREGROUND);
  await send('DELETE', '/api/v1/nodes/n1', FOREGROUND);

  // Time for a controller that should not run to act.
  await sleep(300);
  await send('GET', `${APPS}/replicasets`);
  await send('DELETE', `${APPS}/deployments/web`);
  await send('DELETE', '/api/v1/namespaces/test');
  await sleep(1_200);
  for (const plural of ['endpoints', 'serviceaccounts', 'configmaps', 'pods', 'persistentvolumeclaims/data'])
    await send('GET', `${CORE}/${plural}`);
  await send('GET', '/api/v1/nodes/n1');
  await send('GET', `${BATCH}/jobs/work`);
  await send('PATCH', `${BATCH}/jobs/work`, { metadata: { finalizers: null } });
  await send('GET', `${BATCH}/jobs/work`);
  const namespace = await send('GET', '/api/v1/namespaces/test');
  await send('PUT', '/api/v1/namespaces/test/finalize', { ...namespace, spec: {} });
  await send('GET', '/api/v1/namespaces/test');
  return lines;
}

const transcripts = async (api: Api) => ({ lines: await transcript(api), suite: await suiteTranscript(api) });

async function transcriptOf(kubeconfig: string) {
  const api = new Api(endpointIn(kubeconfig));
  return transcripts(api).finally(() => api.close());
}

let expected: Awaited<ReturnType<typeof transcripts>>;
beforeAll(async () => {
  const flags = { 'disable-admission-plugins': 'ServiceAccount' };
  const server = await startApiServer((program) => PROGRAMS.get(program)!, flags);
  expected = await transcripts(server.api).finally(server.stop);
  const job = '{"finalizers":["foregroundDeletion"],"isTerminating":true,"failed":1}';
  expect(expected.lines).toContain(`GET ${BATCH}/jobs/work 200 ${job}`);
}, 360_000);

test('apiOnly answers as kube-apiserver does without controllers', async () => {
  await using cluster = await startCluster({ apiOnly: true });
  expect(await transcriptOf(cluster.kubeconfigPath)).toEqual(expected);
}, 60_000);

test('so does troupe up --api-only, which starts no node and cannot be turned off', async () => {
  const home = mkdtempSync(join(tmpdir(), 'troupe-api-only-'));
  const { directory, kubeconfig } = statePaths(join(home, 'state'));
  const env = { ...process.env, XDG_STATE_HOME: home, XDG_CONFIG_HOME: home };
  const troupe = (...words: string[]) =>
    promisify(execFile)(process.execPath, [programPath(), ...words, '--directory', directory], { env });
  try {
    const { stdout } = await troupe('up', '--detach', '--api-only');
    expect(stdout).toContain(`USE_EXISTING_CLUSTER=true KUBECONFIG=${kubeconfig}`);
    expect(
      roleProcesses(directory)
        .map(({ role }) => role)
        .sort(),
    ).toEqual(['host', 'up']);
    expect(await transcriptOf(kubeconfig)).toEqual(expected);
    await troupe('stop');
    await expect(troupe('up', '--detach', '--no-api-only', '--runtime', 'simulated')).rejects.toThrow(
      'is fixed when',
    );
  } finally {
    await troupe('down', '--yes');
    rmSync(home, { recursive: true, force: true });
  }
}, 240_000);

// Troupe's apply and kubectl's apply get the same generated manifests, and Helm and kubectl switch to server-side apply.
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import fc from 'fast-check';
import { type Cluster, startCluster } from '../../library/cluster.ts';
import { toYaml } from '../../schemas/manifest.ts';
import { LAST_APPLIED } from '../../schemas/object.ts';
import { condaProgram } from '../support/conda-programs.ts';
import { kubectl } from '../support/kubectl.ts';

const helm = condaProgram('helm');
const seed = Number(process.env.SEED ?? 1);
const home = mkdtempSync(join(tmpdir(), 'troupe-apply-'));
let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ api: true });
});
afterAll(async () => {
  await cluster.close();
  rmSync(home, { recursive: true });
});

async function run(program: string, line: string, objects: object[] = []): Promise<string> {
  const env = { HOME: home, KUBECONFIG: cluster.kubeconfigPath };
  const running = promisify(execFile)(program, line.split(' '), { env });
  running.child.stdin!.end(objects.map(toYaml).join('---\n'));
  return (await running).stdout;
}

const optional = (fields: Record<string, fc.Arbitrary<unknown>>) =>
  fc.record(fields, { requiredKeys: [], noNullPrototype: true });
const named = (item: fc.Arbitrary<object>) =>
  fc.uniqueArray(
    fc.tuple(fc.constantFrom(...'abcd'), item).map(([name, rest]) => ({ name, ...rest })),
    { selector: ({ name }) => name, minLength: 1 },
  );
const word = fc.constantFrom('x', 'y');
const container = optional({
  args: fc.array(fc.constantFrom('a', '<&>'), { minLength: 1, maxLength: 2 }),
  env: named(optional({ value: word })),
  resources: optional({ limits: optional({ cpu: fc.constantFrom('1', '500m') }) }),
}).map((fields) => ({ image: 'nginx', ...fields }));
const variant = fc.record({
  metadata: optional({
    labels: optional({ a: word, b: word }),
    annotations: optional({ a: word, 10: word, 9: word }),
  }),
  spec: optional({
    strategy: fc.constantFrom(
      { type: 'Recreate' },
      { type: 'RollingUpdate', rollingUpdate: { maxSurge: 2 } },
    ),
    minReadySeconds: fc.constantFrom(1, 2, null),
  }),
  pod: optional({ volumes: named(fc.constantFrom({ emptyDir: {} }, { configMap: { name: 'c' } })) }),
  containers: named(container),
});

function deployments(round: number) {
  const labels = { app: 'web' };
  return fc
    .sample(variant, { seed: seed * 10 + round, numRuns: 25 })
    .map(({ metadata, spec, pod, containers }, index) => ({
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { name: `web-${index}`, ...metadata },
      spec: {
        ...spec,
        paused: true,
        selector: { matchLabels: labels },
        template: { metadata: { labels }, spec: { ...pod, containers } },
      },
    }));
}

test('apply merges like kubectl apply, and keeps the changes of another client', async () => {
  const namespaces = ['ours', 'theirs'];
  const containers = [
    { name: 'sidecar', image: 'envoy' },
    { name: 'b', image: 'nginx', env: [{ name: 'added' }] },
  ];
  const metadata = { labels: { added: 'z' }, annotations: { added: 'z' } };
  const change = {
    type: 'application/strategic-merge-patch+json',
    patch: { metadata, spec: { template: { spec: { containers } } } },
  };
  const stateOf = async (namespace: string) =>
    (await cluster.list('deployments', { namespace })).items.map(
      ({ metadata: { labels, annotations }, spec }) => {
        return {
          labels,
          spec,
          ...annotations,
          [LAST_APPLIED]: annotations![LAST_APPLIED]!.replace(namespace, ''),
        };
      },
    );
  for (const name of namespaces)
    await cluster.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } });
  for (const round of [0, 1, 2]) {
    const manifests = deployments(round);
    await cluster.apply(manifests, { namespace: 'ours' });
    await run(kubectl, 'apply -n theirs -f -', manifests);
    expect(await stateOf('ours')).toEqual(await stateOf('theirs'));
    for (const namespace of namespaces) {
      const again = await cluster.apply(manifests, { namespace });
      expect(again.filter(({ result }) => result !== 'unchanged')).toEqual([]);
      for (const { metadata } of manifests)
        await cluster.raw.patch({ plural: 'deployments', namespace, name: metadata.name }, change);
    }
  }
});

const configMap = (name: string, data: object) => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name },
  data,
});

test.each([
  ['kubectl', (object: any) => run(kubectl, 'apply -f -', [object])],
  ['library', (object: any) => cluster.apply(object)],
  ['named', (object: any) => cluster.apply(object, { fieldManager: 'named' })],
])('kubectl apply --server-side takes over from a client-side apply (%s)', async (name, apply) => {
  await apply(configMap(name, { changed: '1', removed: '1' }));
  await cluster.patch('cm', name, { data: { kept: '1' } });
  await run(kubectl, 'apply --server-side -f -', [configMap(name, { changed: '2' })]);
  expect((await cluster.get('cm', name)).data).toEqual({ changed: '2', kept: '1' });
});

test('a Helm release switches to server-side apply', async () => {
  const chart = join(home, 'chart');
  mkdirSync(join(chart, 'templates'), { recursive: true });
  writeFileSync(join(chart, 'Chart.yaml'), toYaml({ apiVersion: 'v2', name: 'chart', version: '1.0.0' }));
  writeFileSync(join(chart, 'templates/map.yaml'), toYaml(configMap('released', { v: '{{ .Values.v }}' })));
  await run(helm, `install release ${chart} --server-side=false --set v=1`);
  await run(helm, `upgrade release ${chart} --server-side=true --set v=2`);
  expect(await cluster.get('cm', 'released')).toMatchObject({
    data: { v: '2' },
    metadata: { managedFields: [{ manager: 'helm', operation: 'Apply' }] },
  });
});

test('the switch to server-side apply keeps the fields that Troupe has set', async () => {
  const pod = { restartPolicy: 'Never', containers: [{ name: 'main', image: 'nginx' }] };
  const metadata = { name: 'filled' };
  const objects = [
    { apiVersion: 'v1', kind: 'Pod', metadata, spec: pod },
    { apiVersion: 'v1', kind: 'Service', metadata, spec: { type: 'NodePort', ports: [{ port: 80 }] } },
    {
      apiVersion: 'batch/v1',
      kind: 'Job',
      metadata,
      spec: { template: { metadata: { creationTimestamp: null }, spec: pod } },
    },
  ];
  const specs = () => Promise.all(objects.map(async ({ kind }) => (await cluster.get(kind, 'filled')).spec));
  await run(kubectl, 'apply -f -', objects);
  await cluster.pod('filled').until(({ status }) => status?.phase === 'Running');
  const before = await specs();
  await run(kubectl, 'apply --server-side -f -', [...objects, ...objects]);
  expect(await specs()).toEqual(before);
});

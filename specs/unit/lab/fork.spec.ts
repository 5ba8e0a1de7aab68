// A fork of a cluster: what it copies, that another cluster accepts it, and that it writes nothing.
import { readFileSync } from 'node:fs';
import { type Cluster, startCluster } from 'troupe';
import { Database } from '../../../examples/kinds/database.ts';
import { labelOf } from '../../../lab/engine/objects.ts';
import { type Fork, forkCluster } from '../../../lab/fork/fork.ts';
import { runSeed } from '../../../lab/index.ts';
import { parseScenario } from '../../../lab/scenarios/parse.ts';

const OTHERS = `
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local}
provisioner: troupe.dev/local-path
volumeBindingMode: WaitForFirstConsumer
---
{apiVersion: v1, kind: Namespace, metadata: {name: data}}
---
{apiVersion: v1, kind: Secret, metadata: {name: key, namespace: data}, stringData: {password: hunter22}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: disk, namespace: data}
spec: {storageClassName: local, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: bare, namespace: data}
spec:
  containers: [{name: main, image: nginx, envFrom: [{secretRef: {name: key}}], volumeMounts: [{name: disk, mountPath: /d}]}]
  volumes: [{name: disk, persistentVolumeClaim: {claimName: disk}}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: running}
spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: nginx}]}}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: finished}
spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: quick}]}}}
`;

let cluster: Cluster;
beforeAll(async () => {
  const images = { quick: { run: { exitAfterMs: 1 } } };
  cluster = await startCluster({ nodes: 2, time: 'virtual', seed: 1, images, definitions: [Database] });
  await cluster.apply(`${readFileSync('examples/simulation/single.yaml', 'utf8')}---${OTHERS}`);
  await cluster.actor(Database, 'db').apply({ image: 'redis', replicas: 1 });
  await cluster.patch('nodes', 'n2', {
    metadata: { labels: { zone: 'b' } },
    spec: { taints: [{ key: 'spot', effect: 'PreferNoSchedule' }] },
  });
  await cluster.advance('30s');
});
afterAll(() => cluster.close());

const revision = (): string => String(cluster.hosts[0]!.kernel.view.revision);
const workloads = ({ objects }: Fork): string[] =>
  objects
    .filter(({ kind }) => /Pod|Job|Set|Deployment|Database|Endpoint/.test(kind))
    .map(labelOf)
    .sort();

test.each([
  ['with', [Database], []],
  ['without', [], ['StatefulSet default/db']],
])('a fork %s the code of a kind converges in the simulation', async (_name, definitions, children) => {
  const before = revision();
  const fork = await forkCluster(cluster, { kinds: definitions.map(({ kind }) => kind) });
  expect(revision()).toBe(before);
  expect(workloads(fork)).toEqual([
    'Database default/db',
    'Deployment default/shop',
    'Job default/running',
    'Pod data/bare',
    ...children,
  ]);
  expect(fork.warnings).toHaveLength(children.length);
  expect(fork.nodes[1]).toMatchObject({
    name: 'n2',
    labels: { zone: 'b' },
    taints: [{ key: 'spot' }],
    capacity: { pods: '110' },
  });
  expect(JSON.stringify(fork)).not.toMatch(new RegExp(`hunter22|${btoa('hunter22')}`));
  const scenario = parseScenario({ duration: '1s' }, 'fork', { nodes: fork.nodes, profile: 'troupe' });
  const result = await runSeed({ objects: fork.objects, scenario, seed: 1, definitions });
  expect(result.violation).toBeUndefined();
  expect(result.timeline.pods).toHaveLength(4);
});

test('a fork can be limited to a namespace', async () => {
  expect(workloads(await forkCluster(cluster, { kinds: [], namespace: 'data' }))).toEqual(['Pod data/bare']);
});

test('a fork of a past revision includes objects deleted since, even if a Secret has changed', async () => {
  const asOf = revision();
  await cluster.delete('deployments', 'shop');
  await cluster.patch('secrets', 'data/key', { stringData: { password: 'changed' } });
  await cluster.advance('30s');
  const fork = await forkCluster(cluster, { kinds: [Database.kind], asOf });
  expect(fork.objects.map(labelOf)).toEqual(
    expect.arrayContaining(['Deployment default/shop', 'Secret data/key']),
  );
  expect(fork.warnings).toEqual([expect.stringContaining('past versions of Secrets')]);
});

// A user's test of the Widget operator and of kubectl, run in a project that has installed Troupe.
// Arguments: `real` or `virtual`, and the kubectl program. It must exit by itself.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { isDeepStrictEqual, promisify } from 'node:util';
import * as k8s from '@kubernetes/client-node';
import { startCluster } from 'troupe';
import { MERGE, startOperator, WIDGETS } from './widget-operator.mjs';

const [time, program] = process.argv.slice(2);
const cluster = await startCluster({
  api: true,
  time,
  nodes: 2,
  images: { red: { run: { log: ['hello'] } } },
});
const { kubeconfigPath } = cluster;
assert.equal(statSync(kubeconfigPath).mode & 0o777, 0o600);
const config = new k8s.KubeConfig();
config.loadFromFile(kubeconfigPath);
const custom = config.makeApiClient(k8s.CustomObjectsApi);
const core = config.makeApiClient(k8s.CoreV1Api);
const objects = k8s.KubernetesObjectApi.makeApiClient(config);
const { namespace } = WIDGETS;
const target = { ...WIDGETS, name: 'w' };

async function kubectl(line) {
  const args = ['--kubeconfig', kubeconfigPath, '--cache-dir', 'kubectl-cache', ...line.split(' ')];
  return (await promisify(execFile)(program, args)).stdout;
}

await config.makeApiClient(k8s.ApiextensionsV1Api).createCustomResourceDefinition({
  body: k8s.loadYaml(readFileSync('node_modules/troupe/examples/widget-crd.yaml', 'utf8')),
});
await kubectl('wait --for=condition=Established crd/widgets.example.dev');
const operator = await startOperator(config);

async function eventually(read, expected) {
  for (const end = Date.now() + 30_000; ; await delay(50)) {
    assert.deepEqual(operator.errors, []);
    const actual = await read();
    if (isDeepStrictEqual(actual, expected) || Date.now() > end) return assert.deepEqual(actual, expected);
  }
}
const status = async () => (await custom.getNamespacedCustomObjectStatus(target)).status;
const pods = async () => (await core.listNamespacedPod({ namespace, labelSelector: 'widget=w' })).items;
const widget = (spec) => ({
  apiVersion: 'example.dev/v1',
  kind: 'Widget',
  metadata: { name: 'w', namespace },
  spec,
});

await assert.rejects(objects.create(widget({ colour: 'RED' })), { code: 422 });
await objects.create(widget({ colour: 'red', count: 2 }));
await eventually(status, { count: 2 });
assert.match(await kubectl('get widgets'), /^w +red +2/m);
assert.equal(await kubectl('logs deployment/w'), 'hello\n');

// The typed client turns timestamps into Dates, and sends them back with milliseconds.
const [pod] = await pods();
const metadata = { ...pod.metadata, resourceVersion: undefined, annotations: { seen: 'yes' } };
const replaced = await core.replaceNamespacedPod({
  namespace,
  name: metadata.name,
  body: { ...pod, metadata },
});
assert.equal(replaced.metadata.annotations.seen, 'yes');

if (time === 'virtual') {
  await cluster.advance('12m');
  assert.match(await kubectl('get deployments'), /^w +2\/2 .* 1[23]m$/m);
}
await custom.patchNamespacedCustomObject({ ...target, body: { spec: { count: 3 } } }, MERGE);
await eventually(status, { count: 3 });
assert.equal((await custom.getNamespacedCustomObject(target)).metadata.generation, 2);

await custom.deleteNamespacedCustomObject(target);
await eventually(pods, []);
assert.deepEqual([...operator.finalized], ['w']);
await eventually(() => kubectl('get widgets,deployments,replicasets -o name'), '');

await operator.stop();
await cluster.close();
assert.equal(existsSync(kubeconfigPath), false);
console.log('passed');

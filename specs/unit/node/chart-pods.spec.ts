// Pod features that public Helm charts need from a simulated node.
import { startCluster } from '../../../library/cluster.ts';

test('a non-root pod with a pinned image and the machine ID runs as scripted', async () => {
  const image = `example.com/agent:v1@sha256:${'a'.repeat(64)}`;
  await using cluster = await startCluster({
    time: 'virtual',
    images: { [image]: { run: { exitAfterMs: 10 } } },
  });
  const spec = {
    restartPolicy: 'Never',
    securityContext: { runAsNonRoot: true },
    containers: [{ name: 'main', image, volumeMounts: [{ name: 'id', mountPath: '/id' }] }],
    volumes: [{ name: 'id', hostPath: { path: '/etc/machine-id', type: 'File' } }],
  };
  await cluster.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'agent' }, spec });
  await cluster.advance('5s');
  expect((await cluster.get('pods', 'agent')).status!.phase).toBe('Succeeded');
});

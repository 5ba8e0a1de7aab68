// Faults of files: a share that hangs, and a huge tree.
import { readFile } from 'node:fs/promises';
import type { KubeObject } from '../../../schemas/object.ts';
import { waitLimit } from '../load.ts';
import { mountShare } from '../share.ts';
import { expectNewPodRuns } from './bystander.ts';
import { type BadDayNode, isReady, shellPod, WITHIN } from './node.ts';

const IDLE = 'exec sleep 600';
const HUNG = /is on a file system that does not respond/;

function podWith(name: string, source: object, mount: object = {}, script = IDLE): KubeObject {
  return shellPod(
    name,
    script,
    { volumeMounts: [{ name: 'data', mountPath: '/data', ...mount }] },
    { volumes: [{ name: 'data', ...source }], securityContext: { fsGroup: 2000 } },
  );
}

export function fileFaults(node: BadDayNode): void {
  async function claimOf(name: string, source: object): Promise<object> {
    const { client } = node.cluster;
    const shared = { accessModes: ['ReadWriteMany'], storageClassName: '' };
    const size = { storage: '1Gi' };
    const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'Exists' }];
    const nodeAffinity = { required: { nodeSelectorTerms: [{ matchExpressions }] } };
    await client.create({
      apiVersion: 'v1',
      kind: 'PersistentVolume',
      metadata: { name },
      spec: { ...shared, ...source, capacity: size, nodeAffinity },
    } as KubeObject);
    await client.create({
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: { name, namespace: 'default' },
      spec: { ...shared, volumeName: name, resources: { requests: size } },
    } as KubeObject);
    return { persistentVolumeClaim: { claimName: name } };
  }

  /** Creates a pod for each way to use a path, and returns their names. */
  async function createPods(prefix: string, path: string): Promise<string[]> {
    const local = await claimOf(`${prefix}-local`, { local: { path } });
    const pods = [
      podWith(`${prefix}-untyped`, { hostPath: { path } }),
      podWith(`${prefix}-created`, { hostPath: { path: `${path}/${prefix}`, type: 'DirectoryOrCreate' } }),
      podWith(`${prefix}-part`, { hostPath: { path } }, { subPath: 'a/b' }),
      podWith(`${prefix}-local`, local, { subPath: 'c' }),
      podWith(`${prefix}-host`, await claimOf(`${prefix}-host`, { hostPath: { path } })),
    ];
    for (const pod of pods) await node.cluster.client.create(pod);
    return pods.map(({ metadata }) => metadata.name);
  }

  test('only the pods on a hung share wait: they can be deleted, and start when it returns', async () => {
    const { cluster } = node;
    const share = await mountShare(node.scratch, node.enter);
    try {
      const running = await createPods('running', share.path);
      for (const name of running) await cluster.client.pod(name).until(isReady, WITHIN);
      await node.startPod(podWith('crashing', { hostPath: { path: share.path } }, {}, 'exec sleep 10'));
      share.hang();
      const deleted = await createPods('deleted', share.path);
      const waiting = await createPods('waiting', share.path);
      for (const name of [...deleted, ...waiting, 'crashing']) await node.untilEvent(name, HUNG);
      await expectNewPodRuns(node);

      const agent = await cluster.pidOf('node');
      process.kill(agent, 'SIGTERM');
      await cluster.restarted('node', agent);
      await node.deletePods(...running, ...deleted, 'crashing');

      share.resume();
      // The back-off of a mount grows to two minutes.
      for (const name of waiting) await cluster.client.pod(name).until(isReady, waitLimit(150_000));
      await node.deletePods(...waiting);
    } finally {
      await share.remove();
    }
  });

  test('deleting a pod with 100,000 files takes little memory', async () => {
    const { metadata } = await node.startPod(podWith('build', { emptyDir: {} }));
    const folder = `${node.cluster.directory}/node/volumes/pods/${metadata.uid}`;
    await node.run(`cd ${folder}/volumes/data; seq 100000 | xargs touch`);
    const agent = await node.cluster.pidOf('node');
    const peakMiB = async () =>
      Number(/VmHWM:\s+(\d+)/.exec(await readFile(`/proc/${agent}/status`, 'utf8'))![1]) / 1_024;
    const before = await peakMiB();
    await Promise.all([node.deletePods('build'), expectNewPodRuns(node)]);
    expect((await peakMiB()) - before).toBeLessThan(60);
    await node.run(`test ! -e ${folder}`);
  });
}

// Volumes end to end on the manual clock: the claim and volume actors, with an agent that provisions, mounts and
// unmounts.
import type { Mount } from '../../../actors/node/ports/runtime.ts';
import { startSimulatedNode } from '../../../library/simulated-node.ts';
import { claim, podUsing, StorageWorld, storageClass } from '../../support/storage-world.ts';

test("binds a claim when its first pod is created, and a later pod reads that pod's data", async () => {
  const world = new StorageWorld();
  await world.host('h1');
  const mounts = new Map<string, readonly Mount[]>();
  const images = {
    app: {
      run: ({ labels, mounts: own = [] }: { labels?: any; mounts?: readonly Mount[] }) => {
        mounts.set(labels['io.kubernetes.pod.name'], own);
        return {};
      },
    },
  };
  const shared = { world: world.of('n1'), cluster: world.cluster, node: 'n1', shards: 64, images };
  const { agent, machine } = await world.clock.until(startSimulatedNode(shared));
  await world.clock.until(agent.ready);
  await world.clock.advance(1_000);
  const sized = {
    provisioner: 'troupe.dev/loop',
    volumeBindingMode: 'WaitForFirstConsumer',
    allowVolumeExpansion: true,
  };
  await world.create(storageClass('sized', sized, true));
  await world.create(claim('data', '1Ki'));
  expect(await world.stateOf('data')).toBe('Pending ');
  const containers = [{ name: 'main', image: 'app', volumeMounts: [{ name: 'data', mountPath: '/data' }] }];
  const run = async (name: string) => {
    await world.create(podUsing(name, ['data'], { containers }));
    await world.clock.advance(5_000);
    expect((await world.read('pods', name)).status.phase).toBe('Running');
  };
  await run('first');
  const name = `pvc-${(await world.claim('data')).metadata.uid}`;
  expect(await world.stateOf('data')).toBe(`Bound ${name}`);
  machine.volumes.write(mounts.get('first')!, '/data/file', 'kept');
  const writeLargeFile = () => machine.volumes.write(mounts.get('first')!, '/data/large', 'x'.repeat(2_000));
  expect(writeLargeFile).toThrow(/space/);
  await world.patch('persistentvolumeclaims', 'data', {
    spec: { resources: { requests: { storage: '4Ki' } } },
  });
  await world.clock.advance(5_000);
  writeLargeFile();
  const usedBytes = () => world.clock.until(world.client('reader').measure('data'));
  expect(await usedBytes()).toBe(2_004);
  await world.remove('pods', 'first');
  await world.clock.advance(40_000);
  expect(await world.read('pods', 'first')).toBeUndefined();
  expect(machine.volumes.tree.mountPoints()).toEqual([]);
  expect(await usedBytes()).toBeUndefined();
  await run('second');
  expect(machine.volumes.read(mounts.get('second')!, '/data/file')).toBe('kept');
  await world.remove('persistentvolumeclaims', 'data');
  await world.remove('pods', 'second');
  await world.clock.advance(60_000);
  expect(await world.volume(name)).toBeUndefined();
  expect(machine.volumes.tree.stat(`/memory/persistent/loop/${name}`)).toBeUndefined();
  await agent.stop({ leavePods: true });
});

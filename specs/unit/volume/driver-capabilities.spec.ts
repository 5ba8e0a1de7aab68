// The control plane's side of CSI volume limits and deferred expansion.
import { nodeVolumeOf } from '../../../actors/node/agent/storage/claims.ts';
import type { FakeAgent } from '../../support/fake-agent.ts';
import { claim, podUsing, StorageWorld, storageClass } from '../../support/storage-world.ts';

const DRIVER = 'csi.example.com';

let world: StorageWorld;
let agent: FakeAgent;
beforeEach(async () => {
  world = new StorageWorld();
  await world.host('h1');
  agent = await world.storageNode('n1', DRIVER);
  agent.storage.driver = DRIVER;
});

test.each(['Immediate', 'WaitForFirstConsumer'])(
  '%s: pods wait for a volume slot',
  async (volumeBindingMode) => {
    agent.allocatable = { [`attachable-volumes-csi-${DRIVER}`]: '2' };
    await world.clock.until(agent.register());
    const annotations = { 'troupe.dev/provisioners': DRIVER };
    await world.patch('nodes', 'n1', {
      metadata: { annotations, labels: { 'kubernetes.io/hostname': 'n1' } },
    });
    await world.create(storageClass('csi', { provisioner: DRIVER, volumeBindingMode }));
    for (const name of ['a', 'b', 'c']) {
      await world.create(claim(name, '1Gi', { storageClassName: 'csi' }));
      await world.create(podUsing(name, [name]));
    }
    await world.create(podUsing('shares-a', ['a']));
    await world.advanceSeconds(5);
    const nodes = [];
    for (const name of ['a', 'b', 'c', 'shares-a'])
      nodes.push((await world.read('pods', name)).spec.nodeName);
    expect(nodes).toEqual(['n1', 'n1', undefined, 'n1']);
    expect(await world.eventsOf('c')).toContainEqual(expect.stringContaining('exceed max volume count'));
    await world.clock.until(world.api.delete('pods', 'b', { gracePeriodSeconds: 0 }));
    await world.advanceSeconds(5);
    expect((await world.read('pods', 'c')).spec.nodeName).toBe('n1');
  },
);

test.each([true, false])(
  'a deferred expansion reaches the node that mounts the volume (done: %s)',
  async (done) => {
    await world.create(storageClass('csi', { provisioner: DRIVER, allowVolumeExpansion: true }));
    await world.create(claim('a', '1Gi', { storageClassName: 'csi' }));
    const name = (await world.claim('a')).spec!.volumeName!;
    const expand = async (storage: string, answer: object) => {
      agent.storage.handle = () => answer;
      await world.patch('persistentvolumeclaims', 'a', { spec: { resources: { requests: { storage } } } });
      await world.advanceSeconds(10);
      return nodeVolumeOf(name, await world.volume(name)).nodeExpansionBytes;
    };
    expect(await expand('2Gi', { done, isInUse: !done, isNodeExpansionDeferred: true })).toBe(2 ** 31);
    expect((await world.claim('a')).status?.capacity).toEqual({ storage: done ? '2Gi' : '1Gi' });
    expect(await expand('3Gi', { done: true })).toBeUndefined();
  },
);

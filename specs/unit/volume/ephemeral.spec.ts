// Generic ephemeral volumes: each gets a claim that is created and deleted with its pod.
import { podNamed } from '../../support/kernel-world.ts';
import { claim, StorageWorld, storageClass } from '../../support/storage-world.ts';

let world: StorageWorld;
beforeEach(async () => {
  world = new StorageWorld();
  await world.host('h1');
  await world.storageNode('n1');
  await world.create(storageClass('usual', { volumeBindingMode: 'WaitForFirstConsumer' }, true));
});

const { spec } = claim('', '1Gi');
const ephemeral = { volumeClaimTemplate: { metadata: { labels: { type: 'scratch' } }, spec } };
const pod = podNamed('web', { volumes: [{ name: 'scratch', ephemeral }] });

test('creates a claim owned by the pod, and deletes it and its volume with the pod', async () => {
  const { metadata } = await world.create(pod);
  await world.advanceSeconds(1);
  expect((await world.claim('web-scratch')).metadata).toMatchObject({
    labels: { type: 'scratch' },
    ownerReferences: [{ kind: 'Pod', name: 'web', uid: metadata.uid, controller: true }],
  });
  expect(await world.stateOf('web-scratch')).toMatch('Bound pvc-');
  expect((await world.read('pods', 'web')).status.phase).toBe('Running');
  expect(world.agents.get('n1')!.storage.volumes.size).toBe(1);
  await world.remove('pods', 'web');
  await world.advanceSeconds(2);
  expect(await world.claim('web-scratch')).toBeUndefined();
  expect(world.agents.get('n1')!.storage.volumes.size).toBe(0);
});

test('does not use or delete a same-named claim that the pod does not own, and reports the conflict', async () => {
  await world.create(claim('web-scratch', '1Gi'));
  await world.create(pod);
  await world.advanceSeconds(1);
  const { status } = await world.read('pods', 'web');
  expect(status.conditions[0].message).toContain(
    '1 PVC default/web-scratch was not created for the pod (pod is not owner).',
  );
  await world.remove('pods', 'web');
  expect(await world.claim('web-scratch')).toBeDefined();
});

// Dynamic provisioning: immediate or on the pod's node, exactly once per claim, and later expansion.
import type { FakeAgent } from '../../support/fake-agent.ts';
import { claim, podUsing, StorageWorld, storageClass, volume } from '../../support/storage-world.ts';

let world: StorageWorld;
let agent: FakeAgent;
beforeEach(async () => {
  world = new StorageWorld();
  await world.host('h1');
  agent = await world.storageNode('n1');
});

const FAST = { storageClassName: 'fast' };
const WAIT_FOR_CONSUMER = { volumeBindingMode: 'WaitForFirstConsumer' };

test('provisions a volume for a claim with the settings of its StorageClass', async () => {
  const parameters = { type: 'ssd' };
  await world.create(
    storageClass('fast', { parameters, mountOptions: ['noatime'], reclaimPolicy: 'Retain' }),
  );
  const { metadata } = await world.create(claim('web', '5Gi', FAST));
  const name = `pvc-${metadata.uid}`;
  expect(await world.stateOf('web')).toBe(`Bound ${name}`);
  expect(await world.volume(name)).toMatchObject({
    metadata: { annotations: { 'pv.kubernetes.io/provisioned-by': 'troupe.dev/local-path' } },
    spec: {
      capacity: { storage: '5Gi' },
      claimRef: { name: 'web', uid: metadata.uid },
      persistentVolumeReclaimPolicy: 'Retain',
      mountOptions: ['noatime'],
      local: { path: `/volumes/${name}` },
      nodeAffinity: {
        required: {
          nodeSelectorTerms: [
            { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: ['n1'] }] },
          ],
        },
      },
    },
    status: { phase: 'Bound' },
  });
  expect(await world.eventsOf('web')).toEqual([
    'Provisioning: External provisioner is provisioning volume for claim "default/web"',
    `ProvisioningSucceeded: Successfully provisioned volume ${name}`,
  ]);
});

test('a claim without a class gets the default class, even one created later, and "" opts out', async () => {
  await world.create(claim('early', '1Gi'));
  await world.create(claim('none', '1Gi', { storageClassName: '' }));
  expect(await world.eventsOf('early')).toEqual([
    'FailedBinding: no persistent volumes available for this claim and no storage class is set',
  ]);
  await world.create(storageClass('usual', {}, true));
  await world.create(claim('late', '1Gi'));
  for (const name of ['early', 'late']) {
    expect((await world.claim(name)).spec?.storageClassName).toBe('usual');
    expect(await world.stateOf(name)).toMatch('Bound pvc-');
  }
  expect(await world.stateOf('none')).toBe('Pending ');
});

test('records Events for an unknown class or provisioner, and provisions once they exist', async () => {
  await world.create(claim('web', '1Gi', FAST));
  expect(await world.eventsOf('web')).toEqual([
    'ProvisioningFailed: storageclass.storage.k8s.io "fast" not found',
  ]);
  await world.create(storageClass('fast', { provisioner: 'csi.example.com' }));
  const waitMessage =
    "Waiting for a volume to be created either by the external provisioner 'csi.example.com'";
  expect((await world.eventsOf('web')).join()).toContain(`ExternalProvisioning: ${waitMessage}`);
  await world.storageNode('n2', 'troupe.dev/loop,csi.example.com');
  await world.advanceSeconds(1);
  expect(await world.stateOf('web')).toMatch('Bound pvc-');
});

test.each([
  [{ selector: { matchLabels: { a: 'b' } } }, 'claim Selector is not supported'],
  [
    { dataSource: { kind: 'PersistentVolumeClaim', name: 'other' } },
    'troupe.dev/local-path cannot clone a claim: take a VolumeSnapshot, and use that as the dataSource',
  ],
])('does not provision an unsupported claim: %j', async (extraSpec, why) => {
  await world.create(storageClass('fast'));
  await world.create(claim('web', '1Gi', { ...FAST, ...extraSpec }));
  expect(await world.eventsOf('web')).toEqual([
    `ProvisioningFailed: failed to provision volume with StorageClass "fast": ${why}`,
  ]);
  expect(agent.storage.requests).toEqual([]);
});

test("WaitForFirstConsumer provisions on the pod's node", async () => {
  const second = await world.storageNode('n2');
  await world.create(storageClass('fast', WAIT_FOR_CONSUMER));
  await world.create(claim('web', '1Gi', FAST));
  expect(await world.eventsOf('web')).toEqual([
    'WaitForFirstConsumer: waiting for first consumer to be created before binding',
  ]);
  await world.create(podUsing('user', ['web'], { nodeSelector: { 'kubernetes.io/hostname': 'n2' } }));
  expect(await world.stateOf('web')).toMatch('Bound pvc-');
  expect([agent.storage.volumes.size, second.storage.volumes.size]).toEqual([0, 1]);
  expect((await world.claim('web')).metadata.annotations).toMatchObject({
    'volume.kubernetes.io/selected-node': 'n2',
  });
});

test('a zonal volume can be used from any node in its zones, and from no other', async () => {
  const zone = 'topology.example.com/zone';
  for (const [name, value] of Object.entries({ n1: 'a', n2: 'a', n3: 'b' })) {
    if (name !== 'n1') await world.storageNode(name, 'troupe.dev/loop');
    await world.patch('nodes', name, { metadata: { labels: { [zone]: value } } });
  }
  Object.assign(agent.storage, {
    driver: 'd',
    isOnNode: false,
    topology: [{ [zone]: 'a' }, { [zone]: 'c' }],
  });
  await world.create(storageClass('fast'));
  await world.create(claim('web', '1Gi', FAST));
  const { spec } = await world.claim('web');
  const terms = ['a', 'c'].map((value) => ({
    matchExpressions: [{ key: zone, operator: 'In', values: [value] }],
  }));
  expect((await world.volume(spec!.volumeName!)).spec?.nodeAffinity?.required).toEqual({
    nodeSelectorTerms: terms,
  });
  const nodeOf = async (pod: string, at: string) => {
    await world.create(podUsing(pod, ['web'], { nodeSelector: { 'kubernetes.io/hostname': at } }));
    return (await world.read('pods', pod)).spec.nodeName;
  };
  expect([await nodeOf('far', 'n3'), await nodeOf('near', 'n2')]).toEqual([undefined, 'n2']);
});

test('pins a zonal volume to its node if the node lacks the zone label', async () => {
  Object.assign(agent.storage, { driver: 'd', isOnNode: false, topology: [{ 'example.k8s.io/zone': 'a' }] });
  await world.create(storageClass('fast'));
  await world.create(claim('web', '1Gi', FAST));
  const { spec } = await world.claim('web');
  expect((await world.volume(spec!.volumeName!)).spec?.nodeAffinity?.required).toEqual({
    nodeSelectorTerms: [
      { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: ['n1'] }] },
    ],
  });
});

test('retries failed provisioning with back-off, and records an Event [long]', async () => {
  await world.create(storageClass('fast'));
  agent.storage.refusalReason = 'no space left on device';
  await world.create(claim('web', '1Gi', FAST));
  expect(await world.eventsOf('web')).toContain(
    'ProvisioningFailed: failed to provision volume with StorageClass "fast": no space left on device',
  );
  await world.advanceSeconds(1_800);
  const { length } = agent.storage.requests;
  expect(length).toBeGreaterThan(5);
  expect(length).toBeLessThan(30);
  agent.storage.refusalReason = undefined;
  await world.advanceSeconds(300);
  expect(await world.stateOf('web')).toMatch('Bound pvc-');
});

test('retries an in-progress request only on the same node, so a claim gets one volume', async () => {
  const second = await world.storageNode('n2');
  const requested = () => [...agent.storage.requests, ...second.storage.requests];
  await world.create(storageClass('fast'));
  for (const { storage } of [agent, second]) storage.inProgressReplies = 3;
  await world.create(claim('web', '1Gi', FAST));
  await world.advanceSeconds(60);
  expect(await world.stateOf('web')).toMatch('Bound pvc-');
  expect(requested()).toHaveLength(4);
  expect(agent.storage.volumes.size + second.storage.volumes.size).toBe(1);
});

test('deleting a claim during provisioning leaves no volume behind', async () => {
  await world.create(storageClass('fast'));
  agent.storage.inProgressReplies = 4;
  await world.create(claim('web', '1Gi', FAST));
  await world.remove('persistentvolumeclaims', 'web');
  await world.advanceSeconds(120);
  expect([await world.claim('web'), agent.storage.volumes.size]).toEqual([undefined, 0]);
});

test('expands a volume when its claim requests more and its class allows expansion', async () => {
  await world.create(storageClass('fast', { allowVolumeExpansion: true }));
  await world.create(claim('web', '1Gi', FAST));
  const { volumeName = '' } = (await world.claim('web')).spec!;
  const larger = { spec: { resources: { requests: { storage: '3Gi' } } } };
  await world.patch('persistentvolumeclaims', 'web', larger);
  expect((await world.claim('web')).status?.capacity).toEqual({ storage: '3Gi' });
  expect((await world.volume(volumeName)).spec?.capacity).toEqual({ storage: '3Gi' });
  expect(agent.storage.volumes.get(volumeName)).toEqual({ sizeBytes: 3 * 1024 ** 3 });
  const smaller = { spec: { resources: { requests: { storage: '2Gi' } } } };
  await expect(world.patch('persistentvolumeclaims', 'web', smaller)).rejects.toThrow(
    'spec.resources.requests.storage: Forbidden: field can not be less than status.capacity',
  );
  await world.create(volume('pv', '1Gi'));
  await world.create(claim('fixed', '1Gi', { storageClassName: '' }));
  await expect(world.patch('persistentvolumeclaims', 'fixed', larger)).rejects.toThrow(
    'persistentvolumeclaims "fixed" is forbidden: only dynamically provisioned pvc can be resized and the ' +
      'storageclass that provisions the pvc must support resize',
  );
});

test('retries with back-off when a driver expands a volume to less than requested', async () => {
  await world.create(storageClass('fast', { allowVolumeExpansion: true }));
  await world.create(claim('web', '1Gi', FAST));
  const { volumeName = '' } = (await world.claim('web')).spec!;
  const { storage } = agent;
  // The fake driver expands too little for 30 requests only, so a retry loop without back-off fails the spec instead of
  // hanging it.
  storage.expandedBytes = 1024 ** 3;
  const expand = storage.handle.bind(storage);
  storage.handle = (verb, body) => {
    if (storage.requests.length > 30) storage.expandedBytes = undefined;
    return expand(verb, body);
  };
  const larger = { spec: { resources: { requests: { storage: '3Gi' } } } };
  await world.patch('persistentvolumeclaims', 'web', larger);
  await world.advanceSeconds(120);
  expect(storage.requests.length).toBeLessThan(12);
  expect((await world.claim('web')).status?.capacity).toEqual({ storage: '1Gi' });
  expect(await world.eventsOf('web')).toContain(
    `VolumeResizeFailed: resize volume "${volumeName}" failed: its capacity is 1Gi, less than the requested 3Gi`,
  );
  // In CSI, a capacity of zero means that the requested size was granted.
  storage.expandedBytes = 0;
  await world.advanceSeconds(60);
  expect((await world.claim('web')).status?.capacity).toEqual({ storage: '3Gi' });
  expect((await world.volume(volumeName)).spec?.capacity).toEqual({ storage: '3Gi' });
});

test('sets FileSystemResizePending while a file system cannot be expanded in use', async () => {
  await world.create(storageClass('fast', { allowVolumeExpansion: true }));
  await world.create(claim('web', '1Gi', FAST));
  agent.storage.isInUse = true;
  const larger = { spec: { resources: { requests: { storage: '3Gi' } } } };
  await world.patch('persistentvolumeclaims', 'web', larger);
  await world.advanceSeconds(30);
  expect((await world.claim('web')).status).toMatchObject({
    phase: 'Bound',
    capacity: { storage: '1Gi' },
    conditions: [
      {
        type: 'FileSystemResizePending',
        status: 'True',
        message: 'Waiting for user to (re-)start a pod to finish file system resize of volume on node.',
      },
    ],
  });
  const required = 'FileSystemResizeRequired: Require file system resize of volume on node';
  expect((await world.eventsOf('web')).filter((text) => text === required)).toHaveLength(1);
  agent.storage.isInUse = false;
  await world.advanceSeconds(60);
  const { capacity, conditions } = (await world.claim('web')).status!;
  expect([capacity, conditions]).toEqual([{ storage: '3Gi' }, undefined]);
});

test('waits for a node that stops responding during provisioning, until its Node is deleted', async () => {
  const second = await world.storageNode('n2');
  await world.create(storageClass('fast'));
  for (const { storage } of [agent, second]) storage.inProgressReplies = Number.POSITIVE_INFINITY;
  await world.create(claim('web', '1Gi', FAST));
  const [requested, other] = agent.storage.requests.length > 0 ? ['n1', second] : ['n2', agent];
  world.partition(requested as string);
  await world.advanceSeconds(120);
  expect((await world.eventsOf('web')).join()).toContain(
    `ProvisioningFailed: failed to provision volume with StorageClass "fast": node "${requested}" did not answer`,
  );
  expect((other as FakeAgent).storage.requests).toEqual([]);
  (other as FakeAgent).storage.inProgressReplies = 0;
  await world.remove('nodes', requested as string);
  await world.advanceSeconds(60);
  expect(await world.stateOf('web')).toMatch('Bound pvc-');
  expect((other as FakeAgent).storage.volumes.size).toBe(1);
});

test('after a class is deleted, started provisioning and deletion complete, and new claims wait', async () => {
  await world.create(storageClass('fast'));
  agent.storage.inProgressReplies = 4;
  await world.create(claim('web', '1Gi', FAST));
  await world.remove('storageclasses', 'fast');
  await world.create(claim('late', '1Gi', FAST));
  await world.advanceSeconds(120);
  expect(await world.stateOf('web')).toMatch(/^Bound pvc-/);
  expect(await world.stateOf('late')).toBe('Pending ');
  expect(await world.eventsOf('late')).toEqual([
    'ProvisioningFailed: storageclass.storage.k8s.io "fast" not found',
  ]);
  await world.remove('persistentvolumeclaims', 'web');
  expect(agent.storage.volumes.size).toBe(0);
  await world.create(storageClass('fast'));
  expect(await world.stateOf('late')).toMatch(/^Bound pvc-/);
});

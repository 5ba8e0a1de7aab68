// Volumes that are made when a claim asks for them: at once or where its pod is, once for each claim, and larger later.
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
const LATE = { volumeBindingMode: 'WaitForFirstConsumer' };

test('a claim of a class has a volume made, with all that the class says', async () => {
  const parameters = { type: 'ssd' };
  await world.make(storageClass('fast', { parameters, mountOptions: ['noatime'], reclaimPolicy: 'Retain' }));
  const { metadata } = await world.make(claim('web', '5Gi', FAST));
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

test('a claim without a class gets the default one, also when that comes later; "" gets none', async () => {
  await world.make(claim('early', '1Gi'));
  await world.make(claim('none', '1Gi', { storageClassName: '' }));
  expect(await world.eventsOf('early')).toEqual([
    'FailedBinding: no persistent volumes available for this claim and no storage class is set',
  ]);
  await world.make(storageClass('usual', {}, true));
  await world.make(claim('late', '1Gi'));
  for (const name of ['early', 'late']) {
    expect((await world.claim(name)).spec?.storageClassName).toBe('usual');
    expect(await world.stateOf(name)).toMatch('Bound pvc-');
  }
  expect(await world.stateOf('none')).toBe('Pending ');
});

test('an unknown class, and one that nobody serves, are told of; the claim goes on when that changes', async () => {
  await world.make(claim('web', '1Gi', FAST));
  expect(await world.eventsOf('web')).toEqual([
    'ProvisioningFailed: storageclass.storage.k8s.io "fast" not found',
  ]);
  await world.make(storageClass('fast', { provisioner: 'csi.example.com' }));
  const waits = "Waiting for a volume to be created either by the external provisioner 'csi.example.com'";
  expect((await world.eventsOf('web')).join()).toContain(`ExternalProvisioning: ${waits}`);
  await world.storageNode('n2', 'troupe.dev/loop,csi.example.com');
  await world.pass(1);
  expect(await world.stateOf('web')).toMatch('Bound pvc-');
});

test.each([
  [{ selector: { matchLabels: { a: 'b' } } }, 'claim Selector is not supported'],
  [
    { dataSource: { kind: 'PersistentVolumeClaim', name: 'other' } },
    'troupe.dev/local-path provisions only empty volumes, but the claim has a dataSource',
  ],
])('what nobody can make is not made: %j', async (asks, why) => {
  await world.make(storageClass('fast'));
  await world.make(claim('web', '1Gi', { ...FAST, ...asks }));
  expect(await world.eventsOf('web')).toEqual([
    `ProvisioningFailed: failed to provision volume with StorageClass "fast": ${why}`,
  ]);
  expect(agent.storage.asked).toEqual([]);
});

test('WaitForFirstConsumer: the volume is made where the pod is', async () => {
  const second = await world.storageNode('n2');
  await world.make(storageClass('fast', LATE));
  await world.make(claim('web', '1Gi', FAST));
  expect(await world.eventsOf('web')).toEqual([
    'WaitForFirstConsumer: waiting for first consumer to be created before binding',
  ]);
  await world.make(podUsing('user', ['web'], { nodeSelector: { 'kubernetes.io/hostname': 'n2' } }));
  expect(await world.stateOf('web')).toMatch('Bound pvc-');
  expect([agent.storage.made.size, second.storage.made.size]).toEqual([0, 1]);
  expect((await world.claim('web')).metadata.annotations).toMatchObject({
    'volume.kubernetes.io/selected-node': 'n2',
  });
});

test('a volume of a zone is had by pods on any node of that zone, and on no other', async () => {
  const zone = 'topology.example.com/zone';
  for (const [name, value] of Object.entries({ n1: 'a', n2: 'a', n3: 'b' })) {
    if (name !== 'n1') await world.storageNode(name, 'troupe.dev/loop');
    await world.change('nodes', name, { metadata: { labels: { [zone]: value } } });
  }
  Object.assign(agent.storage, {
    driver: 'd',
    isOnNode: false,
    topology: [{ [zone]: 'a' }, { [zone]: 'c' }],
  });
  await world.make(storageClass('fast'));
  await world.make(claim('web', '1Gi', FAST));
  const { spec } = await world.claim('web');
  const reached = ['a', 'c'].map((value) => ({
    matchExpressions: [{ key: zone, operator: 'In', values: [value] }],
  }));
  expect((await world.volume(spec!.volumeName!)).spec?.nodeAffinity?.required).toEqual({
    nodeSelectorTerms: reached,
  });
  const nodeOf = async (pod: string, at: string) => {
    await world.make(podUsing(pod, ['web'], { nodeSelector: { 'kubernetes.io/hostname': at } }));
    return (await world.read('pods', pod)).spec.nodeName;
  };
  expect([await nodeOf('far', 'n3'), await nodeOf('near', 'n2')]).toEqual([undefined, 'n2']);
});

test('a volume of a zone that its node is not labelled with is had on that node', async () => {
  Object.assign(agent.storage, { driver: 'd', isOnNode: false, topology: [{ 'example.k8s.io/zone': 'a' }] });
  await world.make(storageClass('fast'));
  await world.make(claim('web', '1Gi', FAST));
  const { spec } = await world.claim('web');
  expect((await world.volume(spec!.volumeName!)).spec?.nodeAffinity?.required).toEqual({
    nodeSelectorTerms: [
      { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: ['n1'] }] },
    ],
  });
});

test('what fails is tried again, later each time, and says why', async () => {
  await world.make(storageClass('fast'));
  agent.storage.refuse = 'no space left on device';
  await world.make(claim('web', '1Gi', FAST));
  expect(await world.eventsOf('web')).toContain(
    'ProvisioningFailed: failed to provision volume with StorageClass "fast": no space left on device',
  );
  await world.pass(1_800);
  const { length } = agent.storage.asked;
  expect(length).toBeGreaterThan(5);
  expect(length).toBeLessThan(30);
  agent.storage.refuse = undefined;
  await world.pass(300);
  expect(await world.stateOf('web')).toMatch('Bound pvc-');
});

test('a node that does not answer is asked again, and no other: there is one volume for a claim', async () => {
  const second = await world.storageNode('n2');
  const asked = () => [...agent.storage.asked, ...second.storage.asked];
  await world.make(storageClass('fast'));
  for (const { storage } of [agent, second]) storage.underWay = 3;
  await world.make(claim('web', '1Gi', FAST));
  await world.pass(60);
  expect(await world.stateOf('web')).toMatch('Bound pvc-');
  expect(asked()).toHaveLength(4);
  expect(agent.storage.made.size + second.storage.made.size).toBe(1);
});

test('a claim that is deleted while its volume is made leaves nothing behind', async () => {
  await world.make(storageClass('fast'));
  agent.storage.underWay = 4;
  await world.make(claim('web', '1Gi', FAST));
  await world.remove('persistentvolumeclaims', 'web');
  await world.pass(120);
  expect([await world.claim('web'), agent.storage.made.size]).toEqual([undefined, 0]);
});

test('a volume grows when its claim asks for more, if its class allows it', async () => {
  await world.make(storageClass('fast', { allowVolumeExpansion: true }));
  await world.make(claim('web', '1Gi', FAST));
  const { volumeName = '' } = (await world.claim('web')).spec!;
  const larger = { spec: { resources: { requests: { storage: '3Gi' } } } };
  await world.change('persistentvolumeclaims', 'web', larger);
  expect((await world.claim('web')).status?.capacity).toEqual({ storage: '3Gi' });
  expect((await world.volume(volumeName)).spec?.capacity).toEqual({ storage: '3Gi' });
  expect(agent.storage.made.get(volumeName)).toEqual({ sizeBytes: 3 * 1024 ** 3 });
  const smaller = { spec: { resources: { requests: { storage: '2Gi' } } } };
  await expect(world.change('persistentvolumeclaims', 'web', smaller)).rejects.toThrow(
    'spec.resources.requests.storage: Forbidden: field can not be less than status.capacity',
  );
  await world.make(volume('pv', '1Gi'));
  await world.make(claim('fixed', '1Gi', { storageClassName: '' }));
  await expect(world.change('persistentvolumeclaims', 'fixed', larger)).rejects.toThrow(
    'persistentvolumeclaims "fixed" is forbidden: only dynamically provisioned pvc can be resized and the ' +
      'storageclass that provisions the pvc must support resize',
  );
});

test('a driver that makes a volume less large than it was asked to is asked again, later each time', async () => {
  await world.make(storageClass('fast', { allowVolumeExpansion: true }));
  await world.make(claim('web', '1Gi', FAST));
  const { volumeName = '' } = (await world.claim('web')).spec!;
  const { storage } = agent;
  // So that one that is asked without end fails here.
  storage.grownBytes = 1024 ** 3;
  const expand = storage.answer.bind(storage);
  storage.answer = (verb, body) => {
    if (storage.asked.length > 30) storage.grownBytes = undefined;
    return expand(verb, body);
  };
  const larger = { spec: { resources: { requests: { storage: '3Gi' } } } };
  await world.change('persistentvolumeclaims', 'web', larger);
  await world.pass(120);
  expect(storage.asked.length).toBeLessThan(12);
  expect((await world.claim('web')).status?.capacity).toEqual({ storage: '1Gi' });
  expect(await world.eventsOf('web')).toContain(
    `VolumeResizeFailed: resize volume "${volumeName}" failed: its capacity is 1Gi, less than the requested 3Gi`,
  );
  // To drivers this is no size, but "as asked".
  storage.grownBytes = 0;
  await world.pass(60);
  expect((await world.claim('web')).status?.capacity).toEqual({ storage: '3Gi' });
  expect((await world.volume(volumeName)).spec?.capacity).toEqual({ storage: '3Gi' });
});

test('where files do not grow in use the claim says what it waits for', async () => {
  await world.make(storageClass('fast', { allowVolumeExpansion: true }));
  await world.make(claim('web', '1Gi', FAST));
  agent.storage.isInUse = true;
  const larger = { spec: { resources: { requests: { storage: '3Gi' } } } };
  await world.change('persistentvolumeclaims', 'web', larger);
  await world.pass(30);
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
  await world.pass(60);
  const { capacity, conditions } = (await world.claim('web')).status!;
  expect([capacity, conditions]).toEqual([{ storage: '3Gi' }, undefined]);
});

test('a node that falls silent while it makes a volume is waited for, and given up with its Node', async () => {
  const second = await world.storageNode('n2');
  await world.make(storageClass('fast'));
  for (const { storage } of [agent, second]) storage.underWay = Number.POSITIVE_INFINITY;
  await world.make(claim('web', '1Gi', FAST));
  const [asked, other] = agent.storage.asked.length > 0 ? ['n1', second] : ['n2', agent];
  world.lose(asked as string);
  await world.pass(120);
  expect((await world.eventsOf('web')).join()).toContain(
    `ProvisioningFailed: failed to provision volume with StorageClass "fast": node "${asked}" did not answer`,
  );
  expect((other as FakeAgent).storage.asked).toEqual([]);
  (other as FakeAgent).storage.underWay = 0;
  await world.remove('nodes', asked as string);
  await world.pass(60);
  expect(await world.stateOf('web')).toMatch('Bound pvc-');
  expect((other as FakeAgent).storage.made.size).toBe(1);
});

test('a class that is deleted under its claims: what was begun is made and removed, the next one waits for it', async () => {
  await world.make(storageClass('fast'));
  agent.storage.underWay = 4;
  await world.make(claim('web', '1Gi', FAST));
  await world.remove('storageclasses', 'fast');
  await world.make(claim('late', '1Gi', FAST));
  await world.pass(120);
  expect(await world.stateOf('web')).toMatch(/^Bound pvc-/);
  expect(await world.stateOf('late')).toBe('Pending ');
  expect(await world.eventsOf('late')).toEqual([
    'ProvisioningFailed: storageclass.storage.k8s.io "fast" not found',
  ]);
  await world.remove('persistentvolumeclaims', 'web');
  expect(agent.storage.made.size).toBe(0);
  await world.make(storageClass('fast'));
  expect(await world.stateOf('late')).toMatch(/^Bound pvc-/);
});

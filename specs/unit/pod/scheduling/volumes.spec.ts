// Volume-aware scheduling with Kubernetes' messages, and conflicts between pods that are bound at the same time.
import { podNamed } from '../../../support/kernel-world.ts';
import { claim, podUsing, StorageWorld, storageClass, volume } from '../../../support/storage-world.ts';

let world: StorageWorld;
beforeEach(async () => {
  world = new StorageWorld();
  await world.host('h1');
  for (const name of ['n1', 'n2']) await world.storageNode(name);
});

const on = (name: string) => ({
  required: {
    nodeSelectorTerms: [
      { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: [name] }] },
    ],
  },
});
const disk = (name: string, node: string, more: object = {}) =>
  volume(name, '1Gi', { hostPath: undefined, local: { path: '/disk' }, nodeAffinity: on(node), ...more });

/** Returns the pod's node, or the reasons why it is unschedulable. */
async function whereIs(name: string): Promise<string> {
  await world.advanceSeconds(1);
  const { spec, status } = await world.read('pods', name);
  const scheduled = status.conditions?.find(({ type }: any) => type === 'PodScheduled');
  return spec.nodeName ?? scheduled.message.replace(/^0\/2 nodes are available: | preemption: .*$/g, '');
}

async function bound(name: string, more: object = {}, modes = ['ReadWriteOnce']): Promise<void> {
  await world.create(volume(`pv-${name}`, '1Gi', { accessModes: modes, ...more }));
  await world.create(claim(name, '1Gi', { accessModes: modes }));
  expect(await world.stateOf(name)).toBe(`Bound pv-${name}`);
}

test("schedules a pod to a node that matches its volume's node affinity", async () => {
  await bound('web', { hostPath: undefined, local: { path: '/disk' }, nodeAffinity: on('n2') });
  await world.create(podUsing('a', ['web']));
  expect(await whereIs('a')).toBe('n2');
  await world.create(podUsing('b', ['web'], { nodeSelector: { 'kubernetes.io/hostname': 'n1' } }));
  expect(await whereIs('b')).toBe(
    "1 node(s) didn't match Pod's node affinity/selector, 1 node(s) had volume node affinity conflict.",
  );
});

test('a pod waits for a claim that is missing or unbound', async () => {
  await world.create(podUsing('a', ['web']));
  expect(await whereIs('a')).toBe('2 persistentvolumeclaim "web" not found.');
  await world.create(claim('web', '1Gi'));
  // An unbound claim does not requeue the pod, so wait for its own retry.
  await world.advanceSeconds(5);
  expect(await whereIs('a')).toBe('2 pod has unbound immediate PersistentVolumeClaims.');
  await world.create(volume('pv', '1Gi'));
  expect(await whereIs('a')).toMatch(/^n[12]$/);
});

test('ReadWriteOncePod: the second pod waits until the first is deleted', async () => {
  await bound('web', {}, ['ReadWriteOncePod']);
  await world.create(podUsing('a', ['web']));
  await world.create(podUsing('b', ['web']));
  expect(await whereIs('a')).toMatch(/^n[12]$/);
  expect(await whereIs('b')).toBe(
    '2 node has pod using PersistentVolumeClaim with the same name and ReadWriteOncePod access mode.',
  );
  await world.remove('pods', 'a');
  expect(await whereIs('b')).toMatch(/^n[12]$/);
});

test("ReadWriteOnce: the second pod is scheduled to the first pod's node, or waits", async () => {
  await bound('web');
  await world.create(podUsing('a', ['web'], { nodeSelector: { 'kubernetes.io/hostname': 'n1' } }));
  await world.create(podUsing('b', ['web']));
  expect(await whereIs('b')).toBe('n1');
  await world.create(podUsing('c', ['web'], { nodeSelector: { 'kubernetes.io/hostname': 'n2' } }));
  expect(await whereIs('c')).toContain('1 node(s) had volume that is exclusively attached to another node');
});

test('ReadWriteOncePod: of several concurrently scheduled pods, only one keeps its node', async () => {
  await bound('web', {}, ['ReadWriteOncePod']);
  const names = ['a', 'b', 'c'];
  await world.clock.until(Promise.all(names.map((name) => world.api.create(podUsing(name, ['web'])))));
  await world.advanceSeconds(5);
  const where = await Promise.all(names.map(whereIs));
  expect(where.filter((location) => /^n[12]$/.test(location))).toHaveLength(1);
  const running = [...world.agents.values()].flatMap((agent) => [...agent.running.values()]);
  expect(running).toHaveLength(1);
});

test('WaitForFirstConsumer: schedules only where a volume is available, and one of two competing pods waits', async () => {
  const deferredClass = { volumeBindingMode: 'WaitForFirstConsumer' };
  await world.create(
    storageClass('disks', { ...deferredClass, provisioner: 'kubernetes.io/no-provisioner' }),
  );
  await world.create(disk('only', 'n2', { storageClassName: 'disks' }));
  for (const name of ['x', 'y']) await world.create(claim(name, '1Gi', { storageClassName: 'disks' }));
  const pods = [podUsing('a', ['x']), podUsing('b', ['y'])];
  await world.clock.until(Promise.all(pods.map((pod) => world.api.create(pod))));
  await world.advanceSeconds(5);
  const where = await Promise.all(['a', 'b'].map(whereIs));
  expect(where.sort()).toEqual(["2 node(s) didn't find available persistent volumes to bind.", 'n2']);
  await world.create(disk('other', 'n1', { storageClassName: 'disks' }));
  await world.advanceSeconds(5);
  expect((await Promise.all(['a', 'b'].map(whereIs))).sort()).toEqual(['n1', 'n2']);
});

describe('WaitForFirstConsumer with two claims', () => {
  const preferN1 = {
    affinity: {
      nodeAffinity: {
        preferredDuringSchedulingIgnoredDuringExecution: [
          { weight: 100, preference: on('n1').required.nodeSelectorTerms[0] },
        ],
      },
    },
  };
  const deferredClass = { storageClassName: 'disks' };
  const stateOf = async () => [await whereIs('a'), await world.stateOf('x'), await world.stateOf('y')];
  beforeEach(async () => {
    const provisioner = 'kubernetes.io/no-provisioner';
    await world.create(storageClass('disks', { volumeBindingMode: 'WaitForFirstConsumer', provisioner }));
  });

  test('schedules to a node with a volume for each claim, despite a preference for another', async () => {
    for (const [name, node] of Object.entries({ a: 'n1', b: 'n2', c: 'n2' }))
      await world.create(disk(name, node, deferredClass));
    for (const name of ['x', 'y']) await world.create(claim(name, '1Gi', deferredClass));
    await world.create(podUsing('a', ['x', 'y'], preferN1));
    await world.advanceSeconds(5);
    expect((await stateOf()).sort()).toEqual(['Bound b', 'Bound c', 'n2']);
  });

  test('binds each claim to the volume that the scheduler matched for it', async () => {
    for (const [name, node] of Object.entries({ only: 'n1', b: 'n2', c: 'n2' }))
      await world.create(disk(name, node, deferredClass));
    const selector = { matchLabels: { name: 'b' } };
    await world.create(claim('x', '1Mi', { ...deferredClass, selector }));
    await world.create(claim('y', '1Gi', deferredClass));
    // The larger claim may be notified first, and could take the only volume that fits the smaller one.
    await world.create(podUsing('a', ['y', 'x'], preferN1));
    await world.advanceSeconds(5);
    expect(await stateOf()).toEqual(['n2', 'Bound b', 'Bound c']);
  });

  test('does not count one large volume for both claims', async () => {
    await world.create(disk('large', 'n1', { ...deferredClass, capacity: { storage: '9Gi' } }));
    for (const name of ['x', 'y']) await world.create(claim(name, '1Gi', deferredClass));
    await world.create(podUsing('a', ['x', 'y']));
    await world.advanceSeconds(5);
    expect(await stateOf()).toEqual([
      "2 node(s) didn't find available persistent volumes to bind.",
      'Pending ',
      'Pending ',
    ]);
    await world.create(disk('small', 'n1', deferredClass));
    await world.advanceSeconds(5);
    expect((await stateOf()).sort()).toEqual(['Bound large', 'Bound small', 'n1']);
  });
});

describe('WaitForFirstConsumer when provisioning fails on the selected node', () => {
  const SELECTED = 'volume.kubernetes.io/selected-node';
  const only = { nodeSelector: { 'kubernetes.io/hostname': 'n1' } };
  const preferN1 = {
    affinity: {
      nodeAffinity: {
        preferredDuringSchedulingIgnoredDuringExecution: [
          { weight: 100, preference: on('n1').required.nodeSelectorTerms[0] },
        ],
      },
    },
  };
  const storageOf = (node: string) => world.agents.get(node)!.storage;
  beforeEach(async () => {
    await world.create(storageClass('made', { volumeBindingMode: 'WaitForFirstConsumer' }));
    await world.create(claim('web', '1Gi', { storageClassName: 'made' }));
    storageOf('n1').refusalReason = 'no space left on device';
  });

  test.each([0, 8])(
    'reschedules the pod to another node (failure after %i in-progress replies)',
    async (inProgress) => {
      const { storage } = world.agents.get('n1')!;
      const answer = storage.handle.bind(storage);
      let remaining = inProgress;
      storage.handle = (verb, body) => (remaining-- > 0 ? { done: false } : answer(verb, body));
      await world.create(podUsing('a', ['web'], preferN1));
      await world.advanceSeconds(5 + inProgress * 30);
      expect([await whereIs('a'), await world.stateOf('web')]).toEqual([
        'n2',
        expect.stringMatching('Bound'),
      ]);
      expect((await world.claim('web')).metadata.annotations).toMatchObject({ [SELECTED]: 'n2' });
      expect([storageOf('n1').volumes.size, storageOf('n2').volumes.size]).toEqual([0, 1]);
    },
  );

  test('retries on the same node with back-off if no other node fits [long]', async () => {
    await world.create(podUsing('a', ['web'], only));
    await world.advanceSeconds(600);
    expect(await world.stateOf('web')).toBe('Pending ');
    expect((await world.claim('web')).metadata.annotations?.[SELECTED]).toBeUndefined();
    const { length } = storageOf('n1').requests;
    expect(length).toBeGreaterThan(4);
    expect(length).toBeLessThan(20);
    storageOf('n1').refusalReason = undefined;
    await world.advanceSeconds(600);
    expect([await whereIs('a'), await world.stateOf('web')]).toEqual(['n1', expect.stringMatching('Bound')]);
  });

  test('a later pod can use another node, even after the selected node is deleted', async () => {
    await world.create(podUsing('a', ['web'], only));
    await world.advanceSeconds(10);
    world.partition('n1');
    await world.remove('nodes', 'n1');
    await world.remove('pods', 'a');
    await world.create(podUsing('b', ['web']));
    await world.advanceSeconds(60);
    expect([await whereIs('b'), await world.stateOf('web')]).toEqual(['n2', expect.stringMatching('Bound')]);
  });
});

test('schedules a pod without claims normally', async () => {
  await world.create(podNamed('plain'));
  expect(await whereIs('plain')).toMatch(/^n[12]$/);
});

// Provisioning while CSI drivers appear and disappear: which node is asked, the retry rate, and the deletion of claims.
import { TroupeError } from '../../../schemas/errors.ts';
import type { FakeAgent } from '../../support/fake-agent.ts';
import { claim, StorageWorld, storageClass } from '../../support/storage-world.ts';

const DRIVER = 'csi.example.com';

let world: StorageWorld;
let first: FakeAgent;
beforeEach(async () => {
  world = new StorageWorld();
  await world.host('h1');
  first = await world.storageNode('n1', DRIVER);
  await world.create(storageClass('csi', { provisioner: DRIVER }));
});

/** Makes every request fail with this code. Returns a function that counts the requests. */
function failWith(agent: FakeAgent, code: 'UNSERVED' | 'UNAVAILABLE'): () => number {
  let count = 0;
  agent.storage.handle = () => {
    count += 1;
    throw new TroupeError(code, `this node has no provisioner "${DRIVER}"`);
  };
  return () => count;
}

const removeDriver = () =>
  world.patch('nodes', 'n1', { metadata: { annotations: { 'troupe.dev/provisioners': '' } } });
const web = () => world.create(claim('web', '1Gi', { storageClassName: 'csi' }));

/** Creates a claim that one of two nodes provisions, with all its replies lost. */
async function startProvisioning(): Promise<{ node: string; selected: FakeAgent; other: FakeAgent }> {
  const both = [...world.agents];
  for (const [, { storage }] of both) storage.lostReplies = Number.POSITIVE_INFINITY;
  await web();
  await world.advanceSeconds(1);
  const isProvisioning = ([, { storage }]: [string, FakeAgent]) => storage.volumes.size > 0;
  const [node, selected] = both.find(isProvisioning)!;
  const [, other] = both.find((one) => !isProvisioning(one))!;
  other.storage.lostReplies = 0;
  return { node, selected, other };
}

test('provisions on another node when the driver is removed from the selected one', async () => {
  const requests = failWith(first, 'UNSERVED');
  await web();
  await removeDriver();
  const second = await world.storageNode('n2', DRIVER);
  await world.advanceSeconds(10);
  expect(await world.stateOf('web')).toMatch('Bound pvc-');
  expect([requests(), second.storage.volumes.size]).toEqual([1, 1]);
});

test('tries every node with back-off while they advertise a driver that they do not serve', async () => {
  const second = await world.storageNode('n2', DRIVER);
  const none = [first, second].map((agent) => failWith(agent, 'UNSERVED'));
  await web();
  await world.advanceSeconds(30);
  expect(none.map((count) => count() > 0)).toEqual([true, true]);
  await world.advanceSeconds(870);
  for (const count of none) expect(count()).toBeLessThan(10);
});

test('deletes a claim immediately if no volume can have been provisioned for it', async () => {
  failWith(first, 'UNSERVED');
  await web();
  await removeDriver();
  await world.remove('persistentvolumeclaims', 'web');
  await world.advanceSeconds(1);
  expect(await world.claim('web')).toBeUndefined();
});

test("deletes a possibly provisioned volume through the driver's new node before deleting the claim", async () => {
  first.storage.lostReplies = Number.POSITIVE_INFINITY;
  await web();
  await world.advanceSeconds(5);
  expect(first.storage.volumes.size).toBe(1);
  const requests = failWith(first, 'UNSERVED');
  await removeDriver();
  await world.remove('persistentvolumeclaims', 'web');
  await world.advanceSeconds(900);
  expect((await world.claim('web')).metadata.deletionTimestamp).toBeDefined();
  expect(requests()).toBeLessThan(25);
  const second = await world.storageNode('n2', DRIVER);
  await world.advanceSeconds(90);
  expect(await world.claim('web')).toBeUndefined();
  const name = [...first.storage.volumes.keys()][0];
  expect(second.storage.requests).toEqual([`provision ${name}`, `unprovision ${name}`]);
});

test('deletes a possibly provisioned volume through another node when its Node and claim are deleted', async () => {
  await world.storageNode('n2', DRIVER);
  const { node, selected, other } = await startProvisioning();
  await world.remove('nodes', node);
  await world.remove('persistentvolumeclaims', 'web');
  await world.advanceSeconds(90);
  expect(await world.claim('web')).toBeUndefined();
  const [name] = [...selected.storage.volumes.keys()];
  expect(other.storage.requests).toEqual([`provision ${name}`, `unprovision ${name}`]);
});

describe('a driver with node-local volumes', () => {
  const provisionedTwice = () =>
    [...selected.storage.volumes.keys()].filter((name) => other.storage.volumes.has(name));
  const local = { 'troupe.dev/topology-keys': JSON.stringify({ [DRIVER]: ['kubernetes.io/hostname'] }) };
  let node: string;
  let selected: FakeAgent;
  let other: FakeAgent;
  beforeEach(async () => {
    await world.storageNode('n2', DRIVER);
    for (const name of ['n1', 'n2']) await world.patch('nodes', name, { metadata: { annotations: local } });
    ({ node, selected, other } = await startProvisioning());
  });

  test('provisions only on the original node after the driver is temporarily removed', async () => {
    const serving = selected.storage.handle;
    failWith(selected, 'UNSERVED');
    await world.patch('nodes', node, { metadata: { annotations: { 'troupe.dev/provisioners': '' } } });
    await world.advanceSeconds(600);
    selected.storage.lostReplies = 0;
    selected.storage.handle = serving;
    await world.advanceSeconds(90);
    expect(await world.stateOf('web')).toMatch('Bound pvc-');
    expect([selected.storage.volumes.size, other.storage.volumes.size]).toEqual([1, 0]);
  });

  test('retries on the same node when its Node is recreated', async () => {
    const { metadata } = await world.read('nodes', node);
    await world.remove('nodes', node);
    await world.advanceSeconds(5);
    selected.storage.lostReplies = 0;
    await world.storageNode(node, DRIVER);
    await world.patch('nodes', node, { metadata: { annotations: metadata.annotations } });
    await world.advanceSeconds(30);
    expect(await world.stateOf('web')).toMatch('Bound pvc-');
    expect(other.storage.requests).toEqual([]);
  });

  test('provisions on another node only several minutes after the original Node is deleted', async () => {
    await world.remove('nodes', node);
    await world.advanceSeconds(300);
    expect(other.storage.volumes.size).toBe(0);
    await world.advanceSeconds(240);
    expect(await world.stateOf('web')).toMatch('Bound pvc-');
    expect(other.storage.volumes.size).toBe(1);
  });

  test('restarts the wait each time the Node is deleted again', async () => {
    const { metadata } = await world.read('nodes', node);
    const again = async () => {
      await world.remove('nodes', node);
      await world.advanceSeconds(200);
      await world.storageNode(node, DRIVER);
      await world.patch('nodes', node, { metadata: { annotations: metadata.annotations } });
      await world.advanceSeconds(130);
    };
    for (let times = 0; times < 3; times += 1) await again();
    selected.storage.lostReplies = 0;
    await world.advanceSeconds(61);
    expect(await world.stateOf('web')).toMatch('Bound pvc-');
    expect([selected.storage.volumes.size, other.storage.volumes.size]).toEqual([1, 0]);
  });

  test('provisions no volume twice after a host crashes mid-request', async () => {
    const { crash } = await world.host('h2');
    await world.advanceSeconds(20);
    other.storage.lostReplies = Number.POSITIVE_INFINITY;
    const many = Array.from({ length: 24 }, (_, index) =>
      claim(`c${index}`, '1Gi', { storageClassName: 'csi' }),
    );
    await world.clock.until(Promise.all(many.map((one) => world.api.create(one))));
    await world.clock.advance(200);
    crash();
    other.storage.lostReplies = 0;
    const serving = selected.storage.handle;
    failWith(selected, 'UNSERVED');
    await world.advanceSeconds(60);
    Object.assign(selected.storage, { lostReplies: 0, handle: serving });
    await world.advanceSeconds(120);
    expect(provisionedTwice()).toEqual([]);
  });

  test('provisions no volume twice after a machine reboots mid-request', async () => {
    selected.storage.lostReplies = 0;
    await world.advanceSeconds(10);
    const all = [...world.agents].map(([name, { storage }]) => ({ name, storage, serving: storage.handle }));
    const crashed: typeof all = [];
    for (const one of all) {
      one.storage.handle = (...requests) => {
        if (crashed.length === 0) {
          crashed.push(one);
          world.partition(one.name);
        }
        if (crashed[0] === one && one.storage.volumes.has(requests[1].name))
          throw new TroupeError('UNSERVED', 'not yet');
        return one.serving.apply(one.storage, requests);
      };
    }
    await world.create(claim('next', '1Gi', { storageClassName: 'csi' }));
    await world.advanceSeconds(15);
    world.heal(crashed[0]!.name);
    await world.advanceSeconds(60);
    for (const { storage, serving } of all) storage.handle = serving;
    await world.advanceSeconds(120);
    expect(await world.stateOf('next')).toMatch('Bound pvc-');
    expect(provisionedTwice()).toEqual([]);
  });
});

test('backs off when both nodes have lost the driver', async () => {
  await world.storageNode('n2', DRIVER);
  const { selected, other } = await startProvisioning();
  const counts = [selected, other].map((one) => failWith(one, 'UNSERVED'));
  await world.advanceSeconds(900);
  for (const count of counts) expect(count()).toBeGreaterThan(2);
  for (const count of counts) expect(count()).toBeLessThan(20);
});

test('skips out-of-service nodes when provisioning', async () => {
  for (const name of ['n2', 'n3']) await world.storageNode(name, DRIVER);
  const taints = [{ key: 'node.kubernetes.io/out-of-service', value: 'nodeshutdown', effect: 'NoExecute' }];
  for (const name of ['n1', 'n2']) await world.patch('nodes', name, { spec: { taints } });
  for (const name of ['a', 'b', 'c', 'd'])
    await world.create(claim(name, '1Gi', { storageClassName: 'csi' }));
  await world.advanceSeconds(5);
  for (const name of ['a', 'b', 'c', 'd']) expect(await world.stateOf(name)).toMatch('Bound pvc-');
});

test('backs off while a driver is unavailable', async () => {
  const requests = failWith(first, 'UNAVAILABLE');
  await web();
  await world.advanceSeconds(900);
  expect(requests()).toBeGreaterThan(5);
  expect(requests()).toBeLessThan(25);
});

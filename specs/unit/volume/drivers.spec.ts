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
  await world.make(storageClass('csi', { provisioner: DRIVER }));
});

/** Makes every request fail with this code. Returns a function that counts the requests. */
function answers(agent: FakeAgent, code: 'UNSERVED' | 'UNAVAILABLE'): () => number {
  let count = 0;
  agent.storage.answer = () => {
    count += 1;
    throw new TroupeError(code, `this node has no provisioner "${DRIVER}"`);
  };
  return () => count;
}

const leave = () =>
  world.change('nodes', 'n1', { metadata: { annotations: { 'troupe.dev/provisioners': '' } } });
const web = () => world.make(claim('web', '1Gi', { storageClassName: 'csi' }));

/** Creates a claim that one of two nodes provisions, with all its replies lost. */
async function making(): Promise<{ node: string; maker: FakeAgent; other: FakeAgent }> {
  const both = [...world.agents];
  for (const [, { storage }] of both) storage.mute = Number.POSITIVE_INFINITY;
  await web();
  await world.pass(1);
  const isMaker = ([, { storage }]: [string, FakeAgent]) => storage.made.size > 0;
  const [node, maker] = both.find(isMaker)!;
  const [, other] = both.find((one) => !isMaker(one))!;
  other.storage.mute = 0;
  return { node, maker, other };
}

test("provisions on another node when the driver is removed from the selected one", async () => {
  const asked = answers(first, 'UNSERVED');
  await web();
  await leave();
  const second = await world.storageNode('n2', DRIVER);
  await world.pass(10);
  expect(await world.stateOf('web')).toMatch('Bound pvc-');
  expect([asked(), second.storage.made.size]).toEqual([1, 1]);
});

test("tries every node with back-off while they advertise a driver that they do not serve", async () => {
  const second = await world.storageNode('n2', DRIVER);
  const none = [first, second].map((agent) => answers(agent, 'UNSERVED'));
  await web();
  await world.pass(30);
  expect(none.map((count) => count() > 0)).toEqual([true, true]);
  await world.pass(870);
  for (const count of none) expect(count()).toBeLessThan(10);
});

test("deletes a claim immediately if no volume can have been provisioned for it", async () => {
  answers(first, 'UNSERVED');
  await web();
  await leave();
  await world.remove('persistentvolumeclaims', 'web');
  await world.pass(1);
  expect(await world.claim('web')).toBeUndefined();
});

test("deletes a possibly provisioned volume through the driver's new node before deleting the claim", async () => {
  first.storage.mute = Number.POSITIVE_INFINITY;
  await web();
  await world.pass(5);
  expect(first.storage.made.size).toBe(1);
  const asked = answers(first, 'UNSERVED');
  await leave();
  await world.remove('persistentvolumeclaims', 'web');
  await world.pass(900);
  expect((await world.claim('web')).metadata.deletionTimestamp).toBeDefined();
  expect(asked()).toBeLessThan(25);
  const second = await world.storageNode('n2', DRIVER);
  await world.pass(90);
  expect(await world.claim('web')).toBeUndefined();
  const name = [...first.storage.made.keys()][0];
  expect(second.storage.asked).toEqual([`provision ${name}`, `unprovision ${name}`]);
});

test("deletes a possibly provisioned volume through another node when its Node and claim are deleted", async () => {
  await world.storageNode('n2', DRIVER);
  const { node, maker, other } = await making();
  await world.remove('nodes', node);
  await world.remove('persistentvolumeclaims', 'web');
  await world.pass(90);
  expect(await world.claim('web')).toBeUndefined();
  const [name] = [...maker.storage.made.keys()];
  expect(other.storage.asked).toEqual([`provision ${name}`, `unprovision ${name}`]);
});

describe("a driver with node-local volumes", () => {
  const madeTwice = () => [...maker.storage.made.keys()].filter((name) => other.storage.made.has(name));
  const local = { 'troupe.dev/topology-keys': JSON.stringify({ [DRIVER]: ['kubernetes.io/hostname'] }) };
  let node: string;
  let maker: FakeAgent;
  let other: FakeAgent;
  beforeEach(async () => {
    await world.storageNode('n2', DRIVER);
    for (const name of ['n1', 'n2']) await world.change('nodes', name, { metadata: { annotations: local } });
    ({ node, maker, other } = await making());
  });

  test("provisions only on the original node after the driver is temporarily removed", async () => {
    const serving = maker.storage.answer;
    answers(maker, 'UNSERVED');
    await world.change('nodes', node, { metadata: { annotations: { 'troupe.dev/provisioners': '' } } });
    await world.pass(600);
    maker.storage.mute = 0;
    maker.storage.answer = serving;
    await world.pass(90);
    expect(await world.stateOf('web')).toMatch('Bound pvc-');
    expect([maker.storage.made.size, other.storage.made.size]).toEqual([1, 0]);
  });

  test("retries on the same node when its Node is recreated", async () => {
    const { metadata } = await world.read('nodes', node);
    await world.remove('nodes', node);
    await world.pass(5);
    maker.storage.mute = 0;
    await world.storageNode(node, DRIVER);
    await world.change('nodes', node, { metadata: { annotations: metadata.annotations } });
    await world.pass(30);
    expect(await world.stateOf('web')).toMatch('Bound pvc-');
    expect(other.storage.asked).toEqual([]);
  });

  test("provisions on another node after the Node has been deleted for long enough", async () => {
    await world.remove('nodes', node);
    await world.pass(300);
    expect(other.storage.made.size).toBe(0);
    await world.pass(240);
    expect(await world.stateOf('web')).toMatch('Bound pvc-');
    expect(other.storage.made.size).toBe(1);
  });

  test("restarts the wait each time the Node is deleted again", async () => {
    const { metadata } = await world.read('nodes', node);
    const again = async () => {
      await world.remove('nodes', node);
      await world.pass(200);
      await world.storageNode(node, DRIVER);
      await world.change('nodes', node, { metadata: { annotations: metadata.annotations } });
      await world.pass(130);
    };
    for (let times = 0; times < 3; times += 1) await again();
    maker.storage.mute = 0;
    await world.pass(61);
    expect(await world.stateOf('web')).toMatch('Bound pvc-');
    expect([maker.storage.made.size, other.storage.made.size]).toEqual([1, 0]);
  });

  test("provisions no volume twice after a host crashes mid-request", async () => {
    const { crash } = await world.host('h2');
    await world.pass(20);
    other.storage.mute = Number.POSITIVE_INFINITY;
    const many = Array.from({ length: 24 }, (_, index) =>
      claim(`c${index}`, '1Gi', { storageClassName: 'csi' }),
    );
    await world.clock.until(Promise.all(many.map((one) => world.api.create(one))));
    await world.clock.advance(200);
    crash();
    other.storage.mute = 0;
    const serving = maker.storage.answer;
    answers(maker, 'UNSERVED');
    await world.pass(60);
    Object.assign(maker.storage, { mute: 0, answer: serving });
    await world.pass(120);
    expect(madeTwice()).toEqual([]);
  });

  test("provisions no volume twice after a machine reboots mid-request", async () => {
    maker.storage.mute = 0;
    await world.pass(10);
    const all = [...world.agents].map(([name, { storage }]) => ({ name, storage, serving: storage.answer }));
    const fallen: typeof all = [];
    for (const one of all) {
      one.storage.answer = (...asked) => {
        if (fallen.length === 0) {
          fallen.push(one);
          world.lose(one.name);
        }
        if (fallen[0] === one && one.storage.made.has(asked[1].name))
          throw new TroupeError('UNSERVED', 'not yet');
        return one.serving.apply(one.storage, asked);
      };
    }
    await world.make(claim('next', '1Gi', { storageClassName: 'csi' }));
    await world.pass(15);
    world.find(fallen[0]!.name);
    await world.pass(60);
    for (const { storage, serving } of all) storage.answer = serving;
    await world.pass(120);
    expect(await world.stateOf('next')).toMatch('Bound pvc-');
    expect(madeTwice()).toEqual([]);
  });
});

test("backs off when both nodes have lost the driver", async () => {
  await world.storageNode('n2', DRIVER);
  const { maker, other } = await making();
  const counts = [maker, other].map((one) => answers(one, 'UNSERVED'));
  await world.pass(900);
  for (const count of counts) expect(count()).toBeGreaterThan(2);
  for (const count of counts) expect(count()).toBeLessThan(20);
});

test("skips out-of-service nodes when provisioning", async () => {
  for (const name of ['n2', 'n3']) await world.storageNode(name, DRIVER);
  const taints = [{ key: 'node.kubernetes.io/out-of-service', value: 'nodeshutdown', effect: 'NoExecute' }];
  for (const name of ['n1', 'n2']) await world.change('nodes', name, { spec: { taints } });
  for (const name of ['a', 'b', 'c', 'd']) await world.make(claim(name, '1Gi', { storageClassName: 'csi' }));
  await world.pass(5);
  for (const name of ['a', 'b', 'c', 'd']) expect(await world.stateOf(name)).toMatch('Bound pvc-');
});

test("backs off while a driver is unavailable", async () => {
  const asked = answers(first, 'UNAVAILABLE');
  await web();
  await world.pass(900);
  expect(asked()).toBeGreaterThan(5);
  expect(asked()).toBeLessThan(25);
});

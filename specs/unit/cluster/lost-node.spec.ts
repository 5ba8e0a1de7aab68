// Node loss: the node's conditions and taints, taint-based eviction of its pods, and recovery.
import { conditionOf, HeartbeatWorld } from '../../support/heartbeat-world.ts';

const FIVE_MINUTES = 300;
/** The heartbeat timeout plus the time allowed for detecting nodes that fail together. */
const LOST_SECONDS = 48;

test('a node without heartbeats gets Unknown conditions and the unreachable taints', async () => {
  const world = await HeartbeatWorld.start(3);
  world.partition('n1');
  await world.advanceSeconds(42);
  const node = await world.node('n1');
  for (const type of ['Ready', 'MemoryPressure', 'DiskPressure', 'PIDPressure']) {
    expect(conditionOf(node, type)).toMatchObject({
      status: 'Unknown',
      reason: 'NodeStatusUnknown',
      message: 'Kubelet stopped posting node status.',
    });
  }
  expect(await world.nodeState('n1')).toEqual({ ready: 'Unknown', taints: ['unreachable:NoSchedule'] });
  await world.advanceSeconds(LOST_SECONDS - 42);
  expect((await world.nodeState('n1')).taints).toEqual(['unreachable:NoSchedule', 'unreachable:NoExecute']);
  expect(await world.nodeState('n2')).toEqual({ ready: 'True', taints: [] });
});

test("a lost node's pods become unready immediately, and are evicted after the default five-minute toleration", async () => {
  const world = await HeartbeatWorld.start(3);
  const facts = world.facts();
  const before = await world.runPod('web', 'n1');
  expect(before.spec.tolerations).toEqual(
    ['not-ready', 'unreachable'].map((key) => ({
      key: `node.kubernetes.io/${key}`,
      operator: 'Exists',
      effect: 'NoExecute',
      tolerationSeconds: 300,
    })),
  );
  await world.runPod('other', 'n2');
  world.partition('n1');
  await world.advanceSeconds(LOST_SECONDS);
  expect(conditionOf(await world.pod('web'), 'Ready')).toMatchObject({ status: 'False' });
  expect(facts.filter((fact) => fact === 'pods.default.web.unready')).toHaveLength(1);
  await world.advanceSeconds(FIVE_MINUTES - 15);
  expect((await world.pod('web')).metadata.deletionTimestamp).toBeUndefined();
  await world.advanceSeconds(20);
  const terminating = await world.pod('web');
  expect(terminating.metadata.deletionTimestamp).toBeDefined();
  expect(conditionOf(terminating, 'DisruptionTarget')).toMatchObject({
    status: 'True',
    reason: 'DeletionByTaintManager',
    message: 'Taint manager: deleting due to NoExecute taint',
  });
  expect(await world.events('TaintManagerEviction')).toEqual(['Marking for deletion Pod default/web']);
  expect(facts).toEqual(expect.arrayContaining(['pods.default.web.evicted', 'pods.default.web.deleting']));
  expect(conditionOf(await world.pod('other'), 'Ready')).toMatchObject({ status: 'True' });
  // The pod stays Terminating until its node returns and confirms that it has stopped.
  await world.advanceSeconds(120);
  expect(await world.exists('web')).toBe(true);
  world.heal('n1');
  await world.advanceSeconds(30);
  expect(await world.exists('web')).toBe(false);
  expect((await world.nodeState('n1')).taints).toEqual([]);
});

test('a node that recovers within the toleration keeps its pods', async () => {
  const world = await HeartbeatWorld.start(3);
  await world.runPod('web', 'n1');
  world.partition('n1');
  await world.advanceSeconds(LOST_SECONDS + 200);
  world.heal('n1');
  await world.advanceSeconds(5);
  const pod = await world.pod('web');
  expect(conditionOf(pod, 'Ready')).toMatchObject({ status: 'True' });
  await world.advanceSeconds(FIVE_MINUTES);
  expect((await world.pod('web')).metadata.deletionTimestamp).toBeUndefined();
  expect(await world.events('TaintManagerEviction')).toEqual(['Cancelling deletion of Pod default/web']);
});

test('the eviction deadline is stored in the record and survives a host failover', async () => {
  const world = await HeartbeatWorld.start(3, { hosts: 2 });
  await world.runPod('web', 'n1');
  world.partition('n1');
  await world.advanceSeconds(LOST_SECONDS + 100);
  const first = await world.host('h3');
  await world.advanceSeconds(10);
  for (const name of ['h1', 'h2']) world.silent.add(name);
  world.partition();
  await world.advanceSeconds(FIVE_MINUTES - 130);
  expect((await world.pod('web')).metadata.deletionTimestamp).toBeUndefined();
  await world.advanceSeconds(40);
  expect((await world.pod('web')).metadata.deletionTimestamp).toBeDefined();
  first.crash();
});

test('pods can tolerate a lost node forever or for zero seconds', async () => {
  const world = await HeartbeatWorld.start(3);
  await world.runPod('ever', 'n1', { tolerations: [{ operator: 'Exists' }] });
  const key = 'node.kubernetes.io/unreachable';
  await world.runPod('short', 'n1', {
    tolerations: [{ key, operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 0 }],
  });
  world.partition('n1');
  await world.advanceSeconds(LOST_SECONDS + 2);
  expect((await world.pod('short')).metadata.deletionTimestamp).toBeDefined();
  await world.advanceSeconds(FIVE_MINUTES + 60);
  expect((await world.pod('ever')).metadata.deletionTimestamp).toBeUndefined();
});

test("a user's NoExecute taint evicts pods after their tolerationSeconds, and removing it cancels evictions", async () => {
  const world = await HeartbeatWorld.start(2);
  await world.runPod('web', 'n1');
  const tolerating = (tolerationSeconds: number) => [
    { key: 'upkeep', operator: 'Exists', effect: 'NoExecute', tolerationSeconds },
  ];
  await world.runPod('patient', 'n1', { tolerations: tolerating(60) });
  await world.runPod('waiting', 'n1', { tolerations: tolerating(10) });
  const taint = (taints: object[]) => world.clock.until(world.api.patch('nodes', 'n1', { spec: { taints } }));
  await taint([{ key: 'upkeep', effect: 'NoExecute' }]);
  await world.advanceSeconds(5);
  expect(await world.exists('web')).toBe(false);
  expect(await world.exists('waiting')).toBe(true);
  await world.advanceSeconds(10);
  expect(await world.exists('waiting')).toBe(false);
  await taint([]);
  await world.advanceSeconds(90);
  expect((await world.pod('patient')).metadata.deletionTimestamp).toBeUndefined();
});

test('tolerating another taint forever does not change when a pod is evicted from a lost node', async () => {
  const world = await HeartbeatWorld.start(3);
  const taints = [{ key: 'dedicated', effect: 'NoExecute' }];
  await world.clock.until(world.api.patch('nodes', 'n1', { spec: { taints } }));
  await world.runPod('web', 'n1', { tolerations: [{ key: 'dedicated', operator: 'Exists' }] });
  await world.advanceSeconds(2 * FIVE_MINUTES);
  world.partition('n1');
  await world.advanceSeconds(LOST_SECONDS + FIVE_MINUTES - 15);
  expect((await world.pod('web')).metadata.deletionTimestamp).toBeUndefined();
  await world.advanceSeconds(20);
  expect((await world.pod('web')).metadata.deletionTimestamp).toBeDefined();
});

test('adding tolerationSeconds to an unlimited toleration starts the countdown from then', async () => {
  const world = await HeartbeatWorld.start(2);
  const taints = [{ key: 'upkeep', effect: 'NoExecute' }];
  await world.clock.until(world.api.patch('nodes', 'n1', { spec: { taints } }));
  const toleration = { key: 'upkeep', operator: 'Exists', effect: 'NoExecute' };
  await world.runPod('web', 'n1', { tolerations: [toleration] });
  await world.advanceSeconds(100);
  const { tolerations } = (await world.pod('web')).spec;
  const now = tolerations.map((one: object) => ({
    ...one,
    ...('key' in one && one.key === 'upkeep' && { tolerationSeconds: 20 }),
  }));
  await world.clock.until(world.api.patch('pods', 'web', { spec: { tolerations: now } }));
  await world.advanceSeconds(15);
  expect((await world.pod('web')).metadata.deletionTimestamp).toBeUndefined();
  await world.advanceSeconds(10);
  expect(await world.exists('web')).toBe(false);
});

test("deletes a lost node's pods shortly after its Node is deleted", async () => {
  const world = await HeartbeatWorld.start(3);
  await world.runPod('web', 'n1');
  world.partition('n1');
  await world.advanceSeconds(LOST_SECONDS);
  await world.clock.until(world.api.delete('nodes', 'n1'));
  await world.advanceSeconds(30);
  expect(await world.exists('web')).toBe(true);
  await world.advanceSeconds(15);
  expect(await world.exists('web')).toBe(false);
});

test('a pod that is bound to an already tainted node is evicted after its tolerationSeconds', async () => {
  const world = await HeartbeatWorld.start(2);
  await world.clock.until(
    world.api.patch('nodes', 'n1', { spec: { taints: [{ key: 'upkeep', effect: 'NoExecute' }] } }),
  );
  const tolerations = [{ key: 'upkeep', operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 10 }];
  await world.runPod('guest', 'n1', { tolerations });
  await world.advanceSeconds(5);
  expect((await world.pod('guest')).metadata.deletionTimestamp).toBeUndefined();
  await world.advanceSeconds(8);
  expect(await world.exists('guest')).toBe(false);
});

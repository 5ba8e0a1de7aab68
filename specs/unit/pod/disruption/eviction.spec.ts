// Evictions end to end: the API, the budget and pod actors, and the budget's recount from the view.
import { hasCode } from '../../../../schemas/errors.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import { conditionOf, HeartbeatWorld } from '../../../support/heartbeat-world.ts';
import { podNamed } from '../../../support/kernel-world.ts';

const budget = (spec: object): KubeObject => ({
  apiVersion: 'policy/v1',
  kind: 'PodDisruptionBudget',
  metadata: { name: 'web', namespace: 'default' },
  spec: { selector: { matchLabels: { app: 'web' } }, ...spec },
});

async function setup(spec: object | undefined, pods = 3, hosts = 1) {
  const world = await HeartbeatWorld.start(2, { hosts });
  if (spec) await world.clock.until(world.api.create(budget(spec)));
  for (let index = 0; index < pods; index += 1) {
    const pod = podNamed(`web-${index}`);
    pod.metadata.labels = { app: 'web' };
    await world.clock.until(world.api.create(pod));
  }
  await world.advanceSeconds(3);
  const status = async () => (await world.clock.until(world.api.get('pdb', 'web'))).status as any;
  const evict = (name: string, options = {}) =>
    world.clock.until(
      world.api.evict(name, options).then(
        () => 'evicted',
        (error) => error,
      ),
    );
  return { world, status, evict };
}

test('evicts pods gracefully up to the budget, and refuses further evictions with 429', async () => {
  const { world, status, evict } = await setup({ minAvailable: 2 });
  expect(await status()).toMatchObject({
    expectedPods: 3,
    currentHealthy: 3,
    desiredHealthy: 2,
    disruptionsAllowed: 1,
    observedGeneration: 1,
    conditions: [{ type: 'DisruptionAllowed', status: 'True', reason: 'SufficientPods' }],
  });
  const facts = world.facts();
  expect(await evict('web-0')).toBe('evicted');
  const refused: any = await evict('web-1');
  expect(hasCode(refused, 'TOO_MANY_REQUESTS')).toBe(true);
  expect(refused.message).toBe("Cannot evict pod as it would violate the pod's disruption budget.");
  expect(refused.details.causes).toEqual([
    {
      reason: 'DisruptionBudget',
      message: 'The disruption budget web needs 2 healthy pods and has 2 currently',
      field: '',
    },
  ]);
  await world.advanceSeconds(3);
  expect(await world.exists('web-0')).toBe(false);
  expect(facts).toEqual(expect.arrayContaining(['pods.default.web-0.evicted', 'pods.default.web-0.deleted']));
  expect(await status()).toMatchObject({ expectedPods: 2, disruptionsAllowed: 0 });
  expect(hasCode(await evict('web-1'), 'TOO_MANY_REQUESTS')).toBe(true);
});

test.each([1, 3])(
  'concurrent evictions never share the last allowed disruption (%i hosts)',
  async (hosts) => {
    const { world, evict, status } = await setup({ minAvailable: 3 }, 4, hosts);
    const outcomes = await Promise.all(['web-0', 'web-1', 'web-2', 'web-3'].map((name) => evict(name)));
    expect(outcomes.filter((outcome) => outcome === 'evicted')).toHaveLength(1);
    await world.advanceSeconds(5);
    expect(await status()).toMatchObject({ expectedPods: 3, desiredHealthy: 3, disruptionsAllowed: 0 });
  },
);

test('an eviction sets DisruptionTarget and applies its own grace period', async () => {
  const { world, evict } = await setup(undefined, 1);
  world.partition('n1', 'n2');
  expect(await evict('web-0', { gracePeriodSeconds: 7 })).toBe('evicted');
  const pod = await world.pod('web-0');
  expect(pod.metadata.deletionGracePeriodSeconds).toBe(7);
  expect(conditionOf(pod, 'DisruptionTarget')).toMatchObject({
    status: 'True',
    reason: 'EvictionByEvictionAPI',
    message: 'Eviction API: evicting',
  });
});

test('does not use the budget for missing, replaced or pending pods, or for dry runs', async () => {
  const { world, evict, status } = await setup({ minAvailable: 3 });
  expect(hasCode(await evict('nobody'), 'NOT_FOUND')).toBe(true);
  expect(hasCode(await evict('web-0', { preconditions: { uid: 'another' } }), 'CONFLICT')).toBe(true);
  expect(hasCode(await evict('web-0', { dryRun: true }), 'TOO_MANY_REQUESTS')).toBe(true);
  await world.clock.until(world.api.patch('pdb', 'web', { spec: { minAvailable: 1 } }));
  await world.advanceSeconds(2);
  expect(await evict('web-0', { dryRun: true })).toBe('evicted');
  await world.advanceSeconds(1);
  expect(await status()).toMatchObject({ expectedPods: 3, disruptionsAllowed: 2 });
  const waiting = podNamed('waiting', { nodeSelector: { no: 'where' } });
  waiting.metadata.labels = { app: 'web' };
  await world.clock.until(world.api.create(waiting));
  await world.clock.until(world.api.patch('pdb', 'web', { spec: { minAvailable: 9 } }));
  await world.advanceSeconds(2);
  expect(await evict('waiting')).toBe('evicted');
  expect(await world.exists('waiting')).toBe(false);
});

test('maxUnavailable allows no evictions for pods without a controller', async () => {
  const { world, evict, status } = await setup({ maxUnavailable: 1 });
  expect(await status()).toMatchObject({
    disruptionsAllowed: 0,
    conditions: [{ status: 'False', reason: 'SyncFailed', message: 'found no controllers for pod "web-0"' }],
  });
  expect(hasCode(await evict('web-0'), 'TOO_MANY_REQUESTS')).toBe(true);
  expect(await world.events('CalculateExpectedPodCountFailed')).toEqual([
    'Failed to calculate the number of expected pods: found no controllers for pod "web-0"',
  ]);
});

test('refuses to evict a pod that two budgets select', async () => {
  const { world, evict } = await setup({ minAvailable: 1 });
  const second = { ...budget({ minAvailable: 1 }), metadata: { name: 'second', namespace: 'default' } };
  await world.clock.until(world.api.create(second));
  await world.advanceSeconds(1);
  expect(((await evict('web-0')) as any).message).toBe(
    'This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.',
  );
});

test('a budget keeps counting after its host fails', async () => {
  const { world, status } = await setup({ minAvailable: 2 }, 3, 2);
  world.silent.add('h1');
  world.partition();
  await world.advanceSeconds(10);
  await world.clock.until(world.api.delete('pods', 'web-0'));
  await world.advanceSeconds(5);
  expect(await status()).toMatchObject({ expectedPods: 2, currentHealthy: 2, disruptionsAllowed: 0 });
});

test('rejects an invalid Eviction, and evictions of kinds other than pods', async () => {
  const { world } = await setup(undefined, 1);
  const bus = world.network.bus('raw');
  const evictRaw = async (subject: string, body: object) => {
    const data = new TextEncoder().encode(JSON.stringify(body));
    const reply = await world.clock.until(
      bus.request(`troupe.spec.api.evict.${subject}`, data, { timeoutMs: 5_000 }),
    );
    return JSON.parse(new TextDecoder().decode(reply.data)).message;
  };
  const eviction = { apiVersion: 'policy/v1', kind: 'Eviction' };
  expect(await evictRaw('pods.default.web-0', { ...eviction, metadata: { name: 'web-1' } })).toBe(
    'name in URL does not match name in Eviction object',
  );
  expect(await evictRaw('pods.default.web-0', { kind: 'Pod' })).toMatch(/must be an Eviction/);
  expect(await evictRaw('nodes._.n1', eviction)).toBe('nodes do not support evict');
  expect(
    await evictRaw('pods.default.web-0', { ...eviction, deleteOptions: { gracePeriodSeconds: -1 } }),
  ).toBe('deleteOptions.gracePeriodSeconds: Invalid value: -1: must be greater than or equal to 0');
});

// Disruption budgets with maxUnavailable or percentages, which take their total from the Deployment's replicas.
import { hasCode } from '../../../schemas/errors.ts';
import { HeartbeatWorld } from '../../support/heartbeat-world.ts';
import { activePodsOf, deployment, replicaSet, template } from '../../support/workloads.ts';

test.each([
  [{ maxUnavailable: 1 }, 4, 3],
  [{ maxUnavailable: '50%' }, 4, 2],
  [{ minAvailable: '75%' }, 4, 3],
] as const)('%j with %i replicas gives desiredHealthy %i', async (spec, replicas, desiredHealthy) => {
  const world = await HeartbeatWorld.start(2);
  const until = <T>(work: Promise<T>) => world.clock.until(work);
  const selector = { matchLabels: { app: 'web' } };
  const metadata = { name: 'web', namespace: 'default' };
  const budget: any = { apiVersion: 'policy/v1', kind: 'PodDisruptionBudget', metadata };
  await until(world.api.create({ ...budget, spec: { selector, ...spec } }));
  await until(world.api.create(deployment(replicas)));
  await world.advanceSeconds(3);
  const status = async () => ((await until(world.api.get('pdb', 'web'))) as any).status;
  const disruptionsAllowed = replicas - desiredHealthy;
  expect(await status()).toMatchObject({ expectedPods: replicas, desiredHealthy, disruptionsAllowed });
  const names = (await activePodsOf(world)).map((pod) => pod.metadata.name);
  const evictions = names.map((name) =>
    world.api.evict(name).then(
      () => 'evicted',
      (error) => error,
    ),
  );
  const outcomes = await until(Promise.all(evictions));
  expect(outcomes.filter((outcome) => outcome === 'evicted')).toHaveLength(disruptionsAllowed);
  expect(outcomes.some((outcome) => hasCode(outcome, 'TOO_MANY_REQUESTS'))).toBe(true);
  // Replacement pods restore the budget, even during a rollout.
  await until(world.api.patch('deploy', 'web', { spec: { template: template('nginx:2') } }));
  await world.advanceSeconds(15);
  expect(await status()).toMatchObject({ expectedPods: replicas, desiredHealthy, disruptionsAllowed });
  await until(world.api.scale('deploy', 'web', 8));
  await world.advanceSeconds(3);
  expect(await status()).toMatchObject({ expectedPods: 8, currentHealthy: 8 });
});

test("an ownership cycle between controllers does not hang the budget's count", async () => {
  const world = await HeartbeatWorld.start(1);
  const until = <T>(work: Promise<T>) => world.clock.until(work);
  const { metadata } = await until(world.api.create(replicaSet(1)));
  const owner = {
    apiVersion: 'apps/v1',
    kind: 'ReplicaSet',
    name: 'web',
    uid: metadata.uid!,
    controller: true,
  };
  await until(world.api.patch('rs', 'web', { metadata: { ownerReferences: [owner] } }));
  const spec = { maxUnavailable: 1, selector: { matchLabels: { app: 'web' } } };
  const budget = { apiVersion: 'policy/v1', kind: 'PodDisruptionBudget', metadata: { name: 'web' }, spec };
  await until(world.api.create(budget));
  await world.advanceSeconds(3);
  expect(await until(world.api.get('pdb', 'web'))).toMatchObject({ status: { expectedPods: 1 } });
});

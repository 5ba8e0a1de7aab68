// One seeded simulation of many rollouts with trials, in which hosts crash. Half of the releases fail half of their work.
import { type Load, TrialWorld, trialOf } from './trial-world.ts';

const CONDITIONS = ['steady', 'errors', 'outage', 'slow outage', 'little traffic'] as const;
const MAX_SECONDS = 400;

export interface Rollout {
  readonly seed: number;
  readonly name: string;
  readonly isSound: boolean;
  readonly condition: (typeof CONDITIONS)[number];
  readonly isRejected: boolean;
  readonly message: string;
}

/** `count` rollouts run at the same time. Rejects unless each ends with only the pods of the release that has won. */
export async function simulateTrials(seed: number, count: number): Promise<Rollout[]> {
  const world = await TrialWorld.start(seed, 3);
  await using cluster = world.cluster;
  const { random } = world;
  const plans = Array.from({ length: count }, (_, index) => {
    const condition = CONDITIONS[index % CONDITIONS.length]!;
    const replicas = 1 + random.below(3);
    const perPod = condition === 'little traffic' ? 0.2 + 0.3 * random.next() : 2 + random.below(20);
    const fails = condition === 'steady' ? 0 : 0.05;
    const load: Load = { rate: perPod * (replicas + 1), isWorker: random.below(2) === 0, fails };
    return { name: `app-${index}`, isSound: index % 2 === 0, condition, replicas, load };
  });
  for (const { name, load, replicas } of plans) await world.deploy(name, load, { replicas });
  await cluster.advance('5s');
  for (const { name, isSound, condition } of plans) {
    const from = world.now + random.below(25_000) - 5_000;
    const outage = { from, until: from + 3_000 + random.below(40_000), hangs: condition === 'slow outage' };
    if (condition.endsWith('outage')) world.traffic.get(name)!.outage = outage;
    await world.release(name, { name: 'v2', fails: isSound ? 0 : 0.5 });
  }
  const list = async () => (await cluster.resource('deployments').list()).items;
  const isOpen = (one: unknown) => (trialOf(one)?.status ?? 'Unknown') === 'Unknown';
  for (const end = world.now + MAX_SECONDS * 1_000; world.now < end; ) {
    await cluster.advance(random.below(10_000));
    const crash = await cluster.faults.crashHost(cluster.hosts[random.below(3)]!.kernel.name);
    await cluster.advance(1_000 + random.below(15_000));
    await crash.heal();
    if (!(await list()).some(isOpen)) break;
  }
  await cluster.advance('30s');
  const deployments = await list();
  const { items: pods } = await cluster.resource('pods').list();
  return plans.map(({ name, isSound, condition, replicas }) => {
    const { status, message } = trialOf(deployments.find(({ metadata }) => metadata.name === name))!;
    const running = pods
      .filter(({ metadata }) => metadata.labels!.app === name)
      .map(({ spec }) => JSON.parse(spec!.containers[0]!.args![1]!).name);
    const winner = { True: 'v2', False: 'v1' }[status];
    expect({ seed, name, running }).toEqual({ seed, name, running: Array(replicas).fill(winner) });
    return { seed, name, isSound, condition, isRejected: status === 'False', message };
  });
}

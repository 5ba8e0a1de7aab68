// Trials together with other changes: a rotated password, deleted objects, lost nodes and seeded sequences of commands.
import { planTrial } from '../../../actors/workload/deployment/trial/trial.ts';
import { causeText } from '../../../client/causes.ts';
import {
  advance,
  BAD,
  deploy,
  kubectlStatus,
  patch,
  pods,
  release,
  releaseOf,
  rollout,
  SERVICE,
  SOUND,
  trial,
  verdict,
  web,
  world,
} from '../../support/trial-steps.ts';
import { TRIED } from '../../support/trial-world.ts';

const list = async (plural: 'pods' | 'replicasets') =>
  (await world.cluster.resource(plural).list()).items as any[];
const revision = () => world.cluster.hosts[0]!.kernel.view.get('deployments.default.web')!.revision;

async function writesIn(seconds: number): Promise<number> {
  const revisions = new Set([revision()]);
  for (let second = 0; second < seconds; second += 1) {
    await advance(1);
    revisions.add(revision());
  }
  return revisions.size - 1;
}

describe('with restart-on-change, a wrong password', () => {
  const setPassword = (password: string) => {
    world.startsAs = password === 'wrong' ? { fails: 1 } : {};
    return world.cluster.resource('secrets').apply({ metadata: { name: 'db' }, stringData: { password } });
  };
  const uids = async () => (await list('pods')).map(({ metadata }) => metadata.uid);
  let serving: string[];

  beforeEach(async () => {
    await setPassword('right');
    const template = world.template('web', { name: 'v1' });
    Object.assign(template.spec.containers[0]!, { envFrom: [{ secretRef: { name: 'db' } }] });
    await deploy(SERVICE, { template }, { ...TRIED, 'troupe.dev/restart-on-change': 'true' });
    serving = await uids();
    await setPassword('wrong');
    await advance(10);
  });

  test('is rejected, and restoring the value ends that without replacing a pod', async () => {
    expect([await trial(), await uids()]).toMatchObject([{ reason: 'WorkFailed' }, serving]);
    await setPassword('right');
    await advance(2);
    expect([await trial(), await kubectlStatus(), await uids()]).toEqual([undefined, 'done', serving]);
  });

  test('stays rejected after an undo, which is not the advice', async () => {
    await expect(rollout().undo()).rejects.toThrow('a rollback restores no values');
    await advance(10);
    expect([await kubectlStatus(), await uids()]).toEqual(['failed', serving]);
    const text = await causeText(world.cluster, await web().get());
    expect(text).toContain('restore or correct the Secret or ConfigMap');
    expect(text).not.toContain('roll back');
  });

  test('gives way to another password, which is tried', async () => {
    await setPassword('new');
    expect(await verdict()).toMatchObject({ status: 'True', reason: 'WorkCompared' });
  });
});

test('a template that returns while its pod is still there is tried again', () => {
  const set = (name: string, template: number, size: number, isNew = false) => ({
    name,
    template,
    revision: template,
    specReplicas: size,
    available: size,
    isNew,
  });
  const before = {
    object: { metadata: { annotations: TRIED }, spec: { replicas: 3 } },
    completedTemplate: 1,
    trial: { template: 3, stable: 'one', judgesWork: true },
    discarded: [2],
  };
  const observed = { template: 2, sets: [set('one', 1, 3), set('two', 2, 1, true)] };
  expect(planTrial(before as never, observed as never, 0).trial).toMatchObject({
    template: 2,
    stable: 'one',
  });
});

test('an outage that begins when a slow pod subscribes does not reject it', async () => {
  await deploy();
  world.traffic.get('web')!.outage = { from: world.now + 20_000, until: world.now + 400_000 };
  await release({ ...SOUND, subscribesAfterMs: 20_000 });
  expect(await verdict(700)).toMatchObject({ status: 'True', reason: 'WorkCompared' });
});

describe('after a rejection', () => {
  beforeEach(async () => {
    await deploy();
    await release(BAD);
    await advance(10);
  });

  test('a pod that stays terminating causes no writes', async () => {
    const [{ metadata, spec }] = await list('pods');
    await world.cluster.faults.killNode(spec.nodeName);
    await world.cluster.delete('pods', metadata.name);
    await advance(5);
    expect([(await web().get()).status!.terminatingReplicas, await writesIn(20)]).toEqual([1, 0]);
  });

  test.each([
    ['v2', 'v1 v1 v1', 'failed'],
    ['v1', 'v2 v2 v2', 'done'],
  ])('deleting the ReplicaSet of %s leaves %s', async (name, expected, status) => {
    const set = (await list('replicasets')).find(({ spec }) => releaseOf(spec.template.spec) === name);
    await world.cluster.delete('replicasets', set.metadata.name);
    await advance(10);
    expect([await pods(), await kubectlStatus(), await writesIn(5)]).toEqual([expected, status, 0]);
  });
});

test.each([1, 2, 3, 4, 5, 6])('no sequence of commands rolls out a bad release (seed %i)', async (seed) => {
  const random = world.random.fork(`commands ${seed}`);
  const pick = <T>(items: readonly T[]) => items[random.below(items.length)];
  const isBad = (spec: object) => releaseOf(spec).startsWith('bad');
  let replicas = 3;
  await deploy(
    { rate: 20 },
    { strategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } } },
    { 'troupe.dev/trial': '10s' },
  );
  const remove = (plural: 'pods' | 'replicasets', object: any) =>
    object && world.cluster.delete(plural, object.metadata.name);
  const commands = {
    bad: () => release({ name: `bad${random.below(2)}`, fails: 1 }),
    sound: () => release({ name: `v${1 + random.below(3)}` }),
    scale: () => {
      replicas = 1 + random.below(4);
      return patch({ replicas });
    },
    pause: () => patch({ paused: random.below(3) === 0 }),
    undo: () =>
      rollout()
        .undo()
        .catch(() => {}),
    deletePod: async () => remove('pods', pick(await list('pods'))),
    deleteSet: async () =>
      remove(
        'replicasets',
        (await list('replicasets')).find(({ spec }) => isBad(spec.template.spec)),
      ),
  };
  const done: string[] = [];
  for (let step = 0; step < 40; step += 1) {
    const [name, command] = pick(Object.entries(commands))!;
    await command();
    const seconds = pick([0, 0, 1, 4, 15])!;
    done.push(`${name} ${seconds}s`);
    await advance(seconds);
    if (seconds === 0) continue;
    const all = (await list('pods')).filter(({ metadata }) => !metadata.deletionTimestamp);
    const bad = all.filter(({ spec }) => isBad(spec)).length;
    const isWithinBounds = bad <= 1 && all.length <= replicas + 1 && all.length - bad >= replicas;
    if (!isWithinBounds)
      throw new Error(`${await pods()} for ${replicas} replicas, after ${done.join(', ')}`);
  }
  await patch({ paused: false });
  await advance(60);
  const isRejected = isBad((await web().get()).spec!.template.spec!);
  expect([await kubectlStatus(), await writesIn(5)]).toEqual([isRejected ? 'failed' : 'done', 0]);
  expect((await pods()).split(' ')).toEqual(Array(replicas).fill(expect.stringMatching(/^v/)));
});

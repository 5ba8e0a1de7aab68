// A release on trial, on simulated nodes: how its work is judged, and what the Deployment does with the verdict.
import { servingTemplate } from '../../../actors/workload/autoscaler/target.ts';
import { causeText } from '../../../client/causes.ts';
import { eventMessages } from '../../support/policy-cluster.ts';
import {
  advance,
  BAD,
  deploy,
  kubectlStatus,
  kubectlStatuses,
  patch,
  pods,
  release,
  releaseOf,
  rollout,
  SERVICE,
  SOUND,
  trial,
  verdict,
  WORKER,
  web,
  world,
} from '../../support/trial-steps.ts';
import { type Load, TRIED } from '../../support/trial-world.ts';

describe('a release is rejected', () => {
  test.each([
    ['a service that fails', SERVICE, { fails: 1 }, 'WorkFailed'],
    ['a worker that fails', WORKER, { fails: 1 }, 'WorkFailed'],
    ['a service that hangs', SERVICE, { hangs: 1 }, 'WorkUnanswered'],
    ['a worker that acknowledges nothing', WORKER, { hangs: 1 }, 'WorkUnanswered'],
    ['a worker that hangs on its one message', { ...WORKER, batch: 1 }, { hangs: 1 }, 'WorkUnanswered'],
    ['a service whose old pods fail 40%', { ...SERVICE, fails: 0.4 }, { fails: 1 }, 'WorkFailed'],
    ['a service that answers only 404', SERVICE, { refuses: 1 }, 'WorkFailed'],
    ['a crash', SERVICE, { crashesAfterMs: 2_000 }, 'PodCrashed'],
  ])('within 10 s, although it ignores SIGTERM: %s', async (_what, load, behaviour, reason) => {
    await deploy(load);
    await release({ name: 'v2', ignoresTerm: true, ...behaviour });
    await advance(10);
    expect([await trial(), await pods()]).toMatchObject([{ status: 'False', reason }, 'v1 v1 v1']);
  });

  test.each([
    ['fails a fifth', SERVICE, { fails: 0.2 }, 'WorkFailed'],
    ['answers only half', SERVICE, { hangs: 0.5 }, 'WorkUnanswered'],
    ['fails after a good start', SERVICE, { fails: 1, soundMs: 20_000 }, 'WorkFailed'],
    ['hangs after a good start', { ...WORKER, batch: 1 }, { hangs: 1, soundMs: 20_000 }, 'NoWorkDone'],
    ['never subscribes', SERVICE, { subscribesAfterMs: 1e9 }, 'NoWorkDone'],
    ['never pulls', WORKER, { subscribesAfterMs: 1e9 }, 'NoWorkDone'],
    ['fails the little that it gets', { rate: 0.3 }, { fails: 1 }, 'WorkFailed'],
    ['hangs on the little that it gets', { rate: 0.1 }, { hangs: 1 }, 'WorkUnanswered'],
    ['hangs beside slow pods', { rate: 8, takesMs: 20_000 }, { hangs: 1 }, 'WorkUnanswered'],
  ])('if it %s', async (_what, load, behaviour, reason) => {
    await deploy(load);
    await advance(30);
    await release({ name: 'v2', ...behaviour });
    expect(await verdict()).toMatchObject({ status: 'False', reason });
  });

  test.each([false, true])('if an outage hides it until the progress deadline (hangs: %s)', async (hangs) => {
    await deploy(SERVICE, { progressDeadlineSeconds: 90 }, { 'troupe.dev/trial': '10s' });
    world.traffic.get('web')!.outage = { from: world.now, until: world.now + 1e6, hangs };
    await release(BAD);
    const { seconds, ...condition } = await verdict();
    expect([condition, seconds > 89]).toMatchObject([{ status: 'False', reason: 'NoSuccess' }, true]);
  });

  test('for what it fails before it is ready', async () => {
    await deploy();
    const readinessGates = [{ conditionType: 'example.com/never' }];
    await release(BAD, { readinessGates });
    expect(await verdict(10)).toMatchObject({ reason: 'WorkFailed' });
  });

  test('with the figures in the condition, the fact, an Event, the failed wait and the diagnosis', async () => {
    await deploy();
    const facts = world.cluster.facts('deployments.default.web');
    const { spec } = await release(BAD);
    const figures = /pod web-\S+ failed (\d+) of \1 messages, while the old pods failed 0 of \d+/;
    const error = await rollout()
      .untilComplete()
      .catch((thrown) => thrown);
    expect(error).toMatchObject({ code: 'INVALID', message: expect.stringMatching(figures) });
    const { message } = (await trial())!;
    for await (const { type, data } of facts) {
      if (type !== 'dev.troupe.deployment.rejected') continue;
      expect(data).toMatchObject({
        reason: 'WorkFailed',
        message,
        replicaSet: expect.stringMatching(/^web-/),
      });
      break;
    }
    await advance(5);
    expect(await eventMessages(world.cluster, 'ReleaseRejected')).toEqual([message]);
    expect(await causeText(world.cluster, await web().get())).toContain(`ReleaseRejected: ${message}`);
    expect((await web().get()).spec).toEqual(spec);
  });

  test.each([
    ['has no identity', { serviceAccountName: 'default' }, 'declares no NATS identity'],
    ['is exempt', { serviceAccountName: 'exempt' }, 'exempt from isolation'],
  ])('if its pod %s, and so has no counts', async (_what, spec, cause) => {
    const annotations = { 'nats.troupe.dev/subscribe': 'prices.get', 'nats.troupe.dev/isolated': 'false' };
    await world.cluster.resource('serviceaccounts').apply({ metadata: { name: 'exempt', annotations } });
    await deploy({ rate: 0 });
    await release(SOUND, { ...spec, containers: [{ name: 'main', image: 'other' }] });
    expect(await verdict()).toMatchObject({
      reason: 'TrafficUnknown',
      message: expect.stringContaining(cause),
    });
  });

  test('if its node does not report the counts', async () => {
    await deploy({ rate: 0 });
    await world.cluster.faults.dropMessages({ subject: 'node.*.usage' });
    await release(SOUND);
    expect((await verdict()).message).toMatch(/is unknown: node \S+ did not report it/);
  });

  test('at the progress deadline, if its image is missing', async () => {
    await deploy(SERVICE, { progressDeadlineSeconds: 20 });
    await release(SOUND, { containers: [{ name: 'main', image: 'nosuch' }] });
    const { reason, message, seconds } = await verdict();
    expect([reason, message, seconds > 19]).toEqual([
      'PodNotReady',
      expect.stringMatching(/Image.*Pull/),
      true,
    ]);
  });

  test('at the progress deadline, if a quota has no room for its pod', async () => {
    await deploy(SERVICE, { progressDeadlineSeconds: 20 });
    await world.cluster
      .resource('resourcequotas')
      .create({ metadata: { name: 'few' }, spec: { hard: { pods: '3' } } });
    await advance(1);
    await release(SOUND);
    expect(await verdict()).toMatchObject({
      reason: 'PodNotReady',
      message: expect.stringContaining('quota'),
    });
    expect(await pods()).toBe('v1 v1 v1');
  });
});

describe('a release passes', () => {
  test.each([
    ['steady traffic', SERVICE, {}, 33],
    ['errors of its callers on both sides', { ...SERVICE, refuses: 0.3 }, {}, 60],
    ['a slow start', SERVICE, { subscribesAfterMs: 20_000 }, 33],
    ['a service that is slow on both sides', { rate: 8, takesMs: 10_000 }, {}, 153],
    ['a worker that is slow on both sides', { ...WORKER, rate: 1, takesMs: 20_000, batch: 10 }, {}, 163],
    ['redeliveries on both sides', { ...WORKER, fails: 0.3 }, {}, 60],
  ])('with %s', async (_what, load, behaviour, maxSeconds) => {
    await deploy(load);
    await advance(30);
    await release({ name: 'v2', ...behaviour });
    await advance(25);
    expect(await pods()).toBe('v1 v1 v1 v2');
    expect(await verdict(maxSeconds - 25)).toMatchObject({ status: 'True', reason: 'WorkCompared' });
    await rollout().untilComplete();
  });

  test.each([false, true])('in an outage of a dependency (hangs: %s)', async (hangs) => {
    await deploy({ ...WORKER, batch: 20 });
    world.traffic.get('web')!.outage = { from: world.now + 5_000, until: world.now + 25_000, hangs };
    await release(SOUND);
    expect(await verdict()).toMatchObject({ status: 'True' });
  });

  test('after an outage that outlasts five times its trial', async () => {
    await deploy(SERVICE, {}, { 'troupe.dev/trial': '10s' });
    world.traffic.get('web')!.outage = { from: world.now, until: world.now + 80_000 };
    await release(SOUND);
    const { status, seconds } = await verdict();
    expect([status, seconds > 79]).toEqual(['True', true]);
  });

  test('in its usual time, if it mends what the old pods fail', async () => {
    world.startsAs = { fails: 1 };
    await deploy();
    world.startsAs = {};
    await release(SOUND);
    expect(await verdict(33)).toMatchObject({ status: 'True' });
  });

  test('without traffic, and says so', async () => {
    await deploy({ rate: 0 });
    await release(SOUND, { containers: [{ name: 'main', image: 'unscripted' }] });
    expect(await verdict(33)).toMatchObject({ status: 'True', reason: 'NoTraffic' });
  });

  test('at once if it is the first', async () => {
    await deploy();
    expect([await kubectlStatus(), await trial()]).toEqual(['done', undefined]);
  });
});

describe.each([1, 3])('with %i replicas, kubectl', (replicas) => {
  test('fails for a rejected release, and succeeds after the undo', async () => {
    await deploy(SERVICE, { replicas });
    await release(BAD);
    expect(await kubectlStatuses(12)).toEqual(['waiting', 'failed']);
    await rollout().undo();
    expect(await kubectlStatuses(2)).not.toContain('failed');
    expect([await kubectlStatus(), await trial()]).toEqual(['done', undefined]);
  });

  test('waits for the trial of the release after a rejected one', async () => {
    await deploy(SERVICE, { replicas }, { 'troupe.dev/trial': '10s' });
    await release(BAD);
    await verdict();
    await release({ name: 'v3' });
    expect(await kubectlStatuses(10)).toEqual(['waiting']);
    expect(await kubectlStatuses(10)).toEqual(['waiting', 'done']);
  });
});

describe('after a rejection', () => {
  beforeEach(async () => {
    await deploy(SERVICE, { revisionHistoryLimit: 0 });
    await release(BAD);
    await advance(10);
  });

  test('the old release scales, also to and from zero, and crashes of hosts change nothing', async () => {
    for (const [index, replicas] of [5, 0, 2, 1].entries()) {
      const crash = await world.cluster.faults.crashHost(world.cluster.hosts[index % 2]!.kernel.name);
      await patch({ replicas });
      await advance(25);
      await crash.heal();
      expect([await pods(), await kubectlStatus()]).toEqual([Array(replicas).fill('v1').join(' '), 'failed']);
    }
    expect(world.traffic.get('web')!.pods.filter((pod) => pod.release.name === 'v2')).toHaveLength(1);
  });

  test('applying the same template does nothing, and a restart tries it again', async () => {
    await release(BAD);
    await advance(2);
    expect(await pods()).toBe('v1 v1 v1');
    await rollout().restart();
    await advance(1);
    expect([await pods(), (await trial())!.status]).toEqual(['v1 v1 v1 v2', 'Unknown']);
  });

  test('an undo after a second rejection goes to the release that serves', async () => {
    await release({ name: 'v3', fails: 1 });
    await advance(10);
    expect((await rollout().history()).map(({ template }) => releaseOf(template.spec))).toEqual(['v1', 'v3']);
    await rollout().undo();
    await advance(1);
    expect([await pods(), await kubectlStatus()]).toEqual(['v1 v1 v1', 'done']);
  });

  test('removing the annotation rolls the release out', async () => {
    await world.cluster.patch('deployments', 'web', {
      metadata: { annotations: { 'troupe.dev/trial': null } },
    });
    await advance(5);
    expect([await pods(), await kubectlStatus()]).toEqual(['v2 v2 v2', 'done']);
  });
});

describe('during a trial', () => {
  beforeEach(async () => {
    await deploy(SERVICE, { strategy: { rollingUpdate: { maxSurge: 1 } } });
    await release(SOUND);
    await advance(5);
  });

  test('only the old release scales', async () => {
    for (const [replicas, expected] of [
      [5, 'v1 v1 v1 v1 v1 v2'],
      [1, 'v1 v2'],
    ] as const) {
      await patch({ replicas });
      await advance(3);
      expect(await pods()).toBe(expected);
    }
    await rollout().untilComplete();
  });

  test('scaling to zero rejects the release, which nobody has seen work', async () => {
    await patch({ replicas: 0 });
    await advance(3);
    expect([await pods(), await kubectlStatus()]).toEqual(['', 'failed']);
    await patch({ replicas: 2 });
    await advance(3);
    expect([await pods(), (await trial())!.reason]).toEqual(['v1 v1', 'ScaledToZero']);
  });

  test('a pause stops the pod, and the trial starts again when it is resumed', async () => {
    await rollout().pause();
    await patch({ replicas: 4 });
    await advance(700);
    expect(await pods()).toBe('v1 v1 v1 v1');
    await rollout().resume();
    expect(await verdict()).toMatchObject({ status: 'True', seconds: expect.closeTo(32, -1) });
  });

  test('a new template replaces the one on trial', async () => {
    await release({ name: 'v3', fails: 1 });
    await advance(1);
    expect(await pods()).toBe('v1 v1 v1 v3');
    expect(await verdict()).toMatchObject({ reason: 'WorkFailed' });
  });

  test('a pod that is deleted is replaced, and the trial goes on', async () => {
    const { items } = await world.cluster.resource('pods').list();
    await world.cluster.delete('pods', items.find(({ spec }) => releaseOf(spec) === 'v2')!.metadata.name);
    expect(await verdict()).toMatchObject({ status: 'True' });
  });

  test('the stored state is one that 0.11 has', async () => {
    const stateOf = async () =>
      world.cluster.hosts[0]!.kernel.view.get('deployments.default.web')!.record.actor.value;
    expect(await stateOf()).toBe('progressing');
    await release({ name: 'v3', fails: 1 });
    await advance(10);
    expect(await stateOf()).toBe('stalled');
  });
});

test('a rollback to a release that has completed is not tried', async () => {
  await deploy();
  await release(SOUND);
  await advance(40);
  await rollout().undo();
  await advance(3);
  expect([await pods(), await trial()]).toEqual(['v1 v1 v1', undefined]);
});

describe('at zero replicas', () => {
  const CRASHING = { name: 'v2', crashesAfterMs: 3_000 };

  // The metric cannot be read, so the autoscaler leaves the replicas to the spec.
  async function sleep(
    spec: object = {},
    annotations: Record<string, string> = {},
    load: Load = { rate: 0 },
  ) {
    await deploy(load, { replicas: 0, revisionHistoryLimit: 0, ...spec }, annotations);
    const metric = { name: 'nats_requests_per_second', selector: { matchLabels: { service: 'none' } } };
    await world.cluster.resource('horizontalpodautoscalers').apply({
      metadata: { name: 'web' },
      spec: {
        scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' },
        minReplicas: 0,
        maxReplicas: 4,
        metrics: [
          { type: 'External', external: { metric, target: { type: 'AverageValue', averageValue: '1' } } },
        ],
      },
    });
    await advance(1);
  }

  test('a release completes once one pod has stayed ready', async () => {
    await sleep();
    await release(SOUND);
    expect([await kubectlStatuses(10), await pods()]).toEqual([['waiting'], 'v2']);
    expect([await kubectlStatuses(5), await pods()]).toEqual([['waiting', 'done'], '']);
    await patch({ replicas: 1 });
    await advance(1);
    expect(await pods()).toBe('v2');
  });

  test('a release that is ready for a moment fails with the cause, and the old one wakes up', async () => {
    await sleep();
    await release(CRASHING);
    expect(await kubectlStatuses(8)).toEqual(['waiting', 'failed']);
    await expect(rollout().untilComplete()).rejects.toThrow('crashed: container main exited with 1 (Error)');
    const id = { plural: 'deployments', namespace: 'default', name: 'web' };
    expect(releaseOf(servingTemplate(world.cluster.hosts[0]!.kernel.view, id)!.spec)).toBe('v1');
    await patch({ replicas: 2 });
    await advance(2);
    expect(await pods()).toBe('v1 v1');
  });

  test.each([
    ['RollingUpdate', {}, 'v1 v2'],
    ['maxSurge 0', { rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } }, 'v2'],
    ['Recreate', { type: 'Recreate' }, 'v2'],
  ])('with %s, a wake-up starts the old release where there is room', async (_what, strategy, expected) => {
    await sleep({ strategy });
    await release(CRASHING);
    await advance(1);
    await patch({ replicas: 1 });
    await advance(1);
    expect(await pods()).toBe(expected);
    await advance(8);
    expect(await pods()).toBe('v1');
  });

  test('a release that has not started does not complete when the replicas go to zero', async () => {
    await sleep({ replicas: 1, progressDeadlineSeconds: 20 });
    await release(SOUND, { containers: [{ name: 'main', image: 'nosuch' }] });
    await advance(2);
    await patch({ replicas: 0 });
    expect(await kubectlStatuses(25)).toEqual(['waiting', 'failed']);
  });

  test('with the annotation, the trial takes its time', async () => {
    await sleep({}, TRIED);
    await release(SOUND);
    expect(await verdict()).toMatchObject({ reason: 'NoTraffic', seconds: expect.closeTo(32, -1) });
  });

  test('with the annotation, a pod that answers nothing is rejected although no old pod runs', async () => {
    await sleep({ progressDeadlineSeconds: 60 }, TRIED, { rate: 1 });
    await release({ name: 'v2', hangs: 1 });
    expect(await verdict()).toMatchObject({ status: 'False', reason: 'WorkUnanswered' });
  });

  test('with the annotation, a pod that fails everything is rejected although no old pod runs', async () => {
    await sleep({}, TRIED, { rate: 1 });
    await release(BAD);
    expect(await verdict(30)).toMatchObject({ status: 'False', reason: 'WorkFailed' });
  });

  test('without the autoscaler, a release completes as in Kubernetes', async () => {
    await sleep({}, TRIED);
    await world.cluster.delete('horizontalpodautoscalers', 'web');
    await release(CRASHING);
    await advance(1);
    expect([await kubectlStatus(), await pods(), await trial()]).toEqual(['done', '', undefined]);
  });
});

test('the annotation is refused where it would have no effect', async () => {
  const refusal = (work: Promise<unknown>) =>
    work.then(
      () => 'accepted',
      ({ message }) => message,
    );
  const create = (spec: object, annotations = TRIED) =>
    refusal(world.deploy('web', SERVICE, spec, annotations));
  for (const value of ['soon', '', 'true', '5s', '2h'])
    expect(await create({}, { 'troupe.dev/trial': value })).toContain('must be a duration from 10s to 1h');
  for (const strategy of [{ type: 'Recreate' }, { rollingUpdate: { maxSurge: '0%' } }])
    expect(await create({ strategy })).toContain(
      'needs the strategy RollingUpdate with a `maxSurge` above 0',
    );
  const template = world.template('web', SOUND);
  const misplaced = "annotations[troupe.dev/trial]: Forbidden: may only be set in a Deployment's own";
  expect(
    await create({ template: { ...template, metadata: { ...template.metadata, annotations: TRIED } } }),
  ).toContain(`spec.template.metadata.${misplaced}`);
  const spec = { selector: { matchLabels: { app: 'web' } }, template };
  for (const plural of ['statefulsets', 'daemonsets', 'replicasets'] as const) {
    const body = { metadata: { name: 'web', annotations: TRIED }, spec };
    expect(await refusal(world.cluster.resource(plural).create(body as never))).toContain(misplaced);
  }
});

// Jobs end to end: creating and deleting pods, and counting successes and failures.
import { conditionOf, HeartbeatWorld } from '../../support/heartbeat-world.ts';
import { job, template } from '../../support/workloads.ts';

const TRACKING = 'batch.kubernetes.io/job-tracking';

async function setup(more: object = {}, hosts = 1) {
  const world = await HeartbeatWorld.start(2, { hosts });
  for (const agent of world.agents.values()) agent.stopped = exited(143);
  const until = <T>(work: Promise<T>) => world.clock.until(work);
  await until(world.api.create(job(more)));
  await world.advanceSeconds(2);
  const get = async () => (await until(world.api.get('jobs', 'sum'))) as any;
  const pods = async () => (await until(world.api.list('pods', { namespace: 'default' }))).items as any[];
  const phases = async () => (await pods()).map(({ status }) => status.phase).sort();
  const patch = (spec: object) => until(world.api.patch('jobs', 'sum', { spec }));
  /** Finishes `count` running pods with this status. */
  const finishPods = async (count: number, status: object = { phase: 'Succeeded' }, seconds = 2) => {
    const running = [...world.agents.values()].flatMap((agent) => {
      return [...agent.running].map(([uid, pod]) => ({ agent, uid, pod }));
    });
    for (const { agent, uid, pod } of running.slice(0, count)) {
      agent.running.delete(uid);
      await until(agent.report(pod, status));
    }
    await world.advanceSeconds(seconds);
  };
  return { world, until, get, pods, phases, patch, finishPods };
}

const container = (more: object) => {
  const known = { name: 'main', image: 'busybox', imageID: '', ready: false, restartCount: 0 };
  return { containerStatuses: [{ ...known, ...more }] };
};
const exited = (exitCode: number) => ({
  phase: 'Failed',
  ...container({ state: { terminated: { exitCode } } }),
});
const summary = ({ status }: any) =>
  status.conditions?.map(({ type, status: is, reason }: any) => `${type}=${is} ${reason}`);

test("runs `parallelism` pods until `completions` have succeeded, with Kubernetes' labels and conditions", async () => {
  const { world, get, pods, phases, finishPods } = await setup({ completions: 3, parallelism: 2 });
  const { metadata, spec, status } = await get();
  const { uid } = metadata;
  const labels = { 'batch.kubernetes.io/job-name': 'sum', 'job-name': 'sum' };
  const own = { ...labels, 'batch.kubernetes.io/controller-uid': uid, 'controller-uid': uid };
  expect([metadata.labels, spec.template.metadata.labels]).toEqual([own, own]);
  expect(spec.selector).toEqual({ matchLabels: { 'batch.kubernetes.io/controller-uid': uid } });
  expect(status).toEqual({ active: 2, ready: 2, terminating: 0, startTime: expect.any(String) });
  const [first] = await pods();
  expect(first.metadata).toMatchObject({ generateName: 'sum-', labels: own, finalizers: [TRACKING] });
  expect(first.metadata.ownerReferences[0]).toMatchObject({
    kind: 'Job',
    name: 'sum',
    uid,
    controller: true,
  });
  await finishPods(2);
  expect((await get()).status).toMatchObject({ active: 1, succeeded: 2 });
  await finishPods(1);
  const done = await get();
  const { startTime, completionTime } = done.status;
  expect(Date.parse(completionTime) - Date.parse(startTime)).toBeGreaterThan(2_000);
  expect(done.status).toMatchObject({ succeeded: 3, ready: 0, terminating: 0 });
  expect(summary(done)).toEqual([
    'SuccessCriteriaMet=True CompletionsReached',
    'Complete=True CompletionsReached',
  ]);
  expect(await phases()).toEqual(['Succeeded', 'Succeeded', 'Succeeded']);
  expect((await pods()).map(({ metadata: { finalizers } }) => finalizers)).toEqual(Array(3).fill(undefined));
  expect(await world.events('Completed')).toEqual(['Job completed']);
  expect(await world.events('SuccessfulCreate')).toHaveLength(3);
});

test('without completions, completes after the first success once the other pods have finished', async () => {
  const { get, phases, finishPods } = await setup({ parallelism: 3 });
  await finishPods(1);
  expect([await phases(), summary(await get())]).toEqual([['Running', 'Running', 'Succeeded'], undefined]);
  await finishPods(2, exited(1));
  expect((await get()).status).toMatchObject({
    succeeded: 1,
    failed: 2,
    conditions: [{}, { type: 'Complete' }],
  });
});

test('backs off longer after each failure, and fails at the backoffLimit', async () => {
  const { world, get, pods, finishPods } = await setup({ backoffLimit: 2 });
  await finishPods(1, exited(1), 8);
  expect(await pods()).toHaveLength(1);
  await world.advanceSeconds(4);
  expect(await pods()).toHaveLength(2);
  await finishPods(1, exited(1), 18);
  expect(await pods()).toHaveLength(2);
  await world.advanceSeconds(4);
  expect(await pods()).toHaveLength(3);
  await finishPods(1, exited(1), 60);
  expect((await get()).status).toMatchObject({ failed: 3 });
  expect(summary(await get())).toEqual([
    'FailureTarget=True BackoffLimitExceeded',
    'Failed=True BackoffLimitExceeded',
  ]);
  expect(await pods()).toHaveLength(3);
  expect(await world.events('BackoffLimitExceeded')).toEqual(['Job has reached the specified backoff limit']);
});

test('counts container restarts towards the backoffLimit', async () => {
  const { spec } = template('busybox');
  const restarting = { spec: { ...spec, restartPolicy: 'OnFailure' } };
  const { world, until, get, pods } = await setup({ backoffLimit: 2, template: restarting });
  const [pod] = await pods();
  const restarted = async (restartCount: number) => {
    const status = { phase: 'Running', ...container({ restartCount }) };
    await until(world.agents.get(pod.spec.nodeName)!.report(pod, status));
    await world.advanceSeconds(3);
    return summary(await get());
  };
  expect(await restarted(1)).toBeUndefined();
  expect(await restarted(2)).toEqual([
    'FailureTarget=True BackoffLimitExceeded',
    'Failed=True BackoffLimitExceeded',
  ]);
  expect(await pods()).toEqual([]);
});

test('an Indexed Job completes each index once, and passes the index to its pods', async () => {
  const { get, pods, finishPods } = await setup({
    completionMode: 'Indexed',
    completions: 5,
    parallelism: 3,
  });
  const [first] = await pods();
  expect(first.metadata.name).toMatch(/^sum-0-[a-z0-9]{5}$/);
  const index = { 'batch.kubernetes.io/job-completion-index': '0' };
  expect(first.metadata).toMatchObject({ labels: index, annotations: index });
  const fieldPath = "metadata.labels['batch.kubernetes.io/job-completion-index']";
  expect([first.spec.hostname, first.spec.containers[0].env]).toEqual([
    'sum-0',
    [{ name: 'JOB_COMPLETION_INDEX', valueFrom: { fieldRef: { apiVersion: 'v1', fieldPath } } }],
  ]);
  await finishPods(1, exited(1), 12);
  await finishPods(3);
  expect((await get()).status).toMatchObject({ succeeded: 3, failed: 1, completedIndexes: '0-2' });
  await finishPods(2);
  expect((await get()).status).toMatchObject({ succeeded: 5, completedIndexes: '0-4' });
  const hosts = (await pods()).map(({ spec }) => spec.hostname);
  expect([hosts.length, [...new Set(hosts)].sort()]).toEqual([
    6,
    ['sum-0', 'sum-1', 'sum-2', 'sum-3', 'sum-4'],
  ]);
});

test('suspending deletes active pods without counting failures, and resuming resets startTime', async () => {
  const { world, get, pods, patch, finishPods } = await setup({ completions: 4, parallelism: 2 });
  const { startTime } = (await get()).status;
  await finishPods(1);
  await patch({ suspend: true });
  await world.advanceSeconds(5);
  const { status } = await get();
  expect([(await pods()).length, status.active, status.failed]).toEqual([1, undefined, undefined]);
  expect(summary({ status })).toEqual(['Suspended=True JobSuspended']);
  await patch({ suspend: false });
  await world.advanceSeconds(3);
  const resumed = await get();
  expect(resumed.status).toMatchObject({ active: 2, succeeded: 1 });
  expect(summary(resumed)).toEqual(['Suspended=False JobResumed']);
  expect(Date.parse(resumed.status.startTime)).toBeGreaterThan(Date.parse(startTime));
});

test('applies a changed parallelism immediately', async () => {
  const { world, get, patch } = await setup({ completions: 9, parallelism: 4 });
  for (const [parallelism, active] of [
    [1, 1],
    [0, undefined],
    [6, 6],
  ]) {
    await patch({ parallelism });
    await world.advanceSeconds(4);
    expect((await get()).status.active).toBe(active);
  }
  expect((await get()).status.failed).toBeUndefined();
});

test('fails at activeDeadlineSeconds, and is deleted after ttlSecondsAfterFinished', async () => {
  const { world, until, get, pods } = await setup({ activeDeadlineSeconds: 30, ttlSecondsAfterFinished: 60 });
  await world.advanceSeconds(25);
  expect(summary(await get())).toBeUndefined();
  await world.advanceSeconds(8);
  expect(summary(await get())).toEqual([
    'FailureTarget=True DeadlineExceeded',
    'Failed=True DeadlineExceeded',
  ]);
  expect([(await get()).status.failed, await pods()]).toEqual([1, []]);
  await world.advanceSeconds(50);
  expect((await get()).metadata.deletionTimestamp).toBeUndefined();
  await world.advanceSeconds(15);
  await expect(until(world.api.get('jobs', 'sum'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('applies the Ignore and FailJob rules of a podFailurePolicy', async () => {
  const rules = [
    { action: 'Ignore', onPodConditions: [{ type: 'DisruptionTarget' }] },
    { action: 'FailJob', onExitCodes: { operator: 'In', values: [42] } },
  ];
  const { get, pods, finishPods } = await setup({
    podFailurePolicy: { rules },
    backoffLimit: 0,
    parallelism: 2,
    completions: 2,
  });
  const disrupted = { ...exited(143), conditions: [{ type: 'DisruptionTarget', status: 'True' }] };
  await finishPods(1, disrupted);
  expect([(await pods()).length, (await get()).status.failed]).toEqual([3, undefined]);
  await finishPods(1, exited(42), 4);
  const failed = await get();
  expect(failed.status.failed).toBe(2);
  expect(conditionOf(failed, 'Failed')).toMatchObject({
    reason: 'PodFailurePolicy',
    message: expect.stringMatching(
      /^Container main for pod default\/sum-\w{5} failed with exit code 42 matching FailJob rule at index 1$/,
    ),
  });
});

test('replaces a deleted pod, and counts a finished pod before it is removed', async () => {
  const { world, until, get, pods, finishPods } = await setup({ completions: 3, parallelism: 1 });
  const [first] = await pods();
  await until(world.api.delete('pods', first.metadata.name));
  await world.advanceSeconds(14);
  expect((await get()).status).toMatchObject({ active: 1, failed: 1 });
  const names = (await pods()).map(({ metadata }) => metadata.name);
  expect([names.length, names.includes(first.metadata.name)]).toEqual([1, false]);
  // The pod succeeds and is deleted before the Job can observe it.
  const [agent, [uid, pod]] = [...world.agents.values()].flatMap((one) =>
    [...one.running].map((run) => [one, run] as const),
  )[0]!;
  agent.running.delete(uid);
  await Promise.all([
    until(agent.report(pod, { phase: 'Succeeded' })),
    until(world.api.delete('pods', pod.metadata.name)),
  ]);
  await world.advanceSeconds(3);
  expect((await get()).status.succeeded).toBe(1);
  await finishPods(2);
  await finishPods(1);
  expect((await get()).status).toMatchObject({ succeeded: 3, conditions: [{}, { type: 'Complete' }] });
});

test('creates and counts exactly the required pods across host failures', async () => {
  const { world, get, pods, finishPods } = await setup({ completions: 12, parallelism: 4 }, 3);
  let peakActive = 0;
  for (const lost of ['h1', undefined, 'h2', undefined, undefined, undefined]) {
    if (lost) world.partition(lost);
    await finishPods(4, { phase: 'Succeeded' }, lost ? 25 : 3);
    peakActive = Math.max(peakActive, (await get()).status.active ?? 0);
    if (lost) world.heal(lost);
  }
  expect((await get()).status).toMatchObject({ succeeded: 12, conditions: [{}, { type: 'Complete' }] });
  expect([peakActive, (await pods()).length]).toEqual([4, 12]);
});

test.each([
  ['Background', []],
  ['Foreground', []],
  ['Orphan', ['', '', '']],
] as const)(
  'deleting a Job with propagationPolicy %s deletes or orphans its pods',
  async (propagationPolicy, expectedOwners) => {
    const { world, until, pods, finishPods } = await setup({ completions: 3, parallelism: 2 });
    await finishPods(1);
    await until(world.api.delete('jobs', 'sum', { propagationPolicy }));
    await world.advanceSeconds(5);
    await expect(until(world.api.get('jobs', 'sum'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
    const remaining = await pods();
    expect(remaining.map(({ metadata }) => metadata.ownerReferences?.[0]?.name ?? '')).toEqual(
      expectedOwners,
    );
    expect(remaining.flatMap(({ metadata }) => metadata.finalizers ?? [])).toEqual([]);
  },
);

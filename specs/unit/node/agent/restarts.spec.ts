import type { SimulatedRun } from '../../../../actors/node/drivers/simulated/runtime-images.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { aPod, type Stage, stage } from '../../../support/fake-host.ts';

/** Runs a pod whose `nginx` image behaves as given, and records the second at which each container was created. */
async function crashing(
  run: SimulatedRun | ((attempt: number) => SimulatedRun),
  pod: Pod,
  image: { pullMs?: number; uid?: number } = {},
) {
  const starts: number[] = [];
  const all: Stage = stage({
    runtime: {
      images: {
        nginx: {
          ...image,
          run: (config) => {
            starts.push((all.clock.now() - began) / 1_000);
            return typeof run === 'function' ? run(config.attempt) : run;
          },
        },
      },
    },
  });
  const agent = await all.start();
  await all.clock.until(agent.ready);
  const began = all.clock.now();
  await all.clock.until(all.host.run(pod));
  return { ...all, starts, agent, end: () => agent.stop({ leavePods: true }) };
}

const mainOf = ({ host }: Stage, name = 'web') => host.lastOf(name).status.containerStatuses![0]!;

test("restarts a container that exits immediately after 0, 10, 20, 40 … 300 s, like kubelet", async () => {
  const all = await crashing({ exitAfterMs: 0, exitCode: 1 }, aPod('web'));
  await all.clock.advance(920_000);
  expect(all.starts).toEqual([0, 0, 10, 30, 70, 150, 310, 610, 910]);
  expect(mainOf(all)).toMatchObject({
    restartCount: 8,
    ready: false,
    state: {
      waiting: {
        reason: 'CrashLoopBackOff',
        message: 'back-off 5m0s restarting failed container=main pod=web_default(uid-web)',
      },
    },
    lastState: { terminated: { exitCode: 1, reason: 'Error' } },
  });
  expect(all.host.lastOf('web').status.phase).toBe('Running');
  expect((await all.runtime.listContainers()).length).toBe(2);
  await all.end();
});

test('annotations tune the back-off of one pod', async () => {
  const pod = aPod('web');
  pod.metadata.annotations = {
    'troupe.dev/restart-backoff-base-seconds': '1',
    'troupe.dev/restart-backoff-max-seconds': '3',
  };
  const all = await crashing({ exitAfterMs: 0, exitCode: 1 }, pod);
  await all.clock.advance(12_000);
  expect(all.starts).toEqual([0, 0, 1, 3, 6, 9, 12]);
  await all.end();
});

test("resets the back-off after a run of ten minutes", async () => {
  const run = (attempt: number) => ({ exitAfterMs: attempt === 3 ? 600_000 : 0, exitCode: 1 });
  const all = await crashing(run, aPod('web'));
  await all.clock.advance(700_000);
  expect(all.starts).toEqual([0, 0, 10, 30, 630, 630 + 10, 630 + 30, 630 + 70]);
  await all.end();
});

test.each([
  ['Never', 1, 'Failed', { reason: 'Error', exitCode: 1 }],
  ['Never', 0, 'Succeeded', { reason: 'Completed', exitCode: 0 }],
  ['OnFailure', 0, 'Succeeded', { reason: 'Completed', exitCode: 0 }],
] as const)("restartPolicy %s with exit code %d ends in phase %s", async (restartPolicy, exitCode, phase, terminated) => {
  const all = await crashing({ exitAfterMs: 5, exitCode }, aPod('web', {}, { restartPolicy }));
  await all.clock.advance(60_000);
  expect(all.starts).toEqual([0]);
  expect(all.host.lastOf('web').status.phase).toBe(phase);
  expect(mainOf(all)).toMatchObject({ ready: false, restartCount: 0, state: { terminated } });
  expect((await all.runtime.listPodSandbox()).map(({ state }) => state)).toEqual(['notReady']);
  await all.end();
});

test("a missing image causes ErrImagePull, then ImagePullBackOff with retries after 10, 20 and 40 s", async () => {
  const all = await crashing({}, aPod('web', { image: 'nosuch' }));
  await all.clock.advance(200);
  expect(mainOf(all).state?.waiting).toMatchObject({ reason: 'ErrImagePull' });
  await all.clock.advance(1_000);
  expect(mainOf(all).state?.waiting).toMatchObject({
    reason: 'ImagePullBackOff',
    message: expect.stringMatching(/^Back-off pulling image "nosuch": ErrImagePull: .*not found/),
  });
  expect(all.host.lastOf('web').status.phase).toBe('Pending');
  const pulls = () => all.notes.filter(({ reason }) => reason === 'Pulling').length;
  for (const [ms, count] of [
    [8_700, 1],
    [200, 2],
    [19_700, 2],
    [500, 3],
    [39_300, 3],
    [900, 4],
  ] as const) {
    await all.clock.advance(ms);
    expect(pulls()).toBe(count);
  }
  all.runtime.setImage('nosuch', { exists: true });
  await all.clock.advance(80_000);
  expect(mainOf(all)).toMatchObject({ ready: true, restartCount: 0 });
  await all.end();
});

test("reports a full disk during a pull as ErrImagePull", async () => {
  const all = stage({ runtime: { images: { big: { pullError: 'diskFull' } } } });
  const agent = await all.start();
  await all.clock.until(agent.ready);
  await all.clock.until(all.host.run(aPod('web', { image: 'big' })));
  await all.clock.advance(200);
  expect(mainOf(all).state?.waiting).toMatchObject({
    reason: 'ErrImagePull',
    message: expect.stringContaining('no space left on device'),
  });
  await agent.stop({ leavePods: true });
});

test.each([
  ['Never', { imagePullPolicy: 'Never' }, 'ErrImageNeverPull', /not present with pull policy of Never/],
  ['a bad name', { image: 'NGINX:' }, 'InvalidImageName', /^Failed to apply default image tag "NGINX:"/],
  [
    'env from a file',
    { env: [{ name: 'A', valueFrom: { fileKeyRef: { key: 'k', path: 'p', volumeName: 'v' } } }] },
    'CreateContainerConfigError',
    /env.valueFrom.fileKeyRef: not sup/,
  ],
  [
    'a stop signal',
    { lifecycle: { stopSignal: 'SIGUSR1' } },
    'CreateContainerConfigError',
    /lifecycle.stopSignal: not supp/,
  ],
  ['root refused', { securityContext: { runAsNonRoot: true } }, 'CreateContainerConfigError', /runAsNonRoot/],
])("%s: the container waits with a reason and a message", async (_what, container, reason, message) => {
  const all = await crashing({}, aPod('web', container), { uid: 0 });
  await all.clock.advance(30_000);
  expect(mainOf(all).state?.waiting).toEqual({ reason, message: expect.stringMatching(message) });
  expect(all.starts).toEqual([]);
  await all.clock.until(all.host.stop(aPod('web')));
  await all.clock.advance(1_000);
  expect(all.host.lastOf('web').gone).toBe(true);
  await all.end();
});

test("an unrunnable command causes RunContainerError, then CrashLoopBackOff with StartError as the last state", async () => {
  const all = await crashing({ startError: 'exec: "nope": executable file not found in $PATH' }, aPod('web'));
  await all.clock.advance(500);
  expect(mainOf(all)).toMatchObject({
    state: { waiting: { reason: 'RunContainerError', message: expect.stringContaining('"nope"') } },
    lastState: { terminated: { exitCode: 128, reason: 'StartError' } },
  });
  await all.clock.advance(2_000);
  expect(mainOf(all).state?.waiting?.reason).toBe('CrashLoopBackOff');
  expect(all.starts).toEqual([0, 0]);
  await all.end();
});

test("runs init containers to completion in order, before the main containers", async () => {
  const order: string[] = [];
  const all = stage({
    runtime: {
      images: {
        nginx: {
          run: ({ name }) => {
            order.push(`${name}@${(all.clock.now() - began) / 1_000}`);
            return name === 'main' ? {} : { exitAfterMs: 2_000 };
          },
        },
      },
    },
  });
  const agent = await all.start();
  await all.clock.until(agent.ready);
  const began = all.clock.now();
  const initContainers = ['first', 'second'].map((name) => ({ name, image: 'nginx' }));
  await all.clock.until(all.host.run(aPod('web', {}, { initContainers })));
  await all.clock.advance(1_000);
  expect(all.host.lastOf('web').status).toMatchObject({
    phase: 'Pending',
    initContainerStatuses: [
      { name: 'first', state: { running: {} } },
      { name: 'second', state: { waiting: { reason: 'PodInitializing' } } },
    ],
    containerStatuses: [{ state: { waiting: { reason: 'PodInitializing' } } }],
  });
  const initialized = all.host.lastOf('web').status.conditions?.find(({ type }) => type === 'Initialized');
  expect(initialized).toMatchObject({
    status: 'False',
    reason: 'ContainersNotInitialized',
    message: 'containers with incomplete status: [first second]',
  });
  await all.clock.advance(4_000);
  expect(order).toEqual(['first@0', 'second@2', 'main@4']);
  expect(all.host.lastOf('web').status.phase).toBe('Running');
  await agent.stop({ leavePods: true });
});

test("with restartPolicy Never, a failed init container fails the pod and no main container starts", async () => {
  const pod = aPod(
    'web',
    {},
    { restartPolicy: 'Never', initContainers: [{ name: 'first', image: 'nginx' }] },
  );
  const all = await crashing({ exitAfterMs: 0, exitCode: 7 }, pod);
  await all.clock.advance(60_000);
  expect(all.starts).toEqual([0]);
  expect(all.host.lastOf('web').status).toMatchObject({
    phase: 'Failed',
    initContainerStatuses: [{ state: { terminated: { exitCode: 7 } } }],
  });
  await all.end();
});

test("fails a pod that exceeds activeDeadlineSeconds", async () => {
  const all = await crashing({}, aPod('web', {}, { activeDeadlineSeconds: 60 }));
  await all.clock.advance(59_000);
  expect(all.host.lastOf('web').status.phase).toBe('Running');
  await all.clock.advance(2_000);
  expect(all.host.lastOf('web').status).toMatchObject({ phase: 'Failed', reason: 'DeadlineExceeded' });
  await all.end();
});

test("kills a container that ignores SIGTERM after its grace period, which a later request can shorten", async () => {
  const all = await crashing({ ignoresTerm: true }, aPod('web'));
  await all.clock.advance(1_000);
  await all.clock.until(all.host.stop(aPod('web'), 600));
  await all.clock.advance(5_000);
  expect(await all.runtime.listContainers({ state: 'running' })).toHaveLength(1);
  await all.clock.until(all.host.stop(aPod('web'), 2));
  await all.clock.advance(1_900);
  expect(await all.runtime.listContainers({ state: 'running' })).toHaveLength(1);
  await all.clock.advance(200);
  expect(await all.runtime.listContainers()).toEqual([]);
  expect(all.host.lastOf('web')).toMatchObject({ gone: true });
  await all.end();
});

test("recreates a lost sandbox and counts the container restart", async () => {
  const all = await crashing({}, aPod('web'));
  await all.clock.advance(1_000);
  all.runtime.losePower();
  await all.clock.advance(30_000);
  expect(await all.runtime.listPodSandbox({ state: 'ready' })).toMatchObject([{ attempt: 1 }]);
  expect(mainOf(all)).toMatchObject({ ready: true, lastState: { terminated: { exitCode: 255 } } });
  expect(mainOf(all).restartCount).toBeGreaterThan(0);
  await all.end();
});

test("recreates a sandbox that is lost before any container starts, even with restartPolicy Never", async () => {
  const all = await crashing({}, aPod('web', {}, { restartPolicy: 'Never' }), { pullMs: 5_000 });
  await all.clock.advance(1_000);
  all.runtime.losePower();
  await all.clock.advance(30_000);
  expect(all.host.lastOf('web').status.phase).toBe('Running');
  expect(mainOf(all)).toMatchObject({ ready: true, restartCount: 0 });
  await all.end();
});

test("restartPolicyRules for exit codes override the container's restartPolicy Never", async () => {
  const rules = [{ action: 'Restart', exitCodes: { operator: 'In', values: [42] } }];
  const run = (attempt: number) => ({ exitAfterMs: 1_000, exitCode: attempt === 0 ? 42 : 1 });
  const container = { restartPolicy: 'Never', restartPolicyRules: rules };
  const all = await crashing(run, aPod('web', container));
  await all.clock.advance(1_500);
  expect(all.host.lastOf('web').status.phase).toBe('Running');
  await all.clock.advance(60_000);
  expect(all.starts).toEqual([0, 1]);
  expect(mainOf(all)).toMatchObject({ restartCount: 1, state: { terminated: { exitCode: 1 } } });
  expect(all.host.lastOf('web').status.phase).toBe('Failed');
  await all.end();
});

test("a container's restartPolicy overrides the pod's", async () => {
  const all = await crashing(
    { exitAfterMs: 1_000, exitCode: 1 },
    aPod('web', { restartPolicy: 'OnFailure' }, { restartPolicy: 'Never' }),
  );
  await all.clock.advance(6_000);
  expect(all.starts).toEqual([0, 1]);
  expect(all.host.lastOf('web').status.phase).toBe('Running');
  await all.end();
});

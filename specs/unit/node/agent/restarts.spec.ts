import type { SimulatedRun } from '../../../../drivers/simulated/runtime-images.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { type AgentFixture, agentFixture, aPod } from '../../../support/fake-host.ts';

/** Runs a pod whose `nginx` image behaves as given, and records the second at which each container was created. */
async function runPod(
  run: SimulatedRun | ((attempt: number) => SimulatedRun),
  pod: Pod,
  image: { pullMs?: number; uid?: number } = {},
) {
  const starts: number[] = [];
  const fixture: AgentFixture = agentFixture({
    runtime: {
      images: {
        nginx: {
          ...image,
          run: (config) => {
            starts.push((fixture.clock.now() - startedAt) / 1_000);
            return typeof run === 'function' ? run(config.attempt) : run;
          },
        },
      },
    },
  });
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  const startedAt = fixture.clock.now();
  await fixture.clock.until(fixture.host.run(pod));
  return { ...fixture, starts, agent, end: () => agent.stop({ leavePods: true }) };
}

const mainOf = ({ host }: AgentFixture, name = 'web') =>
  host.lastReportOf(name).status.containerStatuses![0]!;

test('restarts a container that exits immediately after 0, 10, 20, 40 … 300 s, like kubelet', async () => {
  const fixture = await runPod({ exitAfterMs: 0, exitCode: 1 }, aPod('web'));
  await fixture.clock.advance(920_000);
  expect(fixture.starts).toEqual([0, 0, 10, 30, 70, 150, 310, 610, 910]);
  expect(mainOf(fixture)).toMatchObject({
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
  expect(fixture.host.lastReportOf('web').status.phase).toBe('Running');
  expect((await fixture.runtime.listContainers()).length).toBe(2);
  await fixture.end();
});

test('annotations tune the back-off of one pod', async () => {
  const pod = aPod('web');
  pod.metadata.annotations = {
    'troupe.dev/restart-backoff-base-seconds': '1',
    'troupe.dev/restart-backoff-max-seconds': '3',
  };
  const fixture = await runPod({ exitAfterMs: 0, exitCode: 1 }, pod);
  await fixture.clock.advance(12_000);
  expect(fixture.starts).toEqual([0, 0, 1, 3, 6, 9, 12]);
  await fixture.end();
});

test('resets the back-off after a run of ten minutes', async () => {
  const run = (attempt: number) => ({ exitAfterMs: attempt === 3 ? 600_000 : 0, exitCode: 1 });
  const fixture = await runPod(run, aPod('web'));
  await fixture.clock.advance(700_000);
  expect(fixture.starts).toEqual([0, 0, 10, 30, 630, 630 + 10, 630 + 30, 630 + 70]);
  await fixture.end();
});

test.each([
  ['Never', 1, 'Failed', { reason: 'Error', exitCode: 1 }],
  ['Never', 0, 'Succeeded', { reason: 'Completed', exitCode: 0 }],
  ['OnFailure', 0, 'Succeeded', { reason: 'Completed', exitCode: 0 }],
] as const)(
  'restartPolicy %s with exit code %d ends in phase %s',
  async (restartPolicy, exitCode, phase, terminated) => {
    const fixture = await runPod({ exitAfterMs: 5, exitCode }, aPod('web', {}, { restartPolicy }));
    await fixture.clock.advance(60_000);
    expect(fixture.starts).toEqual([0]);
    expect(fixture.host.lastReportOf('web').status.phase).toBe(phase);
    expect(mainOf(fixture)).toMatchObject({ ready: false, restartCount: 0, state: { terminated } });
    expect((await fixture.runtime.listPodSandbox()).map(({ state }) => state)).toEqual(['notReady']);
    await fixture.end();
  },
);

test('a missing image causes ErrImagePull, then ImagePullBackOff with retries after 10, 20 and 40 s', async () => {
  const fixture = await runPod({}, aPod('web', { image: 'nosuch' }));
  await fixture.clock.advance(200);
  expect(mainOf(fixture).state?.waiting).toMatchObject({ reason: 'ErrImagePull' });
  await fixture.clock.advance(1_000);
  expect(mainOf(fixture).state?.waiting).toMatchObject({
    reason: 'ImagePullBackOff',
    message: expect.stringMatching(/^Back-off pulling image "nosuch": ErrImagePull: .*not found/),
  });
  expect(fixture.host.lastReportOf('web').status.phase).toBe('Pending');
  const pulls = () => fixture.recordedEvents.filter(({ reason }) => reason === 'Pulling').length;
  for (const [ms, count] of [
    [8_700, 1],
    [200, 2],
    [19_700, 2],
    [500, 3],
    [39_300, 3],
    [900, 4],
  ] as const) {
    await fixture.clock.advance(ms);
    expect(pulls()).toBe(count);
  }
  fixture.runtime.setImage('nosuch', { exists: true });
  await fixture.clock.advance(80_000);
  expect(mainOf(fixture)).toMatchObject({ ready: true, restartCount: 0 });
  await fixture.end();
});

test('reports a full disk during a pull as ErrImagePull', async () => {
  const fixture = agentFixture({ runtime: { images: { big: { pullError: 'diskFull' } } } });
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  await fixture.clock.until(fixture.host.run(aPod('web', { image: 'big' })));
  await fixture.clock.advance(200);
  expect(mainOf(fixture).state?.waiting).toMatchObject({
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
  [
    'runAsNonRoot with a root image',
    { securityContext: { runAsNonRoot: true } },
    'CreateContainerConfigError',
    /runAsNonRoot/,
  ],
])('%s: the container waits with a reason and a message', async (_what, container, reason, message) => {
  const fixture = await runPod({}, aPod('web', container), { uid: 0 });
  await fixture.clock.advance(30_000);
  expect(mainOf(fixture).state?.waiting).toEqual({ reason, message: expect.stringMatching(message) });
  expect(fixture.starts).toEqual([]);
  await fixture.clock.until(fixture.host.stop(aPod('web')));
  await fixture.clock.advance(1_000);
  expect(fixture.host.lastReportOf('web').gone).toBe(true);
  await fixture.end();
});

test('an unrunnable command causes RunContainerError, then CrashLoopBackOff with StartError as the last state', async () => {
  const fixture = await runPod(
    { startError: 'exec: "nope": executable file not found in $PATH' },
    aPod('web'),
  );
  await fixture.clock.advance(500);
  expect(mainOf(fixture)).toMatchObject({
    state: { waiting: { reason: 'RunContainerError', message: expect.stringContaining('"nope"') } },
    lastState: { terminated: { exitCode: 128, reason: 'StartError' } },
  });
  await fixture.clock.advance(2_000);
  expect(mainOf(fixture).state?.waiting?.reason).toBe('CrashLoopBackOff');
  expect(fixture.starts).toEqual([0, 0]);
  await fixture.end();
});

test('runs init containers to completion in order, before the main containers', async () => {
  const order: string[] = [];
  const fixture = agentFixture({
    runtime: {
      images: {
        nginx: {
          run: ({ name }) => {
            order.push(`${name}@${(fixture.clock.now() - startedAt) / 1_000}`);
            return name === 'main' ? {} : { exitAfterMs: 2_000 };
          },
        },
      },
    },
  });
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  const startedAt = fixture.clock.now();
  const initContainers = ['first', 'second'].map((name) => ({ name, image: 'nginx' }));
  await fixture.clock.until(fixture.host.run(aPod('web', {}, { initContainers })));
  await fixture.clock.advance(1_000);
  expect(fixture.host.lastReportOf('web').status).toMatchObject({
    phase: 'Pending',
    initContainerStatuses: [
      { name: 'first', state: { running: {} } },
      { name: 'second', state: { waiting: { reason: 'PodInitializing' } } },
    ],
    containerStatuses: [{ state: { waiting: { reason: 'PodInitializing' } } }],
  });
  const initialized = fixture.host
    .lastReportOf('web')
    .status.conditions?.find(({ type }) => type === 'Initialized');
  expect(initialized).toMatchObject({
    status: 'False',
    reason: 'ContainersNotInitialized',
    message: 'containers with incomplete status: [first second]',
  });
  await fixture.clock.advance(4_000);
  expect(order).toEqual(['first@0', 'second@2', 'main@4']);
  expect(fixture.host.lastReportOf('web').status.phase).toBe('Running');
  await agent.stop({ leavePods: true });
});

test('with restartPolicy Never, a failed init container fails the pod and no main container starts', async () => {
  const pod = aPod(
    'web',
    {},
    { restartPolicy: 'Never', initContainers: [{ name: 'first', image: 'nginx' }] },
  );
  const fixture = await runPod({ exitAfterMs: 0, exitCode: 7 }, pod);
  await fixture.clock.advance(60_000);
  expect(fixture.starts).toEqual([0]);
  expect(fixture.host.lastReportOf('web').status).toMatchObject({
    phase: 'Failed',
    initContainerStatuses: [{ state: { terminated: { exitCode: 7 } } }],
  });
  await fixture.end();
});

test('fails a pod that exceeds activeDeadlineSeconds', async () => {
  const fixture = await runPod({}, aPod('web', {}, { activeDeadlineSeconds: 60 }));
  await fixture.clock.advance(59_000);
  expect(fixture.host.lastReportOf('web').status.phase).toBe('Running');
  await fixture.clock.advance(2_000);
  expect(fixture.host.lastReportOf('web').status).toMatchObject({
    phase: 'Failed',
    reason: 'DeadlineExceeded',
  });
  await fixture.end();
});

test('kills a container that ignores SIGTERM after its grace period, which a later request can shorten', async () => {
  const fixture = await runPod({ ignoresTerm: true }, aPod('web'));
  await fixture.clock.advance(1_000);
  await fixture.clock.until(fixture.host.stop(aPod('web'), 600));
  await fixture.clock.advance(5_000);
  expect(await fixture.runtime.listContainers({ state: 'running' })).toHaveLength(1);
  await fixture.clock.until(fixture.host.stop(aPod('web'), 2));
  await fixture.clock.advance(1_900);
  expect(await fixture.runtime.listContainers({ state: 'running' })).toHaveLength(1);
  await fixture.clock.advance(200);
  expect(await fixture.runtime.listContainers()).toEqual([]);
  expect(fixture.host.lastReportOf('web')).toMatchObject({ gone: true });
  await fixture.end();
});

test('recreates a lost sandbox and counts the container restart', async () => {
  const fixture = await runPod({}, aPod('web'));
  await fixture.clock.advance(1_000);
  fixture.runtime.losePower();
  await fixture.clock.advance(30_000);
  expect(await fixture.runtime.listPodSandbox({ state: 'ready' })).toMatchObject([{ attempt: 1 }]);
  expect(mainOf(fixture)).toMatchObject({ ready: true, lastState: { terminated: { exitCode: 255 } } });
  expect(mainOf(fixture).restartCount).toBeGreaterThan(0);
  await fixture.end();
});

test('recreates a sandbox that is lost before any container starts, even with restartPolicy Never', async () => {
  const fixture = await runPod({}, aPod('web', {}, { restartPolicy: 'Never' }), { pullMs: 5_000 });
  await fixture.clock.advance(1_000);
  fixture.runtime.losePower();
  await fixture.clock.advance(30_000);
  expect(fixture.host.lastReportOf('web').status.phase).toBe('Running');
  expect(mainOf(fixture)).toMatchObject({ ready: true, restartCount: 0 });
  await fixture.end();
});

test("restartPolicyRules for exit codes override the container's restartPolicy Never", async () => {
  const rules = [{ action: 'Restart', exitCodes: { operator: 'In', values: [42] } }];
  const run = (attempt: number) => ({ exitAfterMs: 1_000, exitCode: attempt === 0 ? 42 : 1 });
  const container = { restartPolicy: 'Never', restartPolicyRules: rules };
  const fixture = await runPod(run, aPod('web', container));
  await fixture.clock.advance(1_500);
  expect(fixture.host.lastReportOf('web').status.phase).toBe('Running');
  await fixture.clock.advance(60_000);
  expect(fixture.starts).toEqual([0, 1]);
  expect(mainOf(fixture)).toMatchObject({ restartCount: 1, state: { terminated: { exitCode: 1 } } });
  expect(fixture.host.lastReportOf('web').status.phase).toBe('Failed');
  await fixture.end();
});

test("a container's restartPolicy overrides the pod's", async () => {
  const fixture = await runPod(
    { exitAfterMs: 1_000, exitCode: 1 },
    aPod('web', { restartPolicy: 'OnFailure' }, { restartPolicy: 'Never' }),
  );
  await fixture.clock.advance(6_000);
  expect(fixture.starts).toEqual([0, 1]);
  expect(fixture.host.lastReportOf('web').status.phase).toBe('Running');
  await fixture.end();
});

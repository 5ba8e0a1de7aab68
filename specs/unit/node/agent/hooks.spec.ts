// Container lifecycle hooks: postStart, preStop, the grace period, and how failures are reported.
import type { SimulatedProbeResponse, SimulatedRun } from '../../../../drivers/simulated/runtime-images.ts';
import { type AgentFixture, agentFixture, aPod } from '../../../support/fake-host.ts';

/** Runs a pod with these hooks, and records each exec and HTTP call with the second at which it happened. */
async function runWithHooks(
  lifecycle: object,
  exec: SimulatedRun['exec'] = () => ({ exitCode: 0 }),
  run: SimulatedRun = {},
) {
  const calls: string[] = [];
  let startedAt = 0;
  const record = (what: string) => calls.push(`${what}@${(fixture.clock.now() - startedAt) / 1_000}`);
  const image: SimulatedRun = {
    ...run,
    exec: (command) => {
      record(command.join(' '));
      return exec(command);
    },
    serve: ({ path }): SimulatedProbeResponse => {
      record(`GET ${path}`);
      return { status: 500 };
    },
  };
  const fixture: AgentFixture = agentFixture({ runtime: { images: { nginx: { run: image } } } });
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  startedAt = fixture.clock.now();
  const pod = aPod('web', { lifecycle });
  await fixture.clock.until(fixture.host.run(pod));
  const main = () => fixture.host.lastReportOf('web').status.containerStatuses![0]!;
  const eventMessages = (reason: string) =>
    fixture.recordedEvents.filter((event) => event.reason === reason).map(({ message }) => message);
  const running = async () => (await fixture.runtime.listContainers({ state: 'running' })).length;
  return {
    ...fixture,
    agent,
    calls,
    main,
    eventMessages,
    pod,
    running,
    end: () => agent.stop({ leavePods: true }),
  };
}

const exec = (...command: string[]) => ({ exec: { command } });

test('a container is not started until its postStart hook completes', async () => {
  const fixture = await runWithHooks({ postStart: exec('warm', 'up') }, () => ({
    exitCode: 0,
    takesMs: 5_000,
  }));
  await fixture.clock.advance(4_000);
  expect(fixture.main()).toMatchObject({
    ready: false,
    started: false,
    state: { waiting: { reason: 'ContainerCreating' } },
  });
  await fixture.clock.advance(2_000);
  expect(fixture.main()).toMatchObject({ ready: true, started: true, state: { running: {} } });
  expect(fixture.calls).toEqual(['warm up@0']);
  await fixture.end();
});

test('a failed postStart hook records an Event, and the container is killed and restarted with back-off', async () => {
  const fixture = await runWithHooks({ postStart: exec('warm') }, () => ({
    exitCode: 3,
    stderr: 'too cold',
  }));
  await fixture.clock.advance(2_000);
  // Hook output can contain secrets, so it is not put in Events.
  expect(fixture.eventMessages('FailedPostStartHook')).toEqual([
    'PostStartHook failed',
    'PostStartHook failed',
  ]);
  expect(
    fixture.host.reportsOf('web').map(({ status }) => status.containerStatuses?.[0]?.state?.waiting),
  ).toContainEqual({
    reason: 'PostStartHookError',
    message: "command 'warm' exited with 3: too cold",
  });
  expect(fixture.eventMessages('Killing')[0]).toBe('FailedPostStartHook');
  expect(fixture.main()).toMatchObject({ ready: false, state: { waiting: { reason: 'CrashLoopBackOff' } } });
  expect(fixture.calls).toEqual(['warm@0', 'warm@0']);
  await fixture.clock.advance(10_000);
  expect(fixture.calls.length).toBe(3);
  await fixture.end();
});

test.each([
  ['httpGet', { httpGet: { path: 'bye', port: 80 } }, ['GET /bye@10']],
  ['sleep', { sleep: { seconds: 0 } }, []],
])('runs a preStop hook of type %s', async (_kind, preStop, calls) => {
  const fixture = await runWithHooks({ preStop });
  await fixture.clock.advance(10_000);
  await fixture.clock.until(fixture.host.stop(fixture.pod));
  await fixture.clock.advance(1_000);
  expect([
    fixture.calls,
    fixture.host.lastReportOf('web').gone,
    fixture.eventMessages('FailedPreStopHook'),
  ]).toEqual([calls, true, []]);
  await fixture.end();
});

test('runs preStop before SIGTERM, within the same grace period', async () => {
  const fixture = await runWithHooks({ preStop: { sleep: { seconds: 6 } } }, undefined, {
    ignoresTerm: true,
  });
  await fixture.clock.advance(1_000);
  await fixture.clock.until(fixture.host.stop(fixture.pod, 10));
  await fixture.clock.advance(9_900);
  expect(await fixture.running()).toBe(1);
  await fixture.clock.advance(200);
  expect([await fixture.running(), fixture.host.lastReportOf('web').gone]).toEqual([0, true]);
  expect(fixture.eventMessages('Killing')).toEqual(['Stopping container main']);
  await fixture.end();
});

test('abandons a preStop hook that exceeds the grace period, and allows two seconds after SIGTERM', async () => {
  const fixture = await runWithHooks({ preStop: exec('drain') }, () => ({ exitCode: 0, takesMs: 60_000 }), {
    ignoresTerm: true,
  });
  await fixture.clock.advance(1_000);
  await fixture.clock.until(fixture.host.stop(fixture.pod, 5));
  await fixture.clock.advance(6_800);
  expect(await fixture.running()).toBe(1);
  await fixture.clock.advance(400);
  expect([await fixture.running(), fixture.calls]).toEqual([0, ['drain@1']]);
  await fixture.end();
});

test('applies a shorter grace period immediately, and skips preStop if it is zero', async () => {
  const fixture = await runWithHooks({ preStop: exec('drain') }, () => ({ exitCode: 0, takesMs: 600_000 }));
  await fixture.clock.advance(1_000);
  await fixture.clock.until(fixture.host.stop(fixture.pod, 600));
  await fixture.clock.advance(9_000);
  await fixture.clock.until(fixture.host.stop(fixture.pod, 5));
  await fixture.clock.advance(4_500);
  expect([await fixture.running(), fixture.calls]).toEqual([1, ['drain@1']]);
  await fixture.clock.advance(1_000);
  expect(await fixture.running()).toBe(0);
  const second = aPod('forced', { lifecycle: { preStop: exec('never') } });
  await fixture.clock.until(fixture.host.run(second));
  await fixture.clock.advance(1_000);
  await fixture.clock.until(fixture.host.stop(second, 0));
  await fixture.clock.advance(100);
  expect([await fixture.running(), fixture.calls]).toEqual([0, ['drain@1']]);
  await fixture.end();
});

test('a failed preStop hook records an Event, and the container still terminates', async () => {
  const fixture = await runWithHooks({ preStop: exec('drain') }, () => ({ exitCode: 1 }));
  await fixture.clock.advance(1_000);
  await fixture.clock.until(fixture.host.stop(fixture.pod));
  await fixture.clock.advance(500);
  expect(fixture.eventMessages('FailedPreStopHook')).toEqual(['PreStopHook failed']);
  expect(fixture.host.lastReportOf('web').gone).toBe(true);
  await fixture.end();
});

test('runs preStop before killing a container that fails its liveness probe', async () => {
  const livenessProbe = { exec: { command: ['well'] }, initialDelaySeconds: 5, failureThreshold: 1 };
  const fixture = await runWithHooks({}, ([name]) => ({ exitCode: name === 'well' ? 1 : 0 }));
  const pod = aPod('ill', { livenessProbe, lifecycle: { preStop: exec('drain') } });
  await fixture.clock.until(fixture.host.run(pod));
  await fixture.clock.advance(6_000);
  expect(fixture.calls).toEqual(['well@5', 'drain@5']);
  expect(fixture.host.lastReportOf('ill').status.containerStatuses![0]).toMatchObject({
    restartCount: 1,
    ready: true,
  });
  await fixture.end();
});

test('a restarted agent reruns postStart only if it had not completed', async () => {
  let takesMs = 1e9;
  const fixture = await runWithHooks({ postStart: exec('warm') }, () => ({ exitCode: 0, takesMs }));
  await fixture.clock.advance(1_000);
  await fixture.end();
  takesMs = 0;
  const second = await fixture.start();
  await fixture.clock.until(second.ready);
  await fixture.clock.advance(1_000);
  expect(fixture.main()).toMatchObject({ ready: true, restartCount: 0 });
  await second.stop({ leavePods: true });
  const third = await fixture.start();
  await fixture.clock.until(third.ready);
  await fixture.clock.advance(1_000);
  expect(fixture.calls.map((text) => text.split('@')[0])).toEqual(['warm', 'warm']);
  await third.stop({ leavePods: true });
});

test('ignores the result of a hook from a previous run of the container', async () => {
  const takes = [30_000, 60_000];
  const fixture = await runWithHooks(
    { postStart: exec('warm') },
    () => ({ exitCode: takes.length === 2 ? 3 : 0, takesMs: takes.shift() ?? 60_000 }),
    { exitAfterMs: 20_000, exitCode: 1 },
  );
  await fixture.clock.advance(35_000);
  // The first hook failed at 30 s, but its container had exited at 20 s.
  expect([fixture.calls, fixture.eventMessages('Killing')]).toEqual([['warm@0', 'warm@20'], []]);
  expect(fixture.main()).toMatchObject({ restartCount: 1, started: false });
  await fixture.end();
});

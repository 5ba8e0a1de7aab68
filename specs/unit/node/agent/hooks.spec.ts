// Container lifecycle hooks: postStart, preStop, the grace period, and how failures are reported.
import type {
  SimulatedAnswer,
  SimulatedRun,
} from '../../../../actors/node/drivers/simulated/runtime-images.ts';
import { aPod, type Stage, stage } from '../../../support/fake-host.ts';

/** Runs a pod with these hooks, and records each exec and HTTP call with the second at which it happened. */
async function hooked(
  lifecycle: object,
  exec: SimulatedRun['exec'] = () => ({ exitCode: 0 }),
  run: SimulatedRun = {},
) {
  const told: string[] = [];
  let began = 0;
  const tell = (what: string) => told.push(`${what}@${(all.clock.now() - began) / 1_000}`);
  const image: SimulatedRun = {
    ...run,
    exec: (command) => {
      tell(command.join(' '));
      return exec(command);
    },
    serve: ({ path }): SimulatedAnswer => {
      tell(`GET ${path}`);
      return { status: 500 };
    },
  };
  const all: Stage = stage({ runtime: { images: { nginx: { run: image } } } });
  const agent = await all.start();
  await all.clock.until(agent.ready);
  began = all.clock.now();
  const pod = aPod('web', { lifecycle });
  await all.clock.until(all.host.run(pod));
  const main = () => all.host.lastOf('web').status.containerStatuses![0]!;
  const said = (reason: string) =>
    all.notes.filter((note) => note.reason === reason).map(({ message }) => message);
  const running = async () => (await all.runtime.listContainers({ state: 'running' })).length;
  return { ...all, agent, told, main, said, pod, running, end: () => agent.stop({ leavePods: true }) };
}

const exec = (...command: string[]) => ({ exec: { command } });

test("a container is not started until its postStart hook completes", async () => {
  const all = await hooked({ postStart: exec('warm', 'up') }, () => ({ exitCode: 0, takesMs: 5_000 }));
  await all.clock.advance(4_000);
  expect(all.main()).toMatchObject({
    ready: false,
    started: false,
    state: { waiting: { reason: 'ContainerCreating' } },
  });
  await all.clock.advance(2_000);
  expect(all.main()).toMatchObject({ ready: true, started: true, state: { running: {} } });
  expect(all.told).toEqual(['warm up@0']);
  await all.end();
});

test("a failed postStart hook records an Event, and the container is killed and restarted with back-off", async () => {
  const all = await hooked({ postStart: exec('warm') }, () => ({ exitCode: 3, stderr: 'too cold' }));
  await all.clock.advance(2_000);
  // Hook output can contain secrets, so it is not put in Events.
  expect(all.said('FailedPostStartHook')).toEqual(['PostStartHook failed', 'PostStartHook failed']);
  expect(
    all.host.reportsOf('web').map(({ status }) => status.containerStatuses?.[0]?.state?.waiting),
  ).toContainEqual({
    reason: 'PostStartHookError',
    message: "command 'warm' exited with 3: too cold",
  });
  expect(all.said('Killing')[0]).toBe('FailedPostStartHook');
  expect(all.main()).toMatchObject({ ready: false, state: { waiting: { reason: 'CrashLoopBackOff' } } });
  expect(all.told).toEqual(['warm@0', 'warm@0']);
  await all.clock.advance(10_000);
  expect(all.told.length).toBe(3);
  await all.end();
});

test.each([
  ['httpGet', { httpGet: { path: 'bye', port: 80 } }, ['GET /bye@10']],
  ['sleep', { sleep: { seconds: 0 } }, []],
])("runs a preStop hook of type %s", async (_kind, preStop, told) => {
  const all = await hooked({ preStop });
  await all.clock.advance(10_000);
  await all.clock.until(all.host.stop(all.pod));
  await all.clock.advance(1_000);
  expect([all.told, all.host.lastOf('web').gone, all.said('FailedPreStopHook')]).toEqual([told, true, []]);
  await all.end();
});

test("runs preStop before SIGTERM, within the same grace period", async () => {
  const all = await hooked({ preStop: { sleep: { seconds: 6 } } }, undefined, { ignoresTerm: true });
  await all.clock.advance(1_000);
  await all.clock.until(all.host.stop(all.pod, 10));
  await all.clock.advance(9_900);
  expect(await all.running()).toBe(1);
  await all.clock.advance(200);
  expect([await all.running(), all.host.lastOf('web').gone]).toEqual([0, true]);
  expect(all.said('Killing')).toEqual(['Stopping container main']);
  await all.end();
});

test("abandons a preStop hook that exceeds the grace period, and allows two seconds after SIGTERM", async () => {
  const all = await hooked({ preStop: exec('drain') }, () => ({ exitCode: 0, takesMs: 60_000 }), {
    ignoresTerm: true,
  });
  await all.clock.advance(1_000);
  await all.clock.until(all.host.stop(all.pod, 5));
  await all.clock.advance(6_800);
  expect(await all.running()).toBe(1);
  await all.clock.advance(400);
  expect([await all.running(), all.told]).toEqual([0, ['drain@1']]);
  await all.end();
});

test("applies a shorter grace period immediately, and skips preStop if it is zero", async () => {
  const all = await hooked({ preStop: exec('drain') }, () => ({ exitCode: 0, takesMs: 600_000 }));
  await all.clock.advance(1_000);
  await all.clock.until(all.host.stop(all.pod, 600));
  await all.clock.advance(9_000);
  await all.clock.until(all.host.stop(all.pod, 5));
  await all.clock.advance(4_500);
  expect([await all.running(), all.told]).toEqual([1, ['drain@1']]);
  await all.clock.advance(1_000);
  expect(await all.running()).toBe(0);
  const second = aPod('forced', { lifecycle: { preStop: exec('never') } });
  await all.clock.until(all.host.run(second));
  await all.clock.advance(1_000);
  await all.clock.until(all.host.stop(second, 0));
  await all.clock.advance(100);
  expect([await all.running(), all.told]).toEqual([0, ['drain@1']]);
  await all.end();
});

test("a failed preStop hook records an Event, and the container still terminates", async () => {
  const all = await hooked({ preStop: exec('drain') }, () => ({ exitCode: 1 }));
  await all.clock.advance(1_000);
  await all.clock.until(all.host.stop(all.pod));
  await all.clock.advance(500);
  expect(all.said('FailedPreStopHook')).toEqual(['PreStopHook failed']);
  expect(all.host.lastOf('web').gone).toBe(true);
  await all.end();
});

test("runs preStop before killing a container that fails its liveness probe", async () => {
  const livenessProbe = { exec: { command: ['well'] }, initialDelaySeconds: 5, failureThreshold: 1 };
  const all = await hooked({}, ([name]) => ({ exitCode: name === 'well' ? 1 : 0 }));
  const pod = aPod('ill', { livenessProbe, lifecycle: { preStop: exec('drain') } });
  await all.clock.until(all.host.run(pod));
  await all.clock.advance(6_000);
  expect(all.told).toEqual(['well@5', 'drain@5']);
  expect(all.host.lastOf('ill').status.containerStatuses![0]).toMatchObject({ restartCount: 1, ready: true });
  await all.end();
});

test("a restarted agent reruns postStart only if it had not completed", async () => {
  let takesMs = 1e9;
  const all = await hooked({ postStart: exec('warm') }, () => ({ exitCode: 0, takesMs }));
  await all.clock.advance(1_000);
  await all.end();
  takesMs = 0;
  const second = await all.start();
  await all.clock.until(second.ready);
  await all.clock.advance(1_000);
  expect(all.main()).toMatchObject({ ready: true, restartCount: 0 });
  await second.stop({ leavePods: true });
  const third = await all.start();
  await all.clock.until(third.ready);
  await all.clock.advance(1_000);
  expect(all.told.map((text) => text.split('@')[0])).toEqual(['warm', 'warm']);
  await third.stop({ leavePods: true });
});

test("ignores the result of a hook from a previous run of the container", async () => {
  const takes = [30_000, 60_000];
  const all = await hooked(
    { postStart: exec('warm') },
    () => ({ exitCode: takes.length === 2 ? 3 : 0, takesMs: takes.shift() ?? 60_000 }),
    { exitAfterMs: 20_000, exitCode: 1 },
  );
  await all.clock.advance(35_000);
  // The first hook failed at 30 s, but its container had exited at 20 s.
  expect([all.told, all.said('Killing')]).toEqual([['warm@0', 'warm@20'], []]);
  expect(all.main()).toMatchObject({ restartCount: 1, started: false });
  await all.end();
});

// Probes on a running agent: their timing, the status and Events that they cause, and container restarts.
import type {
  SimulatedAnswer,
  SimulatedRun,
} from '../../../../actors/node/drivers/simulated/runtime-images.ts';
import { aPod, type Stage, stage } from '../../../support/fake-host.ts';

interface Asked {
  readonly second: number;
  readonly way: string;
  readonly path: string | undefined;
  readonly port: number;
}

/** Runs a pod whose probes get the given responses, and records each probe with the second at which it ran. */
async function probed(
  container: object,
  answer: (asked: Asked) => SimulatedAnswer | undefined,
  run?: SimulatedRun,
) {
  const asked: Asked[] = [];
  let began = 0;
  const serve: SimulatedRun['serve'] = ({ way, path, port }) => {
    const one = { second: (all.clock.now() - began) / 1_000, way, path, port };
    asked.push(one);
    return answer(one);
  };
  const all: Stage = stage({ runtime: { images: { nginx: { run: { ...run, serve } } } } });
  const agent = await all.start();
  await all.clock.until(agent.ready);
  began = all.clock.now();
  await all.clock.until(all.host.run(aPod('web', container)));
  const main = () => all.host.lastOf('web').status.containerStatuses![0]!;
  const ready = () => all.host.lastOf('web').status.conditions!.find(({ type }) => type === 'Ready')!.status;
  const said = (reason: string) =>
    all.notes.filter((note) => note.reason === reason).map(({ message }) => message);
  return { ...all, agent, asked, main, ready, said };
}

const seconds = (asked: readonly Asked[]) => asked.map(({ second }) => second);
const httpGet = { path: '/ready', port: 80 };

test("a readiness probe controls the Ready condition and never restarts the container", async () => {
  let status = 503;
  const readinessProbe = { httpGet, initialDelaySeconds: 2, periodSeconds: 5, failureThreshold: 2 };
  const all = await probed({ readinessProbe }, () => ({ status }));
  await all.clock.advance(13_000);
  expect(seconds(all.asked)).toEqual([2, 7, 12]);
  expect(all.main()).toMatchObject({ ready: false, started: true, state: { running: {} } });
  expect([all.ready(), all.host.lastOf('web').status.phase]).toEqual(['False', 'Running']);
  expect(all.said('Unhealthy')[0]).toBe('Readiness probe failed: HTTP probe failed with statuscode: 503');
  status = 204;
  await all.clock.advance(5_000);
  expect([all.main().ready, all.ready()]).toEqual([true, 'True']);
  status = 404;
  await all.clock.advance(5_000);
  expect(all.main().ready).toBe(true);
  await all.clock.advance(5_000);
  expect(all.main()).toMatchObject({ ready: false, restartCount: 0 });
  await all.agent.stop({ leavePods: true });
  expect(all.clock.armed).toBe(0);
});

test("repeated probe successes send no further status reports", async () => {
  const probe = { httpGet, periodSeconds: 1 };
  const all = await probed({ readinessProbe: probe, livenessProbe: probe }, () => ({}));
  await all.clock.advance(100_000);
  expect(all.asked.length).toBeGreaterThan(190);
  expect(all.host.reportsOf('web').length).toBeLessThanOrEqual(2);
  await all.agent.stop({ leavePods: true });
});

test("runs no other probe until the startup probe has succeeded", async () => {
  const all = await probed(
    {
      startupProbe: { httpGet: { path: '/startup', port: 80 }, periodSeconds: 3, failureThreshold: 30 },
      livenessProbe: { tcpSocket: { port: 81 }, periodSeconds: 4 },
      readinessProbe: { grpc: { port: 82 }, periodSeconds: 4 },
    },
    ({ way, second }) => (way === 'http' && second < 9 ? undefined : {}),
  );
  await all.clock.advance(8_000);
  expect(all.asked.map(({ port }) => port)).toEqual([80, 80, 80]);
  expect(all.main()).toMatchObject({ started: false, ready: false });
  expect(all.said('Unhealthy')[0]).toMatch(
    /^Startup probe failed: Get "http:\/\/10\.244\.1\.\d+:80\/startup": dial tcp 10\.244\.1\.\d+:80: connect: connection refused$/,
  );
  await all.clock.advance(6_000);
  expect(all.asked.slice(3).map(({ port, second }) => `${port}@${second}`)).toEqual([
    '80@9',
    '81@9',
    '82@9',
    '81@13',
    '82@13',
  ]);
  expect(all.main()).toMatchObject({ started: true, ready: true });
  await all.agent.stop({ leavePods: true });
});

test("a failed liveness probe restarts the container with the probe's grace period, then with back-off", async () => {
  const livenessProbe = { httpGet, periodSeconds: 10, failureThreshold: 3, terminationGracePeriodSeconds: 4 };
  const all = await probed({ livenessProbe }, () => ({ status: 500 }), { ignoresTerm: true });
  await all.clock.advance(21_000);
  expect(all.said('Killing')).toEqual(['Container main failed liveness probe, will be restarted']);
  expect(all.main()).toMatchObject({ restartCount: 0, ready: false });
  await all.clock.advance(4_000);
  expect(all.main()).toMatchObject({
    restartCount: 1,
    ready: true,
    state: { running: {} },
    lastState: { terminated: { exitCode: 137 } },
  });
  await all.clock.advance(25_000);
  expect(all.main()).toMatchObject({ restartCount: 1, state: { waiting: { reason: 'CrashLoopBackOff' } } });
  expect(all.said('Unhealthy')).toHaveLength(6);
  await all.agent.stop({ leavePods: true });
});

test("with restartPolicy Never, an unhealthy container is killed and not restarted", async () => {
  const all = await probed({}, () => ({}));
  const livenessProbe = { httpGet, periodSeconds: 1, failureThreshold: 1 };
  all.runtime.setImage('ill', { run: { serve: () => ({ status: 500 }) } });
  await all.clock.until(
    all.host.run(aPod('once', { image: 'ill', livenessProbe }, { restartPolicy: 'Never' })),
  );
  await all.clock.advance(60_000);
  expect(all.said('Killing')).toEqual(['Container main failed liveness probe']);
  expect(all.host.lastOf('once').status).toMatchObject({
    phase: 'Failed',
    containerStatuses: [{ restartCount: 0, state: { terminated: { exitCode: 143 } } }],
  });
  await all.agent.stop({ leavePods: true });
});

test("with restartPolicy OnFailure, an unhealthy container is restarted even if it exits with 0", async () => {
  const all = await probed({}, () => ({}));
  const livenessProbe = { httpGet, initialDelaySeconds: 2, periodSeconds: 5, failureThreshold: 1 };
  let isIll = true;
  all.runtime.setImage('ill', { run: { termExitCode: 0, serve: () => ({ status: isIll ? 500 : 200 }) } });
  const pod = aPod('job', { image: 'ill', livenessProbe }, { restartPolicy: 'OnFailure' });
  await all.clock.until(all.host.run(pod));
  await all.clock.advance(2_100);
  isIll = false;
  await all.clock.advance(10_000);
  expect(all.host.lastOf('job').status).toMatchObject({
    phase: 'Running',
    containerStatuses: [{ restartCount: 1, ready: true, lastState: { terminated: { exitCode: 0 } } }],
  });
  await all.agent.stop({ leavePods: true });
});

test("runs an exec probe, and fails it on a timeout", async () => {
  let takesMs = 0;
  let exitCode = 1;
  const exec = () => ({ exitCode, stdout: 'not yet', takesMs });
  const readinessProbe = { exec: { command: ['cat', '/ready'] }, periodSeconds: 2, timeoutSeconds: 1 };
  const all = await probed({ readinessProbe }, () => ({}), { exec });
  await all.clock.advance(1_000);
  expect(all.said('Unhealthy')).toEqual(['Readiness probe failed: not yet']);
  exitCode = 0;
  await all.clock.advance(2_000);
  expect(all.main().ready).toBe(true);
  takesMs = 5_000;
  await all.clock.advance(8_000);
  expect(all.main().ready).toBe(false);
  expect(all.said('Unhealthy').at(-1)).toBe(
    'Readiness probe failed: command timed out: "cat /ready" timed out after 1s',
  );
  await all.agent.stop({ leavePods: true });
});

test("resolves named ports and the host field, and reports an unknown port name", async () => {
  const all = await probed(
    {
      ports: [{ name: 'web', containerPort: 8080 }],
      livenessProbe: { tcpSocket: { port: 'web', host: '192.0.2.9' }, failureThreshold: 100 },
      readinessProbe: { httpGet: { port: 'nope' } },
    },
    () => ({}),
  );
  await all.clock.advance(1_000);
  expect(all.said('Unhealthy').sort()).toEqual([
    'Liveness probe failed: dial tcp 192.0.2.9:8080: connect: connection refused',
    `Readiness probe errored and resulted in unknown state: couldn't find port: "nope" in container "main"`,
  ]);
  await all.agent.stop({ leavePods: true });
});

test("restores readiness after an agent restart without waiting for a probe", async () => {
  const readinessProbe = { httpGet, periodSeconds: 10, failureThreshold: 2 };
  const startupProbe = { httpGet: { path: '/startup', port: 80 } };
  let status = 200;
  const all = await probed({ readinessProbe, startupProbe }, () => ({ status }));
  await all.clock.advance(1_000);
  expect(all.main().ready).toBe(true);
  await all.agent.stop({ leavePods: true });
  const before = all.host.reports.length;
  status = 503;
  const second = await all.start();
  await all.clock.until(second.ready);
  await all.clock.advance(9_000);
  expect(all.host.reports.slice(before).map(({ status: now }) => now.containerStatuses![0]!.ready)).toEqual([
    true,
  ]);
  expect(all.asked.at(-1)!.path).toBe('/ready');
  await all.clock.advance(12_000);
  expect(all.main().ready).toBe(false);
  await second.stop({ leavePods: true });
  const third = await all.start();
  await all.clock.until(third.ready);
  await all.clock.advance(1_000);
  expect(all.main()).toMatchObject({ ready: false, started: true });
  await third.stop({ leavePods: true });
});

test("exec probes do not count as failed while the runtime is down", async () => {
  const probe = { exec: { command: ['true'] }, periodSeconds: 1, failureThreshold: 1 };
  const all = await probed({ readinessProbe: probe, livenessProbe: probe }, () => ({}));
  await all.clock.advance(2_000);
  all.runtime.kill();
  await all.clock.advance(60_000);
  all.runtime.revive();
  await all.clock.advance(10_000);
  expect(all.main()).toMatchObject({ ready: true, restartCount: 0 });
  expect(all.said('Unhealthy')).toEqual([]);
  await all.agent.stop({ leavePods: true });
});

// Probes on a running agent: their timing, the status and Events that they cause, and container restarts.
import type { SimulatedProbeResponse, SimulatedRun } from '../../../../drivers/simulated/runtime-images.ts';
import { type AgentFixture, agentFixture, aPod } from '../../../support/fake-host.ts';

interface ProbeCall {
  readonly second: number;
  readonly way: string;
  readonly path: string | undefined;
  readonly port: number;
}

/** Runs a pod whose probes get the given responses, and records each probe with the second at which it ran. */
async function runWithProbes(
  container: object,
  respond: (probeCalls: ProbeCall) => SimulatedProbeResponse | undefined,
  run?: SimulatedRun,
) {
  const probeCalls: ProbeCall[] = [];
  let startedAt = 0;
  const serve: SimulatedRun['serve'] = ({ way, path, port }) => {
    const one = { second: (fixture.clock.now() - startedAt) / 1_000, way, path, port };
    probeCalls.push(one);
    return respond(one);
  };
  const fixture: AgentFixture = agentFixture({ runtime: { images: { nginx: { run: { ...run, serve } } } } });
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  startedAt = fixture.clock.now();
  await fixture.clock.until(fixture.host.run(aPod('web', container)));
  const main = () => fixture.host.lastReportOf('web').status.containerStatuses![0]!;
  const ready = () =>
    fixture.host.lastReportOf('web').status.conditions!.find(({ type }) => type === 'Ready')!.status;
  const eventMessages = (reason: string) =>
    fixture.recordedEvents.filter((event) => event.reason === reason).map(({ message }) => message);
  return { ...fixture, agent, probeCalls, main, ready, eventMessages };
}

const seconds = (probeCalls: readonly ProbeCall[]) => probeCalls.map(({ second }) => second);
const httpGet = { path: '/ready', port: 80 };

test('a readiness probe controls the Ready condition and never restarts the container', async () => {
  let status = 503;
  const readinessProbe = { httpGet, initialDelaySeconds: 2, periodSeconds: 5, failureThreshold: 2 };
  const fixture = await runWithProbes({ readinessProbe }, () => ({ status }));
  await fixture.clock.advance(13_000);
  expect(seconds(fixture.probeCalls).filter(Number.isInteger)).toEqual([2, 7, 12]);
  expect(fixture.main()).toMatchObject({ ready: false, started: true, state: { running: {} } });
  expect([fixture.ready(), fixture.host.lastReportOf('web').status.phase]).toEqual(['False', 'Running']);
  expect(fixture.eventMessages('Unhealthy')[0]).toBe(
    'Readiness probe failed: HTTP probe failed with statuscode: 503',
  );
  status = 204;
  await fixture.clock.advance(5_000);
  expect([fixture.main().ready, fixture.ready()]).toEqual([true, 'True']);
  status = 404;
  await fixture.clock.advance(5_000);
  expect(fixture.main().ready).toBe(true);
  await fixture.clock.advance(5_000);
  expect(fixture.main()).toMatchObject({ ready: false, restartCount: 0 });
  await fixture.agent.stop({ leavePods: true });
  expect(fixture.clock.armed).toBe(0);
});

describe('extra probes', () => {
  test.each([
    ['readinessProbe', 0],
    ['readinessProbe', 5],
    ['startupProbe', 0],
  ])('find a server that misses its first %s, at %i s, by 0.2 s', async (name, initialDelaySeconds) => {
    const fixture = await runWithProbes({ [name]: { httpGet, initialDelaySeconds } }, ({ second }) =>
      second < initialDelaySeconds + 0.2 ? undefined : {},
    );
    await fixture.clock.advance(initialDelaySeconds * 1_000 + 400);
    expect(fixture.ready()).toBe('True');
    await fixture.clock.advance(9_000);
    expect(seconds(fixture.probeCalls)).toEqual([0, 0.1, 0.24].map((after) => initialDelaySeconds + after));
    await fixture.agent.stop({ leavePods: true });
  });

  test('end with the first period, and their failures cause neither an Event nor a restart', async () => {
    const fixture = await runWithProbes({ startupProbe: { httpGet } }, () => undefined);
    await fixture.clock.advance(19_900);
    expect(seconds(fixture.probeCalls).slice(12)).toEqual([10]);
    expect([fixture.eventMessages('Unhealthy').length, fixture.main().restartCount]).toEqual([2, 0]);
    await fixture.clock.advance(1_000);
    expect(fixture.main().restartCount).toBe(1);
    await fixture.agent.stop({ leavePods: true });
    expect(fixture.clock.armed).toBe(0);
  });

  test('do not count if they fail after the period has ended', async () => {
    const startupProbe = { httpGet, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 2 };
    const fixture = await runWithProbes({ startupProbe }, ({ second }) =>
      second < 3 ? { status: 503, takesMs: 1_500 } : {},
    );
    await fixture.clock.advance(5_000);
    expect(seconds(fixture.probeCalls)).toEqual([0, 1.6, 3.1]);
    expect(fixture.main()).toMatchObject({ ready: true, restartCount: 0 });
    await fixture.agent.stop({ leavePods: true });
  });

  test('do not start the liveness probe sooner', async () => {
    const livenessProbe = { tcpSocket: { port: 81 }, failureThreshold: 1 };
    const fixture = await runWithProbes({ startupProbe: { httpGet }, livenessProbe }, ({ port, second }) =>
      second < (port === 80 ? 0.2 : 9) ? undefined : {},
    );
    await fixture.clock.advance(15_000);
    expect(seconds(fixture.probeCalls.filter(({ port }) => port === 81))).toEqual([10]);
    expect(fixture.main()).toMatchObject({ ready: true, restartCount: 0 });
    await fixture.agent.stop({ leavePods: true });
  });

  test('give only the first success of a higher threshold', async () => {
    const readinessProbe = { httpGet, successThreshold: 2 };
    const fixture = await runWithProbes({ readinessProbe }, ({ second }) => (second < 0.2 ? undefined : {}));
    await fixture.clock.advance(9_000);
    expect(fixture.ready()).toBe('False');
    await fixture.clock.advance(2_000);
    expect(fixture.ready()).toBe('True');
    await fixture.agent.stop({ leavePods: true });
  });
});

test('repeated probe successes send no further status reports', async () => {
  const probe = { httpGet, periodSeconds: 1 };
  const fixture = await runWithProbes({ readinessProbe: probe, livenessProbe: probe }, () => ({}));
  await fixture.clock.advance(100_000);
  expect(fixture.probeCalls.length).toBeGreaterThan(190);
  expect(fixture.host.reportsOf('web').length).toBeLessThanOrEqual(2);
  await fixture.agent.stop({ leavePods: true });
});

test('runs no other probe until the startup probe has succeeded', async () => {
  const fixture = await runWithProbes(
    {
      startupProbe: { httpGet: { path: '/startup', port: 80 }, periodSeconds: 3, failureThreshold: 30 },
      livenessProbe: { tcpSocket: { port: 81 }, periodSeconds: 4 },
      readinessProbe: { grpc: { port: 82 }, periodSeconds: 4 },
    },
    ({ way, second }) => (way === 'http' && second < 9 ? undefined : {}),
  );
  await fixture.clock.advance(8_000);
  expect(new Set(fixture.probeCalls.splice(0).map(({ port }) => port))).toEqual(new Set([80]));
  expect(fixture.main()).toMatchObject({ started: false, ready: false });
  expect(fixture.eventMessages('Unhealthy')[0]).toMatch(
    /^Startup probe failed: Get "http:\/\/10\.244\.1\.\d+:80\/startup": dial tcp 10\.244\.1\.\d+:80: connect: connection refused$/,
  );
  await fixture.clock.advance(6_000);
  expect(fixture.probeCalls.map(({ port, second }) => `${port}@${second}`)).toEqual([
    '80@9',
    '81@9',
    '82@9',
    '81@13',
    '82@13',
  ]);
  expect(fixture.main()).toMatchObject({ started: true, ready: true });
  await fixture.agent.stop({ leavePods: true });
});

test('a container stays ready after its image changes, until it exits', async () => {
  const readinessProbe = { httpGet, initialDelaySeconds: 5 };
  const fixture = await runWithProbes({ readinessProbe }, () => ({ status: 200 }), { termMs: 3_000 });
  await fixture.clock.advance(20_000);
  const changed = aPod('web', { readinessProbe, image: 'nginx:2' });
  await fixture.clock.until(
    fixture.host.run({ ...changed, metadata: { ...changed.metadata, generation: 2 } }),
  );
  await fixture.clock.advance(2_000);
  expect(fixture.eventMessages('Killing')).toEqual(['Container main definition changed, will be restarted']);
  expect([fixture.main().restartCount, fixture.ready()]).toEqual([0, 'True']);
  await fixture.clock.advance(3_000);
  expect([fixture.main().restartCount, fixture.ready()]).toEqual([1, 'False']);
  await fixture.agent.stop({ leavePods: true });
});

test("a failed liveness probe restarts the container with the probe's grace period, then with back-off", async () => {
  const livenessProbe = { httpGet, periodSeconds: 10, failureThreshold: 3, terminationGracePeriodSeconds: 4 };
  const fixture = await runWithProbes({ livenessProbe }, () => ({ status: 500 }), { ignoresTerm: true });
  await fixture.clock.advance(21_000);
  expect(fixture.eventMessages('Killing')).toEqual([
    'Container main failed liveness probe, will be restarted',
  ]);
  expect(fixture.main()).toMatchObject({ restartCount: 0, ready: true });
  await fixture.clock.advance(4_000);
  expect(fixture.main()).toMatchObject({
    restartCount: 1,
    ready: true,
    state: { running: {} },
    lastState: { terminated: { exitCode: 137 } },
  });
  await fixture.clock.advance(25_000);
  expect(fixture.main()).toMatchObject({
    restartCount: 1,
    state: { waiting: { reason: 'CrashLoopBackOff' } },
  });
  expect(fixture.eventMessages('Unhealthy')).toHaveLength(6);
  await fixture.agent.stop({ leavePods: true });
});

test('a container that is being stopped keeps its readiness probe, and loses its liveness probe', async () => {
  let status = 200;
  const probes = {
    readinessProbe: { httpGet, periodSeconds: 2, failureThreshold: 1 },
    livenessProbe: { tcpSocket: { port: 81 }, periodSeconds: 2, failureThreshold: 1 },
  };
  const fixture = await runWithProbes(probes, ({ port }) => (port === 80 ? { status } : undefined), {
    ignoresTerm: true,
  });
  await fixture.clock.advance(10_000);
  expect(fixture.eventMessages('Killing')).toHaveLength(1);
  expect(fixture.probeCalls.filter(({ port }) => port === 81)).toHaveLength(1);
  expect([fixture.main().restartCount, fixture.ready()]).toEqual([0, 'True']);
  status = 503;
  await fixture.clock.advance(3_000);
  expect([fixture.main().restartCount, fixture.ready()]).toEqual([0, 'False']);
  await fixture.agent.stop({ leavePods: true });
});

test('with restartPolicy Never, an unhealthy container is killed and not restarted', async () => {
  const fixture = await runWithProbes({}, () => ({}));
  const livenessProbe = { httpGet, periodSeconds: 1, failureThreshold: 1 };
  fixture.runtime.setImage('ill', { run: { serve: () => ({ status: 500 }) } });
  await fixture.clock.until(
    fixture.host.run(aPod('once', { image: 'ill', livenessProbe }, { restartPolicy: 'Never' })),
  );
  await fixture.clock.advance(60_000);
  expect(fixture.eventMessages('Killing')).toEqual(['Container main failed liveness probe']);
  expect(fixture.host.lastReportOf('once').status).toMatchObject({
    phase: 'Failed',
    containerStatuses: [{ restartCount: 0, state: { terminated: { exitCode: 143 } } }],
  });
  await fixture.agent.stop({ leavePods: true });
});

test('with restartPolicy OnFailure, an unhealthy container is restarted even if it exits with 0', async () => {
  const fixture = await runWithProbes({}, () => ({}));
  const livenessProbe = { httpGet, initialDelaySeconds: 2, periodSeconds: 5, failureThreshold: 1 };
  let isUnhealthy = true;
  fixture.runtime.setImage('ill', {
    run: { termExitCode: 0, serve: () => ({ status: isUnhealthy ? 500 : 200 }) },
  });
  const pod = aPod('job', { image: 'ill', livenessProbe }, { restartPolicy: 'OnFailure' });
  await fixture.clock.until(fixture.host.run(pod));
  await fixture.clock.advance(2_100);
  isUnhealthy = false;
  await fixture.clock.advance(10_000);
  expect(fixture.host.lastReportOf('job').status).toMatchObject({
    phase: 'Running',
    containerStatuses: [{ restartCount: 1, ready: true, lastState: { terminated: { exitCode: 0 } } }],
  });
  await fixture.agent.stop({ leavePods: true });
});

test('runs an exec probe, and fails it on a timeout', async () => {
  let takesMs = 0;
  let exitCode = 1;
  const exec = () => ({ exitCode, stdout: 'not yet', takesMs });
  const readinessProbe = { exec: { command: ['cat', '/ready'] }, periodSeconds: 2, timeoutSeconds: 1 };
  const fixture = await runWithProbes({ readinessProbe }, () => ({}), { exec });
  await fixture.clock.advance(1_000);
  expect(fixture.eventMessages('Unhealthy')).toEqual(['Readiness probe failed: not yet']);
  exitCode = 0;
  await fixture.clock.advance(2_000);
  expect(fixture.main().ready).toBe(true);
  takesMs = 5_000;
  await fixture.clock.advance(8_000);
  expect(fixture.main().ready).toBe(false);
  expect(fixture.eventMessages('Unhealthy').at(-1)).toBe(
    'Readiness probe failed: command timed out: "cat /ready" timed out after 1s',
  );
  await fixture.agent.stop({ leavePods: true });
});

test('resolves named ports and the host field, and reports an unknown port name', async () => {
  const fixture = await runWithProbes(
    {
      ports: [{ name: 'web', containerPort: 8080 }],
      livenessProbe: { tcpSocket: { port: 'web', host: '192.0.2.9' }, failureThreshold: 100 },
      readinessProbe: { httpGet: { port: 'nope' } },
    },
    () => ({}),
  );
  await fixture.clock.advance(1_000);
  expect(fixture.eventMessages('Unhealthy').sort()).toEqual([
    'Liveness probe failed: dial tcp 192.0.2.9:8080: connect: connection refused',
    `Readiness probe errored and resulted in unknown state: couldn't find port: "nope" in container "main"`,
  ]);
  await fixture.agent.stop({ leavePods: true });
});

test('restores readiness after an agent restart without waiting for a probe', async () => {
  const readinessProbe = { httpGet, periodSeconds: 10, failureThreshold: 2 };
  const startupProbe = { httpGet: { path: '/startup', port: 80 } };
  let status = 200;
  const fixture = await runWithProbes({ readinessProbe, startupProbe }, () => ({ status }));
  await fixture.clock.advance(1_000);
  expect(fixture.main().ready).toBe(true);
  await fixture.agent.stop({ leavePods: true });
  const before = fixture.host.reports.length;
  status = 503;
  const second = await fixture.start();
  await fixture.clock.until(second.ready);
  await fixture.clock.advance(9_000);
  expect(
    fixture.host.reports.slice(before).map(({ status: now }) => now.containerStatuses![0]!.ready),
  ).toEqual([true]);
  expect(fixture.probeCalls.at(-1)!.path).toBe('/ready');
  await fixture.clock.advance(12_000);
  expect(fixture.main().ready).toBe(false);
  await second.stop({ leavePods: true });
  const third = await fixture.start();
  await fixture.clock.until(third.ready);
  await fixture.clock.advance(1_000);
  expect(fixture.main()).toMatchObject({ ready: false, started: true });
  await third.stop({ leavePods: true });
});

test('exec probes do not count as failed while the runtime is down', async () => {
  const probe = { exec: { command: ['true'] }, periodSeconds: 1, failureThreshold: 1 };
  const fixture = await runWithProbes({ readinessProbe: probe, livenessProbe: probe }, () => ({}));
  await fixture.clock.advance(2_000);
  fixture.runtime.kill();
  await fixture.clock.advance(60_000);
  fixture.runtime.revive();
  await fixture.clock.advance(10_000);
  expect(fixture.main()).toMatchObject({ ready: true, restartCount: 0 });
  expect(fixture.eventMessages('Unhealthy')).toEqual([]);
  await fixture.agent.stop({ leavePods: true });
});

// Sidecar containers: they start in order with the init containers, always restart, and stop last.
import type { SimulatedRun } from '../../../../drivers/simulated/runtime-images.ts';
import { type AgentFixture, agentFixture, aPod } from '../../../support/fake-host.ts';

interface Script {
  readonly log: string[];
  readonly runs: Record<string, SimulatedRun | ((attempt: number) => SimulatedRun)>;
}

/** Runs a pod whose containers behave as given by name, and logs each start and exit with its second. */
async function runPod(runs: Script['runs'], spec: object, container: object = {}) {
  const log: string[] = [];
  let startedAt = 0;
  const second = () => (fixture.clock.now() - startedAt) / 1_000;
  const fixture: AgentFixture = agentFixture({
    runtime: {
      images: {
        nginx: {
          run: ({ name, attempt }) => {
            log.push(`+${name}@${second()}`);
            const run = runs[name] ?? {};
            return typeof run === 'function' ? run(attempt) : run;
          },
        },
      },
    },
  });
  void (async () => {
    for await (const event of fixture.runtime.events(new AbortController().signal)) {
      if (event.type !== 'exited') continue;
      const [container] = await fixture.runtime.listContainers({ id: event.id });
      if (container) log.push(`-${container.name}@${Math.floor((event.at - startedAt) / 1_000)}`);
    }
  })();
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  startedAt = fixture.clock.now();
  const pod = aPod('web', container, spec);
  await fixture.clock.until(fixture.host.run(pod));
  const status = () => fixture.host.lastReportOf('web').status;
  const condition = (type: string) => status().conditions!.find((one) => one.type === type)!;
  return { ...fixture, agent, log, pod, status, condition, end: () => agent.stop({ leavePods: true }) };
}

const init = (name: string) => ({ name, image: 'nginx' });
const sidecar = (name: string, more: object = {}) => ({ ...init(name), restartPolicy: 'Always', ...more });

test('sidecars start in init order, each blocks the next until started, and they run alongside main containers', async () => {
  let isUp = false;
  const serve = () => ({ status: isUp ? 200 : 500 });
  const startupProbe = { httpGet: { port: 80 }, periodSeconds: 1, failureThreshold: 100 };
  const initContainers = [init('first'), sidecar('proxy', { startupProbe }), init('second')];
  const quick = { exitAfterMs: 2_000 };
  const fixture = await runPod({ first: quick, second: quick, proxy: { serve } }, { initContainers });
  await fixture.clock.advance(7_500);
  expect(fixture.log).toEqual(['+first@0', '-first@2', '+proxy@2']);
  expect(fixture.status()).toMatchObject({
    phase: 'Pending',
    initContainerStatuses: [
      { ready: true, started: false, state: { terminated: { exitCode: 0 } } },
      { ready: false, started: false, state: { running: {} } },
      { state: { waiting: { reason: 'PodInitializing' } } },
    ],
  });
  expect(fixture.condition('Initialized').message).toBe('containers with incomplete status: [second proxy]');
  isUp = true;
  await fixture.clock.advance(4_000);
  expect(fixture.log.slice(3)).toEqual(['+second@8', '-second@10', '+main@10']);
  expect(fixture.status().phase).toBe('Running');
  expect([fixture.condition('Initialized').status, fixture.condition('Ready').status]).toEqual([
    'True',
    'True',
  ]);
  await fixture.end();
});

test('sidecars stop after the main containers, in reverse order, within the same grace period', async () => {
  const initContainers = [sidecar('a'), sidecar('b')];
  const slow = { termMs: 3_000 };
  const fixture = await runPod({ a: slow, b: slow, main: slow }, { initContainers });
  await fixture.clock.advance(1_000);
  await fixture.clock.until(fixture.host.stop(fixture.pod, 30));
  await fixture.clock.advance(20_000);
  expect(fixture.log).toEqual(['+a@0', '+b@0', '+main@0', '-main@4', '-b@7', '-a@10']);
  expect(fixture.host.lastReportOf('web').gone).toBe(true);
  await fixture.end();
});

test("a sidecar's preStop hook runs immediately and only once, although the sidecar stops later", async () => {
  const lifecycle = { preStop: { exec: { command: ['drain'] } } };
  const hookTimes: number[] = [];
  const exec = () => {
    hookTimes.push(fixture.clock.now());
    return { exitCode: 0, takesMs: 2_000 };
  };
  const runs = { a: { termMs: 1_000, exec }, main: { termMs: 5_000 } };
  const fixture = await runPod(runs, { initContainers: [sidecar('a', { lifecycle })] });
  await fixture.clock.advance(1_000);
  const stoppedAt = fixture.clock.now();
  await fixture.clock.until(fixture.host.stop(fixture.pod, 30));
  await fixture.clock.advance(20_000);
  expect(hookTimes).toEqual([stoppedAt]);
  expect(fixture.log).toEqual(['+a@0', '+main@0', '-main@6', '-a@7']);
  expect(fixture.host.lastReportOf('web').gone).toBe(true);
  await fixture.end();
});

test('when the main containers use up the grace period, all sidecars share two more seconds', async () => {
  const initContainers = [sidecar('a'), sidecar('b')];
  const ignoring = { ignoresTerm: true };
  const fixture = await runPod({ a: ignoring, b: ignoring, main: ignoring }, { initContainers });
  await fixture.clock.advance(1_000);
  await fixture.clock.until(fixture.host.stop(fixture.pod, 5));
  await fixture.clock.advance(20_000);
  expect(fixture.log.slice(3)).toEqual(['-main@6', '-a@8', '-b@8']);
  await fixture.end();
});

test('with a grace period of zero, all containers are killed at once', async () => {
  const ignoring = { ignoresTerm: true };
  const fixture = await runPod({ a: ignoring, main: ignoring }, { initContainers: [sidecar('a')] });
  await fixture.clock.advance(1_000);
  await fixture.clock.until(fixture.host.stop(fixture.pod, 0));
  await fixture.clock.advance(500);
  expect(fixture.log.slice(2)).toEqual(['-main@1', '-a@1']);
  await fixture.end();
});

test('a pod succeeds when its main container exits, and its sidecar is then stopped', async () => {
  const spec = { restartPolicy: 'Never', initContainers: [sidecar('a')] };
  const fixture = await runPod({ main: { exitAfterMs: 5_000 }, a: { termMs: 2_000, termExitCode: 1 } }, spec);
  await fixture.clock.advance(6_000);
  expect(fixture.status().phase).toBe('Running');
  await fixture.clock.advance(4_000);
  expect(fixture.log).toEqual(['+a@0', '+main@0', '-main@5', '-a@7']);
  expect(fixture.status().phase).toBe('Succeeded');
  expect((await fixture.runtime.listPodSandbox()).map(({ state }) => state)).toEqual(['notReady']);
  await fixture.end();
});

test("restarts an exited sidecar regardless of the pod's policy, and the pod stays Initialized", async () => {
  const spec = { restartPolicy: 'Never', initContainers: [sidecar('a')] };
  const a = (attempt: number) => (attempt === 0 ? { exitAfterMs: 5_000 } : {});
  const fixture = await runPod({ a }, spec);
  await fixture.clock.advance(5_010);
  await fixture.clock.advance(3_000);
  expect(fixture.log).toEqual(['+a@0', '+main@0', '-a@5', '+a@5']);
  expect(fixture.status()).toMatchObject({
    phase: 'Running',
    initContainerStatuses: [{ restartCount: 1, ready: true, started: true }],
  });
  expect(fixture.condition('Initialized').status).toBe('True');
  await fixture.end();
});

test("a sidecar's readiness counts towards the pod's", async () => {
  let status = 500;
  const readinessProbe = { httpGet: { port: 80 }, periodSeconds: 1, failureThreshold: 1 };
  const fixture = await runPod(
    { a: { serve: () => ({ status }) } },
    { initContainers: [sidecar('a', { readinessProbe })] },
  );
  await fixture.clock.advance(3_000);
  expect(fixture.condition('ContainersReady')).toMatchObject({
    status: 'False',
    message: 'containers with unready status: [a]',
  });
  status = 200;
  await fixture.clock.advance(2_000);
  expect(fixture.condition('Ready').status).toBe('True');
  await fixture.end();
});

test('a failed init container stops the sidecars that started before it', async () => {
  const spec = { restartPolicy: 'Never', initContainers: [sidecar('a'), init('check')] };
  const fixture = await runPod({ check: { exitAfterMs: 1_000, exitCode: 3 } }, spec);
  await fixture.clock.advance(5_000);
  expect(fixture.log).toEqual(['+a@0', '+check@0', '-check@1', '-a@1']);
  expect(fixture.status().phase).toBe('Failed');
  await fixture.end();
});

test('a restarted agent adopts the main container while a sidecar is in back-off', async () => {
  const a = { exitAfterMs: 1_000, exitCode: 1 };
  const fixture = await runPod({ a }, { initContainers: [init('first'), sidecar('a')] });
  fixture.runtime.setImage('nginx', {
    run: ({ name }) => (name === 'a' ? a : name === 'first' ? { exitAfterMs: 0 } : {}),
  });
  const second = aPod('two', {}, { initContainers: [init('first'), sidecar('a')] });
  await fixture.clock.until(fixture.host.run(second));
  await fixture.clock.advance(30_000);
  const main = (await fixture.runtime.listContainers({ state: 'running' })).find(
    ({ name }) => name === 'main',
  )!;
  await fixture.end();
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  await fixture.clock.advance(100);
  expect(fixture.host.lastReportOf('two').status).toMatchObject({
    phase: 'Running',
    initContainerStatuses: [{ ready: true }, { state: { waiting: { reason: 'CrashLoopBackOff' } } }],
    containerStatuses: [{ ready: true, restartCount: 0 }],
  });
  fixture.runtime.exitContainer(main.id, 9);
  await fixture.clock.advance(1_000);
  expect(fixture.host.lastReportOf('two').status.containerStatuses![0]).toMatchObject({
    restartCount: 1,
    ready: true,
  });
  await agent.stop({ leavePods: true });
});

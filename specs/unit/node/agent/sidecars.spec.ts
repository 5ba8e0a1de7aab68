// Sidecar containers: they start in order with the init containers, always restart, and stop last.
import type { SimulatedRun } from '../../../../actors/node/drivers/simulated/runtime-images.ts';
import { aPod, type Stage, stage } from '../../../support/fake-host.ts';

interface Told {
  readonly log: string[];
  readonly runs: Record<string, SimulatedRun | ((attempt: number) => SimulatedRun)>;
}

/** Runs a pod whose containers behave as given by name, and logs each start and exit with its second. */
async function crew(runs: Told['runs'], spec: object, container: object = {}) {
  const log: string[] = [];
  let began = 0;
  const second = () => (all.clock.now() - began) / 1_000;
  const all: Stage = stage({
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
    for await (const event of all.runtime.events(new AbortController().signal)) {
      if (event.type !== 'exited') continue;
      const [container] = await all.runtime.listContainers({ id: event.id });
      if (container) log.push(`-${container.name}@${Math.floor((event.at - began) / 1_000)}`);
    }
  })();
  const agent = await all.start();
  await all.clock.until(agent.ready);
  began = all.clock.now();
  const pod = aPod('web', container, spec);
  await all.clock.until(all.host.run(pod));
  const status = () => all.host.lastOf('web').status;
  const condition = (type: string) => status().conditions!.find((one) => one.type === type)!;
  return { ...all, agent, log, pod, status, condition, end: () => agent.stop({ leavePods: true }) };
}

const init = (name: string) => ({ name, image: 'nginx' });
const sidecar = (name: string, more: object = {}) => ({ ...init(name), restartPolicy: 'Always', ...more });

test("sidecars start in init order, each blocks the next until started, and they run alongside main containers", async () => {
  let isUp = false;
  const serve = () => ({ status: isUp ? 200 : 500 });
  const startupProbe = { httpGet: { port: 80 }, periodSeconds: 1, failureThreshold: 100 };
  const initContainers = [init('first'), sidecar('proxy', { startupProbe }), init('second')];
  const quick = { exitAfterMs: 2_000 };
  const all = await crew({ first: quick, second: quick, proxy: { serve } }, { initContainers });
  await all.clock.advance(7_500);
  expect(all.log).toEqual(['+first@0', '-first@2', '+proxy@2']);
  expect(all.status()).toMatchObject({
    phase: 'Pending',
    initContainerStatuses: [
      { ready: true, started: false, state: { terminated: { exitCode: 0 } } },
      { ready: false, started: false, state: { running: {} } },
      { state: { waiting: { reason: 'PodInitializing' } } },
    ],
  });
  expect(all.condition('Initialized').message).toBe('containers with incomplete status: [second proxy]');
  isUp = true;
  await all.clock.advance(4_000);
  expect(all.log.slice(3)).toEqual(['+second@8', '-second@10', '+main@10']);
  expect(all.status().phase).toBe('Running');
  expect([all.condition('Initialized').status, all.condition('Ready').status]).toEqual(['True', 'True']);
  await all.end();
});

test("sidecars stop after the main containers, in reverse order, within the same grace period", async () => {
  const initContainers = [sidecar('a'), sidecar('b')];
  const slow = { termMs: 3_000 };
  const all = await crew({ a: slow, b: slow, main: slow }, { initContainers });
  await all.clock.advance(1_000);
  await all.clock.until(all.host.stop(all.pod, 30));
  await all.clock.advance(20_000);
  expect(all.log).toEqual(['+a@0', '+b@0', '+main@0', '-main@4', '-b@7', '-a@10']);
  expect(all.host.lastOf('web').gone).toBe(true);
  await all.end();
});

test("a sidecar's preStop hook runs immediately and only once, although the sidecar stops later", async () => {
  const lifecycle = { preStop: { exec: { command: ['drain'] } } };
  const asked: number[] = [];
  const exec = () => {
    asked.push(all.clock.now());
    return { exitCode: 0, takesMs: 2_000 };
  };
  const runs = { a: { termMs: 1_000, exec }, main: { termMs: 5_000 } };
  const all = await crew(runs, { initContainers: [sidecar('a', { lifecycle })] });
  await all.clock.advance(1_000);
  const toldAt = all.clock.now();
  await all.clock.until(all.host.stop(all.pod, 30));
  await all.clock.advance(20_000);
  expect(asked).toEqual([toldAt]);
  expect(all.log).toEqual(['+a@0', '+main@0', '-main@6', '-a@7']);
  expect(all.host.lastOf('web').gone).toBe(true);
  await all.end();
});

test("when the main containers use up the grace period, all sidecars share two more seconds", async () => {
  const initContainers = [sidecar('a'), sidecar('b')];
  const deaf = { ignoresTerm: true };
  const all = await crew({ a: deaf, b: deaf, main: deaf }, { initContainers });
  await all.clock.advance(1_000);
  await all.clock.until(all.host.stop(all.pod, 5));
  await all.clock.advance(20_000);
  expect(all.log.slice(3)).toEqual(['-main@6', '-a@8', '-b@8']);
  await all.end();
});

test("with a grace period of zero, all containers are killed at once", async () => {
  const deaf = { ignoresTerm: true };
  const all = await crew({ a: deaf, main: deaf }, { initContainers: [sidecar('a')] });
  await all.clock.advance(1_000);
  await all.clock.until(all.host.stop(all.pod, 0));
  await all.clock.advance(500);
  expect(all.log.slice(2)).toEqual(['-main@1', '-a@1']);
  await all.end();
});

test("a pod succeeds when its main container exits, and its sidecar is then stopped", async () => {
  const spec = { restartPolicy: 'Never', initContainers: [sidecar('a')] };
  const all = await crew({ main: { exitAfterMs: 5_000 }, a: { termMs: 2_000, termExitCode: 1 } }, spec);
  await all.clock.advance(6_000);
  expect(all.status().phase).toBe('Running');
  await all.clock.advance(4_000);
  expect(all.log).toEqual(['+a@0', '+main@0', '-main@5', '-a@7']);
  expect(all.status().phase).toBe('Succeeded');
  expect((await all.runtime.listPodSandbox()).map(({ state }) => state)).toEqual(['notReady']);
  await all.end();
});

test("restarts an exited sidecar regardless of the pod's policy, and the pod stays Initialized", async () => {
  const spec = { restartPolicy: 'Never', initContainers: [sidecar('a')] };
  const a = (attempt: number) => (attempt === 0 ? { exitAfterMs: 5_000 } : {});
  const all = await crew({ a }, spec);
  await all.clock.advance(5_010);
  await all.clock.advance(3_000);
  expect(all.log).toEqual(['+a@0', '+main@0', '-a@5', '+a@5']);
  expect(all.status()).toMatchObject({
    phase: 'Running',
    initContainerStatuses: [{ restartCount: 1, ready: true, started: true }],
  });
  expect(all.condition('Initialized').status).toBe('True');
  await all.end();
});

test("a sidecar's readiness counts towards the pod's", async () => {
  let status = 500;
  const readinessProbe = { httpGet: { port: 80 }, periodSeconds: 1, failureThreshold: 1 };
  const all = await crew(
    { a: { serve: () => ({ status }) } },
    { initContainers: [sidecar('a', { readinessProbe })] },
  );
  await all.clock.advance(3_000);
  expect(all.condition('ContainersReady')).toMatchObject({
    status: 'False',
    message: 'containers with unready status: [a]',
  });
  status = 200;
  await all.clock.advance(2_000);
  expect(all.condition('Ready').status).toBe('True');
  await all.end();
});

test("a failed init container stops the sidecars that started before it", async () => {
  const spec = { restartPolicy: 'Never', initContainers: [sidecar('a'), init('check')] };
  const all = await crew({ check: { exitAfterMs: 1_000, exitCode: 3 } }, spec);
  await all.clock.advance(5_000);
  expect(all.log).toEqual(['+a@0', '+check@0', '-check@1', '-a@1']);
  expect(all.status().phase).toBe('Failed');
  await all.end();
});

test("a restarted agent adopts the main container while a sidecar is in back-off", async () => {
  const a = { exitAfterMs: 1_000, exitCode: 1 };
  const all = await crew({ a }, { initContainers: [init('first'), sidecar('a')] });
  all.runtime.setImage('nginx', {
    run: ({ name }) => (name === 'a' ? a : name === 'first' ? { exitAfterMs: 0 } : {}),
  });
  const second = aPod('two', {}, { initContainers: [init('first'), sidecar('a')] });
  await all.clock.until(all.host.run(second));
  await all.clock.advance(30_000);
  const main = (await all.runtime.listContainers({ state: 'running' })).find(({ name }) => name === 'main')!;
  await all.end();
  const agent = await all.start();
  await all.clock.until(agent.ready);
  await all.clock.advance(100);
  expect(all.host.lastOf('two').status).toMatchObject({
    phase: 'Running',
    initContainerStatuses: [{ ready: true }, { state: { waiting: { reason: 'CrashLoopBackOff' } } }],
    containerStatuses: [{ ready: true, restartCount: 0 }],
  });
  all.runtime.exitContainer(main.id, 9);
  await all.clock.advance(1_000);
  expect(all.host.lastOf('two').status.containerStatuses![0]).toMatchObject({ restartCount: 1, ready: true });
  await agent.stop({ leavePods: true });
});

// Sidecars in the conversation: started in order with the init containers, restarted whatever the policy, ended last.
import type { SimulatedRun } from '../../../../actors/node/drivers/simulated/runtime-images.ts';
import { aPod, type Stage, stage } from '../../../support/fake-host.ts';

interface Told {
  readonly log: string[];
  readonly runs: Record<string, SimulatedRun | ((attempt: number) => SimulatedRun)>;
}

/** A stage on which each container behaves by its name; starts and ends are told with their second. */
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

test('they start in order, the next waits until one has started; all run beside the main containers', async () => {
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

test('they end after the others, the last one first, each with what is left of the one grace', async () => {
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

test('its preStop hook runs at once and only once, though its turn to end comes later', async () => {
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

test('when the others have used up the grace, all sidecars get two seconds together', async () => {
  const initContainers = [sidecar('a'), sidecar('b')];
  const deaf = { ignoresTerm: true };
  const all = await crew({ a: deaf, b: deaf, main: deaf }, { initContainers });
  await all.clock.advance(1_000);
  await all.clock.until(all.host.stop(all.pod, 5));
  await all.clock.advance(20_000);
  expect(all.log.slice(3)).toEqual(['-main@6', '-a@8', '-b@8']);
  await all.end();
});

test('without any grace nobody waits for anybody', async () => {
  const deaf = { ignoresTerm: true };
  const all = await crew({ a: deaf, main: deaf }, { initContainers: [sidecar('a')] });
  await all.clock.advance(1_000);
  await all.clock.until(all.host.stop(all.pod, 0));
  await all.clock.advance(500);
  expect(all.log.slice(2)).toEqual(['-main@1', '-a@1']);
  await all.end();
});

test('a job completes although its sidecar would run for ever, which ends after it', async () => {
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

test('one that ends by itself is started anew whatever the policy of the pod; the pod stays initialized', async () => {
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

test('its readiness counts for the pod', async () => {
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

test('a failed init container takes the sidecars before it along', async () => {
  const spec = { restartPolicy: 'Never', initContainers: [sidecar('a'), init('check')] };
  const all = await crew({ check: { exitAfterMs: 1_000, exitCode: 3 } }, spec);
  await all.clock.advance(5_000);
  expect(all.log).toEqual(['+a@0', '+check@0', '-check@1', '-a@1']);
  expect(all.status().phase).toBe('Failed');
  await all.end();
});

test('an agent that comes back while a sidecar is down knows the main container all the same', async () => {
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

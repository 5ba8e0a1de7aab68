// The termination of all pods of a node: hooks, grace periods and their order, beside a suspended agent.
import type { ManagedAgent } from '../../../../actors/node/agent/agent-handle.ts';
import { readCheckpoints } from '../../../../actors/node/agent/pod/checkpoint.ts';
import { type ShutdownScope, terminatePods } from '../../../../actors/node/agent/pod/node-shutdown.ts';
import type { SimulatedRun } from '../../../../drivers/simulated/runtime-images.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { agentFixture, aPod, CLUSTER, NODE } from '../../../support/fake-host.ts';

const RUNS: Record<string, SimulatedRun> = { db: { termMs: 15_000 }, stuck: { ignoresTerm: true } };
const flush = { preStop: { exec: { command: ['flush'] } } };
const DB = aPod('db', { image: 'db', lifecycle: flush }, { terminationGracePeriodSeconds: 120 });
const sidecar = (name: string) => ({ name, image: name, restartPolicy: 'Always' });

async function suspendedWith(...pods: Pod[]) {
  const seen: string[] = [];
  let since = 0;
  const record = (what: string) => void seen.push(`${what}@${Math.round((clock.now() - since) / 1_000)}`);
  const runOf = (name: string): SimulatedRun => ({
    termMs: 1_000,
    ...RUNS[name],
    onTerm: () => record(`TERM ${name}`),
    exec: ([command]) => record(command!) ?? { exitCode: command === 'flush' ? 0 : 1, takesMs: 10_000 },
    serve: ({ path }) => record(`GET ${path}`) ?? {},
  });
  const images = Object.fromEntries(['db', 'stuck', 'a', 'b'].map((name) => [name, { run: runOf(name) }]));
  const { clock, host, runtime, files, start } = agentFixture({ runtime: { images } });
  const agent = (await start()) as ManagedAgent;
  await clock.until(agent.ready);
  for (const pod of pods) await clock.until(host.run(pod));
  await clock.advance(1_000);
  await clock.until(agent.suspend('regular'));
  const terminate = async (options: Partial<ShutdownScope> = {}) => {
    since = clock.now();
    const node = { cluster: CLUSTER, node: NODE, hostIP: '', clock, runtime, prober: runtime.prober };
    const reports = { log: record, onKilled: (_pod: unknown, name: string) => record(`killed ${name}`) };
    await clock.until(terminatePods({ ...node, ...reports, ...(await readCheckpoints(files)), ...options }));
    record('done');
    await clock.advance(20_000);
    expect(await runtime.listContainers({ state: 'running' })).toEqual([]);
    await agent.stop({ leavePods: false });
    return [...new Set(seen)];
  };
  return { agent, clock, host, terminate };
}

test('a suspended agent reports its pods as not ready, refuses new ones, and lets them use their grace period', async () => {
  const { clock, host, terminate } = await suspendedWith(DB);
  await expect(clock.until(host.run(aPod('late')))).rejects.toThrow('is not ready to run pods');
  expect(await terminate()).toEqual(['flush@0', 'TERM db@10', 'done@25']);
  const { phase, conditions } = host.lastReportOf('db').status;
  expect(phase).toBe('Running');
  expect(conditions).toContainEqual(
    expect.objectContaining({ type: 'Ready', status: 'False', reason: 'NodeShutdown' }),
  );
});

test.each([
  [{ maxGraceSeconds: 20 }, ['killed main@20', 'done@20']],
  [{ maxGraceSeconds: 4 }, ['killed main@6', 'done@6']],
  [{ maxGraceSeconds: 0 }, ['done@0']],
  [{ checkpoints: [] }, ['TERM db@0', 'done@15']],
])('with %j, ends with %j', async (options, end) => {
  const { terminate } = await suspendedWith(DB);
  expect((await terminate(options)).slice(-end.length)).toEqual(end);
});

test.each([3, 12])('an interrupt after %i s leaves two more seconds', async (seconds) => {
  const { clock, terminate } = await suspendedWith(DB);
  const interrupt = new AbortController();
  clock.after(seconds * 1_000, () => interrupt.abort());
  expect((await terminate({ interrupt: interrupt.signal })).at(-1)).toBe(`done@${seconds + 2}`);
});

test('sidecars terminate last and in reverse order, and their hooks start at once', async () => {
  const lifecycle = { preStop: { httpGet: { port: 80, path: '/quit' } } };
  const initContainers = [{ ...sidecar('a'), lifecycle }, sidecar('b')];
  const { terminate } = await suspendedWith(aPod('db', { image: 'db' }, { initContainers }));
  expect((await terminate()).sort()).toEqual([
    'GET /quit@0',
    'TERM a@16',
    'TERM b@15',
    'TERM db@0',
    'done@17',
  ]);
});

test('critical pods wait for the others, also for one whose hook fails and that ignores the signal', async () => {
  const stuck = aPod('stuck', { image: 'stuck', lifecycle: { preStop: { exec: { command: ['fail'] } } } });
  const { agent, host, terminate } = await suspendedWith(
    aPod('csi', { image: 'a' }, { priority: 2_000_001_000 }),
    stuck,
  );
  const waiting: string[] = [];
  const readiness = () => `ready: ${host.lastReportOf('csi').status.containerStatuses![0]!.ready}`;
  const beforeCritical = () => {
    waiting.push(readiness());
    return agent.suspend('critical');
  };
  const seen = await terminate({
    beforeCritical,
    onProgress: (pods) => waiting.push(pods.map(({ name }) => name).join()),
  });
  expect(seen).toContain('the preStop hook of container "main" of pod default/stuck failed@10');
  expect(seen.slice(-3)).toEqual(['killed main@30', 'TERM a@30', 'done@31']);
  expect([...waiting, readiness()]).toEqual(['default/stuck', 'ready: true', 'default/csi', 'ready: false']);
});

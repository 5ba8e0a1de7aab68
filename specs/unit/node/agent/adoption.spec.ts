import { logFolderOf } from '../../../../actors/node/agent/pod/sandbox.ts';
import type { SimulatedRuntime } from '../../../../drivers/simulated/runtime.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { agentFixture, aPod } from '../../../support/fake-host.ts';

async function pids(runtime: SimulatedRuntime): Promise<Record<string, number | undefined>> {
  const found: Record<string, number | undefined> = {};
  for (const { id, labels } of await runtime.listContainers()) {
    found[`${labels['io.kubernetes.pod.name']}/${id}`] = (await runtime.containerStatus(id)).pid;
  }
  return found;
}

test('a restarted agent adopts running containers with their PIDs and restart counts, and starts nothing', async () => {
  const fixture = agentFixture({
    runtime: {
      images: { flaky: { run: ({ attempt }) => (attempt < 3 ? { exitAfterMs: 0, exitCode: 1 } : {}) } },
    },
  });
  const { clock, host, runtime } = fixture;
  const first = await fixture.start();
  await clock.until(first.ready);
  await clock.until(host.run(aPod('web')));
  await clock.until(host.run(aPod('flaky', { image: 'flaky' })));
  await clock.advance(60_000);
  const before = await pids(runtime);
  expect(host.lastReportOf('flaky').status.containerStatuses![0]).toMatchObject({
    restartCount: 3,
    ready: true,
  });
  const statusBefore = host.lastReportOf('flaky').status;
  const reported = host.reports.length;
  fixture.network.crash('agent-1');
  await first.stop({ leavePods: true });
  await clock.advance(10_000);
  const second = await fixture.start();
  await clock.until(second.ready);
  await clock.advance(60_000);
  expect(await pids(runtime)).toEqual(before);
  expect(
    host.reports
      .slice(reported)
      .map(({ uid }) => uid)
      .sort(),
  ).toEqual(['uid-flaky', 'uid-web']);
  expect(host.lastReportOf('flaky').counter).toBeGreaterThan(host.reports[reported - 1]!.counter);
  const { conditions: _c, ...after } = host.lastReportOf('flaky').status;
  const { conditions: _b, ...previous } = statusBefore;
  expect(after).toEqual(previous);
  await clock.until(host.stop(aPod('web')));
  await clock.advance(1_000);
  expect(host.lastReportOf('web').gone).toBe(true);
  await second.stop({ leavePods: true });
});

test('applies the restart policy to containers that exited while the agent was down', async () => {
  const fixture = agentFixture();
  const { clock, host, runtime } = fixture;
  const first = await fixture.start();
  await clock.until(first.ready);
  await clock.until(host.run(aPod('always')));
  await clock.until(host.run(aPod('never', {}, { restartPolicy: 'Never' })));
  await clock.advance(1_000);
  await first.stop({ leavePods: true });
  for (const { id } of await runtime.listContainers()) runtime.exitContainer(id, 3);
  await clock.advance(5_000);
  const second = await fixture.start();
  await clock.until(second.ready);
  await clock.advance(1_000);
  expect(host.lastReportOf('always').status).toMatchObject({
    phase: 'Running',
    containerStatuses: [{ ready: true, restartCount: 1, lastState: { terminated: { exitCode: 3 } } }],
  });
  expect(host.lastReportOf('never').status).toMatchObject({
    phase: 'Failed',
    containerStatuses: [{ restartCount: 0, state: { terminated: { exitCode: 3 } } }],
  });
  await second.stop({ leavePods: true });
});

test('a Succeeded pod stays Succeeded after an agent restart, although its sandbox is stopped', async () => {
  const fixture = agentFixture({ runtime: { images: { nginx: { run: { exitAfterMs: 10 } } } } });
  const { clock, host, runtime } = fixture;
  const first = await fixture.start();
  await clock.until(first.ready);
  await clock.until(host.run(aPod('job', {}, { restartPolicy: 'OnFailure' })));
  await clock.advance(1_000);
  expect(host.lastReportOf('job').status.phase).toBe('Succeeded');
  await first.stop({ leavePods: true });
  const second = await fixture.start();
  await clock.until(second.ready);
  await clock.advance(60_000);
  expect(host.lastReportOf('job').status.phase).toBe('Succeeded');
  expect(await runtime.listContainers()).toHaveLength(1);
  await second.stop({ leavePods: true });
});

test('resumes terminating a pod after an agent restart', async () => {
  const fixture = agentFixture({ runtime: { images: { nginx: { run: { ignoresTerm: true } } } } });
  const { clock, host, runtime } = fixture;
  const first = await fixture.start();
  await clock.until(first.ready);
  await clock.until(host.run(aPod('web')));
  await clock.advance(1_000);
  await clock.until(host.stop(aPod('web'), 20));
  await clock.advance(1_000);
  await first.stop({ leavePods: true });
  const second = await fixture.start();
  await clock.advance(25_000);
  expect(host.lastReportOf('web').gone).toBe(true);
  expect(await runtime.listPodSandbox()).toEqual([]);
  await second.stop({ leavePods: true });
});

test('starts a pod that the previous agent accepted but did not start', async () => {
  let isBroken = true;
  const fixture = agentFixture({
    runtime: { fault: (call) => (isBroken && call === 'runPodSandbox' ? { delayMs: 1e9 } : undefined) },
  });
  const { clock, host } = fixture;
  const first = await fixture.start();
  await clock.until(first.ready);
  await clock.until(host.run(aPod('web')));
  await clock.advance(1_000);
  await first.stop({ leavePods: true });
  isBroken = false;
  const second = await fixture.start();
  await clock.advance(1_000);
  expect(host.lastReportOf('web').status.phase).toBe('Running');
  await second.stop({ leavePods: true });
});

test('removes a pod without a checkpoint only after the API confirms that it is not on this node', async () => {
  const fixture = agentFixture();
  const { clock, host, runtime, files, disconnect: disconnectClient, reconnect: reconnectClient } = fixture;
  const first = await fixture.start();
  await clock.until(first.ready);
  await clock.until(host.run(aPod('mine')));
  await clock.until(host.run(aPod('lost')));
  await clock.advance(1_000);
  const before = await pids(runtime);
  await first.stop({ leavePods: true });
  await files.remove('pods');
  host.podList = [aPod('mine')];
  disconnectClient('host');
  const second = await fixture.start();
  await clock.advance(120_000);
  expect(await pids(runtime)).toEqual(before);
  reconnectClient('host');
  await clock.until(second.ready);
  await clock.advance(60_000);
  expect(second.pods().map(({ name }) => name)).toEqual(['mine']);
  const after = await pids(runtime);
  expect(Object.keys(after)).toHaveLength(1);
  expect(before).toMatchObject(after);
  expect(host.lastReportOf('mine').status.phase).toBe('Running');
  await second.stop({ leavePods: true });
});

test('keeps restarting containers while NATS is unreachable, and reports after reconnecting', async () => {
  const fixture = agentFixture({
    runtime: { images: { flaky: { run: { exitAfterMs: 60_000, exitCode: 1 } } } },
  });
  const { clock, host, disconnect: disconnectClient, reconnect: reconnectClient } = fixture;
  const agent = await fixture.start();
  await clock.until(agent.ready);
  await clock.until(host.run(aPod('flaky', { image: 'flaky' })));
  await clock.advance(1_000);
  disconnectClient('agent-1');
  const reports = host.reports.length;
  await clock.advance(200_000);
  expect(host.reports.length).toBe(reports);
  reconnectClient('agent-1');
  await clock.advance(100);
  expect(host.reports.length).toBe(reports + 1);
  expect(host.lastReportOf('flaky').status.containerStatuses![0]!.restartCount).toBe(2);
  await agent.stop({ leavePods: true });
});

test('an agent that starts without NATS restarts exited containers using its saved pod CIDR', async () => {
  const fixture = agentFixture();
  const { clock, host, disconnect: disconnectClient, reconnect: reconnectClient, runtime } = fixture;
  const first = await fixture.start();
  await clock.until(first.ready);
  await clock.until(host.run(aPod('web')));
  await clock.advance(1_000);
  await first.stop({ leavePods: true });
  for (const { id } of await runtime.listContainers()) runtime.exitContainer(id, 1);
  disconnectClient('host');
  const cidrs: string[] = [];
  const second = await fixture.start({ onPodCIDR: (cidr) => void cidrs.push(cidr) });
  await clock.advance(30_000);
  expect(cidrs).toEqual(['10.244.1.0/24']);
  expect(await runtime.listContainers({ state: 'running' })).toHaveLength(1);
  reconnectClient('host');
  await clock.until(second.ready);
  await clock.advance(20_000);
  expect(host.lastReportOf('web').status.phase).toBe('Running');
  await second.stop({ leavePods: true });
});

test('while the runtime is down, keeps pod statuses, reports NotReady and holds new pods', async () => {
  const fixture = agentFixture();
  const { clock, host, runtime } = fixture;
  const agent = await fixture.start();
  await clock.until(agent.ready);
  await clock.until(host.run(aPod('web')));
  await clock.advance(1_000);
  const reports = host.reportsOf('web').length;
  runtime.kill();
  await clock.until(host.run(aPod('late')));
  await clock.advance(60_000);
  const ready = () => host.nodeReports.at(-1).status.conditions.find(({ type }: any) => type === 'Ready');
  expect(ready()).toMatchObject({ status: 'False', reason: 'ContainerRuntimeNotReady' });
  expect(host.reportsOf('web').length).toBe(reports);
  expect(host.lastReportOf('late').status.phase).toBe('Pending');
  const [web] = (await clock.until(revived())).filter(
    ({ labels }) => labels['io.kubernetes.pod.name'] === 'web',
  );
  async function revived() {
    runtime.revive();
    return runtime.listContainers();
  }
  await clock.advance(10_000);
  expect(ready()).toMatchObject({ status: 'True' });
  expect(host.lastReportOf('late').status.phase).toBe('Running');
  expect((await runtime.containerStatus(web!.id)).state).toBe('running');
  await agent.stop({ leavePods: true });
});

test('detects a missed container exit when the runtime recovers', async () => {
  const fixture = agentFixture();
  const { clock, host, runtime } = fixture;
  const agent = await fixture.start();
  await clock.until(agent.ready);
  await clock.until(host.run(aPod('web')));
  await clock.advance(1_000);
  const [container] = await runtime.listContainers();
  runtime.kill();
  runtime.exitContainer(container!.id, 9);
  await clock.advance(1_000);
  runtime.revive();
  await clock.advance(1_000);
  expect(host.lastReportOf('web').status.containerStatuses![0]).toMatchObject({
    restartCount: 1,
    ready: true,
    lastState: { terminated: { exitCode: 9 } },
  });
  await agent.stop({ leavePods: true });
});

test('stopping without leavePods terminates pods gracefully and removes their checkpoints', async () => {
  const fixture = agentFixture({ runtime: { images: { nginx: { run: { termMs: 2_000 } } } } });
  const { clock, host, runtime, files } = fixture;
  const agent = await fixture.start();
  await clock.until(agent.ready);
  for (const name of ['a', 'b']) await clock.until(host.run(aPod(name)));
  await clock.advance(1_000);
  await clock.until(agent.stop({ leavePods: false }));
  expect(await runtime.listPodSandbox()).toEqual([]);
  expect(await files.list('pods')).toEqual([]);
  expect(clock.armed).toBe(0);
});

test('keeps the restart count when the agent crashes while a sandbox is recreated', async () => {
  let isStuck = false;
  const fixture = agentFixture({
    runtime: { fault: (call) => (isStuck && call === 'createContainer' ? { delayMs: 1e9 } : undefined) },
  });
  const { clock, host, runtime } = fixture;
  const first = await fixture.start();
  await clock.until(first.ready);
  await clock.until(host.run(aPod('web')));
  await clock.advance(1_000);
  isStuck = true;
  runtime.losePower();
  await clock.advance(1_000);
  await first.stop({ leavePods: true });
  isStuck = false;
  const second = await fixture.start();
  await clock.until(second.ready);
  await clock.advance(1_000);
  expect(host.lastReportOf('web').status.containerStatuses![0]).toMatchObject({
    ready: true,
    restartCount: 1,
    lastState: { terminated: { exitCode: 255 } },
  });
  await second.stop({ leavePods: true });
});

test.each(['containers', 'sandboxes'])(
  'the restart count grows if a power cut loses the %s',
  async (lost) => {
    const fixture = agentFixture();
    const { clock, host, runtime } = fixture;
    const status = () => host.lastReportOf('web').status.containerStatuses![0];
    const first = await fixture.start();
    await clock.until(first.ready);
    await clock.until(host.run(aPod('web')));
    await clock.advance(1_000);
    runtime.losePower();
    await clock.advance(5_000);
    expect(status()).toMatchObject({ ready: true, restartCount: 1 });
    await first.stop({ leavePods: true });
    await fixture.files.write(`${logFolderOf(aPod('web'))}/${status()!.name}/1.log`, new Uint8Array());
    runtime.losePower();
    for (const { id } of await clock.until(runtime.listContainers()))
      await clock.until(runtime.removeContainer(id));
    for (const { id } of lost === 'sandboxes' ? await clock.until(runtime.listPodSandbox()) : [])
      await clock.until(runtime.removePodSandbox(id));
    const second = await fixture.start();
    await clock.until(second.ready);
    await clock.advance(5_000);
    expect(status()).toMatchObject({ ready: true, restartCount: 2 });
    await second.stop({ leavePods: true });
  },
);

test('creates nothing twice when runtime responses are lost', async () => {
  const lost = new Set<string>();
  const once = (call: string) => {
    if (lost.has(call) || !['runPodSandbox', 'createContainer', 'startContainer'].includes(call))
      return undefined;
    lost.add(call);
    return { lostAnswer: true };
  };
  const fixture = agentFixture({ runtime: { fault: once } });
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  await fixture.clock.until(fixture.host.run(aPod('web')));
  await fixture.clock.advance(5_000);
  expect([...lost].sort()).toEqual(['createContainer', 'runPodSandbox', 'startContainer']);
  expect(await fixture.runtime.listPodSandbox()).toHaveLength(1);
  expect(await fixture.runtime.listContainers()).toHaveLength(1);
  expect(fixture.host.lastReportOf('web').status).toMatchObject({
    phase: 'Running',
    containerStatuses: [{ ready: true, restartCount: 0 }],
  });
  await agent.stop({ leavePods: true });
});

test('inspects and starts a container after StartContainer times out', async () => {
  const failing = new TroupeError('RUNTIME', 'deadline exceeded', { details: { kind: 'timeout' } });
  const failed: string[] = [];
  const fault = (call: string) => {
    if (failed.length >= 2 || (call !== 'startContainer' && call !== 'containerStatus')) return undefined;
    failed.push(call);
    return failing;
  };
  const fixture = agentFixture({ runtime: { fault } });
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  await fixture.clock.until(fixture.host.run(aPod('web')));
  await fixture.clock.advance(10_000);
  expect(failed).toEqual(['startContainer', 'containerStatus']);
  expect(fixture.host.lastReportOf('web').status).toMatchObject({
    phase: 'Running',
    containerStatuses: [{ ready: true }],
  });
  await agent.stop({ leavePods: true });
});

async function stoppedAgentWith(pods: number) {
  const fixture = agentFixture();
  const { clock, host } = fixture;
  const first = await fixture.start();
  await clock.until(first.ready);
  for (let index = 0; index < pods; index += 1) await clock.until(host.run(aPod(`web-${index}`)));
  await clock.advance(1_000);
  await first.stop({ leavePods: true });
  return fixture;
}

test('asks the runtime about eight pods at a time', async () => {
  const { clock, runtime, start } = await stoppedAgentWith(12);
  const status = runtime.podSandboxStatus.bind(runtime);
  const calls = { now: 0, most: 0 };
  runtime.podSandboxStatus = async (id) => {
    calls.now += 1;
    calls.most = Math.max(calls.most, calls.now);
    await clock.sleep(100);
    calls.now -= 1;
    return status(id);
  };
  const agent = await start();
  await clock.until(agent.ready);
  expect(calls.most).toBe(8);
  expect(agent.pods()).toHaveLength(12);
  await agent.stop({ leavePods: true });
});

test.each(['listPodSandbox', 'listContainers', 'podSandboxStatus', 'containerStatus', 'status'] as const)(
  'adopts every pod although %s misses its deadline three times',
  async (method) => {
    const { clock, runtime, start } = await stoppedAgentWith(2);
    const before = await pids(runtime);
    const answer = runtime[method].bind(runtime) as (argument: unknown) => unknown;
    let misses = 0;
    Object.assign(runtime, {
      async [method](argument: unknown) {
        if (misses === 3) return answer(argument);
        misses += 1;
        await clock.sleep(2_000);
        throw new TroupeError('RUNTIME', 'context deadline exceeded', { details: { kind: 'timeout' } });
      },
    });
    const agent = await start();
    await clock.until(agent.ready);
    await clock.advance(1_000);
    expect(misses).toBe(3);
    expect(agent.pods().map(({ phase }) => phase)).toEqual(['Running', 'Running']);
    expect(await pids(runtime)).toEqual(before);
    await agent.stop({ leavePods: true });
  },
);

// In-place resize on an agent: what the runtime and the pod's cgroup get, and what the status shows meanwhile.
import { MemoryCgroups } from '../../../../actors/node/ports/memory-cgroups.ts';
import { agentFixture, aPod } from '../../../support/fake-host.ts';

const MIB = 2 ** 20;
const size = (cpu: string, memory: string) => ({ requests: { cpu, memory }, limits: { cpu, memory } });

async function setup(container: object = {}) {
  const { clock, host, start, runtime } = agentFixture();
  const cgroups = new MemoryCgroups();
  let agent = await start({ cgroups });
  await clock.until(agent.ready);
  let generation = 0;
  const after = async (work: Promise<unknown>) => {
    await clock.until(work);
    await clock.advance(5_000);
    const { containerStatuses, conditions } = host.lastReportOf('web').status;
    return {
      ...containerStatuses![0]!,
      conditions: conditions!.filter(({ type }) => type.startsWith('PodResize')),
    };
  };
  const resize = (resources: object) => {
    const pod = aPod('web', { ...container, resources });
    generation += 1;
    return after(host.run({ ...pod, metadata: { ...pod.metadata, generation } }));
  };
  const restart = async () => {
    await agent.stop({ leavePods: true });
    agent = await start({ cgroups });
    return after(agent.ready);
  };
  const podLimits = () => cgroups.boundsOf(`/troupe/pod${aPod('web').metadata.uid}`);
  await resize(size('100m', '64Mi'));
  return { resize, restart, podLimits, runtime, update: jest.spyOn(runtime, 'updateContainerResources') };
}

test("changes the limits of a running container and of its pod's cgroup, without a restart", async () => {
  const { resize, podLimits, update } = await setup();
  const resources = size('200m', '32Mi');
  expect(await resize(resources)).toMatchObject({
    restartCount: 0,
    resources,
    allocatedResources: resources.requests,
    conditions: [],
  });
  expect(update.mock.calls).toMatchObject([
    [expect.any(String), { cpuQuotaMicros: 20_000, memoryLimitBytes: 32 * MIB }],
  ]);
  expect(await podLimits()).toMatchObject({ cpuQuotaMicros: 20_000, memoryBytes: 32 * MIB });
});

test('restarts a container only for the resource whose policy requires it', async () => {
  const { resize, update } = await setup({
    resizePolicy: [{ resourceName: 'memory', restartPolicy: 'RestartContainer' }],
  });
  expect(await resize(size('200m', '64Mi'))).toMatchObject({ restartCount: 0, conditions: [] });
  for (const [restartCount, memory] of [
    [1, '96Mi'],
    [2, '32Mi'],
  ] as const) {
    const resources = size('200m', memory);
    expect(await resize(resources)).toMatchObject({ restartCount, ready: true, resources, conditions: [] });
  }
  expect(update).toHaveBeenCalledTimes(1);
});

test('a memory limit below the usage is not applied, also after a restart of the agent', async () => {
  const { resize, restart, podLimits, update } = await setup();
  const waiting = {
    resources: size('100m', '64Mi'),
    allocatedResources: { memory: '512Ki' },
    conditions: [
      {
        type: 'PodResizeInProgress',
        reason: 'Error',
        message: expect.stringMatching(/memory limit \(\d+\) below current usage/),
      },
    ],
  };
  expect(await resize(size('100m', '512Ki'))).toMatchObject(waiting);
  expect(await restart()).toMatchObject(waiting);
  expect([update.mock.calls, (await podLimits())!.memoryBytes]).toEqual([[], 64 * MIB]);
  expect(await resize(size('100m', '2Mi'))).toMatchObject({ resources: size('100m', '2Mi'), conditions: [] });
});

test('an infeasible resize changes nothing, survives a restart of the agent, and can be withdrawn', async () => {
  const { resize, restart, update } = await setup();
  const refused = {
    resources: size('100m', '64Mi'),
    conditions: [{ type: 'PodResizePending', reason: 'Infeasible' }],
  };
  expect(await resize(size('999', '64Mi'))).toMatchObject(refused);
  expect(await restart()).toMatchObject(refused);
  expect(await resize(size('100m', '64Mi'))).toMatchObject({ conditions: [] });
  expect(update).not.toHaveBeenCalled();
});

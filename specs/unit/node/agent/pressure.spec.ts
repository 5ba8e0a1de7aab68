// Node-pressure eviction on the manual clock: the node's conditions and the eviction order.

import { thresholdsOf } from '../../../../actors/node/agent/eviction/thresholds.ts';
import { MemoryLevels } from '../../../../actors/node/drivers/pressure/memory.ts';
import { MemoryCgroups } from '../../../../actors/node/drivers/runtime/memory-cgroups.ts';
import { aPod, stage } from '../../../support/fake-host.ts';

const MEBIBYTE = 2 ** 20;
const GIBIBYTE = 2 ** 30;
const PID_THRESHOLD = thresholdsOf('pid.available<1000');

async function scene(images: object = {}, options: object = {}) {
  const all = stage({ runtime: { images: images as never } });
  const levels = new MemoryLevels({
    'memory.available': { capacity: 8 * GIBIBYTE, available: 4 * GIBIBYTE },
  });
  const agent = await all.start({ levels, ...options });
  await all.clock.until(agent.ready);
  await all.clock.advance(1_000);
  const left = (available: number) => {
    levels.levels = { 'memory.available': { capacity: 8 * GIBIBYTE, available } };
  };
  const condition = (type: string) =>
    all.host.descriptions.at(-1).status.conditions.find((one: { type: string }) => one.type === type);
  return { all, levels, left, agent, condition };
}

test("reports MemoryPressure, and keeps it for five minutes after memory recovers", async () => {
  const { all, left, agent, condition } = await scene();
  expect(condition('MemoryPressure')).toMatchObject({
    status: 'False',
    reason: 'KubeletHasSufficientMemory',
    message: 'kubelet has sufficient memory available',
  });
  left(99 * MEBIBYTE);
  await all.clock.advance(11_000);
  const pressed = condition('MemoryPressure');
  expect(pressed).toMatchObject({
    status: 'True',
    reason: 'KubeletHasInsufficientMemory',
    message: 'kubelet has insufficient memory available',
  });
  expect(condition('DiskPressure')).toMatchObject({ status: 'False', reason: 'KubeletHasNoDiskPressure' });
  expect(condition('Ready')).toMatchObject({ status: 'True' });
  left(4 * GIBIBYTE);
  await all.clock.advance(290_000);
  expect(condition('MemoryPressure')).toEqual(pressed);
  await all.clock.advance(20_000);
  expect(condition('MemoryPressure')).toMatchObject({ status: 'False' });
  expect(all.host.descriptions.filter(({ status }) => status.conditions[0].status === 'True')).toHaveLength(
    1,
  );
  await agent.stop({ leavePods: true });
});

test("subtracts the eviction threshold from allocatable", async () => {
  const { all, agent } = await scene();
  const { capacity, allocatable } = all.host.descriptions.at(-1).status;
  expect([capacity.memory, allocatable.memory]).toEqual(['8Gi', '8092Mi']);
  await agent.stop({ leavePods: true });
});

test("under memory pressure, evicts pods that exceed their requests one at a time", async () => {
  const { all, left, agent } = await scene({
    nginx: { run: { memoryBytes: 300 * MEBIBYTE, ignoresTerm: false } },
    other: { run: { memoryBytes: 200 * MEBIBYTE } },
  });
  const asks = (memory: string) => ({ resources: { requests: { memory } } });
  await all.clock.until(all.host.run(aPod('modest', asks('1Gi'))));
  await all.clock.until(all.host.run(aPod('greedy', asks('100Mi'))));
  await all.clock.until(all.host.run(aPod('besteffort', { image: 'other' })));
  await all.clock.advance(2_000);
  left(40 * MEBIBYTE);
  const failed = () =>
    ['modest', 'greedy', 'besteffort'].filter((name) => all.host.lastOf(name).status.phase === 'Failed');
  await all.clock.advance(12_000);
  expect(failed()).toHaveLength(1);
  await all.clock.advance(10_000);
  expect(failed()).toEqual(['greedy', 'besteffort']);
  const conditions = all.host.lastOf('besteffort').status.conditions!;
  expect(conditions.find(({ type }) => type === 'DisruptionTarget')).toMatchObject({
    status: 'True',
    reason: 'TerminationByKubelet',
  });
  expect(all.host.lastOf('besteffort').status).toMatchObject({
    reason: 'Evicted',
    message: expect.stringMatching(
      /^The node was low on resource: memory\. Threshold quantity: 100Mi, available: 40Mi\./,
    ),
  });
  left(4 * GIBIBYTE);
  await all.clock.advance(60_000);
  expect(failed()).toEqual(['greedy', 'besteffort']);
  expect(all.notes.filter(({ reason }) => reason === 'EvictionThresholdMet')[0]).toEqual({
    reason: 'EvictionThresholdMet',
    message: 'Attempting to reclaim memory',
    name: 'n1',
  });
  await agent.stop({ leavePods: true });
});

test("under disk pressure, evicts the pod that exceeds its storage request the most", async () => {
  const { all, levels, agent, condition } = await scene({
    nginx: { run: { writableBytes: 300 * MEBIBYTE } },
    other: { run: { writableBytes: 200 * MEBIBYTE } },
  });
  const asks = { resources: { requests: { 'ephemeral-storage': '1Gi' } } };
  await all.clock.until(all.host.run(aPod('modest', asks)));
  await all.clock.until(all.host.run(aPod('writer')));
  await all.clock.until(all.host.run(aPod('small', { image: 'other' })));
  await all.clock.advance(2_000);
  levels.levels = { 'nodefs.available': { capacity: 1_000 * MEBIBYTE, available: 90 * MEBIBYTE } };
  await all.clock.advance(12_000);
  expect(condition('DiskPressure')).toMatchObject({ status: 'True', reason: 'KubeletHasDiskPressure' });
  levels.levels = {};
  await all.clock.advance(12_000);
  const phases = ['modest', 'writer', 'small'].map((name) => all.host.lastOf(name).status.phase);
  expect(phases).toEqual(['Running', 'Failed', 'Running']);
  expect(all.host.lastOf('writer').status.message).toMatch(
    /^The node was low on resource: ephemeral-storage\./,
  );
  await agent.stop({ leavePods: true });
});

test("under PID pressure, evicts the lowest-priority pod with the most processes", async () => {
  const cgroups = new MemoryCgroups();
  const { all, levels, agent, condition } = await scene({}, { cgroups, evictionHard: PID_THRESHOLD });
  for (const [name, processes, priority] of [
    ['bomb', 5_000, 100],
    ['many', 300, 0],
    ['few', 20, 0],
  ] as const) {
    const pod = aPod(name);
    await all.clock.until(all.host.run({ ...pod, spec: { ...pod.spec!, priority } }));
    cgroups.processes.set(`/troupe/pod${pod.metadata.uid}`, processes);
  }
  await all.clock.advance(2_000);
  levels.levels = { 'pid.available': { capacity: 32_768, available: 900 } };
  await all.clock.advance(12_000);
  expect(condition('PIDPressure')).toMatchObject({ status: 'True', reason: 'KubeletHasInsufficientPID' });
  levels.levels = {};
  await all.clock.advance(12_000);
  const phases = ['bomb', 'many', 'few'].map((name) => all.host.lastOf(name).status.phase);
  expect(phases).toEqual(['Running', 'Failed', 'Running']);
  expect(all.host.lastOf('many').status).toMatchObject({
    reason: 'Evicted',
    message: 'The node was low on resource: pids. Threshold quantity: 1000, available: 900.',
  });
  await agent.stop({ leavePods: true });
});

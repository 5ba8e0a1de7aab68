// Node-pressure eviction on the manual clock: the node's conditions and the eviction order.

import { parseEvictionThresholds } from '../../../../actors/node/agent/eviction/thresholds.ts';
import { MemoryCgroups } from '../../../../actors/node/ports/memory-cgroups.ts';
import { MemoryLevels } from '../../../../drivers/pressure/memory.ts';
import { agentFixture, aPod } from '../../../support/fake-host.ts';

const MEBIBYTE = 2 ** 20;
const GIBIBYTE = 2 ** 30;
const PID_THRESHOLD = parseEvictionThresholds('pid.available<1000');

async function setup(images: object = {}, options: object = {}) {
  const fixture = agentFixture({ runtime: { images: images as never } });
  const levels = new MemoryLevels({
    'memory.available': { capacity: 8 * GIBIBYTE, available: 4 * GIBIBYTE },
  });
  const agent = await fixture.start({ levels, ...options });
  await fixture.clock.until(agent.ready);
  await fixture.clock.advance(1_000);
  const setAvailable = (available: number) => {
    levels.levels = { 'memory.available': { capacity: 8 * GIBIBYTE, available } };
  };
  const condition = (type: string) =>
    fixture.host.nodeReports.at(-1).status.conditions.find((one: { type: string }) => one.type === type);
  return { fixture, levels, setAvailable, agent, condition };
}

test('reports MemoryPressure, and keeps it for five minutes after memory recovers', async () => {
  const { fixture, setAvailable, agent, condition } = await setup();
  expect(condition('MemoryPressure')).toMatchObject({
    status: 'False',
    reason: 'KubeletHasSufficientMemory',
    message: 'kubelet has sufficient memory available',
  });
  setAvailable(99 * MEBIBYTE);
  await fixture.clock.advance(11_000);
  const underPressure = condition('MemoryPressure');
  expect(underPressure).toMatchObject({
    status: 'True',
    reason: 'KubeletHasInsufficientMemory',
    message: 'kubelet has insufficient memory available',
  });
  expect(condition('DiskPressure')).toMatchObject({ status: 'False', reason: 'KubeletHasNoDiskPressure' });
  expect(condition('Ready')).toMatchObject({ status: 'True' });
  setAvailable(4 * GIBIBYTE);
  await fixture.clock.advance(290_000);
  expect(condition('MemoryPressure')).toEqual(underPressure);
  await fixture.clock.advance(20_000);
  expect(condition('MemoryPressure')).toMatchObject({ status: 'False' });
  expect(
    fixture.host.nodeReports.filter(({ status }) => status.conditions[0].status === 'True'),
  ).toHaveLength(1);
  await agent.stop({ leavePods: true });
});

test('the downward API defaults a limit to what is allocatable', async () => {
  const run = jest.fn((_config: { env?: unknown }) => ({}));
  const { fixture, agent } = await setup({ app: { run } });
  const resourceFieldRef = { resource: 'limits.memory', divisor: '1Mi' };
  const env = [{ name: 'MEMORY', valueFrom: { resourceFieldRef } }];
  await fixture.clock.until(fixture.host.run(aPod('web', { image: 'app', env })));
  await fixture.clock.advance(1_000);
  expect(run.mock.calls[0]![0].env).toContainEqual({ name: 'MEMORY', value: '8092' });
  await agent.stop({ leavePods: true });
});

test('subtracts the eviction threshold from allocatable', async () => {
  const { fixture, agent } = await setup();
  const { capacity, allocatable } = fixture.host.nodeReports.at(-1).status;
  expect([capacity.memory, allocatable.memory]).toEqual(['8Gi', '8092Mi']);
  await agent.stop({ leavePods: true });
});

test('under memory pressure, evicts pods that exceed their requests one at a time', async () => {
  const { fixture, setAvailable, agent } = await setup({
    nginx: { run: { memoryBytes: 300 * MEBIBYTE, ignoresTerm: false } },
    other: { run: { memoryBytes: 200 * MEBIBYTE } },
  });
  const requesting = (memory: string) => ({ resources: { requests: { memory } } });
  await fixture.clock.until(fixture.host.run(aPod('modest', requesting('1Gi'))));
  await fixture.clock.until(fixture.host.run(aPod('greedy', requesting('100Mi'))));
  await fixture.clock.until(fixture.host.run(aPod('besteffort', { image: 'other' })));
  await fixture.clock.advance(2_000);
  setAvailable(40 * MEBIBYTE);
  const failed = () =>
    ['modest', 'greedy', 'besteffort'].filter(
      (name) => fixture.host.lastReportOf(name).status.phase === 'Failed',
    );
  await fixture.clock.advance(12_000);
  expect(failed()).toHaveLength(1);
  await fixture.clock.advance(10_000);
  expect(failed()).toEqual(['greedy', 'besteffort']);
  const conditions = fixture.host.lastReportOf('besteffort').status.conditions!;
  expect(conditions.find(({ type }) => type === 'DisruptionTarget')).toMatchObject({
    status: 'True',
    reason: 'TerminationByKubelet',
  });
  expect(fixture.host.lastReportOf('besteffort').status).toMatchObject({
    reason: 'Evicted',
    message: expect.stringMatching(
      /^The node was low on resource: memory\. Threshold quantity: 100Mi, available: 40Mi\./,
    ),
  });
  setAvailable(4 * GIBIBYTE);
  await fixture.clock.advance(60_000);
  expect(failed()).toEqual(['greedy', 'besteffort']);
  expect(fixture.recordedEvents.filter(({ reason }) => reason === 'EvictionThresholdMet')[0]).toEqual({
    reason: 'EvictionThresholdMet',
    message: 'Attempting to reclaim memory',
    name: 'n1',
  });
  await agent.stop({ leavePods: true });
});

test('under disk pressure, evicts the pod that exceeds its storage request the most', async () => {
  const { fixture, levels, agent, condition } = await setup({
    nginx: { run: { writableBytes: 300 * MEBIBYTE } },
    other: { run: { writableBytes: 200 * MEBIBYTE } },
  });
  const requesting = { resources: { requests: { 'ephemeral-storage': '1Gi' } } };
  await fixture.clock.until(fixture.host.run(aPod('modest', requesting)));
  await fixture.clock.until(fixture.host.run(aPod('writer')));
  await fixture.clock.until(fixture.host.run(aPod('small', { image: 'other' })));
  await fixture.clock.advance(2_000);
  levels.levels = { 'nodefs.available': { capacity: 1_000 * MEBIBYTE, available: 90 * MEBIBYTE } };
  await fixture.clock.advance(12_000);
  expect(condition('DiskPressure')).toMatchObject({ status: 'True', reason: 'KubeletHasDiskPressure' });
  levels.levels = {};
  await fixture.clock.advance(12_000);
  const phases = ['modest', 'writer', 'small'].map((name) => fixture.host.lastReportOf(name).status.phase);
  expect(phases).toEqual(['Running', 'Failed', 'Running']);
  expect(fixture.host.lastReportOf('writer').status.message).toMatch(
    /^The node was low on resource: ephemeral-storage\./,
  );
  await agent.stop({ leavePods: true });
});

test('under PID pressure, evicts the lowest-priority pod with the most processes', async () => {
  const cgroups = new MemoryCgroups();
  const { fixture, levels, agent, condition } = await setup({}, { cgroups, evictionHard: PID_THRESHOLD });
  for (const [name, processes, priority] of [
    ['bomb', 5_000, 100],
    ['many', 300, 0],
    ['few', 20, 0],
  ] as const) {
    const pod = aPod(name);
    await fixture.clock.until(fixture.host.run({ ...pod, spec: { ...pod.spec!, priority } }));
    cgroups.processes.set(`/troupe/pod${pod.metadata.uid}`, processes);
  }
  await fixture.clock.advance(2_000);
  levels.levels = { 'pid.available': { capacity: 32_768, available: 900 } };
  await fixture.clock.advance(12_000);
  expect(condition('PIDPressure')).toMatchObject({ status: 'True', reason: 'KubeletHasInsufficientPID' });
  levels.levels = {};
  await fixture.clock.advance(12_000);
  const phases = ['bomb', 'many', 'few'].map((name) => fixture.host.lastReportOf(name).status.phase);
  expect(phases).toEqual(['Running', 'Failed', 'Running']);
  expect(fixture.host.lastReportOf('many').status).toMatchObject({
    reason: 'Evicted',
    message: 'The node was low on resource: pids. Threshold quantity: 1000, available: 900.',
  });
  await agent.stop({ leavePods: true });
});

// An agent whose runtime hangs, is slow, goes down during a start, or never finishes a pull.
import type { SimulatedRuntimeOptions } from '../../../../drivers/simulated/runtime.ts';
import { simulatedError } from '../../../../drivers/simulated/runtime-errors.ts';
import { agentFixture, aPod } from '../../../support/fake-host.ts';

const HOUR_MS = 3_600_000;

async function running(runtime: Partial<SimulatedRuntimeOptions>, options: object = {}) {
  const fixture = agentFixture({ runtime });
  const { clock, host } = fixture;
  const agent = await fixture.start({ ...options, limits: { maxParallelPulls: 1, maxQueuedPulls: 1 } });
  await clock.until(agent.ready);
  return {
    ...fixture,
    main: (name = 'web') => host.lastReportOf(name).status.containerStatuses![0]!,
    reasons: () => fixture.recordedEvents.map(({ reason }) => reason),
    nodeReady: () =>
      host.nodeReports.map(
        ({ status }) => status.conditions.find(({ type }: any) => type === 'Ready').status,
      ),
    [Symbol.asyncDispose]: () => agent.stop({ leavePods: true }),
  };
}

test('an idle node is NotReady while its runtime is silent, and not while it is slow', async () => {
  let delayMs = 0;
  await using node = await running({ fault: () => ({ delayMs }) });
  const before = node.nodeReady().length;
  delayMs = 25_000;
  await node.clock.advance(60_000);
  delayMs = 0;
  await node.clock.advance(30_000);
  expect(node.nodeReady().slice(before)).not.toContain('False');
  delayMs = HOUR_MS;
  await node.clock.advance(40_000);
  expect(node.nodeReady().at(-1)).toBe('False');
  delayMs = 0;
  await node.clock.advance(40_000);
  expect(node.nodeReady().at(-1)).toBe('True');
});

test('a refused call makes the node NotReady at once', async () => {
  await using node = await running({});
  node.runtime.kill();
  await node.clock.until(node.host.run(aPod('web')));
  await node.clock.advance(1_000);
  expect(node.nodeReady().at(-1)).toBe('False');
});

test('a quick restart of a supervised runtime leaves the node Ready', async () => {
  await using node = await running({}, { isRuntimeSupervised: true });
  const before = node.nodeReady().length;
  node.runtime.kill();
  await node.clock.until(node.host.run(aPod('web')));
  await node.clock.advance(3_000);
  node.runtime.revive();
  await node.clock.advance(20_000);
  expect(node.main().ready).toBe(true);
  expect(node.nodeReady().slice(before)).not.toContain('False');
});

test.each([
  ['counts if the runtime answers', 0, true],
  ['does not count if the runtime is silent', 10_000, false],
])('the timeout of an exec probe %s', async (_, version, isKilled) => {
  const images = { nginx: { run: { exec: () => ({ exitCode: 0, takesMs: HOUR_MS }) } } };
  await using node = await running({ images, latencyMs: { version } });
  const livenessProbe = { exec: { command: ['true'] }, periodSeconds: 1, failureThreshold: 1 };
  await node.clock.until(node.host.run(aPod('web', { livenessProbe })));
  await node.clock.advance(10_000);
  expect(node.reasons().includes('Killing')).toBe(isKilled);
});

test.each([
  ['before it ran is created again', simulatedError('unavailable', 'StartContainer', 'down'), 2],
  ['after it ran is kept', { lostAnswer: true }, 1],
])('a container whose start was interrupted %s', async (_, fault, creations) => {
  const starts: string[] = [];
  await using node = await running({
    fault: (call, id) => (call === 'startContainer' && starts.push(id) === 1 ? fault : undefined),
  });
  await node.clock.until(node.host.run(aPod('web')));
  await node.clock.advance(5_000);
  expect([starts.length, new Set(starts).size]).toEqual([creations, creations]);
  expect(node.main()).toMatchObject({ ready: true, restartCount: 0 });
  expect(await node.runtime.listContainers()).toHaveLength(1);
  expect(node.reasons()).not.toContain('Failed');
});

test('a pull gives up its slot, or its place in the queue, with its last pod', async () => {
  await using node = await running({ images: { a: { pullMs: HOUR_MS }, b: { pullMs: HOUR_MS } } });
  const settle = (request: Promise<unknown>) =>
    node.clock.until(request).then(() => node.clock.advance(2_000));
  const pods = ['a', 'a', 'b'].map((image, index) => aPod(`p${index}`, { image }));
  for (const pod of pods) await settle(node.host.run(pod));
  await settle(node.host.stop(pods[2]!));
  await settle(node.host.run(aPod('web')));
  await settle(node.host.stop(pods[0]!));
  expect(node.main().ready).toBe(false);
  await settle(node.host.stop(pods[1]!));
  expect(node.main().ready).toBe(true);
  expect(node.reasons()).not.toContain('Failed');
});

test('a new image ends the pull of the old one', async () => {
  await using node = await running({ images: { a: { pullMs: HOUR_MS } } });
  const updated = aPod('web');
  for (const pod of [
    aPod('web', { image: 'a' }),
    { ...updated, metadata: { ...updated.metadata, generation: 2 } },
  ]) {
    await node.clock.until(node.host.run(pod));
    await node.clock.advance(2_000);
  }
  expect(node.main()).toMatchObject({ ready: true, restartCount: 0 });
});

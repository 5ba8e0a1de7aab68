// When a pod gets and loses the condition for CPU throttling. specs/system/dashboard-containers has the real counters.
import { ThrottlingMonitor } from '../../../../actors/node/agent/resources/throttling.ts';

/** After each interval of 100 periods, the percentage in the pod's condition. */
async function percentages(intervals: [periods: number, throttled: number][], cpu?: string) {
  const counters = { periods: 5_000, throttledPeriods: 5_000 };
  const worker: any = {
    uid: 'u1',
    containers: [{ name: 'main', runSpec: { resources: { limits: cpu && { cpu } } } }],
    runningContainerId: () => 'c1',
    changed: jest.fn(),
  };
  let nowMs = 0;
  const meter = jest.fn(async (pods: any) => pods.map(() => ({ containers: new Map([['c1', counters]]) })));
  const node: any = { clock: { monotonic: () => nowMs }, cluster: 'dev', node: 'n1' };
  const monitor = new ThrottlingMonitor(node, { workers: () => [worker] } as never, meter);
  await monitor.check();
  const seen = [];
  for (const [periods, throttled] of intervals) {
    nowMs += 10_000;
    counters.periods += periods;
    counters.throttledPeriods += throttled;
    await monitor.check();
    seen.push(Number(/^container main: it is throttled in (\d+)%/.exec(worker.throttling)?.[1] ?? 0));
  }
  return { seen, writes: worker.changed.mock.calls.length, read: meter.mock.calls.flat(2).length };
}

const busy = (...throttled: number[]) => throttled.map((count): [number, number] => [100, count]);

test('it begins after two intervals, keeps a similar figure, and ends with the load', async () => {
  expect(await percentages(busy(97, 97, 90, 90, 90, 90, 90, 90, 40, 10, 10, 10), '100m')).toMatchObject({
    seen: [0, 97, 97, 97, 97, 97, 97, 97, 40, 40, 40, 0],
    writes: 3,
  });
});

test.each([
  ['pauses', [97, 97, 0]],
  ['rises and falls', [97, 60, 97, 30]],
])('a load that %s keeps the condition, with at most one write a minute', async (_, cycle) => {
  const { seen, writes } = await percentages(busy(...Array(12).fill(cycle).flat()), '100m');
  expect(seen.slice(1)).not.toContain(0);
  expect(writes).toBeLessThanOrEqual(seen.length / 6);
});

test('a busy start and short bursts do not count', async () => {
  const bursts: [number, number][] = Array(3).fill([10, 10]);
  expect(await percentages([...busy(100), ...bursts], '100m')).toMatchObject({
    seen: [0, 0, 0, 0],
    writes: 0,
  });
});

test('a container without a limit is not read', async () => {
  expect(await percentages(busy(0, 0))).toMatchObject({ read: 0 });
});

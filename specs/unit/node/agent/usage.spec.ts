// Resource usage reported by an agent. It is measured only on request, and concurrent requests share a measurement.
import { parseComputerUse } from '../../../../drivers/computer/real-computer.ts';
import { agentFixture, aPod } from '../../../support/fake-host.ts';

async function running(more: object = {}) {
  const all = agentFixture();
  const listStats = jest.spyOn(all.runtime, 'listContainerStats');
  const agent = await all.start(more);
  await all.clock.until(agent.ready);
  await all.clock.until(all.host.run(aPod('web')));
  await all.clock.advance(60_000);
  return { ...all, agent, listStats, usage: () => all.clock.until(all.host.request('usage', {})) };
}

test('measures only on request, and shares one measurement among concurrent or recent requests', async () => {
  const all = await running();
  expect(all.listStats).toHaveBeenCalledTimes(0);
  const [one, other] = await Promise.all([all.usage(), all.host.request('usage', {})]);
  expect(one).toEqual({
    at: expect.any(Number),
    windowMs: 1_000,
    // The simulated container uses a thousandth of a core and a mebibyte.
    cpuNanoCores: 1_000_000,
    memoryBytes: 2 ** 20,
    pods: [
      {
        uid: 'uid-web',
        containers: [{ name: 'main', cpuNanoCores: 1_000_000, memoryBytes: 2 ** 20, storageBytes: 0 }],
      },
    ],
  });
  expect(other).toEqual(one);
  expect(all.listStats).toHaveBeenCalledTimes(2);
  expect(await all.usage()).toEqual(one);
  expect(all.listStats).toHaveBeenCalledTimes(2);
  await all.clock.advance(20_000);
  const later = await all.usage();
  expect(later.windowMs).toBe(20_000);
  expect(all.listStats).toHaveBeenCalledTimes(3);
  await all.agent.stop({ leavePods: true });
});

test("reports node usage from the machine's own counters", async () => {
  let cpuNanos = 0;
  const machineUse = async () => {
    cpuNanos += 500_000_000;
    return { cpuNanos, memoryBytes: 7 };
  };
  const all = await running({ machineUse });
  expect(await all.usage()).toMatchObject({ cpuNanoCores: 500_000_000, memoryBytes: 7 });
  await all.agent.stop({ leavePods: true });
});

test('parses /proc/stat and /proc/meminfo', () => {
  const stat = 'cpu  100 10 50 9000 20 1 2 3 0 0\ncpu0 1 2 3\n';
  const memory =
    'MemTotal:        1000 kB\nMemFree:          100 kB\nMemAvailable:     400 kB\nAnonPages: 300 kB\n';
  expect(parseComputerUse(stat, memory)).toEqual({
    cpuNanos: 1.66e9,
    memoryBytes: 600 * 1_024,
    usageBytes: 900 * 1_024,
    rssBytes: 300 * 1_024,
  });
  expect(parseComputerUse('', '')).toBeUndefined();
});

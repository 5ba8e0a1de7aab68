// When a node reports that it cannot reach the pods of others.
import { RouteMonitor } from '../../../../actors/node/agent/network/route-monitor.ts';
import type { PodRoute } from '../../../../actors/node/ports/routes.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';
import { silentTrace } from '../../../../messaging/system/trace.ts';

function setup(nodes: number) {
  const clock = new ManualClock();
  const stopping = new AbortController();
  const routes = new Map<string, PodRoute>();
  for (let at = 1; at <= nodes; at += 1)
    routes.set(`n${at}`, { podCIDR: `10.244.${at}.0/24`, via: `192.0.2.${at}`, how: 'direct' });
  const probe = jest.fn(async (_podCIDR: string) => true);
  const isLost = jest.fn(async (_name: string) => false);
  const reports: (string | undefined)[] = [];
  const recordEvent = jest.fn();
  const scope = { node: 'n0', clock, trace: silentTrace, recordEvent, signal: stopping.signal };
  void new RouteMonitor({
    ...scope,
    routes: () => routes,
    probe,
    isLost,
    onFailure: (text) => reports.push(text),
  }).run();
  return { clock, stopping, routes, probe, isLost, reports, recordEvent };
}

test('reports three failures in a row once, and forgets a node that is no longer ready', async () => {
  const { clock, stopping, routes, probe, reports, recordEvent } = setup(1);
  probe.mockResolvedValueOnce(false).mockResolvedValueOnce(true).mockResolvedValue(false);
  await clock.advance(45_000);
  expect(reports).toEqual([]);
  await clock.advance(60_000);
  routes.clear();
  await clock.advance(10_000);
  expect(reports).toEqual([
    expect.stringContaining('the pods of n1 (direct route to 192.0.2.1): '),
    undefined,
  ]);
  expect(recordEvent).toHaveBeenCalledTimes(1);
  stopping.abort();
  expect(clock.armed).toBe(0);
});

test('does not blame the network for a lost machine that still has a route', async () => {
  const { clock, probe, isLost, reports } = setup(2);
  probe.mockResolvedValue(false);
  isLost.mockImplementation(async (name) => name === 'n1');
  await clock.advance(55_000);
  expect(reports).toEqual([expect.stringContaining('the pods of n2 (direct route to 192.0.2.2): ')]);
  expect(isLost).toHaveBeenCalledTimes(2);
});

test('in a large cluster, every node gets its turn in rounds of at most 32 probes', async () => {
  const { clock, probe, reports } = setup(100);
  probe.mockResolvedValue(false);
  await clock.advance(205_000);
  expect(probe.mock.calls.length).toBeLessThanOrEqual(20 * 32);
  expect(reports.at(-1)).toContain(' and 95 more: ');
  probe.mockResolvedValue(true);
  await clock.advance(70_000);
  expect(reports.at(-1)).toBeUndefined();
});

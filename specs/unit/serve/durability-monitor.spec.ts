// Which of doctor's warnings an app logs and reports, and for how long.
import { DurabilityMonitor } from '../../../library/actors/durability-monitor.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { durabilityOf } from '../../../messaging/nats/durability.ts';
import { parseServerInfo } from '../../../messaging/nats/servers.ts';
import type { StreamInfo } from '../../../messaging/nats/stream-api.ts';
import type { Durability, Store } from '../../../messaging/ports.ts';
import { silentTrace } from '../../../messaging/system/index.ts';

function reportOf(ver: string, count: number, away: string[] = []): Durability {
  const servers = ['a', 'b', 'c'].slice(0, count).map((name) => parseServerInfo({ server: { name, ver } })!);
  const cluster = { replicas: away.map((name) => ({ name, offline: true })) };
  const info = { config: { num_replicas: count, storage: 'file' }, cluster } as unknown as StreamInfo;
  const streams = new Map([['objects', info]]);
  return durabilityOf({
    isClustered: count > 1,
    servers,
    streams,
    system: 'missing',
    syncAlways: undefined,
    lost: [],
  });
}

function start(first: Durability | Promise<Durability>) {
  const clock = new ManualClock();
  const durability = jest.fn(async () => first);
  const log = jest.fn();
  const monitor = new DurabilityMonitor({
    clock,
    store: { durability } as unknown as Store,
    trace: { ...silentTrace, log },
  });
  const logged = (level: string) => log.mock.calls.filter(([one]) => one === level).map(([, text]) => text);
  return { clock, durability, monitor, logged };
}

test.each([
  ['2.9.10', 1, 0],
  ['2.10.22', 1, 0],
  ['2.15.1', 1, 0],
  ['2.9.10', 3, 2],
  ['2.10.22', 3, 2],
  ['2.10.27', 3, 1],
  ['2.11.0', 3, 0],
])(
  '%s on %i servers has %i warnings, and each line of doctor is logged once',
  async (version, servers, count) => {
    const report = reportOf(version, servers);
    const { clock, monitor, logged } = start(report);
    const warnings = await monitor.warnings();
    await clock.advance(60_000);
    expect(warnings).toHaveLength(count);
    expect(logged('warn')).toEqual(warnings);
    expect([...warnings, ...logged('info')].sort()).toEqual([...report.warnings].sort());
  },
);

test('in production, a single server is a warning in the log only', async () => {
  process.env.NODE_ENV = 'production';
  const { monitor, logged } = start(reportOf('2.15.1', 1));
  const warnings = await monitor.warnings();
  process.env.NODE_ENV = 'test';
  expect([warnings, logged('warn')]).toEqual([[], [expect.stringContaining('one server only')]]);
});

test('a warning outlasts a failed check and ends with its cause, and stop ends the checks', async () => {
  const { clock, durability, monitor } = start(reportOf('2.10.27', 3));
  await monitor.warnings();
  durability.mockRejectedValueOnce(new Error('no leader')).mockResolvedValue(reportOf('2.11.0', 3));
  await clock.advance(16_000);
  expect(await monitor.warnings()).toHaveLength(1);
  await clock.advance(16_000);
  expect(await monitor.warnings()).toEqual([]);
  monitor.stop();
  await clock.advance(60_000);
  expect(durability).toHaveBeenCalledTimes(3);
});

test('a follower that lags for a moment is no warning', async () => {
  const { clock, durability, logged } = start(reportOf('2.11.0', 3, ['b']));
  durability.mockResolvedValue(reportOf('2.11.0', 3));
  await clock.advance(60_000);
  expect(logged('warn')).toEqual([]);
});

test('a check that hangs does not hold health() up', async () => {
  const { clock, monitor } = start(new Promise(() => {}));
  expect(await clock.until(monitor.warnings())).toEqual([]);
});

// A client disconnects from a NATS server that has lost its peers.
import { ManualClock } from '../../../messaging/memory/index.ts';
import { PeerMonitor } from '../../../messaging/nats/peer-monitor.ts';

function setup() {
  const clock = new ManualClock();
  const disconnectTimes: number[] = [];
  const monitor = new PeerMonitor(clock, () => disconnectTimes.push(clock.monotonic()));
  return { clock, company: monitor, left: disconnectTimes };
}

test('disconnects from a server that has lost most of its peers, but not from one that has lost a minority', async () => {
  const { clock, company: monitor, left: disconnectTimes } = setup();
  monitor.reportServerCount(3);
  monitor.reportServerCount(2);
  await clock.advance(600_000);
  expect(disconnectTimes).toEqual([]);
  monitor.reportServerCount(1);
  await clock.advance(2_000);
  expect(disconnectTimes).toHaveLength(1);
});

test('does not disconnect from servers that are starting or briefly lose contact', async () => {
  const { clock, company: monitor, left: disconnectTimes } = setup();
  monitor.reportServerCount(1);
  monitor.reportServerCount(3);
  monitor.reportServerCount(1);
  await clock.advance(1_500);
  monitor.reportServerCount(2);
  await clock.advance(600_000);
  expect(disconnectTimes).toEqual([]);
});

test('backs off exponentially when every server is isolated', async () => {
  const { clock, company: monitor, left: disconnectTimes } = setup();
  monitor.reportServerCount(3);
  const since = clock.monotonic();
  for (let turn = 0; turn < 4; turn += 1) {
    monitor.stop();
    monitor.reportServerCount(1);
    await clock.advance(2_000 * 2 ** turn);
  }
  expect(disconnectTimes.map((at) => at - since)).toEqual([2_000, 6_000, 14_000, 30_000]);
});

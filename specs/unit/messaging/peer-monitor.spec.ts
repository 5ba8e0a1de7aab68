// A client disconnects from a NATS server that has lost its peers.
import { ManualClock } from '../../../messaging/memory/index.ts';
import { PeerMonitor } from '../../../messaging/nats/peer-monitor.ts';

function setup() {
  const clock = new ManualClock();
  const left: number[] = [];
  const company = new PeerMonitor(clock, () => left.push(clock.monotonic()));
  return { clock, company, left };
}

test('disconnects from a server that has lost most of its peers, but not from one that has lost a minority', async () => {
  const { clock, company, left } = setup();
  company.reportServerCount(3);
  company.reportServerCount(2);
  await clock.advance(600_000);
  expect(left).toEqual([]);
  company.reportServerCount(1);
  await clock.advance(2_000);
  expect(left).toHaveLength(1);
});

test('does not disconnect from servers that are starting or briefly lose contact', async () => {
  const { clock, company, left } = setup();
  company.reportServerCount(1);
  company.reportServerCount(3);
  company.reportServerCount(1);
  await clock.advance(1_500);
  company.reportServerCount(2);
  await clock.advance(600_000);
  expect(left).toEqual([]);
});

test('backs off exponentially when every server is isolated', async () => {
  const { clock, company, left } = setup();
  company.reportServerCount(3);
  const since = clock.monotonic();
  for (let turn = 0; turn < 4; turn += 1) {
    company.stop();
    company.reportServerCount(1);
    await clock.advance(2_000 * 2 ** turn);
  }
  expect(left.map((at) => at - since)).toEqual([2_000, 6_000, 14_000, 30_000]);
});

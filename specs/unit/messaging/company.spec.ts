// A client disconnects from a NATS server that has lost its peers.
import { ManualClock } from '../../../messaging/memory/index.ts';
import { Company } from '../../../messaging/nats/company.ts';

function scene() {
  const clock = new ManualClock();
  const left: number[] = [];
  const company = new Company(clock, () => left.push(clock.monotonic()));
  return { clock, company, left };
}

test("disconnects from a server that has lost most of its peers, but not from one that has lost a minority", async () => {
  const { clock, company, left } = scene();
  company.told(3);
  company.told(2);
  await clock.advance(600_000);
  expect(left).toEqual([]);
  company.told(1);
  await clock.advance(2_000);
  expect(left).toHaveLength(1);
});

test("does not disconnect from servers that are starting or briefly lose contact", async () => {
  const { clock, company, left } = scene();
  company.told(1);
  company.told(3);
  company.told(1);
  await clock.advance(1_500);
  company.told(2);
  await clock.advance(600_000);
  expect(left).toEqual([]);
});

test("backs off exponentially when every server is isolated", async () => {
  const { clock, company, left } = scene();
  company.told(3);
  const since = clock.monotonic();
  for (let turn = 0; turn < 4; turn += 1) {
    company.stop();
    company.told(1);
    await clock.advance(2_000 * 2 ** turn);
  }
  expect(left.map((at) => at - since)).toEqual([2_000, 6_000, 14_000, 30_000]);
});

// `L` in the schedule of a user's kind, compared with a walk through the calendar.
import { checkCron } from '../../../actors/machines/definition/lifecycle-options.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { parseSchedule } from '../../../schemas/workload/cron-grammar.ts';
import { nextTimeOrMonthEnd } from '../../../schemas/workload/month-end.ts';

const DAY_MS = 86_400_000;

test('a day with L moves to the end of a shorter month, and one without skips it', () => {
  const random = seededRandom(1);
  const pick = <T>(...all: T[]) => all[random.below(all.length)]!;
  for (let count = 0; count < 150; count++) {
    const days = pick('L', '31L', '30L', '29L', '28L', '1L', '31', '30', '15,L', '31,29l');
    const months = pick('*', '*', '2,3', '1,4');
    const [timeZone, offsetMs] = pick(['UTC', 0] as [string, number], ['Asia/Tokyo', 9 * 3_600_000]);
    const matches = (date: Date) => {
      const length = new Date(Date.UTC(date.getUTCFullYear(), date.getUTCMonth() + 1, 0)).getUTCDate();
      const dayOf = (text: string) =>
        Math.min(Number.parseInt(text, 10) || 31, /l/i.test(text) ? length : 31);
      const isInMonth = months === '*' || months.split(',').includes(`${date.getUTCMonth() + 1}`);
      return isInMonth && days.split(',').map(dayOf).includes(date.getUTCDate());
    };
    const after = Date.UTC(pick(2027, 2028), random.below(4), 25 + random.below(8), 1, 30);
    let expected = after + DAY_MS;
    while (!matches(new Date(expected))) expected += DAY_MS;
    const schedule = `30 1 ${days} ${months} *`;
    const next = nextTimeOrMonthEnd({ schedule, timeZone }, after - offsetMs, 0)! + offsetMs;
    expect([schedule, new Date(after), new Date(next)]).toEqual([
      schedule,
      new Date(after),
      new Date(expected),
    ]);
  }
});

test.each(['0 0 32L * *', '0 0 0L * *', '0 0 1-L * *', '0 0 LL * *', '0 0 * * 5L', '0 0 L *'])(
  '%s is refused',
  (cron) => {
    expect(() => checkCron(cron, 'UTC', 'schedules.bill')).toThrow('schedules.bill.cron: ');
  },
);

test('a CronJob has no L', () => {
  expect(parseSchedule('0 0 L * *')).toEqual({ error: 'failed to parse int from L' });
});

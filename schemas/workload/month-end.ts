// Adds the end of a month to the schedules of users' kinds. In the day field, `L` is the last day, and `30L` is
// the 30th or the last day of a shorter month. A CronJob has neither, as in Kubernetes. Pure.
import { parseSchedule } from './cron-grammar.ts';
import { nextTime, type Schedule } from './schedule.ts';

const SHORTEST_MONTH = 28;
const LONGEST_MONTH = 31;

/** The schedule in a CronJob's syntax, which skips shorter months, and the latest day that had `L`, or 0. */
export function withoutMonthEnd(schedule: string): { readonly plain: string; readonly day: number } {
  const fields = schedule.trim().split(/\s+/);
  let day = 0;
  const days = fields[2]?.replace(/(?<=^|,)(\d*)L(?=,|$)/gi, (_, given: string) => {
    day = Math.max(day, Number(given || LONGEST_MONTH));
    return given || `${LONGEST_MONTH}`;
  });
  return { plain: day > 0 ? fields.map((field, at) => (at === 2 ? days : field)).join(' ') : schedule, day };
}

/** As {@link nextTime}, for a valid schedule that may have `L`. */
export function nextTimeOrMonthEnd(
  { schedule, timeZone }: Schedule,
  after: number,
  origin: number,
): number | undefined {
  const { plain, day } = withoutMonthEnd(schedule);
  const next = nextTime({ schedule: plain, timeZone }, after, origin);
  const parsed = parseSchedule(plain);
  if (day <= SHORTEST_MONTH || !('pattern' in parsed)) return next;
  const [minutes, hours, , months = ''] = parsed.pattern.split(' ');
  // Only February lacks the 29th or the 30th.
  if (day < LONGEST_MONTH && months !== '*' && !months.split(',').includes('2')) return next;
  const lastDays = `${minutes} ${hours} L ${day < LONGEST_MONTH ? 2 : months} *`;
  const end = nextTime({ schedule: lastDays, timeZone }, after);
  return end === undefined ? next : Math.min(end, next ?? end);
}

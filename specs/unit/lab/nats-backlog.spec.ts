// Whether the times of a burst show that a program handles one message at a time.
import { serialWorkMs } from '../../../lab/nats/backlog.ts';

const endingAt = (times: number[]) =>
  times.map((acknowledgedMs, index) => ({ name: `ORDERS ${index}`, deliveredMs: 0, acknowledgedMs }));

test.each([
  ['serial work', [200, 200], [200, 400], 200],
  ['serial work that was slower alone, on a busy computer', [1_427, 392], [900, 1_127], 227],
  ['concurrent work on a busy computer', [1_318, 363], [900, 950], 0],
  ['concurrent work of different lengths', [100, 300], [100, 300], 0],
  ['a pool of two workers', [200, 200, 200], [200, 205, 400], 0],
  ['messages that were never timed alone', [], [200, 400], 0],
])('the time for one message of %s', (_, alone, burst, expected) => {
  expect(serialWorkMs(endingAt(burst), endingAt(alone))).toBe(expected);
});

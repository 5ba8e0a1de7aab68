// The Redis Sentinel example, from the installed package.
import { runExample } from '../support/chaos/examples.ts';

jest.setTimeout(900_000);

test('Redis Sentinel loses the writes of a primary that is cut off, and none that WAIT confirms', async () => {
  const { lanes, lost, fault, html } = await runExample('sentinel', 'ioredis');
  expect(lanes).toEqual({ plain: ['acknowledged', 'lost'], wait: ['acknowledged'] });
  expect(lost[0]!.startMs).toBeLessThan(fault.endMs);
  expect(lost[0]!.endMs).toBeGreaterThan(fault.startMs);
  expect(html).toContain('+switch-master main');
});

// How long an embedded cluster waits for its real node.
import os from 'node:os';
import { untilReady } from '../../../daemon/node/ready-timeout.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { silentTrace } from '../../../messaging/system/index.ts';

afterEach(() => jest.restoreAllMocks());

test.each([
  [1, 50, 'ready'],
  [1, 70, 'TIMEOUT'],
  [250, 280, 'ready'],
  [250, 330, 'TIMEOUT'],
  [310, 311, 'TIMEOUT'],
])('a node that has adopted after %i s and is Ready after %i s: %s', async (adopted, ready, outcome) => {
  jest.spyOn(os, 'loadavg').mockReturnValue([0, 0, 0]);
  const clock = new ManualClock();
  const agent = { node: 'n1', hasAdopted: false };
  clock.after(adopted * 1_000, () => Object.assign(agent, { hasAdopted: true }));
  const result = untilReady(clock.sleep(ready * 1_000), agent, { clock, trace: silentTrace }).then(
    () => 'ready',
    (error) => error.code,
  );
  await clock.advance(400_000);
  expect(await result).toBe(outcome);
});

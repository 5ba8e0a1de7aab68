// How long containerd may take to handle an exit, before the node reports it as missed.
import { watchMissedExits } from '../../../../drivers/runtime/containerd/missed-exits.ts';
import type { Clock } from '../../../../messaging/ports.ts';

test.each([
  ['was just launched', true, [10_000, 60_000]],
  ['may have run for long', false, [60_000, 60_000]],
])('the first two checks of a containerd that %s', async (_, isJustLaunched, expected) => {
  const clock = { sleep: async () => {} } as unknown as Clock;
  const stop = new AbortController();
  const waits: unknown[] = [];
  const options = { socket: '', clock, signal: stop.signal, isJustLaunched };
  await watchMissedExits(options, jest.fn(), async ({ settleMs }) => {
    if (waits.push(settleMs) === 2) stop.abort();
    return [];
  });
  expect(waits).toEqual(expected);
});

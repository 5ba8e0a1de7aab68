// The flow-control windows of the logs that one connection reads.
import { takeLogWindow } from '../../../client/log-windows.ts';
import type { Bus } from '../../../messaging/ports.ts';

const MIB = 1024 * 1024;

test("the windows of a node's logs fit into what nats-server buffers for one connection", () => {
  const bus = {} as Bus;
  const windows = Array.from({ length: 2_048 }, () => takeLogWindow(bus));
  expect(windows.reduce((sum, { windowBytes }) => sum + windowBytes, 0)).toBeLessThan(50 * MIB);
  expect(takeLogWindow({} as Bus).windowBytes).toBe(MIB);
  for (const window of windows) window.release();
  expect(takeLogWindow(bus).windowBytes).toBe(MIB);
});
